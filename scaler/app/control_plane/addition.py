"""Check a cluster and the new hosts before masters or members of etcd are added."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, NamedTuple

from scaler.app import addresses, networks, preflight
from scaler.app.control_plane import parity, reference_master
from scaler.app.workers import node_entries
from scaler.app.workers.add import versions_agree
from scaler.errors import GuardError, InputError, PreflightError, StepError
from scaler.gateways import kube
from scaler.gateways.kube import kubeconfig
from scaler.gateways.parallel import Threads
from scaler.model import versions
from scaler.pki.certificates import check_ca
from scaler.pki.names import check_leaf
from scaler.plan import etcd_versions
from scaler.plan.membership import Kind
from scaler.plan.plan import ExistingNodes, Plan
from scaler.plan.recipes.add_master import from_reference
from scaler.plan.refused import must_be_possible
from scaler.steps.base import binaries_for, etcd_binaries, master_binaries, worker_binaries
from scaler.steps.cluster import pki as cluster_ca
from scaler.steps.cluster.pki import must_be_private
from scaler.steps.control_plane import membership
from scaler.steps.control_plane.master_credentials import AUTHORITIES, leaves, read_pair
from scaler.steps.etcd import health as etcd_health

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence
    from datetime import datetime

    from scaler.app.control_plane.reference_master import Prepared
    from scaler.app.session import Session
    from scaler.model.etcd import EtcdState
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.state import ClusterState
    from scaler.plan.membership import Table


class ClusterSnapshot(NamedTuple):
    """Hold the state of a cluster that passed all checks; ``table`` is its control-plane membership."""

    state: ClusterState
    table: Table
    warnings: tuple[str, ...]
    existing: ExistingNodes = ExistingNodes()
    prepared: Prepared | None = None

    def finished(self, session: Session, plan: Plan) -> Plan:
        """Return ``plan`` as it has to be on an adopted cluster, and give ``session`` the files for it."""
        if self.prepared is None:
            return plan
        session.reference = self.prepared.reference
        return from_reference(plan, self.prepared.summary, self.prepared.node, self.prepared.entries)


def inspect(
    session: Session,
    hosts: Sequence[Host],
    *,
    becomes: Literal["masters", "etcd"],
    progress: Callable[[str], None],
    lost: Sequence[Host] = (),
) -> ClusterSnapshot:
    """Check the cluster and the new ``hosts`` in parallel, and return the state of the cluster.

    Raises InputError, GuardError, PreflightError or IntegrityError if the change is not possible. ``lost`` are
    permanently lost hosts, in no group of the session's cluster, that are removed before a host is added.
    """
    session.needs_local_files()
    cluster = session.cluster
    must_be_possible(cluster, "add-master" if becomes == "masters" else "add-etcd")
    addresses.must_be_known([*hosts, *lost, *addresses.control_plane(cluster)])
    if not cluster.settings.masters_from_reference:
        check_credentials(cluster, hosts, session)
        if becomes == "masters":
            cluster_ca.must_be_trusted(cluster.settings, hosts)
    _check_etcd_version(cluster)
    progress(f"reading cluster {cluster.name}: masters, load balancers, etcd for {etcd_health.HOLD_SECONDS:g} s")
    with Threads(3) as pool:
        going = [etcd_health.peer_url(host) for host in lost] if lost else None
        etcd = pool.submit(
            etcd_health.wait_until_stable, session.etcd, session.clock, session.own_members(), going=going
        )
        binaries = pool.submit(_binaries, session, hosts, becomes, progress)
        seen = pool.submit(_cluster, session, hosts, becomes, lost, progress)
        # If etcd is unhealthy, most other checks fail too: report the cause and not its effects.
        etcd_state = etcd.result()
        snapshot = seen.result()
        binaries.result()
    if lost:
        _others_must_be_healthy(etcd_state, going or [])
    session.steady_at = session.clock.monotonic()
    data = etcd_health.same_data(session.etcd, etcd_state)
    if data:
        raise GuardError(data, hint="find the inconsistent member first; nothing was changed")
    wrong = [s.version for s in etcd_state.status.values() if s.version.split(".")[:2] != _minor(cluster)]
    if wrong:
        raise PreflightError(
            f"the inventory's etcd_version {cluster.settings.etcd_version} is not the cluster's {wrong[0]}",
            hint="a new member has the minor of the others; correct etcd_version",
        )
    settings = cluster.settings
    old = etcd_versions.beside(settings.etcd_version, settings.kubernetes_version)
    return snapshot._replace(warnings=(*snapshot.warnings, *etcd_versions.traps(settings.etcd_version), *old))


def _others_must_be_healthy(state: EtcdState, going: Collection[str]) -> None:
    """Raise GuardError if a member is down that is not being removed: then no member can be added."""
    unhealthy = [
        m.called for m in state.voting_members if m.id not in state.healthy and not set(going) & set(m.peer_urls)
    ]
    if unhealthy:
        raise GuardError(
            f"{', '.join(unhealthy)} is down too: no member can be added then",
            hint="bring it back first, or remove both with remove-master --dead; nothing was changed",
        )


def files_are_here(settings: Settings) -> None:
    """Raise InputError if a file of kube_apiserver_files or etcd_files is not on this machine."""
    for name, files in (("kube_apiserver_files", settings.kube_apiserver_files), ("etcd_files", settings.etcd_files)):
        for target, file in files.items():
            if not file.is_file():
                raise InputError(f"{name}: {file}, for {target}, is missing", hint="nothing was changed")


def check_credentials(cluster: Cluster, hosts: Sequence[Host], session: Session) -> None:
    """Raise InputError if a file in pki_dir cannot be used for the new ``hosts``.

    All files must exist, and no private one may be readable by others. Each CA must match its key and be valid for 30
    more days. Certificates that were prepared for ``hosts`` must be issued by the right CA and have all names.
    """
    files_are_here(cluster.settings)
    pki, now = cluster.settings.pki_dir, session.clock.now()
    for name in (
        *(f"{a}.{half}" for a in AUTHORITIES for half in ("crt", "key")),
        "sa.pub",
        "sa.key",
        "encryption.yaml",
    ):
        if not (pki / name).is_file():
            raise InputError(
                f"{pki / name} is missing",
                hint="copy it from a master or a backup; if another installer set up the cluster: "
                "scaler adopt ADDRESS --name NAME",
            )
        if not name.endswith((".crt", ".pub")):
            must_be_private(pki / name)
    for name in AUTHORITIES:
        check_ca(str(pki / name), read_pair(pki, name), now)
    for host in hosts:
        _check_prepared(cluster, host, now)


def _check_prepared(cluster: Cluster, host: Host, now: datetime) -> None:
    """Check each certificate that was prepared for ``host``: its CA, its key and its names."""
    pki = cluster.settings.pki_dir
    ready = pki / "hosts" / host.name
    for name, (ca, subject, _) in leaves(cluster, host).items():
        if (ready / f"{name}.crt").exists():
            if not (ready / f"{name}.key").is_file():
                raise InputError(f"{ready / name}.key is missing", hint="a certificate of use comes with its key")
            must_be_private(ready / f"{name}.key")
            wanted = (*subject.dns, *subject.addresses)
            check_leaf(str(ready / name), read_pair(ready, name), ca.certificate, wanted, now)


def _check_etcd_version(cluster: Cluster) -> None:
    why = etcd_versions.refusal(cluster.settings.etcd_version)
    if why:
        raise GuardError(why, hint="upgrade etcd first")


def _minor(cluster: Cluster) -> list[str]:
    return cluster.settings.etcd_version.split(".")[:2]


def _binaries(session: Session, hosts: Sequence[Host], becomes: str, progress: Callable[[str], None]) -> None:
    settings = session.cluster.settings
    kinds = (master_binaries, worker_binaries) if becomes == "masters" else (etcd_binaries,)
    session.store.verify(() if settings.masters_from_reference else binaries_for(settings, hosts, *kinds), progress)


def _cluster(
    session: Session,
    hosts: Sequence[Host],
    becomes: Literal["masters", "etcd"],
    lost: Sequence[Host],
    progress: Callable[[str], None],
) -> ClusterSnapshot:
    """Read nodes, masters, load balancers and the new hosts; raises PreflightError with the problems."""
    cluster = session.cluster
    state = kube.inspect(session.kube)
    if becomes == "masters":
        versions_agree(cluster, state)
        if versions.minor(cluster.settings.kubernetes_version) != versions.minor(state.server_version):
            raise PreflightError(
                f"the inventory's kubernetes_version {cluster.settings.kubernetes_version} is not the masters' "
                f"{state.server_version}",
                hint="a new master runs what the others run; correct kubernetes_version",
            )
    reference_master.must_be_changeable(session, cluster.masters)
    running = parity.Running(session, becomes, lost)
    dead = tuple(host.name for host in lost)
    plan = Plan(change="look", cluster=cluster.name, hosts=(*hosts, *lost), steps=(), makes=becomes, dead=dead)
    try:
        # If etcd runs on its own hosts, only the load balancers show whether a host already serves the API.
        table = membership.inspect(session.context(plan), everywhere=not cluster.own_etcd, configured=True)
    except StepError as e:
        raise PreflightError(e.message, hint=f"{e.hint or 'repair it first'}; nothing was changed") from e
    warnings = check_membership(table, cluster, {host.name for host in hosts}, {host.name for host in lost})
    listed = {host.name for host in getattr(cluster, becomes)}
    new = [host for host in hosts if host.name not in listed]
    findings, network = [], networks.NetworkSnapshot()
    if becomes == "masters" and hosts:
        network = networks.inspect(session, state, without=[host.name for host in (*hosts, *lost)])
    prepared = None
    if new and cluster.settings.masters_from_reference:
        staying = state.model_copy(update={"nodes": tuple(node for node in state.nodes if node.name not in dead)})
        prepared = reference_master.prepare(session, staying, new, becomes, progress, running.inherited)
        warnings += [*prepared.warnings, *node_entries.warnings(prepared.entries, staying, new)]
    if new:
        ca = kubeconfig.read(cluster.settings.admin_kubeconfig).ca
        endpoints = [f"{master.address}:6443" for master in cluster.masters] if becomes == "masters" else []
        findings = preflight.inspect(
            session,
            new,
            state,
            ca=ca,
            endpoints=endpoints,
            becomes=becomes,
            existing=lambda: network,
            model=prepared.node.model if prepared and prepared.node else None,
            leftovers=prepared.leftovers if prepared else (),
        )
    # On a host that already is a voting member or a backend, the components are expected to run.
    runs = table.hosts_of(Kind.VOTERS) | table.hosts_of(Kind.BACKENDS)
    findings = [f for f in findings if not (f.host in runs and f.check in preflight.RUNNING)]
    all_warnings = [*warnings, *network.warnings, *preflight.must_pass(findings)]
    all_warnings += running.check(new, prepared.reference if prepared else None)
    return ClusterSnapshot(state, table, tuple(all_warnings), network.existing_nodes, prepared)


def check_membership(table: Table, cluster: Cluster, new: Collection[str], leaving: Collection[str] = ()) -> list[str]:
    """Raise PreflightError if control-plane membership is inconsistent, apart from the hosts of this command.

    Returns a warning for each difference that this run will correct.
    """
    wanted = {True: {h.name for h in cluster.etcd}, False: {h.name for h in cluster.masters}}
    problems, warnings = [], []
    for row in table.rows:
        foreign = sorted(set(row.hosts) - wanted[row.of_etcd] - {*new, *leaving})
        lacking = sorted(wanted[row.of_etcd] - set(row.hosts) - set(leaving))
        if row.owner in leaving:
            continue
        if foreign:
            problems.append(f"{row.title}: {', '.join(foreign)} is not in the inventory")
        if lacking and row.kind in {Kind.BACKENDS, Kind.ETCD_LIST}:
            warnings.append(f"{row.title}: {', '.join(lacking)} is missing; this run puts it right")
        elif lacking:
            problems.append(f"{row.title}: {', '.join(lacking)} is missing")
    if problems:
        raise PreflightError(
            "the cluster does not match its inventory:\n" + "\n".join(problems),
            hint="finish or undo the earlier change first (the same command again finishes it); nothing was changed",
        )
    return warnings
