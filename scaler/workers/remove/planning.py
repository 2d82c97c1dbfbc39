"""Remove workers from a cluster; verify the hosts first, and report what each pod would lose."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pydantic import TypeAdapter, ValidationError

from scaler.clients import kube, power
from scaler.clients.ssh import on_each
from scaler.drain.check import check_drain
from scaler.drain.worker_backends.survey import SURVEY
from scaler.engine import unknown_names
from scaler.errors import InputError, ScalerError
from scaler.install.workers import route_warnings
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster, Connection, Host
from scaler.model.names import NodeName
from scaler.model.plans.step import DrainStep
from scaler.model.state import MASTER_ROLES, ClusterState
from scaler.model.summaries import host_list, without_name
from scaler.nodes import networks
from scaler.nodes.join.steps import kept_marks
from scaler.nodes.leave.checks import must_be_lost, must_be_same
from scaler.workers.remove import recipe
from scaler.workers.remove.recipe import RequestedHosts

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import NodeEntries, Plan
    from scaler.model.power import PowerReading
    from scaler.model.state import ClusterState, Node
    from scaler.model.workload import Workload
    from scaler.session.session import Session

_NAME: TypeAdapter[str] = TypeAdapter(NodeName)


def prepare(  # noqa: PLR0913 - all but two are named
    session: Session,
    names: Sequence[str],
    *,
    drain: Drain,
    max_unavailable: int,
    dead: bool,
    to_standby: bool = False,
    joining: bool = False,
    state: ClusterState | None = None,
    workload: Workload | None = None,
    progress: Callable[[str], None],
) -> Plan:
    """Inspect the hosts called ``names`` and their pods, and return the plan; nothing is changed.

    The cluster and its pods are read, unless ``state`` and the ``workload`` of all nodes are given. With ``dead``, the
    hosts are not inspected: each one must be unreachable and not Ready. With ``to_standby``, the hosts return to
    standby. With ``joining``, a node is added before. Raises InputError and PreflightError.
    """
    cluster = session.cluster
    names = [host.name if (host := cluster.host_named(name)) else name for name in names]
    if to_standby:
        _must_suit_standby(cluster, names, dead=dead)
    session.planning[SURVEY].start(session.ssh, cluster)
    if state is None:
        progress(f"reading cluster {cluster.name}")
        state = kube.inspect(session.kube)
    hosts = choose(cluster, state, names, dead=dead)
    absent = tuple(name for name in names if name not in {host.name for host in hosts})
    unlisted = [name for name in absent if name not in cluster.hosts()]
    unknown_names.must_be_known(session, unlisted, "workers", [host.name for host in cluster.workers])
    whose = "its" if len(names) == 1 else "their"
    progress("reading " + host_list(names) + f" and {whose} pods")
    ca_key_warnings: list[Finding] = []
    if dead:
        seen = must_be_lost(session, state, hosts)
    else:
        seen = must_be_same(session, state, hosts, group="workers", warn=ca_key_warnings.append)
    hosts, wrong_bmcs = without_wrong_bmcs(cluster, state, hosts, dead=dead)
    readings = power.read_all(cluster, hosts if dead else ())
    off = tuple(name for name, reading in readings.items() if reading.state == "off")
    network = networks.may_leave(session, [host.name for host in hosts], state)
    leaving = [host.name for host in hosts]
    forecast = check_drain(session, state, leaving, drain, dead=dead, joining=joining, workload=workload)
    entries = session.installer.workers.entries_to_remove(cluster, state, hosts)
    plan = recipe.plan(
        cluster,
        RequestedHosts(hosts, tuple(host.name for host in hosts) if dead else (), absent, off),
        identities=seen,
        pods=forecast.pods,
        drain=drain,
        max_unavailable=max_unavailable,
        warnings=[
            *wrong_bmcs,
            *ca_key_warnings,
            *forecast.warnings,
            *_warnings(cluster, state, hosts, dead=dead, joining=joining),
            *(_lost_warning(host, readings.get(host.name)) for host in hosts if dead and host.name not in off),
            *route_warnings(entries, state, hosts),
            *(_unreachable_peers(session, entries, leaving) if entries and leaving else ()),
        ],
        network=network.needs_leave_step,
        entries=entries,
    )
    marks = {} if dead else kept_marks.to_keep(cluster, state, hosts)
    return plan.model_copy(update={"to_standby": to_standby, "marks": marks})


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    at_once = max(map(len, plan.batches(DrainStep)), default=1)
    return prepare(
        session,
        [host.name for host in plan.hosts],
        drain=plan.drain or Drain(),
        max_unavailable=at_once,
        dead=bool(plan.dead),
        to_standby=plan.to_standby,
        progress=progress,
    )


def _must_suit_standby(cluster: Cluster, names: Sequence[str], *, dead: bool) -> None:
    """Raise InputError if a host cannot return to standby: it is permanently lost, or has another role."""
    if dead:
        raise InputError("--keep-binaries is for running hosts", hint="leave out --keep-binaries, or --dead")
    for group in ("etcd", "loadbalancers"):
        for host in getattr(cluster, group):
            if host.name in names:
                raise InputError(
                    f"{host.name} is one of the {group} in {cluster.hosts_file}, so it cannot go on standby",
                    hint="leave --keep-binaries out",
                )


def choose(cluster: Cluster, state: ClusterState, names: Sequence[str], *, dead: bool) -> tuple[Host, ...]:
    """Return the workers called ``names``; a name without a Node that is not a worker in the inventory is left out."""
    known, workers = cluster.hosts(), {host.name for host in cluster.workers}
    chosen = []
    for name in names:
        _must_be_a_name(name)
        if names.count(name) > 1:
            raise InputError(f"{name} is given twice")
        node = state.node(name)
        _must_be_a_worker(cluster, name, node)
        if node is None and name not in workers:
            continue
        if name in known:
            chosen.append(known[name])
        elif dead and node is not None and node.internal_ip:
            chosen.append(Host(name=name, connection=Connection(address=node.internal_ip)))
        else:
            by_hand = f"its Node has no address that --dead could check, so run: scaler kubectl -- delete node {name}"
            lost = "use --dead" if node and node.internal_ip else by_hand
            add = f"scaler add-node {(node and node.internal_ip) or 'ADDRESS'} --name {name}"
            raise InputError(
                f"{name} is a node of the cluster, but not in {cluster.hosts_file}: it cannot be reached to be cleaned",
                hint=f"add it there first: {add}; if it is permanently lost, {lost}",
            )
    return tuple(chosen)


def _must_be_a_name(name: str) -> None:
    try:
        _NAME.validate_python(name)
    except ValidationError as e:
        raise InputError(f"{name!r} is not the name of a node: {e.errors()[0]['msg']}") from e


def _must_be_a_worker(cluster: Cluster, name: str, node: Node | None) -> None:
    if any(host.name == name for host in cluster.masters):
        raise InputError(f"{name} is a master", hint=f"scaler remove-master {name}")
    if node is not None and node.is_master:
        roles = {f"node-role.kubernetes.io/{role}" for role in MASTER_ROLES} & node.metadata.labels.keys()
        labels = " ".join(f"{label}-" for label in sorted(roles) or ["kubernetes.io/role"])
        raise InputError(
            f"{name} is a master by the labels of its Node, but not one of the masters in {cluster.hosts_file}",
            hint=f"move it to 'masters' there, then run: scaler remove-master {name}; "
            f"if it runs no control plane: scaler kubectl -- label node {name} {labels}",
        )
    if any(host.name == name for host in cluster.etcd):
        raise InputError(f"{name} is a member of etcd", hint=f"scaler remove-etcd {name}")


def _lost_warning(host: Host, reading: PowerReading | None) -> Finding:
    why = "its pods start elsewhere at once, and would run twice if it is only cut off from the network"
    if reading:
        why += f"; {reading.why or f'{power.title(host)} reports that it is on'}, so its volumes are not released early"
    return Finding.impact("treated-as-lost", f"{host.name} is treated as permanently lost: {why}")


def _unreachable_peers(session: Session, entries: NodeEntries, leaving: Sequence[str]) -> Iterator[Finding]:
    """Yield the hosts with ``entries`` that cannot be changed; the run reuses the connections to the others."""
    names = {*entries.names_on, *entries.routes_on}
    peers = [host for name, host in session.cluster.hosts().items() if name in names]
    for name, result in on_each(peers, lambda host: session.ssh.run(host, ["true"])).items():
        if isinstance(result, ScalerError):
            why = without_name(name, result.message)
            message = f"it keeps the name or route of {host_list(leaving)} while it is unreachable: {why}"
            yield Finding.impact("peer-unreachable", message, subject=name)


def _warnings(
    cluster: Cluster, state: ClusterState, hosts: Sequence[Host], *, dead: bool, joining: bool
) -> Iterator[Finding]:
    for host in hosts:
        node = None if dead else state.node(host.name)
        if node and not node.ready:
            message = f"not Ready ({node.why_not_ready}): scaler stops its kubelet and its evicted pods over SSH"
            yield Finding.note("node-not-ready", message, subject=host.name)
        if node and node.internal_ip not in {"", host.address}:
            message = f"it has {host.address} in the inventory, its Node has {node.internal_ip}; it is the same machine"
            yield Finding.note("address-differs", message, subject=host.name)
        if any(host.name == balancer.name for balancer in cluster.loadbalancers):
            yield Finding.note("stays-balancer", "it stays a load balancer", subject=host.name)
    leaving = {host.name for host in hosts}
    if leaving and not joining and not any(node.takes_pods for node in state.nodes if node.name not in leaving):
        message = "no node is left that takes pods without tolerations: such pods stay Pending until there is one"
        yield Finding.impact("no-node-left", message)


def without_wrong_bmcs(
    cluster: Cluster, state: ClusterState, hosts: Sequence[Host], *, dead: bool
) -> tuple[tuple[Host, ...], list[Finding]]:
    """Return ``hosts`` without the power settings that name another machine's BMC, and a finding for each."""

    def check(host: Host) -> None:
        node = state.node(host.name)
        # Without SMBIOS, the kubelet reports the machine ID as the system UUID.
        if node and node.status.info.system_uuid != node.status.info.machine_id:
            power.must_be_same_machine(cluster, host, node.status.info.system_uuid)

    results = on_each([host for host in hosts if host.power and (dead or host.off_on_standby)], check)
    wrong = {name: e for name, e in results.items() if isinstance(e, power.WrongMachineError)}
    return (
        tuple(host.model_copy(update={"power": None}) if host.name in wrong else host for host in hosts),
        [_consequence(error, dead=dead).about(name) for name, error in wrong.items()],
    )


def _consequence(error: power.WrongMachineError, *, dead: bool) -> Finding:
    if dead:
        return Finding.action("wrong-bmc", f"its volumes are not released early: {error.message}", fix=error.hint)
    return Finding.unmet("not-shut-down", f"it is not shut down: {error.message}", fix=error.hint)
