"""Convert GKE's messages to pools, and build those for new pools; this module sends no requests."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import grpc
from google.cloud import container_v1 as container

from scaler.cloud import pool_tags, secrets
from scaler.cloud.providers.gke.errors import cause_of
from scaler.cloud.providers.gke.groups import GroupSize, InstanceGroup
from scaler.errors import InputError
from scaler.model.pools import SHORTAGES, Pool, PoolError, Progress

if TYPE_CHECKING:
    from collections.abc import Sequence
    from enum import IntEnum

    from scaler.model.pools import Autoscaling, PoolSpec, State

LABEL = "cloud.google.com/gke-nodepool"
Status = container.NodePool.Status
LocationPolicy = container.NodePoolAutoscaling.LocationPolicy
_CODES = {code.value[0]: code.name for code in grpc.StatusCode}
_STATES: dict[int, State] = {
    Status.PROVISIONING: "changing",
    Status.RUNNING: "ready",
    Status.RUNNING_WITH_ERROR: "degraded",
    Status.RECONCILING: "changing",
    Status.STOPPING: "deleting",
    Status.ERROR: "failed",
}
# Fields that GKE returns for a pool, and does not accept for a new one.
_OUTPUT_ONLY = (
    *("self_link", "status", "status_message", "conditions", "instance_group_urls", "pod_ipv4_cidr_size"),
    *("update_info", "etag", "kubelet_cert_info"),
)
_OUTPUT_ONLY_INSIDE = (
    ("config", "effective_cgroup_mode"),
    ("management", "upgrade_options"),
    # The address range exists already, and ``pod_range`` has its name; its addresses are output only.
    ("network_config", "pod_ipv4_cidr_block"),
    ("network_config", "pod_ipv4_range_utilization"),
    ("network_config", "network_tier_config"),
)
_OWN_LABELS = "goog-"
_SECRET_METADATA = re.compile(r"user-data|script|password|secret|token")
# GKE adds this label and taint to a pool with a sandbox, and refuses them in a request.
_SANDBOX = "sandbox.gke.io/runtime"
# GKE adds this taint to a pool of Arm machines. Another machine type may have another architecture.
_ARCHITECTURE = "kubernetes.io/arch"


def pool_of(response: container.NodePool, sizes: Sequence[GroupSize]) -> Pool:
    """Return a pool whose instance groups have ``sizes``."""
    secrets.learn_user_data(*(text for key, text in response.config.metadata.items() if _SECRET_METADATA.search(key)))
    least, most = _bounds(response)
    policy = response.autoscaling.location_policy
    pool_errors = tuple(_pool_error("", each) for each in response.conditions)
    return Pool(
        id=response.name,
        name=response.name,
        target=sum(size.target for size in sizes),
        actual=sum(size.actual for size in sizes),
        min=least,
        max=most,
        autoscaled=response.autoscaling.enabled,
        location_policy=enum_name(LocationPolicy, policy) if policy else "",
        autoprovisioned=response.autoscaling.autoprovisioned,
        state=_STATES.get(response.status, "changing"),
        cloud_state=enum_name(Status, response.status),
        zones=tuple(response.locations),
        per_zone=len(response.locations) > 1,
        machine=response.config.machine_type,
        version=response.version,
        image=response.config.image_type,
        label=LABEL,
        value=response.name,
        troubles=pool_errors,
        faulty=any(cause_of([each.sentence]) not in SHORTAGES for each in pool_errors),
    )


def groups_of(response: container.NodePool | None) -> list[InstanceGroup]:
    """Return the instance groups of a pool; none if the pool does not exist."""
    return [InstanceGroup.at(url) for url in response.instance_group_urls] if response is not None else []


def in_each_zone(size: int, zones: Sequence[str]) -> int:
    """Return each zone's share of ``size``; raises InputError where they cannot be equal."""
    count, rest = divmod(size, max(len(zones), 1))
    if rest:
        raise InputError(
            f"{size} nodes cannot be spread evenly over {len(zones)} zones, and GKE counts by zone",
            hint=f"ask for {size - rest} or {size - rest + len(zones)}",
        )
    return count


