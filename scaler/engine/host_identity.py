"""Check, for all steps of a removal, that a host or its Node is still the one in the plan."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.errors import ScalerError
from scaler.model.plans.plan import RecordedIdentity

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.install.workers import WorkerInstaller
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.state import Node

LEAVING_ANNOTATION = "scaler.dev/leaving-in-run"
RECEIPTS = {"workers": "worker", "masters": "master", "etcd": "etcd"}
# The directory that a host of each group has, whichever installer set it up.
FILES = {"workers": "/var/lib/kubelet", "masters": "/etc/kubernetes", "etcd": "/var/lib/etcd"}


class HostIdentity(NamedTuple):
    """Hold a host's machine ID, the claim in scaler's receipt, and whether the host has files of its group."""

    machine_id: str
    claim: dict[str, Any] | None
    files: bool


def read_identity(ssh: Ssh, host: Host, group: str) -> HostIdentity:
    """Read the identity of ``host``, and scaler's receipt for ``group``; a host without a receipt has no claim."""
    machine = ssh.run(host, ["cat", "/etc/machine-id"], timeout=20)
    if machine.status != 0 or not machine.out.strip():
        raise ScalerError(
            f"{host.name} does not return its machine ID: {machine.err.strip() or '/etc/machine-id is empty'}",
            hint="run systemd-machine-id-setup there",
        )
    receipt = ssh.run(host, ["cat", f"/var/lib/scaler/{RECEIPTS[group]}.json"], timeout=20)
    files = ssh.run(host, ["ls", "-A", FILES[group]], timeout=20)
    claim = _claim(host, receipt.out) if receipt.status == 0 else None
    return HostIdentity(machine.out.strip(), claim, files=bool(files.out.strip()))


def _claim(host: Host, text: str) -> dict[str, Any]:
    """Return the part of the receipt ``text`` that names the host's cluster and node."""
    try:
        claim: dict[str, Any] = json.loads(text).get("claim", {})
    except ValueError as e:
        raise ScalerError(f"{host.name}: scaler's receipt there cannot be read: {e}") from e
    return claim


def other_owner(identity: HostIdentity, host: Host, cluster: str) -> str:
    """Return to which other node or cluster the receipt belongs; empty if it is ours, or if there is none."""
    claim = identity.claim or {}
    claimed_cluster = claim.get("cluster", cluster)
    claimed_node = claim.get("node", host.name)
    if claimed_cluster == cluster and claimed_node == host.name:
        return ""
    return f"the host says it is node {claimed_node} of cluster {claimed_cluster}"


def recorded_identity(plan: AnyPlan, name: str) -> RecordedIdentity:
    """Return what the plan recorded about ``name``."""
    return plan.identities.get(name, RecordedIdentity())


def is_detached(workers: WorkerInstaller, plan: AnyPlan, name: str) -> bool:
    """Return whether another installer set up the leaving node ``name``, so that it is detached."""
    return plan.removes_from in workers.detached_groups and not recorded_identity(plan, name).receipt


def is_here(machine_id: str) -> bool:
    """Return whether scaler runs on that machine, where it needs its own kubeconfig and the way to the API."""
    return Path("/etc/machine-id").is_file() and Path("/etc/machine-id").read_text().strip() == machine_id


def is_same(plan: AnyPlan, node: Node) -> bool:
    """Return whether ``node`` is the one in the plan, or the same machine registered again."""
    recorded = recorded_identity(plan, node.name)
    if recorded.uid == node.metadata.uid:
        return True
    machine_id = node.status.info.machine_id
    return bool(machine_id) and machine_id == recorded.machine_id


def not_planned(node: Node) -> str:
    """Return the error message that ``node`` is not the one in the plan."""
    return f"node {node.name} is not the one that was planned for (uid {node.metadata.uid}); it is left alone"
