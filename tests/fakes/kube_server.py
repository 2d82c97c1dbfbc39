"""The HTTP side of the fake API server: paths, discovery, selectors, pages, patches, statuses and WebSockets."""

from __future__ import annotations

import json
import re
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import httpx2 as httpx
from wsproto import ConnectionType, events
from wsproto.connection import Connection as WebSocket

from scaler.clients.kube.connection import ApiConnection

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from scaler.clients.kube.resources import Resource

JsonObject = dict[str, Any]
_PATH = re.compile(r"/(?:api|apis/(?P<group>[^/]+))(?:/(?P<version>[^/]+)(?:/(?P<rest>.+))?)?")


class Status(NamedTuple):
    """A refusal by the API server."""

    code: int
    reason: str
    message: str
    details: JsonObject | None = None


class StatusError(Exception):
    """Ends a request with a Status."""

    def __init__(self, code: int, reason: str, message: str, details: JsonObject | None = None) -> None:
        body = {"kind": "Status", "code": code, "reason": reason, "message": message, "details": details}
        self.response = httpx.Response(code, json=body)


class Request(NamedTuple):
    """A request in the words of RBAC; for a path without a resource, ``name`` is that path."""

    verb: str
    kind: str
    name: str
    namespace: str = ""
    subresource: str = ""
    body: Any = None


class Loopback(ApiConnection):
    """A connection whose requests go to ``handle``, with the server that they are for."""

    def __init__(self, handle: Callable[[str, httpx.Request], httpx.Response]) -> None:
        super().__init__(Path("admin.kubeconfig"))
        self._handle = handle

    def locate(self, server: str) -> tuple[httpx.URL, str]:
        return httpx.URL(f"https://{server or 'api.test:6443'}"), "api.test"

    @contextmanager
    def open(
        self, server: str, request: httpx.Request, timeout: float, *, reuse: bool = False
    ) -> Iterator[httpx.Response]:
        del timeout, reuse
        try:
            response = self._handle(server, request)
        except StatusError as e:
            response = e.response
        yield response


