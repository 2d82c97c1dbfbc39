"""Convert TKE's responses to pools, machines and progress, and build the request for a pool like another one."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, Any, Literal

from scaler.cloud import pool_tags, secrets
from scaler.model.pools import Instance, Pool, PoolError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.cloud.providers.tke import api
    from scaler.model.pools import Autoscaling, PoolSpec

LABEL, NATIVE_LABEL = "tke.cloud.tencent.com/nodepool-id", "node.tke.cloud.tencent.com/machineset"
_MACHINE_LABEL = "node.tke.cloud.tencent.com/machine"
REGULAR, NATIVE = "Regular", "Native"
_STATES = {"normal": "ready", "running": "ready", "deleting": "deleting", "abnormal": "degraded"}
_MACHINE_STATES: dict[str, Literal["running", "starting", "failed"]] = {
    "running": "running",
    "initializing": "starting",
    "failed": "failed",
}
# The beginnings of the charge types whose machines TKE does not terminate.
_SUBSCRIPTIONS = ("PREPAID", "UNDERWRITE")
# The fields that are copied to a pool like another one; the API sets all others itself, or does not return them.
_COPIED = ("Labels", "Taints", "Tags", "DeletionProtection", "Unschedulable", "Annotations")
_COPIED_NATIVE = (
    *("SubnetIds", "InstanceChargeType", "SystemDisk", "InstanceTypes", "SecurityGroupIds", "UpgradeSettings"),
    *("AutoRepair", "InstanceChargePrepaid", "Management", "HealthCheckPolicyName", "HostNamePattern", "KubeletArgs"),
    *("Lifecycle", "RuntimeRootDir", "KeyIds", "DataDisks", "InternetAccessible", "MachineType", "CustomImage"),
)


def is_native(pool: Pool) -> bool:
    """Return whether the pool is a native one, and not a regular one."""
    return pool.label == NATIVE_LABEL


def is_prepaid(charge_type: str) -> bool:
    """Return whether a machine with this charge type has a subscription."""
    return charge_type.upper().startswith(_SUBSCRIPTIONS)


def pool_of(response: api.NodePool) -> Pool:
    """Return the pool in TKE's response."""
    secrets.learn_user_data(*response.native.lifecycle.values())
    return Pool.model_validate(
        {
            "id": response.node_pool_id,
            "name": response.name or response.node_pool_id,
            "state": _STATES.get(response.life_state.lower(), "changing"),
            "cloud_state": response.life_state,
            "protected": response.deletion_protection,
            "value": response.node_pool_id,
            **(_native_fields(response.native) if response.type == NATIVE else _regular_fields(response.regular)),
        }
    )


def _native_fields(native: api.Native) -> dict[str, object]:
    """Return the fields of a native pool: it has min and max with its autoscaler, and accepts a size without it."""
    on = native.enable_autoscaling
    return {
        "target": native.replicas,
        "actual": native.ready_replicas,
        "min": native.scaling.min_replicas if on else None,
        "max": native.scaling.max_replicas if on else None,
        "autoscaled": on,
        "accepts_size": not on,
        "machine": ", ".join(native.instance_types),
        "image": native.custom_image,
        "label": NATIVE_LABEL,
    }


def _regular_fields(regular: api.Regular) -> dict[str, object]:
    """Return the fields of a regular pool: its desired number is that of its scaling group."""
    counts = regular.node_count_summary
    return {
        "target": regular.desired_nodes_num,
        "actual": counts.autoscaling_added.total + counts.manually_added.total,
        "attached": counts.manually_added.total,
        "min": regular.min_nodes_num,
        "max": regular.max_nodes_num,
        "autoscaled": regular.autoscaling_group_status in {"enabled", "enabling"},
        "strict_limits": True,
        "image": regular.node_pool_os,
        "label": LABEL,
    }


