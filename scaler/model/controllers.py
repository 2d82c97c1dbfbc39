"""ReplicaSets, StatefulSets and Deployments, and the quotas that limit their pods; only the fields that scaler uses."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import AliasPath, Field

from scaler.model.pods import Owner, Pod, PodMeta
from scaler.model.resources import Resources
from scaler.model.selectors import Expression, Selector
from scaler.model.state import ApiObject

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence


class Replicated(ApiObject):
    """A ReplicaSet, StatefulSet or Deployment; only a Deployment has a strategy."""

    metadata: PodMeta
    ready: int | None = Field(default=None, validation_alias=AliasPath("status", "readyReplicas"))
    node_name: str = Field(default="", validation_alias=AliasPath("spec", "template", "spec", "nodeName"))
    strategy: str = Field(default="RollingUpdate", validation_alias=AliasPath("spec", "strategy", "type"))
    max_surge: int | str = Field(
        default="25%", validation_alias=AliasPath("spec", "strategy", "rollingUpdate", "maxSurge")
    )
    max_unavailable: int | str = Field(
        default="25%", validation_alias=AliasPath("spec", "strategy", "rollingUpdate", "maxUnavailable")
    )
    replicas: int = Field(default=1, validation_alias=AliasPath("spec", "replicas"))

    @property
    def owner(self) -> Owner | None:
        """Return its own controller, like the Deployment of a ReplicaSet."""
        return next((each for each in self.metadata.owners if each.controller), None)


class Quota(ApiObject):
    """A ResourceQuota."""

    metadata: PodMeta
    scopes: tuple[str, ...] = Field(default=(), validation_alias=AliasPath("spec", "scopes"))
    scope_rules: tuple[dict[str, str | tuple[str, ...]], ...] = Field(
        default=(), validation_alias=AliasPath("spec", "scopeSelector", "matchExpressions")
    )
    hard: dict[str, str] = Field(default={}, validation_alias=AliasPath("status", "hard"))
    used: dict[str, str] = Field(default={}, validation_alias=AliasPath("status", "used"))

    def admits(self, *pods: Pod) -> bool:
        """Return whether one more pod like each of ``pods`` may be created."""
        needed = Resources()
        for pod in filter(self._counts, pods):
            needed.add(_usage(pod))
        hard, used = Resources.from_quantities(self.hard), Resources.from_quantities(self.used)
        return all(used[name] + needed[name] <= limit for name, limit in hard.items() if needed[name])

    def _counts(self, pod: Pod) -> bool:
        # A pod of a Deployment has no deadline.
        traits = {"NotTerminating": "", "BestEffort" if pod.status.qos == "BestEffort" else "NotBestEffort": ""}
        if pod.spec.priority_class:
            traits["PriorityClass"] = pod.spec.priority_class
        rules = [Expression(key=scope, operator="Exists") for scope in self.scopes]
        rules += [Expression.model_validate({**rule, "key": rule["scopeName"]}) for rule in self.scope_rules]
        return pod.metadata.namespace == self.metadata.namespace and all(rule.holds(traits) for rule in rules)


def _usage(pod: Pod) -> Resources:
    """Return what ``pod`` uses, under each name that a quota may have for it."""
    usage = Resources(pod.requests)
    usage.add({f"requests.{name}": value for name, value in pod.requests.items()})
    usage["count/pods"] = usage["pods"]
    for container in (*pod.spec.containers, *(each for each in pod.spec.init_containers if each.restart_policy)):
        limits = Resources.from_quantities(container.limits)
        usage.add({f"limits.{name}": value for name, value in limits.items()})
    return usage


class NetworkPolicy(ApiObject):
    """A NetworkPolicy, with the pods that it protects, and its rules for their peers."""

    metadata: PodMeta
    pods: Selector = Field(default=Selector(), validation_alias=AliasPath("spec", "podSelector"))
    ingress: tuple[dict[str, Any], ...] = Field(default=(), validation_alias=AliasPath("spec", "ingress"))
    egress: tuple[dict[str, Any], ...] = Field(default=(), validation_alias=AliasPath("spec", "egress"))

    def selectors_for(self, namespace: str) -> Iterator[Selector]:
        """Yield its selectors that may apply to the pods of ``namespace``."""
        is_own = namespace == self.metadata.namespace
        if is_own:
            yield self.pods
        for rule in (*self.ingress, *self.egress):
            for peer in rule.get("from") or rule.get("to") or ():
                if "podSelector" in peer and (is_own or "namespaceSelector" in peer):
                    yield Selector.model_validate(peer["podSelector"])

    def selects_by(self, label: str) -> bool:
        """Return whether one of its selectors depends on ``label``."""
        selectors = self.selectors_for(self.metadata.namespace)
        return any(label in {*each.labels, *(rule.key for rule in each.expressions)} for each in selectors)


class SurgeLimits(NamedTuple):
    """What keeps the ReplicaSets of a cluster from starting a pod's replacement before its eviction.

    ``quotas`` are by namespace. In the ``hash_selecting`` namespaces, a Service selects the label that scaler removes.
    So do the ``policies``. With ``budgets_need_owners``, most budgets fail if one of their pods is released. ``denied``
    has why the API refuses to release a pod, by NAMESPACE/NAME.
    """

    is_enabled: bool = True
    quotas: Mapping[str, Sequence[Quota]] = {}
    hash_selecting: frozenset[str] = frozenset()
    policies: Sequence[NetworkPolicy] = ()
    budgets_need_owners: bool = False
    denied: Mapping[str, str] = {}