def _bounds(response: container.NodePool) -> tuple[int | None, int | None]:
    """Return the min and max size of the whole pool; None while its autoscaler is off.

    GKE has them either for each zone or for all zones together.
    """
    autoscaling = response.autoscaling
    if not autoscaling.enabled:
        return None, None
    if autoscaling.total_max_node_count:
        return autoscaling.total_min_node_count, autoscaling.total_max_node_count
    zones = max(len(response.locations), 1)
    return autoscaling.min_node_count * zones, autoscaling.max_node_count * zones


def autoscaling_of(wanted: Autoscaling, now: container.NodePoolAutoscaling) -> container.NodePoolAutoscaling:
    """Return the new autoscaling settings; GKE replaces all of them, so unchanged ones are included."""
    if not wanted.on:
        return container.NodePoolAutoscaling(enabled=False)
    return container.NodePoolAutoscaling(
        enabled=True,
        total_min_node_count=wanted.min,
        total_max_node_count=wanted.max,
        location_policy=LocationPolicy.__members__.get(wanted.location_policy, now.location_policy),
        autoprovisioned=wanted.autoprovisioned or now.autoprovisioned,
    )


def copy_pool(response: container.NodePool, like: Pool, spec: PoolSpec, count: int) -> container.NodePool:
    """Return a new pool with the fields of ``response``, which is ``like``, and ``count`` nodes in each zone."""
    copy = container.NodePool(response)
    raw = container.NodePool.pb(copy)
    for name in _OUTPUT_ONLY:
        raw.ClearField(name)
    for part, name in _OUTPUT_ONLY_INSIDE:
        if raw.HasField(part):
            getattr(raw, part).ClearField(name)
    for name in list(raw.config.resource_labels):
        if name.startswith(_OWN_LABELS):
            del raw.config.resource_labels[name]
    raw.config.resource_labels.update(pool_tags.tags_for(spec.name, like, raw.config.resource_labels))
    raw.config.labels.pop(_SANDBOX, None)
    copy.config.taints = [each for each in response.config.taints if each.key != _SANDBOX]
    copy.name = spec.name
    copy.initial_node_count = count
    copy.version = spec.version or copy.version
    copy.config.machine_type = spec.machine or copy.config.machine_type
    if spec.image:
        copy.config.image_type = spec.image
        raw.config.ClearField("node_image_config")
    bounds = spec.bounds_like(like)
    if spec.autoscaling is not None or not like.has(bounds):
        copy.autoscaling = autoscaling_of(bounds, response.autoscaling)
    return without_taint(copy, _ARCHITECTURE) if spec.machine else copy


def without_taint(pool: container.NodePool, key: str) -> container.NodePool:
    """Return ``pool`` without the taint ``key`` of the effect NoSchedule, which is the effect of GKE's own taints."""
    copy = container.NodePool(pool)
    no_schedule = container.NodeTaint.Effect.NO_SCHEDULE
    copy.config.taints = [each for each in pool.config.taints if each.key != key or each.effect != no_schedule]
    return copy


def enum_name(kind: type[IntEnum], value: int) -> str:
    """Return Google's name for a value; the number if this SDK does not have the value yet."""
    return next((each.name for each in kind if each == value), str(int(value)))


def _pool_error(what: str, condition: container.StatusCondition) -> PoolError:
    old = enum_name(container.StatusCondition.Code, condition.code) if condition.code else ""
    return PoolError(what=what, code=old or _CODES.get(condition.canonical_code, ""), message=condition.message)


def errors_of(pool: str, response: container.Operation) -> list[PoolError]:
    """Return the errors of an operation; none if it succeeded."""
    pool_errors = [_pool_error(pool, each) for each in (*response.nodepool_conditions, *response.cluster_conditions)]
    if response.error.code:
        code = _CODES.get(response.error.code, str(response.error.code))
        pool_errors.insert(0, PoolError(what=pool, code=code, message=response.error.message))
    elif response.status_message:
        # Before the field `error` existed, a failure was reported here.
        pool_errors.insert(0, PoolError(what=pool, message=response.status_message))
    return pool_errors


def failure(pool_errors: Sequence[PoolError], *, partly: bool = False) -> Progress:
    """Return the progress of an operation that did not succeed, with the cause from its errors."""
    cause = cause_of(f"{error.code} {error.message}" for error in pool_errors)
    return Progress(state="partial" if partly else "failed", cause=cause, troubles=tuple(pool_errors))
