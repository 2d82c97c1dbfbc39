"""Build the model of a worker from the workers of a cluster, and what its control plane does for new nodes."""

from __future__ import annotations

from statistics import mode
from typing import TYPE_CHECKING, NamedTuple

from scaler.adopt.variables import api_server_port
from scaler.clients.parallel import run_each
from scaler.errors import PreflightError, ScalerError
from scaler.install.reference import pod_files, route_unit, worker
from scaler.install.reference.build import build
from scaler.install.reference.control_plane import from_flags
from scaler.install.reference.master import CONTROL_PLANE
from scaler.model import entry_lines
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from scaler.adopt.hosts import Login
    from scaler.adopt.model import ClusterReading
    from scaler.clients.kube import Kube
    from scaler.clients.ssh import Ssh
    from scaler.install.reference.worker import RunningWorker
    from scaler.model.worker_model import ControlPlane, WorkerModel


class Workers(NamedTuple):
    """The workers that were read, their model, and why others were not read or there is no model."""

    read: tuple[RunningWorker, ...] = ()
    model: WorkerModel | None = None
    findings: tuple[Finding, ...] = ()


def inspect(ssh: Ssh, login: Login, snapshot: ClusterReading, pod_network: str, reference: str) -> Workers:
    """Read the Ready workers of ``snapshot``, and build the model of ``reference`` or of their majority."""
    nodes = {
        host.name: node for host in snapshot.workers if (node := snapshot.api.node_at(host.address)) and node.ready
    }

    def read_worker(name: str) -> RunningWorker:
        host = login.host(name, nodes[name].internal_ip)
        return worker.read(ssh, host, nodes[name], pod_network, daemonset=snapshot.api.network_daemonset)

    results = run_each(nodes, read_worker).values()
    read = tuple(item for item in results if not isinstance(item, ScalerError))
    findings = tuple(_incomplete_model(item) for item in results if isinstance(item, ScalerError))
    # A model has the programs of one architecture.
    archs = {item.node.name: item.node.arch for item in read}
    arch = archs.get(reference) or mode(archs.values() or [""])
    alike = [item for item in read if item.node.arch == arch]
    if others := ", ".join(name for name, other in archs.items() if other != arch):
        message = f"the worker model is for {arch}; not compared, since their architecture differs: {others}"
        findings += (Finding.note("other-architecture", message),)
    try:
        model = build(alike, control_plane(snapshot), reference) if read or reference else None
    except PreflightError as e:
        if reference:
            raise
        return Workers(read, None, (*findings, _incomplete_model(e)))
    names = [node.name for node in snapshot.api.nodes] + [host.name for host in snapshot.hosts]
    return Workers(read, model and _with_routes(model.with_nodes(names), snapshot, pod_network), findings)


def _incomplete_model(error: ScalerError) -> Finding:
    fix = "correct that, then write the worker model again: scaler adopt --refresh --reference NODE"
    return Finding.action("worker-model-incomplete", error.message, fix=fix)


def _with_routes(model: WorkerModel, snapshot: ClusterReading, pod_network: str) -> WorkerModel:
    """Add scaler's unit for routes to ``model``, if hosts have static routes to pods that no unit sets."""
    node_at = snapshot.api.node_at
    routing = [
        host for host in snapshot.hosts if any(map(node_at, entry_lines.pod_routes(host.facts.gateways, pod_network)))
    ]
    if not routing or not route_unit.is_needed(model):
        return model
    on_masters = any(host in snapshot.masters and not node_at(host.address) for host in routing)
    masters = model.control_plane.model_copy(update={"needs_routes": on_masters})
    return route_unit.added_to(model).model_copy(update={"control_plane": masters})


def with_pod_files(ssh: Ssh, kube: Kube, login: Login, workers: Workers) -> Workers:
    """Add the files that pods need from the host to the model, and a warning for those that new nodes do not get."""
    model, nodes = workers.model, {each.node.name: each.node for each in workers.read}
    if model is None:
        return workers
    results = run_each(
        nodes, lambda name: pod_files.inspect(ssh, kube, login.host(name, nodes[name].internal_ip), nodes[name], model)
    )
    reference = results.pop(model.reference)
    if isinstance(reference, ScalerError):
        return workers._replace(findings=(*workers.findings, _incomplete_model(reference)))
    files = pod_files.compare(reference, [each for each in results.values() if not isinstance(each, ScalerError)])
    findings = workers.findings
    if named := pod_files.describe({path: file for path, file in files.items() if not file.copied}):
        message = f"new nodes do not get these files of {model.reference}: {named}"
        findings += (Finding.action("pod-files-not-copied", message, fix="put them on each new host"),)
    return Workers(workers.read, model.model_copy(update={"pod_files": files}), findings)


def control_plane(snapshot: ClusterReading) -> ControlPlane:
    """Return what the masters do for a new node."""
    running = [filter(None, map(master.running, CONTROL_PLANE)) for master in snapshot.masters]
    flags = [{flag.name: flag.value for component in each for flag in component.flags} for each in running]
    port = api_server_port(snapshot.masters[0])
    return from_flags(flags, network_daemonset=snapshot.api.network_daemonset, api_port=port)