def parse(http: httpx.Request, served: Callable[[], Iterable[Resource]]) -> tuple[Request, Resource | None]:
    """Return what a request asks for, and its resource if it has one."""
    found = _PATH.fullmatch(http.url.path)
    if not (found and found["rest"]):
        return Request("get", "", http.url.path), None
    parts, namespace = found["rest"].split("/"), ""
    if parts[0] == "namespaces" and len(parts) > 2 and parts[2] != "finalize":
        namespace, parts = parts[1], parts[2:]
    key = (found["group"] or "", parts[0], found["version"])
    resource = next((each for each in served() if each[:3] == key), None)
    if resource is None or (namespace and not resource.namespaced):
        raise StatusError(404, "NotFound", "the server could not find the requested resource")
    name, body = "".join(parts[1:2]), json.loads(http.content or "null")
    verbs = {"GET": "get" if name else "list", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
    name = name or (body or {}).get("metadata", {}).get("name", "")
    return Request(verbs[http.method], resource.kind, name, namespace, "/".join(parts[2:]), body), resource


def discovery(path: str, served: Iterable[Resource], eviction: str) -> JsonObject:
    """Return the versions of a group, or the resources of a version."""
    found = _PATH.fullmatch(path)
    group = [each for each in served if found and each.group == (found["group"] or "")]
    if found and group and not found["version"]:
        return {"versions": [{"groupVersion": each} for each in dict.fromkeys(each.api_version for each in group)]}
    listed = [each for each in group if found and each.version == found["version"]]
    if not listed:
        raise StatusError(404, "NotFound", "the server could not find the requested resource")
    entries = [{"name": each.plural, "kind": each.kind, "namespaced": each.namespaced} for each in listed]
    return {"resources": [*entries, {"name": "pods/eviction", "version": eviction}]}


def select(items: list[JsonObject], query: httpx.QueryParams) -> list[JsonObject]:
    """Return the objects that match the label selector and the field selector of a query."""
    for key, accepts in _terms(query.get("labelSelector", "")):
        items = [item for item in items if accepts(item["metadata"].get("labels", {}).get(key))]
    for path, accepts in _terms(query.get("fieldSelector", "")):
        items = [item for item in items if accepts(_field(item, path))]
    return items


def _field(item: JsonObject, path: str) -> Any:
    value: Any = item
    for key in path.split("."):
        value = (value or {}).get(key)
    return value or ""


def _terms(selector: str) -> list[tuple[str, Callable[[Any], bool]]]:
    return [_parse_term(term) for term in re.findall(r"(?:[^,(]|\(.*?\))+", selector)]


def _parse_term(term: str) -> tuple[str, Callable[[Any], bool]]:
    """Return the key of a selector's term, and the test for its value."""
    if found := re.fullmatch(r"(\S+) (in|notin) \((.*)\)", term):
        values = found[3].replace(" ", "").split(",")
    elif found := re.fullmatch(r"([^!=]+)(!=|==?)(.*)", term):
        values = [found[3]]
    else:
        return term.removeprefix("!"), lambda value: (value is None) == term.startswith("!")
    is_negated = found[2] in {"notin", "!="}
    return found[1], lambda value: (value in values) != is_negated


def page(items: list[JsonObject], http: httpx.Request) -> JsonObject:
    """Return one page of a list, in the form that the request accepts; its items have no kind, as the API's."""
    start = int(http.url.params.get("continue", 0))
    end = start + int(http.url.params.get("limit", len(items)))
    meta, chosen = {"continue": str(end)} if end < len(items) else {}, items[start:end]
    if "as=Table" in http.headers["Accept"]:
        columns = ["Name", "Status", "Internal-IP"] if http.url.path == "/api/v1/nodes" else ["Name"]
        rows = [{"cells": _cells(each)[: len(columns)]} for each in chosen]
        return {"metadata": meta, "columnDefinitions": [{"name": name} for name in columns], "rows": rows}
    if "as=PartialObjectMetadataList" in http.headers["Accept"]:
        return {"metadata": meta, "items": [{"metadata": each["metadata"]} for each in chosen]}
    return {
        "metadata": meta,
        "items": [{k: v for k, v in x.items() if k not in {"kind", "apiVersion"}} for x in chosen],
    }


def _cells(item: JsonObject) -> list[str]:
    status = item.get("status") or {}
    ready = next((each["status"] for each in status.get("conditions") or () if each["type"] == "Ready"), None)
    state = {None: "Unknown", "True": "Ready"}.get(ready, "NotReady")
    cordoned = ",SchedulingDisabled" if item.get("spec", {}).get("unschedulable") else ""
    address = next(
        (each["address"] for each in status.get("addresses") or () if each["type"] == "InternalIP"), "<none>"
    )
    return [item["metadata"]["name"], state + cordoned, address]


def merge(target: JsonObject, patch: JsonObject, *, strategic: bool) -> None:
    """Apply a merge patch in place; a strategic one merges lists of named items."""
    for key, value in patch.items():
        old = target.get(key)
        if value is None:
            target.pop(key, None)
        elif isinstance(value, dict):
            target[key] = old if isinstance(old, dict) else {}
            merge(target[key], value, strategic=strategic)
        elif strategic and old and key in {"containers", "env", "volumes"}:
            for item in value:
                same = next((each for each in old if each["name"] == item["name"]), None)
                if same is None:
                    old.append(item)
                else:
                    merge(same, item, strategic=True)
        elif strategic and key == "ports":
            replaces = {"$patch": "replace"}
            target[key] = [each for each in value if each != replaces] if replaces in value else _by_port(old, value)
        else:
            target[key] = value


def _by_port(old: list[JsonObject] | None, new: list[JsonObject]) -> list[JsonObject]:
    """Merge ports as the API server does: into the first with the same number, whatever its protocol."""
    ports = old or []
    for item in new:
        number = "port" if "port" in item else "containerPort"
        if same := next((each for each in ports if each[number] == item[number]), None):
            same.update(item)
        else:
            ports.append(item)
    return ports


class Frames:
    """The network stream of a WebSocket on which the server sends ``messages``, by channel, and closes."""

    def __init__(self, messages: Iterable[tuple[int, bytes]]) -> None:
        socket = WebSocket(ConnectionType.SERVER)
        self._frames = [socket.send(events.BytesMessage(bytes([channel]) + data)) for channel, data in messages]
        self._frames.append(socket.send(events.CloseConnection(1000)))

    def read(self, _size: int, _timeout: float) -> bytes:
        return self._frames.pop(0) if self._frames else b""

    def write(self, _data: bytes, _timeout: float) -> None:
        pass


def upgraded(*messages: tuple[int, bytes]) -> httpx.Response:
    """Return the response that starts a WebSocket."""
    return httpx.Response(101, extensions={"network_stream": Frames(messages)})
