"""Run those checks of the commands that need no new host, on an inventory that was just written."""

from __future__ import annotations

import shutil
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.adopt.commands import NEW_MASTER
from scaler.clients import kube
from scaler.clients.local import user_files
from scaler.clients.parallel import catch_error, run_each
from scaler.control_plane import endpoint
from scaler.control_plane.add import parity
from scaler.errors import PreflightError, ScalerError
from scaler.install.binaries import kubectl_binary
from scaler.install.reference import master, master_credentials, node_signer, pod_files
from scaler.install.reference.workers import with_pod_cidrs
from scaler.maintenance.growth.planning import read_only_member
from scaler.model import backend_lines, etcd_versions
from scaler.model.findings import Finding, as_error
from scaler.model.plans.plan import FromModel
from scaler.network import load_balancers
from scaler.network.load_balancers import in_place
from scaler.nodes import networks
from scaler.session.refused_commands import CONTROL_PLANE

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.adopt.commands import Command
    from scaler.adopt.workers import Workers
    from scaler.install.masters import Group
    from scaler.session.session import Session


class _Check(NamedTuple):
    commands: Sequence[str]
    run: Callable[[Session], object]


class _RefusalError(PreflightError):
    """An obstacle in the way the cluster was built."""


def with_obstacles(session: Session, commands: Sequence[Command], workers: Workers) -> tuple[Command, ...]:
    """Return ``commands`` with the errors that their plans would end with.

    None of these is stored in ``refused_commands``: a command works as soon as the cause is removed.
    """
    checks = {str(number): check for number, check in enumerate(_checks(session, workers))}
    results = run_each(checks, lambda key: catch_error(partial(checks[key].run, session)))
    found = {each.name: each for each in commands}
    for key, check in checks.items():
        if isinstance(error := results[key], ScalerError):
            hint = error.hint.removesuffix("nothing was changed").rstrip("; ")
            obstacle = Finding.action("command-obstacle", error.message, fix=hint or "scaler status")
            for name in check.commands:
                found[name] = found[name].with_obstacle(obstacle, refuses=isinstance(error, _RefusalError))
    return tuple(found.values())


def _checks(session: Session, workers: Workers) -> Iterator[_Check]:
    cluster, settings = session.cluster, session.cluster.settings
    new_node = ("add-node", *(NEW_MASTER if settings.masters_are_nodes else ()))
    yield _Check(["kubectl"], _check_kubectl)
    yield _Check(["add-node"], lambda _: session.installer.workers.usable_model())
    yield _Check(new_node, _check_signing)
    yield _Check(new_node, _check_network)
    for of_model in (_check_pod_files, _check_pod_cidrs, _check_routes):
        yield _Check(new_node, partial(of_model, workers=workers))
    if settings.installer in {"kubeadm", "kubespray"}:
        return
    changes = [name for name in CONTROL_PLANE if "master" in name or not cluster.has_stacked_etcd]
    yield _Check(
        changes, lambda _: session.installer.masters.must_be_changeable(session.ssh, settings, cluster.masters)
    )
    yield _Check(["remove-master", "replace-master"], _check_endpoint)
    if "add-master" not in settings.refused_commands:
        yield _Check(changes, _check_balancers)
    if "replace-master" not in settings.refused_commands:
        yield _Check(["replace-master"], _check_only_member)
    yield _Check([name for name in changes if not name.startswith("remove")], _check_etcd_version)
    yield _Check(["add-etcd", "remove-etcd"], _check_external_etcd)
    for check in (_check_reference, _check_parity):
        yield _Check(NEW_MASTER, partial(check, group="masters"))
        if not cluster.has_stacked_etcd:
            yield _Check(["add-etcd"], partial(check, group="etcd"))


def _check_kubectl(session: Session) -> None:
    if not (session.store.here(kubectl_binary(session.cluster.settings)) or shutil.which("kubectl")):
        message = f"{session.cluster.masters[0].name} has no kubectl for this machine"
        raise PreflightError(message, hint="install kubectl in the PATH of this machine")


def _check_signing(session: Session) -> None:
    cluster = session.cluster
    if cluster.settings.worker_model:
        node_signer.find_ca(session.ssh, cluster.masters, cluster.settings.pki_dir, session.clock.now())


