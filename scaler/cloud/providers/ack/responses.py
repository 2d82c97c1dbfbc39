"""Convert ACK's responses to pools, machines and progress, and build the body for a pool like another one."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal

from alibabacloud_cs20151215 import models

from scaler.cloud import pool_tags, secrets
from scaler.cloud.providers.ack import errors
from scaler.errors import NotOfferedError
from scaler.model.pools import Instance, Pool, PoolError, Progress

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.pools import PoolSpec, State

LABEL = "alibabacloud.com/nodepool-id"
_STATES: dict[str, State] = {"active": "ready", "deleting": "deleting", "failed": "failed"}
# The API's filter has running, removing, initial and failed; its responses also have the states of ECS.
_MACHINE_STATES: dict[str, Literal["running", "starting", "leaving", "failed"]] = {
    "running": "running",
    "removing": "leaving",
    "stopping": "failed",
    "deleting": "leaving",
    "failed": "failed",
    "stopped": "failed",
}
_SUCCEEDED, _FAILED = {"success"}, {"fail", "failed", "canceled", "cancelled", "timeout"}
_STANDARD = "ess"
_DEFAULT_SCALING_TYPE = "cpu"
# Fields of other types of pools, which ACK nevertheless returns for a standard one.
_NOT_STANDARD = ("count", "eflo_node_group", "host_network", "interconnect_config", "interconnect_mode", "intranet")
_SUBSCRIPTION = ("auto_renew", "auto_renew_period", "period", "period_unit")
# ACK returns 0 for these fields if they are not set, and does not accept 0.
_NEVER_ZERO = ("internet_max_bandwidth_out", "spot_instance_pools", "system_disk_provisioned_iops", "max_unavailable")
_RESERVED_TAGS = ("aliyun", "acs:")


def keeps_size(response: Any) -> bool:  # noqa: ANN401 - the SDK has no types
    """Return whether ACK has an expected number of nodes for the pool; old pools and edge pools have none."""
    return response.scaling_group is not None and response.scaling_group.desired_size is not None


def _node_count(response: Any) -> int:  # noqa: ANN401 - as above
    """Return how many nodes of the pool run or start."""
    status = response.status
    if not status:
        return 0
    absent = (status.failed_nodes or 0) + (status.removing_nodes or 0)
    return max((status.total_nodes or 0) - absent, 0)


def _target(response: Any) -> int:  # noqa: ANN401 - as above
    scaling = response.auto_scaling
    if scaling and scaling.enable:
        # An expected number has no effect now, and may be from before. ACK starts the nodes up to min by itself.
        return max(_node_count(response), int(scaling.min_instances or 0))
    return int(response.scaling_group.desired_size) if keeps_size(response) else _node_count(response)


def _image(group: Any) -> str:  # noqa: ANN401 - as above
    """Return the ID of a custom image, or else the type: ACK returns the ID of the type's present release too."""
    image_id = group.image_id or ""
    return image_id if image_id.startswith("m-") else group.image_type or image_id


def pool_of(response: Any) -> Pool:  # noqa: ANN401 - as above
    """Return the pool in ACK's response, which may be an item of a list or a single pool.

    Min and max apply only while the autoscaler is on, and an expected number of nodes only while it is off. Without
    one, the target is the present number.
    """
    info = response.nodepool_info
    status = response.status or models.DescribeClusterNodePoolDetailResponseBodyStatus()
    group = response.scaling_group
    scaling = response.auto_scaling
    if node_config := response.kubernetes_config:
        secrets.learn_user_data(node_config.user_data, node_config.pre_user_data)
    status_name = status.state or ""
    failed = status.failed_nodes or 0
    actual = max((status.total_nodes or 0) - failed, 0)
    state: State = _STATES.get(status_name.lower(), "changing")
    autoscaled = bool(scaling and scaling.enable)
    return Pool(
        id=info.nodepool_id,
        name=info.name or info.nodepool_id,
        target=_target(response),
        actual=actual,
        min=(scaling.min_instances or 0) if autoscaled else None,
        max=(scaling.max_instances or 0) if autoscaled else None,
        autoscaled=autoscaled,
        accepts_size=not autoscaled,
        state="degraded" if state == "ready" and failed else state,
        cloud_state=status_name,
        machine=", ".join((group and group.instance_types) or ()),
        image=_image(group) if group else "",
        label=LABEL,
        value=info.nodepool_id,
        troubles=(PoolError(message=f"{failed} nodes could not be created"),) if failed else (),
    )


def id_of(node: Any) -> str:  # noqa: ANN401 - as above
    """Return the ID of a node's ECS instance, or its name if it is another machine."""
    return node.instance_id or node.node_name  # type: ignore[no-any-return]


