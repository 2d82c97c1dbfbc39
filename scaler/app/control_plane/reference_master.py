"""Prepare changes of a control plane that another installer set up: new hosts are built after a running one."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.app import preflight as architectures
from scaler.app.workers import node_entries, worker_model
from scaler.errors import PreflightError
from scaler.facts import permissions
from scaler.facts import running as masters
from scaler.facts.components import collect
from scaler.facts.components.read import of_unit
from scaler.gateways.kube import kubeconfig
from scaler.gateways.local import text
from scaler.gateways.ssh import on_each
from scaler.install.reference import binaries, control_plane, master, master_credentials, stored, system, worker
from scaler.install.reference.build import build
from scaler.install.reference.master_bundle import Inherited, Reference
from scaler.model.worker_model import Program
from scaler.pki.alike import identity
from scaler.plan.plan import Entries, FromMaster
from scaler.steps.cluster.pki import must_be_private
from scaler.steps.control_plane import etcd_servers

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.app.session import Session
    from scaler.install.reference.master import Part
    from scaler.model.inventory import Host
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel
    from scaler.plan.plan import FromModel

# etcd reads these only at its first start, and scaler itself changes the last one ahead of a restart.
_MAY_DIFFER = {"initial-cluster", "initial-cluster-state", "etcd-servers"}
_IN_PLACE = {"haproxy": "existing", "nginx": "existing", "local": "existing-local"}
_OWN_CERTIFICATE = "/etc/kubernetes/pki/etcd-client.crt"


class Prepared(NamedTuple):
    """What new hosts get: the reference's components, its node if it is one, and lines on other hosts."""

    reference: Reference
    summary: FromMaster
    node: FromModel | None = None
    entries: Entries | None = None
    warnings: tuple[str, ...] = ()

    @property
    def leftovers(self) -> list[str]:
        """What a new host must not have yet."""
        parts = self.reference.parts
        units = [path for part in parts for path in part.found.files if path.endswith(".service")]
        return list(dict.fromkeys([*units, *(path for part in parts for path in (*part.data, *part.certificates))]))


def must_be_changeable(session: Session, hosts: Sequence[Host]) -> None:
    """Raise PreflightError if scaler cannot safely change the load balancers, or the API servers of ``hosts``."""
    settings = session.cluster.settings
    if settings.masters_from_reference and (in_place := _IN_PLACE.get(settings.loadbalancer)):
        raise PreflightError(
            f"loadbalancer: {settings.loadbalancer} would replace the whole configuration of existing load balancers",
            hint=f"set loadbalancer: {in_place}, which changes only the lines that name masters; nothing was changed",
        )

    def check(host: Host) -> None:
        if settings.masters_from_reference:
            _must_run_as_written(session, host)
            etcd_servers.changes(session.ssh, host, ["https://"])
            return
        flags = masters.read_flags(session.ssh, host).components.get(masters.APISERVER, {})
        if flags.get("etcd-certfile", _OWN_CERTIFICATE) != _OWN_CERTIFICATE:
            raise PreflightError(
                f"another installer set up {host.name}: scaler's own files would replace those of this cluster",
                hint=f"write the inventory: scaler adopt {host.connection.address} --name NAME; nothing was changed",
            )

    for error in filter(None, on_each(hosts, check).values()):
        raise error


def _must_run_as_written(session: Session, host: Host) -> None:
    for unit in collect.inspect(session.ssh, host).units:
        if unit.component not in {master.ETCD, *master.CONTROL_PLANE} or not unit.argv:
            continue
        both = (
            of_unit(unit.component, files, environment=unit.environment, configs={}, argv=unit.argv)
            for files in ((), unit.files)
        )
        now, later = ({(flag.name, flag.value) for flag in each.flags if flag.source == "flag"} for each in both)
        # A unit without flags starts a script that has them.
        if later and (changed := sorted({name for name, _ in now ^ later} - _MAY_DIFFER)):
            raise PreflightError(
                f"{unit.component} on {host.name} does not run as its files say: --{', --'.join(changed)}",
                hint="restart it, or restore its files; nothing was changed",
            )