def instance_of(response: api.ClusterInstance, *, attached: bool = False) -> Instance:
    """Return the machine in TKE's response."""
    native = response.native
    state = _state_of(response)
    # A regular machine has the ID of its CVM; a native one has a name instead, and the CVM's ID in another field.
    name = native.machine_name or response.instance_id
    cvm = native.instance_id
    if not cvm and response.instance_id.startswith("ins-"):
        cvm = response.instance_id
    has_reason = response.failed_reason and state != "running"
    return Instance(
        id=name,
        # The format is qcloud:///<number of the zone>/ins-…, and TKE does not return that number.
        provider_id=f"/{cvm}" if cvm else "",
        # A native Node may have tencentcloud://kn-…, while TKE returns eks-… for its instance.
        id_label=_MACHINE_LABEL if native.machine_name else "",
        node=response.lan_i_p,
        state=state,
        zone=native.zone,
        reason=PoolError(what=name, message=response.failed_reason) if has_reason else None,
        attached=attached,
        prepaid=is_prepaid(native.instance_charge_type),
    )


def _state_of(response: api.ClusterInstance) -> Literal["running", "starting", "leaving", "failed"]:
    if response.native.machine_state == "Deleting":
        return "leaving"
    # The reference of StopMachines has more states than that of the list, like stopped_with_charging.
    if response.native.machine_state in {"Stopping", "Stopped"} or response.instance_state.startswith("stop"):
        return "failed"
    return _MACHINE_STATES.get(response.instance_state, "starting")


def copy_of(response: Mapping[str, Any], like: Pool, spec: PoolSpec) -> dict[str, Any]:
    """Return the parameters to create a native pool like the one in ``response``, with the values of ``spec``."""
    original = _without_nulls(response)
    native = {name: original["Native"][name] for name in _COPIED_NATIVE if name in original["Native"]}
    if not native.get("InternetAccessible", {}).get("ChargeType"):
        # TKE returns empty values for "no public address", and a request needs a charge type.
        native.pop("InternetAccessible", None)
    if "Lifecycle" in native:
        native["Lifecycle"] = {name: _encode_script(script) for name, script in native["Lifecycle"].items()}
    scaling = original["Native"].get("Scaling", {})
    bounds = spec.bounds_like(like)
    if bounds.on:
        # TKE may ignore Replicas then, and start only min machines.
        scaling |= {"MinReplicas": max(bounds.min, spec.size), "MaxReplicas": bounds.max}
    else:
        # TKE requires limits even now. In case they have an effect, they are no narrower than the original's.
        scaling |= {"MinReplicas": bounds.min, "MaxReplicas": max(bounds.max, scaling.get("MaxReplicas", 0))}
    native |= {"Scaling": scaling, "EnableAutoscaling": bounds.on, "Replicas": spec.size}
    if spec.machine:
        native["InstanceTypes"] = spec.machine.replace(",", " ").split()
    if spec.image:
        native["CustomImage"] = spec.image
    common = {name: original[name] for name in _COPIED if name in original}
    if "Labels" in common:
        common["Labels"] = [each for each in common["Labels"] if each["Name"] not in {LABEL, NATIVE_LABEL}]
    for resource in common.get("Tags", ()):
        resource["Tags"] = pool_tags.tag_list_for(spec.name, like, resource.get("Tags", ()), key="Key", value="Value")
    return {"Name": spec.name, "Type": NATIVE, **common, "Native": native}


def scaling_of(response: Mapping[str, Any], wanted: Autoscaling) -> dict[str, Any]:
    """Return the ``Scaling`` of the native pool in ``response`` with new limits: TKE may reset what is left out."""
    current = {name: value for name, value in (response["Native"].get("Scaling") or {}).items() if value}
    return current | {"MinReplicas": wanted.min, "MaxReplicas": wanted.max}


def _encode_script(script: str) -> str:
    """Return a script in Base64, as a request needs it; a response may have it plain or encoded."""
    try:
        # A word like "sync" is valid Base64 too, but not that of a text.
        base64.b64decode(script, validate=True).decode()
    except ValueError:
        return base64.b64encode(script.encode()).decode()
    return script


def _without_nulls(value: Any) -> Any:  # noqa: ANN401 - JSON
    """Remove null at any depth: responses have it, and requests must not."""
    if isinstance(value, dict):
        return {name: _without_nulls(each) for name, each in value.items() if each is not None}
    return [_without_nulls(each) for each in value] if isinstance(value, list) else value