def instance_of(response: Any) -> Instance:  # noqa: ANN401 - as above
    """Return the machine in ACK's response."""
    instance_id = response.instance_id or ""
    state_name = _state_name(response)
    state = _MACHINE_STATES.get(state_name, "starting")
    reason = response.error_message
    if not reason and state == "failed":
        reason = f"it is {state_name}"
    return Instance(
        id=id_of(response),
        # <region>.i-… or alicloud://<region>.i-…; machines that are not ECS instances have neither.
        provider_id=f".{instance_id}" if instance_id.startswith("i-") else "",
        node=response.node_name or "",
        state=state,
        prepaid=response.instance_charge_type == "PrePaid",
        reason=PoolError(what=instance_id, message=reason) if reason else None,
    )


def is_stopped(response: Any) -> bool:  # noqa: ANN401 - as above
    """Return whether a machine is shut down; it keeps its place in the pool."""
    return _state_name(response) in {"stopping", "stopped"}


def _state_name(response: Any) -> str:  # noqa: ANN401 - as above
    return str(response.state or response.instance_status or "").lower()


def created_at(response: Any) -> datetime | None:  # noqa: ANN401 - as above
    """Return when a machine was created; None if ACK does not report that."""
    try:
        created = datetime.fromisoformat(response.creation_time or "")
    except ValueError:
        return None
    return created if created.tzinfo else None


def progress_of(task: Any) -> Progress:  # noqa: ANN401 - as above
    """Return the progress of a task; one that succeeded without some of its machines is ``partial``."""
    status = (task.state or "").lower()
    if status not in _SUCCEEDED | _FAILED:
        return Progress(state="running", message=" ".join(filter(None, (task.task_type, status, task.current_stage))))
    results = task.task_result or []
    failed_machines = [each.data or "" for each in results if each.status == "failed"]
    if status in _SUCCEEDED and not failed_machines:
        return Progress(state="done", message=status)
    events = [each for each in task.events or [] if (each.level or "").lower() == "error"]
    task_errors = _task_errors(task, events, status)
    first = task_errors[0]
    machine_errors = [
        PoolError(what=name, code=first.code, message=_message_about(name, events) or first.message)
        for name in failed_machines
    ]
    partly = status in _SUCCEEDED or any(each.status == "success" for each in results)
    return Progress(
        state="partial" if partly else "failed",
        message=status,
        cause=errors.cause(first.code, first.message),
        troubles=tuple(machine_errors or task_errors),
    )


def _task_errors(task: Any, events: Sequence[Any], status: str) -> list[PoolError]:  # noqa: ANN401 - as above
    """Return the task's own error, then those of its ``events``; there is at least one."""
    found = [PoolError(code=each.reason or "", message=each.message or status) for each in events]
    if task.error and (task.error.message or task.error.code):
        found.insert(0, PoolError(code=task.error.code or "", message=task.error.message or task.error.code))
    return found or [PoolError(message=f"the task {task.task_id} ended as {status}")]


def _message_about(name: str, events: Sequence[Any]) -> str:
    return next((each.message for each in events if name and name in (each.message or "")), "")


def pool_body(like: Any, spec: PoolSpec) -> dict[str, Any]:  # noqa: ANN401 - as above
    """Return the body to create a pool like ``like`` (ACK's response) with the values of ``spec``."""
    _must_be_copyable(like, spec)
    original = pool_of(like)
    body = _accepted_fields(like)
    group = body["scaling_group"]
    body["nodepool_info"]["name"] = spec.name
    if tags := group.get("tags"):
        group["tags"] = pool_tags.tag_list_for(spec.name, original, tags, key="key", value="value")
    node_config = body.get("kubernetes_config", {})
    if labels := node_config.get("labels"):
        node_config["labels"] = [each for each in labels if each.get("value") != original.id]
    if spec.machine:
        _set_machine_types(group, spec.machine.replace(",", " ").split(), like.nodepool_info.name)
    if spec.image:
        _set_image(group, spec.image)

    group.pop("desired_size", None)
    body.pop("auto_scaling", None)
    limits = spec.bounds_like(original)
    if limits.on:
        # ACK refuses an expected number then, and starts min nodes.
        body["auto_scaling"] = scaling_body(like, low=max(limits.min, spec.size), high=limits.max)
    else:
        group["desired_size"] = spec.size
        if scaling_type := _scaling_type(like):
            body["auto_scaling"] = {"enable": False, **scaling_type}
    return body


def _accepted_fields(like: Any) -> dict[str, Any]:  # noqa: ANN401 - as above
    """Return those fields of a pool that ACK accepts for a new one; the SDK's request model drops most others."""
    request = models.CreateClusterNodePoolRequest().from_map(like.to_map())
    body: dict[str, Any] = _without_empty(request.to_map())
    for field in (*_NOT_STANDARD, "max_nodes"):
        body.pop(field, None)
    _drop_unaccepted_fields(body["scaling_group"])
    _drop_zeros(body.get("management", {}).get("upgrade_config", {}))
    return body


