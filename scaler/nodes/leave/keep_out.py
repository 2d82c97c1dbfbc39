"""Keep nodes out of the cluster once their Nodes are deleted."""

from __future__ import annotations

from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING

from cryptography.hazmat.primitives import hashes

from scaler.clients.kube import KubeError
from scaler.clients.kube.errors import dry_run_denial
from scaler.clients.probes import node_parts
from scaler.engine.host_identity import recorded_identity
from scaler.errors import ScalerError
from scaler.install import node_access
from scaler.install.node_access import LostHost, Means, RemovedNode
from scaler.model.findings import Finding, refuse
from scaler.model.names import is_address
from scaler.model.run_state import RunState
from scaler.nodes import credentials

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.clients.kube import Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

# Longer than the certificates that scaler issues, and than those that a controller manager signs by default.
_DENIED_FOR = timedelta(days=366)
_KEEPS_ACCESS = "its certificate could still create its Node, and be renewed"
_GRANT = "let scaler's user create admission policies and webhooks, and change ClusterRoleBindings"
_KEEP_OFF = "keep the host off the network, or reinstall it"

# The system UUIDs of the Nodes that this run deletes, by name.
SYSTEM_UUIDS = RunState[dict[str, str]](lambda _: {})


def must_be_deniable(kube: Kube, machine_ids: Mapping[str, str]) -> None:
    """Refuse to remove permanently lost nodes if a dry run shows that the API refuses their denial."""

    def try_denial(name: str) -> None:
        objects = node_access.denial(node_access.read_means(kube), RemovedNode(name, machine=machine_ids[name]))
        kube.create(objects, dry_run=True)

    for name in machine_ids:
        if why := dry_run_denial(partial(try_denial, name)):
            refuse([Finding.loss("denial-refused", f"{_KEEPS_ACCESS}: {why}", fix=_GRANT, subject=name)])


def keep_out(context: StepContext, hosts: Sequence[Host]) -> None:
    """Deny the kubelets of ``hosts`` their Nodes and new certificates; report it if the API refuses that."""
    try:
        deny(context, hosts)
    except KubeError as e:
        message = f"{_KEEPS_ACCESS}: {e.message}"
        for host in hosts:
            if host.name in context.plan.dead:
                context.warn(Finding.unmet("denial-refused", message, fix=_KEEP_OFF, subject=host.name))
            else:
                # The reset deletes the certificate, so only a copy of it matters.
                context.warn(Finding.action("denial-refused", message, fix=_GRANT, subject=host.name))


def deny(context: StepContext, hosts: Sequence[Host]) -> None:
    """Deny the kubelets of ``hosts`` their Nodes and new certificates; raises KubeError if the API refuses that."""
    cluster = context.cluster
    members = {host.name for host in (*cluster.masters, *cluster.workers)}
    members -= {host.name for host in context.plan.hosts}
    means = node_access.read_means(context.kube)
    removed_nodes = [_identify(context, means, host)._replace(lost_host=_as_lost(context, host)) for host in hosts]
    node_access.deny(context.kube, means, removed_nodes, members=members)
    node_access.prune(context.kube, context.clock.now())


def _as_lost(context: StepContext, host: Host) -> LostHost | None:
    """Return what identifies a permanently lost ``host`` when its name joins again."""
    # A restore also denies names for which it knows no host.
    if host.name not in context.plan.dead or not is_address(host.address):
        return None
    return LostHost(address=host.address, system_uuid=context[SYSTEM_UUIDS].get(host.name, ""))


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
        message = f"a copy of its certificate can still create its Node: {e.message}"
        context.warn(Finding.action("certificate-not-denied", message, fix="delete any copy of it", subject=name))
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
