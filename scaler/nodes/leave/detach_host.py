"""Find what to stop and delete on a node that another installer set up, and report what stays there."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.kube import kubeconfig
from scaler.clients.probes import node_parts
from scaler.clients.ssh import on_each
from scaler.engine.host_identity import is_here, recorded_identity
from scaler.errors import PreflightError, ScalerError
from scaler.model.findings import Finding
from scaler.nodes import credentials, local_balancer
from scaler.nodes.credentials import ClusterIdentity
from scaler.nodes.leave import cluster_secrets
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from scaler.clients.probes.node_parts import Parts
    from scaler.clients.ssh import Ssh
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan, RecordedIdentity
    from scaler.nodes.credentials import HostCredentials


class Detached(NamedTuple):
    """Hold a node's units and directories, and the credentials on its host.

    ``services`` are the node's units that stay.
    """

    parts: Parts
    credentials: HostCredentials
    # A Node or a kubeconfig shows that it is a node of this cluster.
    is_node: bool
    # scaler runs on that host.
    is_here: bool
    # It has a Node, a component or a credential.
    is_installed: bool
    services: tuple[str, ...] = ()

    @property
    def variables(self) -> dict[str, Any]:
        """Return the playbook's variables."""
        return {
            "programs": list(self.parts.programs),
            "runtime": self.parts.runtime,
            "directory": self.parts.directory,
            "credentials": list(self.credentials.own),
        }


def with_credentials(
    ssh: Ssh,
    cluster: Cluster,
    hosts: Sequence[Host],
    known: Mapping[str, RecordedIdentity],
    group: str,
    warn: Callable[[Finding], None] = lambda _: None,
) -> dict[str, RecordedIdentity]:
    """Return ``known`` with the credentials that will be deleted on each of ``hosts``, which leave ``group``.

    ``warn`` is called for each CA key that stays on a host.
    """
    stopping = {"workers": set(), "masters": set(node_parts.CONTROL_PLANE), "etcd": {"etcd"}}[group]
    if group == "masters" and not cluster.has_stacked_etcd:
        stopping.discard("etcd")
    leaving = {host.name for host in hosts}

    def with_files(host: Host) -> RecordedIdentity:
        identity = known[host.name]
        found = _inspect(ssh, cluster, host, identity, stopping)
        if not found.is_installed:
            # A removal that is repeated after its reset finds no receipt either.
            return identity.model_copy(update={"receipt": True})
        keys = _deletable_keys(ssh, cluster, host, found, leaving)
        for path in _kept_ca_keys(found, keys):
            warn(Finding.impact("ca-key-stays", f"it keeps the CA key {path} for now", subject=host.name))
        own = found.credentials.own if found.is_node and group != "etcd" else ()
        return identity.model_copy(update={"credentials": (*own, *keys)})

    result = dict(known)
    for name, identity in on_each([host for host in hosts if not known[host.name].receipt], with_files).items():
        if isinstance(identity, ScalerError):
            raise PreflightError(identity.message, hint=f"{identity.hint or 'repair it first'}; nothing was changed")
        result[name] = identity
    return result


def delete_keys(context: StepContext, host: Host) -> None:
    """Delete the cluster's keys on ``host`` whose other copy still exists, and report the CA keys that stay."""
    found = _inspect(context.ssh, context.cluster, host, recorded_identity(context.plan, host.name))
    leaving = {each.name for each in context.plan.leaving}
    keys = _deletable_keys(context.ssh, context.cluster, host, found, leaving)
    cluster_secrets.delete(context, host, keys)
    for path in _kept_ca_keys(found, keys):
        fix = "delete it there, once you have another copy and nothing on the host needs it"
        context.warn(Finding.action("ca-key-left", f"it keeps the CA key {path}", fix=fix, subject=host.name))


def _kept_ca_keys(found: Detached, deleted: Collection[str]) -> list[str]:
    return [key.path for key in found.credentials.ca_keys if key.path not in deleted]


def _deletable_keys(ssh: Ssh, cluster: Cluster, host: Host, found: Detached, leaving: Collection[str]) -> list[str]:
    """Return the keys with a verified copy; none if a component may still use them, or ``pki_dir`` is on that host."""
    if found.parts.control_plane or found.is_here:
        return []
    return cluster_secrets.copied_keys(ssh, cluster, host, found.credentials, leaving)


def describe(names: Sequence[str]) -> Iterator[str]:
    """Yield what is done on the hosts called ``names``."""
    yield f"{', '.join(names)}: set up by another installer."
    yield "Verify that it is the same machine, stop Kubernetes' containers, and unmount the kubelet's volumes."
    yield "Delete kube-proxy's rules. Stop and disable its local load balancer, unless that serves something else."
    yield "Keep its other files, and report what is left. If the host joins again, scaler moves them aside."


def describe_credentials(plan: Plan) -> Iterator[str]:
    """Yield the credentials that are deleted on each host of another installer."""
    for host in plan.leaving:
        if paths := recorded_identity(plan, host.name).credentials:
            yield f"On {host.name}, delete these kubeconfigs and keys: {', '.join(paths)}."


def prepare(context: StepContext, host: Host) -> Detached | None:
    """Stop the local load balancer of ``host``, and return what else it has; None if it may not be the cluster's."""
    found = _inspect(context.ssh, context.cluster, host, recorded_identity(context.plan, host.name))
    if not found.is_node:
        return None
    services = list(context.installer.workers.foreign_units())
    if balancer := local_balancer.find(context.ssh, host, found.parts.server):
        services.append(balancer.unit)
        if balancer.dedicated and not (found.parts.control_plane or found.is_here):
            units.stop(context, host, balancer.unit)
    active = units.active_units(context, host, *dict.fromkeys(services))
    return found._replace(services=tuple(active))


def _inspect(
    ssh: Ssh, cluster: Cluster, host: Host, known: RecordedIdentity, stopping: Collection[str] = ()
) -> Detached:
    """Read the node's parts and the credentials on ``host``.

    The components in ``stopping`` will not run any more when its credentials are deleted.
    """
    config = cluster.settings.admin_kubeconfig
    admin = kubeconfig.read(config)
    parts = node_parts.inspect(ssh, host)
    has_components = bool(parts.units or parts.control_plane or parts.stopped)
    parts = parts._replace(control_plane=tuple(name for name in parts.control_plane if name not in stopping))
    identity = ClusterIdentity(admin.ca.decode(), admin.server)
    is_local = is_here(known.machine_id)
    found = credentials.inspect(ssh, host, parts, identity, spared=str(config) if is_local else "")
    is_installed = has_components or bool(known.uid or found.own or found.others)
    return Detached(parts, found, bool(known.uid) or found.is_of_cluster, is_local, is_installed)


def report_leftovers(context: StepContext, name: str, found: Detached) -> None:
    """Report what the operator has to delete or stop on host ``name``, the most urgent first."""
    context.retract(name)
    left = found.credentials.others
    if left:
        context.measures.setdefault("credentials_left", {})[name] = [each._asdict() for each in left]
    for each in left:
        if each not in found.credentials.ca_keys:
            message = f"it keeps {each.path} ({each.gives})"
            context.postpone(name, Finding.action("credential-left", message, fix="delete it there"))
    if found.services:
        fix = f"unless something else needs them, run there: systemctl disable --now {' '.join(found.services)}"
        context.postpone(name, Finding.action("services-left", "services of the node still run", fix=fix))