def _must_be_copyable(like: Any, spec: PoolSpec) -> None:  # noqa: ANN401 - as above
    """Refuse a version, a pool whose type is not the standard one, and one with a password, which ACK hides."""
    name = like.nodepool_info.name
    if spec.version:
        raise NotOfferedError(
            f"version {spec.version}: a new pool of ACK always has the version of the control plane",
            hint="leave out --version",
        )
    if (like.nodepool_info.type or _STANDARD) != _STANDARD:
        raise NotOfferedError(
            f"pool {name} is of type {like.nodepool_info.type}: ACK does not create its nodes",
            hint="create the pool in ACK's console",
        )
    group = like.scaling_group
    if group is None or (not group.key_pair and group.login_password):
        raise NotOfferedError(
            f"pool {name} has a password for its nodes, and ACK does not return it",
            hint="create the pool in ACK's console, or give that one a key pair",
        )


def _set_machine_types(group: dict[str, Any], types: Sequence[str], pool: str) -> None:
    limits = [each for each in group.pop("spot_price_limit", ()) if each.get("instance_type") in types]
    unlimited = set(types) - {each["instance_type"] for each in limits}
    if unlimited and group.get("spot_strategy") == "SpotWithPriceLimit":
        raise NotOfferedError(
            f"pool {pool} has a price limit for each instance type, and none for {', '.join(sorted(unlimited))}",
            hint="create the pool in ACK's console",
        )
    # Patterns select instance types too.
    group.pop("instance_patterns", None)
    group["instance_types"] = list(types)
    if limits:
        group["spot_price_limit"] = limits


def _set_image(group: dict[str, Any], image: str) -> None:
    for field in ("image_id", "image_type", "platform"):
        group.pop(field, None)
    # A type is one word, such as AliyunLinux3; an ID is m-… or aliyun_3_x64_….vhd.
    group["image_type" if image.isalnum() else "image_id"] = image


def autoscaler_off_body(response: Any) -> dict[str, Any]:  # noqa: ANN401 - as above
    """Return the body that switches a pool's autoscaler off and keeps its nodes."""
    body: dict[str, Any] = {"auto_scaling": {"enable": False, **_scaling_type(response)}}
    pool = pool_of(response)
    if keeps_size(response) and response.scaling_group.desired_size != pool.target:
        # ACK returns to the expected number, and would terminate nodes for one from before the autoscaler.
        body["scaling_group"] = {"desired_size": pool.target}
    return body


def _scaling_type(response: Any) -> dict[str, str]:  # noqa: ANN401 - as above
    """Return the autoscaler's ``type`` for a request that would reset it; nothing if it is the default."""
    kind = response.auto_scaling.type if response.auto_scaling else None
    return {"type": kind} if kind and kind != _DEFAULT_SCALING_TYPE else {}


def scaling_body(response: Any, *, low: int, high: int) -> dict[str, Any]:  # noqa: ANN401 - as above
    """Return the autoscaler settings of a pool with this min and max; all other settings stay."""
    current = _without_empty(response.auto_scaling.to_map()) if response.auto_scaling else {}
    if current.get("eip_bandwidth") == 0:
        del current["eip_bandwidth"]
    # ACK might reset a field that is left out, such as the type, to its default.
    return {**current, "enable": True, "min_instances": low, "max_instances": high}


def _drop_unaccepted_fields(group: dict[str, Any]) -> None:
    group.pop("login_password", None)
    if group.get("security_group_ids"):
        group.pop("security_group_id", None)
    # ACK accepts only one of the two settings for private pools.
    uses_strategy = group.get("resource_pool_options", {}).get("strategy", "None") != "None"
    group.pop("private_pool_options" if uses_strategy else "resource_pool_options", None)
    _drop_zeros(group)
    if group.get("instance_charge_type") != "PrePaid":
        for field in _SUBSCRIPTION:
            group.pop(field, None)
    tags = [tag for tag in group.pop("tags", []) if not str(tag.get("key")).startswith(_RESERVED_TAGS)]
    if tags:
        group["tags"] = tags


def _drop_zeros(settings: dict[str, Any]) -> None:
    for field in _NEVER_ZERO:
        if settings.get(field) == 0:
            del settings[field]


def _without_empty(response: Any) -> Any:  # noqa: ANN401 - JSON
    """Remove empty values: it is not known whether ACK reads an empty list as "none at all"."""
    if isinstance(response, dict):
        kept = {name: _without_empty(value) for name, value in response.items()}
        return {name: value for name, value in kept.items() if value not in (None, "", [], {})}
    if isinstance(response, list):
        return [_without_empty(each) for each in response]
    return response
