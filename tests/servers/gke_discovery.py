"""Check requests and responses against Google's discovery documents, for the APIs that scaler calls without an SDK."""

from __future__ import annotations

import re
from functools import cache
from typing import TYPE_CHECKING, Any

from tests.servers import specs

if TYPE_CHECKING:
    from tests.servers.base import Request

_TYPES: dict[str, Any] = {
    "object": dict,
    "array": list,
    "string": str,
    "integer": int,
    "boolean": bool,
    "number": (int, float),
}


@cache
def document(service: str) -> dict[str, Any]:
    return dict(specs.read(specs.GOOGLE_APIS, f"googleapiclient/discovery_cache/documents/{service}.v1.json"))


def _method(action: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the document and the method for an ID like ``compute.zoneOperations.get``."""
    service, resource, name = action.split(".")
    return document(service), document(service)["resources"][resource]["methods"][name]


def wrong_request(request: Request) -> str:
    """Return what the method does not allow in the path, the query or the body; empty if they are valid."""
    api, method = _method(request.action)
    path = re.sub(r"\{\w+\}", "[^/]+", f"/{api['servicePath']}{method['flatPath']}")
    if request.method != method["httpMethod"] or not re.fullmatch(path, request.path):
        return f"{request.method} {request.path} is not its path"
    if unknown := set(request.query) - {
        name for name, each in method["parameters"].items() if each["location"] == "query"
    }:
        return f"{min(unknown)} is not a parameter"
    return _wrong(api, method.get("request", {"type": "object"}), request.json, "")


def wrong_response(action: str, body: Any) -> str:
    """Return what the method does not allow in its response; empty if it is valid."""
    api, method = _method(action)
    return _wrong(api, method["response"], body, "")


def _wrong(api: dict[str, Any], schema: dict[str, Any] | None, value: Any, path: str) -> str:
    if schema is None:
        return f"{path} is not a field"
    schema = api["schemas"][schema["$ref"]] if "$ref" in schema else schema
    assert schema is not None
    if not isinstance(value, _TYPES.get(schema["type"], object)) or value not in schema.get("enum", [value]):
        return f"{path}: {value!r} is not allowed"
    parts = []
    if isinstance(value, dict):
        fields, other = schema.get("properties", {}), schema.get("additionalProperties")
        parts = [(fields.get(name, other), each, f"{path}.{name}") for name, each in value.items()]
    elif isinstance(value, list):
        parts = [(schema["items"], each, path) for each in value]
    return next(filter(None, (_wrong(api, *part) for part in parts)), "")
