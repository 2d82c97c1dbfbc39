"""Read the controllers of pods, and what limits the pods that they can add."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.clients.kube.services import read_services
from scaler.clients.parallel import Threads
from scaler.model.controllers import NetworkPolicy, Quota, Replicated, SurgeLimits
from scaler.model.pods import TEMPLATE_HASH
from scaler.model.versions import minor

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.clients.kube import Kube
    from scaler.model.pods import Owner, Pod

_AT_ONCE = 8
# More objects of one kind are read with one list.
_FEW = 50
_KINDS = {each.kind: each for each in (resources.REPLICA_SETS, resources.STATEFUL_SETS, resources.DEPLOYMENTS)}
# Before this release, a budget that counts replicas allows no eviction while one of its pods has no controller.
_UNMANAGED_PODS_SINCE = (1, 23)


def is_replicated(owner: Owner) -> bool:
    """Return whether ``owner`` is a ReplicaSet, StatefulSet or Deployment."""
    return owner.api_version == "apps/v1" and owner.kind in _KINDS


def read(kube: Kube, pods: Iterable[Pod]) -> dict[str, Replicated]:
    """Return the ReplicaSets, StatefulSets and Deployments of ``pods``, by their UIDs."""
    direct = _read_owners(kube, {(pod.metadata.namespace, pod.owner) for pod in pods if pod.owner})
    parents = {(each.metadata.namespace, each.owner) for each in direct.values() if each.owner}
    return direct | _read_owners(kube, parents)


def _read_owners(kube: Kube, owners: Collection[tuple[str, Owner]]) -> dict[str, Replicated]:
    found: dict[str, Replicated] = {}
    for kind, resource in _KINDS.items():
        wanted = [(namespace, owner) for namespace, owner in owners if is_replicated(owner) and owner.kind == kind]
        uids = {owner.uid for _, owner in wanted}
        found |= {each.metadata.uid: each for each in _read_kind(kube, resource, wanted) if each.metadata.uid in uids}
    return found


def _read_kind(kube: Kube, resource: resources.Resource, owners: Collection[tuple[str, Owner]]) -> list[Replicated]:
    if len(owners) > _FEW:
        return list(kube.scan(resource, Replicated))

    def read_one(key: tuple[str, Owner]) -> Replicated | None:
        namespace, owner = key
        body = kube.find(resource, owner.name, namespace=namespace)
        return Replicated.model_validate(body) if body else None

    with Threads(_AT_ONCE) as pool:
        return [each for each in pool.map(read_one, owners) if each]


def surge_limits(kube: Kube, controllers: Iterable[Replicated], *, is_enabled: bool) -> SurgeLimits:
    """Return the limits for a surge of ``controllers``; nothing is read unless one of them has a Deployment."""
    has_deployment = any(each.owner and each.owner.kind == "Deployment" for each in controllers)
    if not (is_enabled and has_deployment):
        return SurgeLimits(is_enabled)
    hash_selecting = {each.metadata.namespace for each in read_services(kube) if TEMPLATE_HASH in each.selector}
    quotas: dict[str, list[Quota]] = {}
    for quota in kube.scan(resources.RESOURCE_QUOTAS, Quota):
        quotas.setdefault(quota.metadata.namespace, []).append(quota)
    return SurgeLimits(
        quotas=quotas,
        hash_selecting=frozenset(hash_selecting),
        policies=[
            each for each in kube.scan(resources.NETWORK_POLICIES, NetworkPolicy) if each.selects_by(TEMPLATE_HASH)
        ],
        budgets_need_owners=minor(kube.version()) < _UNMANAGED_PODS_SINCE,
    )
