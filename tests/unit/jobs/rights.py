"""Compare the requests to a fake API server with RBAC rules."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from tests.fakes.kube import FakeKube, Request


def denied_requests(kube: FakeKube, rules: dict[str, list[dict[str, Any]]]) -> set[tuple[str, ...]]:
    def is_allowed(request: Request) -> bool:
        resource = next(each for each in kube._resources() if each.kind == request.kind)
        name = "/".join(filter(None, (resource.plural, request.subresource.partition("/")[0])))
        return any(
            (request.verb in rule["verbs"] and rule["apiGroups"] == [resource.group] and name in rule["resources"])
            and request.name in rule.get("resourceNames", [request.name])
            for rule in (*rules[""], *rules.get(request.namespace, ()))
        )

    return {request[:5] for request in kube.requests if request.kind and not is_allowed(request)}