def _check_network(session: Session) -> None:
    if refusals := networks.inspect(session, kube.inspect(session.kube)).network.refusals:
        raise PreflightError("; ".join(refusals), hint="correct the inventory, or the network's configuration")


def _check_pod_files(_: Session, workers: Workers) -> None:
    files = workers.model.pod_files if workers.model else {}
    if own := {path: file for path, file in files.items() if file.required and not file.copied}:
        raise PreflightError(f"each node has its own {pod_files.describe(own)}", hint="put them on each new host")


def _check_pod_cidrs(session: Session, workers: Workers) -> None:
    if model := workers.model:
        routes = next(each.routes for each in workers.read if each.node.name == model.reference)
        source = FromModel(model=model, expires=session.clock.now().date(), routes=routes)
        new = session.cluster.masters[0].model_copy(update={"name": "each new host"})
        with_pod_cidrs(source, session.cluster, kube.inspect(session.kube), [new])


def _check_routes(_: Session, workers: Workers) -> None:
    model = workers.model
    if model and model.lacks_routes:
        raise PreflightError(
            "new nodes would get no routes to pods and fail their smoke test: only static routes are copied, and "
            f"{model.reference} has none",
            hint="route the pod CIDR of each new host in your network before the host joins",
        )


def _check_endpoint(session: Session) -> None:
    settings = session.cluster.settings
    if not settings.balancer_on_each_node and "remove-master" not in settings.refused_commands:
        holders = [host for host in session.cluster.masters if settings.api_host in host.aliases]
        endpoint.prepare(session, holders, (), dead=False)


def _check_balancers(session: Session) -> None:
    """Check the group ``loadbalancers``, and the first of the load balancers on nodes."""
    cluster = session.cluster
    first = map(load_balancers.host_of, load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)[:1])
    known = {alias: host.address for host in cluster.masters for alias in host.aliases}
    for host in {each.name: each for each in (*first, *cluster.loadbalancers)}.values():
        for program, path in in_place.find(session.ssh, host, known, cluster.settings.api_server_port):
            program.must_be_reloadable(host)
            backend_lines.with_backends(program.files[path], program.with_names(known), {}, port=program.port)


def _check_etcd_version(session: Session) -> None:
    if why := etcd_versions.refusal(session.cluster.settings.etcd_version):
        raise _RefusalError(why, hint="upgrade etcd first")


def _check_external_etcd(session: Session) -> None:
    if session.cluster.has_stacked_etcd:
        raise _RefusalError("etcd runs on the masters", hint="add or remove a master instead")


def _check_reference(session: Session, group: Group) -> None:
    cluster, directory = session.cluster, session.cluster.settings.pki_dir
    wanted = [(master.ETCD,)] * (group == "etcd" or cluster.has_stacked_etcd) + [master.CONTROL_PLANE] * (
        group == "masters"
    )
    read = partial(master.read, session.ssh, getattr(cluster, group)[0], secrets=False)
    results = [catch_error(partial(read, each)) for each in wanted]
    if errors := [each for each in results if isinstance(each, ScalerError)]:
        raise _RefusalError("\n".join(each.message for each in errors), hint=errors[0].hint)
    parts = [each for each in results if isinstance(each, master.Part)]
    # add-master moves a single member itself.
    member = read_only_member(session, secrets=False)
    if not member and (error := catch_error(partial(master.must_serve_other_hosts, parts))):
        raise _RefusalError(error.message, hint=error.hint)
    keys = [user_files.read_text(path) for path in directory.glob("*.key")]
    master_credentials.must_have_ca_keys(parts, directory, keys, member.replaced_certificates if member else ())


def _check_only_member(session: Session) -> None:
    member = read_only_member(session, secrets=False)
    if member and member.needs_move:
        raise PreflightError(
            f"etcd on {member.host.name} does not serve other hosts over TLS",
            hint="it does once masters are added: scaler add-master HOST HOST",
        )


def _check_parity(session: Session, group: Group) -> None:
    if getattr(session.cluster, group)[1:]:
        running = parity.RunningHosts(session, group)
        if differences := running.check(running.addition_of(())):
            raise as_error(differences, PreflightError)
