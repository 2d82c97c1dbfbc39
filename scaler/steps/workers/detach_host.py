"""Find what to stop and delete on a node that another installer set up, and report what stays there."""

from __future__ import annotations

from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.errors import PreflightError, ScalerError
from scaler.facts import credentials, local_balancer, node_parts
from scaler.facts.credentials import ClusterIdentity
from scaler.gateways.kube import kubeconfig
from scaler.gateways.ssh import host_script, on_each
from scaler.model.base import Value
from scaler.preflight import probe
from scaler.preflight.leftovers import OF_WORKERS
from scaler.preflight.routes import overlapping
from scaler.steps import units
from scaler.steps.host_identity import recorded_identity

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.facts.credentials import HostCredentials
    from scaler.facts.node_parts import Parts
    from scaler.gateways.ansible.playbooks import HostRun
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import Plan, RecordedIdentity
    from scaler.steps.base import StepContext


class _Occupied(Value):
    paths: tuple[str, ...]


class Detached(NamedTuple):
    """Hold a node's units and directories, and the credentials on its host.

    ``leftovers`` are the paths that a new host must not have, ``services`` the node's units that stay.
    """

    parts: Parts
    credentials: HostCredentials
    leftovers: tuple[str, ...] = ()
    services: tuple[str, ...] = ()

    @property
    def variables(self) -> dict[str, Any]:
        """Return the playbook's variables."""
        return {
            "programs": list(self.parts.programs),
            "runtime": self.parts.runtime,
            "directory": self.parts.directory,
            "credentials": list(self.credentials.own),
            "leftovers": list(self.leftovers),
        }


def with_credentials(
    ssh: Ssh,
    cluster: Cluster,
    hosts: Sequence[Host],
    known: Mapping[str, RecordedIdentity],
    group: str,
    warn: Callable[[str], None] = lambda _: None,
) -> dict[str, RecordedIdentity]:
    """Return ``known`` with the credentials that will be deleted on each of ``hosts``, which leave ``group``.

    ``warn`` is called for each CA key that stays on a host.
    """
    stopping = set(node_parts.CONTROL_PLANE) if group == "masters" else set()
    if not cluster.has_stacked_etcd:
        stopping.discard("etcd")
    foreign = [host for host in hosts if not known[host.name].receipt]
    result = dict(known)
    for name, node in on_each(foreign, lambda host: _inspect(ssh, cluster, host, known[host.name], stopping)).items():
        if isinstance(node, ScalerError):
            raise PreflightError(node.message, hint=f"{node.hint or 'repair it first'}; nothing was changed")
        result[name] = known[name].model_copy(update={"credentials": node.credentials.own if node else ()})
        if node:
            for key in node.credentials.ca_keys:
                warn(f"{name} keeps the CA key {key.path}: delete it afterwards, once you have another copy")
    return result


def describe(plan: Plan, names: Sequence[str]) -> Iterator[str]:
    """Yield what is done on the hosts called ``names``."""
    yield f"{', '.join(names)}: set up by another installer."
    yield "Verify that it is the same machine, stop Kubernetes' containers, and unmount the kubelet's volumes."
    yield "Delete kube-proxy's rules. Stop and disable its local load balancer, unless that serves something else."
    for name in names:
        if paths := recorded_identity(plan, name).credentials:
            yield f"On {name}, delete these kubeconfigs and keys: {', '.join(paths)}."
    yield "Keep its other files. Report what is left of the node, and what to remove before it can join again."


def prepare(context: StepContext, host: Host) -> Detached | None:
    """Stop the local load balancer of ``host``, and return what else it has; None if it may not be the cluster's."""
    known = recorded_identity(context.plan, host.name)
    found = _inspect(context.ssh, context.cluster, host, known)
    if found is None:
        return None
    installed_units, installed_paths = context.installer.workers.leftovers(host)
    services = list(installed_units)
    if balancer := local_balancer.find(context.ssh, host, found.parts.server):
        services.append(balancer.unit)
        if balancer.dedicated and not (found.parts.control_plane or _is_here(known)):
            units.stop(context, host, balancer.unit)
    leftovers = [
        *OF_WORKERS,
        *installed_paths,
        *((*probe.OF_MEMBERS, *found.parts.stopped) if context.plan.removes_from == "masters" else ()),
    ]
    if found.parts.control_plane:
        leftovers = [path for path in leftovers if path not in probe.OF_MEMBERS]
    active = units.active_units(context, host, *dict.fromkeys(services))
    return found._replace(leftovers=_outermost(leftovers), services=tuple(active))


