"""Keep nodes out of the cluster once their Nodes are deleted."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

from cryptography.hazmat.primitives import hashes

from scaler.errors import ScalerError
from scaler.facts import credentials, node_parts
from scaler.gateways.kube import KubeError
from scaler.install import node_access
from scaler.install.node_access import Means, RemovedNode
from scaler.steps.host_identity import recorded_identity

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

# Longer than the certificates that scaler issues, and than those that a controller manager signs by default.
_DENIED_FOR = timedelta(days=366)


def keep_out(context: StepContext, hosts: Sequence[Host]) -> None:
    """Deny the kubelets of ``hosts`` their Nodes and new certificates; if the API refuses that, only warn."""
    cluster = context.cluster
    kube = context.kube
    members = {host.name for host in (*cluster.masters, *cluster.workers)}
    members -= {host.name for host in context.plan.hosts}
    try:
        means = node_access.read_means(kube)
        removed_nodes = [_identify(context, means, host) for host in hosts]
        node_access.deny(kube, means, removed_nodes, members=members)
    except KubeError as e:
        names = ", ".join(host.name for host in hosts)
        context.warn(f"{names}: its certificate may still create its Node, and be renewed: {e.message}")
    else:
        node_access.prune(kube, context.clock.now())


def _identify(context: StepContext, means: Means, host: Host) -> RemovedNode:
    """Return how the API recognises the removed node, as its ``means`` allow: by name, machine ID or certificates."""
    name = host.name
    plan = context.plan
    if means.names:
        if _has_custom_signing_duration(context.cluster.masters):
            # The lifetime of the node's certificate is unknown, so the denial has no end.
            return RemovedNode(name)
        return RemovedNode(name, context.clock.now() + _DENIED_FOR)
    if name in plan.dead:
        return RemovedNode(name, machine=recorded_identity(plan, name).machine_id)
    if not (means.fingerprints and plan.removes_from):
        return RemovedNode(name)
    try:
        parts = node_parts.inspect(context.ssh, host)
        certificates = credentials.certificates_of(context.ssh, host, parts, f"system:node:{name}")
    except ScalerError as e:
        context.warn(f"a copy of {name}'s certificate can still create its Node: {e.message}")
        return RemovedNode(name)
    until = max((certificate.not_valid_after_utc for certificate in certificates), default=None)
    fingerprints = sorted(certificate.fingerprint(hashes.SHA256()).hex() for certificate in certificates)
    return RemovedNode(name, until, fingerprints)


def _has_custom_signing_duration(masters: Sequence[Host]) -> bool:
    """Return whether the inventory sets the lifetime of the certificates that any controller manager signs."""
    for master in masters:
        flags = master.variables.get("kube_controller_manager_extra_args")
        if isinstance(flags, dict) and any("signing-duration" in flag for flag in flags):
            return True
    return False
