"""Check the model of a worker before it is used, and find what new workers need beyond their own files."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.drivers import cni
from scaler.errors import PreflightError, ScalerError
from scaler.install.reference import binaries, stored, system, worker
from scaler.install.reference.build import differences
from scaler.plan import pod_cidrs
from scaler.plan.plan import FromModel

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.app.session import Session
    from scaler.install.reference.worker import Worker
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel

# How many workers are tried until one answers.
_TRIED = 3


def usable(cluster: Cluster) -> WorkerModel | None:
    """Return the cluster's model, if it has one; raises PreflightError if it waits for the operator."""
    directory = cluster.settings.worker_model
    if directory is None:
        return None
    model = stored.read(directory)
    if model.undecided:
        raise PreflightError(
            "\n".join([f"some workers differ from the model of {model.reference}:", *model.undecided]),
            hint=f"if new workers are to be like {model.reference}, delete 'undecided' in {directory / stored.INDEX}; "
            f"or choose another node: {_again('NODE')}; nothing was changed",
        )
    if secret := [path for path in model.files if path not in model.texts]:
        raise PreflightError(
            f"the worker model lacks files with a key, token or password: {', '.join(secret)} on {model.reference}",
            hint="if new workers need them: scaler adopt --refresh --with-secrets; or provide "
            f"{', '.join(str(stored.place_of(directory, path)) for path in secret)}; if they do not, list them under "
            f"'ignored' in {directory / stored.INDEX}; nothing was changed",
        )
    return model


def sources(cluster: Cluster, model: WorkerModel, state: ClusterState | None = None) -> list[Host]:
    """Return a few workers that should equal the model, the reference node first; with ``state`` only Ready ones."""
    ready = list(cluster.working())
    if state is not None:
        nodes = {node.name: node for node in state.nodes}
        # Nodes of another architecture have other programs.
        arch = nodes[model.reference].arch if model.reference in nodes else binaries.architecture(model.programs)
        alike = {name for name, node in nodes.items() if node.ready and (not arch or node.arch in {"", arch})}
        ready = [host for host in ready if host.name in alike]
    return sorted(ready, key=lambda host: (host.name != model.reference, host.name not in model.verified))[:_TRIED]


def inspect(session: Session, model: WorkerModel, state: ClusterState, progress: Callable[[str], None]) -> FromModel:
    """Compare ``model`` with a running worker and copy its programs and images; raises PreflightError if it differs."""
    cluster, settings = session.cluster, session.cluster.settings
    hosts = sources(cluster, model, state)
    running = _running(session, model, state, hosts, progress)
    if running and (different := list(differences(model, running))):
        name = running.node.name
        raise PreflightError(
            "\n".join([f"the running node {name} differs from the worker model:", *different]),
            hint=f"if {name} is right: {_again(name)}; if the model is right, give these files "
            f"'compare: false', or list them under 'ignored', in {settings.worker_model}/{stored.INDEX}; "
            "nothing was changed",
        )
    return supplied(session, model, state, running, progress)


def supplied(
    session: Session, model: WorkerModel, state: ClusterState, running: Worker | None, progress: Callable[[str], None]
) -> FromModel:
    """Copy programs and images from the ``running`` node, if there is one."""
    settings, ctr = session.cluster.settings, model.path_of("ctr")
    hosts = [session.cluster.hosts()[running.node.name]] if running else []
    routes = running.routes if running else {}
    routes |= {node.internal_ip: node.spec.pod_cidr for node in state.nodes if node.internal_ip and node.spec.pod_cidr}
    wanted = (settings.pause_image, settings.verify_image) if ctr else ()
    images = {image: binaries.fetch_image(session.ssh, host, ctr, image) for image in wanted for host in hosts}
    binaries.fetch_programs(session.ssh, hosts, model.programs, progress)
    return FromModel(
        model=model.with_nodes(running.found.node_names if running else ()),
        expires=(session.clock.now() + timedelta(days=model.control_plane.certificate_days)).date(),
        compared=running.node.name if running else "",
        routes={node.internal_ip: routes[node.internal_ip] for node in state.nodes if node.internal_ip in routes},
        images={image: digest for image, digest in images.items() if digest},
    )


def _running(
    session: Session, model: WorkerModel, state: ClusterState, hosts: Sequence[Host], progress: Callable[[str], None]
) -> Worker | None:
    errors, nodes = [], {node.name: node for node in state.nodes}
    for host in hosts:
        progress(f"comparing the worker model with {host.name}")
        try:
            return worker.read(
                session.ssh,
                host,
                nodes[host.name],
                session.cluster.settings.pod_cidr,
                daemonset=model.control_plane.network_daemonset,
                paths=(*model.files, *model.programs),
            )
        except ScalerError as e:
            errors.append(e.message)
    if errors:
        raise PreflightError(
            "\n".join(["the worker model cannot be compared with a running node:", *errors]),
            hint="repair the access to one of them; nothing was changed",
        )
    return None


def _again(node: str) -> str:
    return f"scaler adopt --refresh --reference {node}"


def with_pod_cidrs(found: FromModel, cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> FromModel:
    """Choose the pod CIDRs of ``hosts``, if they need some and the controller manager allocates none."""
    settings, model = cluster.settings, found.model
    if model.control_plane.allocates_pod_cidrs or not (model.uses("pod_cidr") or cni.of(settings.cni).needs_pod_cidr):
        return found
    known = {node.name: node.spec.pod_cidr or found.routes.get(node.internal_ip, "") for node in state.nodes}
    given = {host.name: str(host.variables.get("node_pod_cidr") or "") for host in hosts}
    chosen = pod_cidrs.choose(settings.pod_cidr, settings.pod_cidr_node_mask, known, given)
    return found.model_copy(update={"pod_cidrs": chosen})


def warnings(found: FromModel, cluster: Cluster) -> Iterator[str]:
    """Yield what could not be verified."""
    model, sandbox = found.model, cluster.settings.pause_image
    if not found.compared:
        yield "the worker model is not compared with a running node: no worker is Ready"
    if not model.verified[1:]:
        yield f"the worker model is not verified: no second worker equals {model.reference}"
    if sandbox not in found.images:
        yield f"the sandbox image {sandbox} cannot be copied from a running node: new nodes have to pull it"
    if model.uses("pod_cidr") and not model.uses("peer_ip") and not model.control_plane.network_daemonset:
        yield "no unit on the nodes sets routes to pods: your network has to route the pod CIDRs of new nodes"


def not_copied(session: Session, found: FromModel, hosts: Sequence[Host]) -> Iterator[str]:
    """Yield how ``hosts`` will differ from the running node that equals the model."""
    if node := session.cluster.hosts().get(found.compared):
        yield from system.warnings(
            session.ssh, node, hosts, system.covered(found.model, node), update=_again(node.name)
        )