def _inspect(
    ssh: Ssh, cluster: Cluster, host: Host, known: RecordedIdentity, stopping: Collection[str] = ()
) -> Detached | None:
    """Read the node's parts on ``host``; return None if neither a Node nor a kubeconfig shows that it is ours.

    The components in ``stopping`` will not run any more when its credentials are deleted.
    """
    config = cluster.settings.admin_kubeconfig
    admin = kubeconfig.read(config)
    parts = node_parts.inspect(ssh, host)
    parts = parts._replace(control_plane=tuple(name for name in parts.control_plane if name not in stopping))
    identity = ClusterIdentity(admin.ca.decode(), admin.server)
    found = credentials.inspect(ssh, host, parts, identity, spared=str(config) if _is_here(known) else "")
    return Detached(parts, found) if known.uid or found.is_of_cluster else None


def _is_here(known: RecordedIdentity) -> bool:
    """Return whether scaler runs on that host, where it needs its own kubeconfig and the way to the API to finish."""
    return Path("/etc/machine-id").is_file() and Path("/etc/machine-id").read_text().strip() == known.machine_id


def _outermost(paths: Iterable[str]) -> tuple[str, ...]:
    """Return ``paths`` without those that are below another one."""
    every = dict.fromkeys(paths)
    return tuple(path for path in every if every.keys().isdisjoint(map(str, PurePosixPath(path).parents)))


def report_leftovers(context: StepContext, name: str, found: Detached, run: HostRun, etcd_advice: str) -> None:
    """Report what the operator has to delete or stop on host ``name``: one task per line, the most urgent first."""
    context.retract(name)
    left, ca_keys = found.credentials.others, found.credentials.ca_keys
    reported = [result for result in run.results.values() if "leftovers" in result]
    output: Mapping[str, Any] = reported[0] if reported else {"leftovers": [], "routes": []}
    routes = dict.fromkeys(text for text, _ in overlapping(output["routes"], context.cluster.settings))
    leftovers = [*output["leftovers"], *(f"route {text}" for text in routes)]
    if not (found.parts.units or left or leftovers or found.services or etcd_advice):
        return
    lines = [
        f"the host still has a CA key: delete {each.path} ({each.gives}), once you have another copy"
        for each in ca_keys
    ]
    lines += filter(None, ["another installer set up the host, so scaler left its other files", etcd_advice])
    lines += [f"delete {each.path} ({each.gives})" for each in left if each not in ca_keys]
    if left:
        context.measures.setdefault("credentials_left", {})[name] = [each._asdict() for each in left]
    if found.services:
        lines.append(f"stop and disable these services, unless something else needs them: {', '.join(found.services)}")
    if leftovers:
        lines.append(f"before you add {name} again, remove: {', '.join(leftovers)}; then restart its container runtime")
    context.postpone(name, ";\n  ".join(lines))


def report_member(context: StepContext, host: Host) -> None:
    """Report what prevents a removed etcd member from joining again, unless the host has another role."""
    cluster = context.cluster
    if host.name in {each.name for each in (*cluster.masters, *cluster.workers)}:
        return
    paths = _outermost([*OF_WORKERS, *probe.OF_MEMBERS, *node_parts.inspect(context.ssh, host).stopped])
    failed = "its remaining files cannot be listed"
    occupied = host_script.read(context.ssh, host, "paths.read_occupied", {"paths": paths}, _Occupied, failed=failed)
    if occupied.paths:
        context.postpone(host.name, f"before you add {host.name} again, remove: {', '.join(occupied.paths)}")