def prepare(
    session: Session,
    state: ClusterState,
    hosts: Sequence[Host],
    becomes: str,
    progress: Callable[[str], None],
    inherited: Inherited | None = None,
) -> Prepared:
    """Read the reference, issue the certificates of ``hosts`` in memory, and copy its programs to this machine."""
    cluster, settings, now = session.cluster, session.cluster.settings, session.clock.now()
    inherited = inherited or Inherited()
    source = (cluster.masters if becomes == "masters" else cluster.etcd)[0]
    progress(f"reading the files of {source.name}")
    parts = (
        [master.read(session.ssh, source, [master.ETCD], inherited.files)]
        if becomes == "etcd" or cluster.own_etcd
        else []
    )
    if becomes == "masters":
        parts.append(master.read(session.ssh, source, master.CONTROL_PLANE, inherited.files))
    else:
        _must_run_as_written(session, source)
    keys = sorted(settings.pki_dir.glob("*.key"))
    for path in keys:
        must_be_private(path)
    cas = master_credentials.with_keys(parts, settings.pki_dir, map(text.read, keys), now)
    ca_data = kubeconfig.read(settings.admin_kubeconfig).ca_data
    own = {h.name: master_credentials.issue(parts, cas, h, ca_data, now, names=inherited.names) for h in hosts}
    reference = Reference(parts, own, inherited.quota)
    programs = {path: Program(sha256=digest) for part in parts for path, digest in part.found.programs.items()}
    binaries.fetch_programs(session.ssh, [source], programs, progress)
    architectures.must_pass(list(architectures.findings(session.ssh, hosts, programs, source.name)))
    issued = reference.credentials[hosts[0].name]
    copied = sorted({*programs, *(path for part in parts for path in part.found.files)} - issued.keys())
    found = Prepared(reference, FromMaster(reference=source.name, copied=tuple(copied), issued=tuple(issued)))
    found = _with_node(session, state, hosts, found, progress) if becomes == "masters" else found
    known = [*copied, *issued, *(unit for part in parts for unit in part.found.units)]
    known += system.covered(found.node.model, source) if found.node else ()
    return found._replace(warnings=(*found.warnings, *system.warnings(session.ssh, source, hosts, known)))


def _with_node(
    session: Session, state: ClusterState, hosts: Sequence[Host], found: Prepared, progress: Callable[[str], None]
) -> Prepared:
    cluster, settings, part = session.cluster, session.cluster.settings, found.reference.part(etcd=False)
    of_workers = stored.read(settings.worker_model) if settings.worker_model else None
    node = state.node(part.host.name)
    former = [*part.found.node_names, *((*of_workers.nodes, *of_workers.verified) if of_workers else ())]
    if node is None:
        _check_kubelet_user(session, part, of_workers)
        lines = node_entries.of_new_hosts(cluster, state, hosts, part.found.host_entries, former)
        return found._replace(entries=Entries(hosts=lines))
    daemonset = of_workers.control_plane.network_daemonset if of_workers else settings.cni != "none"
    flags = {k: v for each in masters.read_flags(session.ssh, part.host).components.values() for k, v in each.items()}
    running = worker.read(session.ssh, part.host, node, settings.pod_cidr, daemonset=daemonset, secrets=True)
    common = "\n".join(of_workers.texts.values() if of_workers else ()).split("\n")
    model = build([running], control_plane.of_flags([flags], network_daemonset=daemonset), node.name, common)
    _check_kubelet_user(session, part, model)
    supplied = worker_model.supplied(session, model, state, running, progress)
    renews = permissions.may_renew(session.kube, hosts[0].name)
    return found._replace(
        node=worker_model.with_pod_cidrs(supplied, cluster, state, hosts).model_copy(
            update={"cordoned": node.spec.unschedulable}
        ),
        entries=node_entries.to_add(session, model.with_nodes(former), state, hosts),
        warnings=() if renews else ("kubelets may not renew their client certificates yet: this run allows it",),
    )


def _check_kubelet_user(session: Session, part: Part, model: WorkerModel | None) -> None:
    user, groups = identity(part.found.text(part.setting("kubelet-client-certificate")))
    # Without a configuration file a kubelet allows everything by default.
    if user and model and model.kubelet.config and not any("AlwaysAllow" in each for each in model.texts.values()):
        permissions.must_reach_kubelets(session.kube, user, groups)
