"""Plan set-endpoint from the state of the hosts, so that a second run finds what the first one has left."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

lazy from cryptography import x509

from scaler.clients import kube
from scaler.clients.ssh import is_unanswered, on_each
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.load_balancers.checks import with_checks
from scaler.control_plane.load_balancers.moves import unfinished_error
from scaler.control_plane.load_balancers.steps.backends import read_backends
from scaler.engine import history
from scaler.engine.host_context import hosts_except
from scaler.engine.undo import commit_reason
from scaler.errors import GuardError, InputError, PreflightError, ScalerError, UnreachableError
from scaler.inventory import preview
from scaler.maintenance.endpoint import facts, recipe, target
from scaler.maintenance.endpoint.served import ServedCertificates, possible_outage
from scaler.maintenance.endpoint.steps.edits import change_in
from scaler.maintenance.endpoint.steps.local_files import changed_files
from scaler.maintenance.endpoint.steps.objects import find_objects
from scaler.model import summaries
from scaler.model.endpoints import split_host_port
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster, Host
from scaler.model.plans.endpoint_change import EndpointChange
from scaler.model.plans.plan import Plan
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.summaries import by_host, host_list
from scaler.network import balancer_host
from scaler.pki import bundles
from scaler.session import direct_api
from scaler.session.session import Session

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.endpoint_change import EndpointChange, EndpointOptions
    from scaler.session.session import Session


def prepare(session: Session, options: EndpointOptions, *, progress: Callable[[str], None]) -> Plan:
    """Read the cluster and return the plan; nothing is changed."""
    cluster = session.cluster
    joining = session.planning.earlier_rounds.joining("masters")
    wanted, hosts = target.choose(cluster.model_copy(update={"masters": (*cluster.masters, *joining)}), options)
    away = direct_api.connect(session)
    target.must_keep_old_vip(cluster, wanted, away)
    wanted = _keep_foreign_balancers(session, wanted)
    if wanted.on_masters and wanted.installs_balancers:
        wanted = wanted.model_copy(update={"balancers": tuple(host.name for host in hosts_except(hosts, away))})
    earlier, change = continued_move(cluster, wanted)
    if change.old == change.new:
        _must_keep_balancers(cluster, change)
    update = {"away": away, "runtime_restarts": tuple(cluster.hosts()) if options.allow_runtime_restart else ()}
    plan = _plan(session, change.model_copy(update=update), hosts, progress, first=not earlier)
    return plan.model_copy(update={"resumes": earlier})


def replan(session: Session, intended: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Return the plan for the rest of the ``intended`` move."""
    change = change_in(intended)
    away = direct_api.connect(session)
    _, change = continued_move(session.cluster, change)
    if (present := session.cluster.settings.api_endpoint) not in {change.old, change.new}:
        raise InputError(f"that run began at {change.old}, and api_endpoint is {present} now", hint="scaler runs list")
    return _plan(session, change.model_copy(update={"away": away}), intended.hosts, progress)


def _keep_foreign_balancers(session: Session, change: EndpointChange) -> EndpointChange:
    """Keep the load balancers that scaler did not set up: they have their own address, port and clients."""
    cluster = session.cluster
    former = [host for host in cluster.loadbalancers if host.name in change.former_balancers]
    if change.old == change.new or cluster.settings.loadbalancer not in {"existing", "existing-local"}:
        return change
    results = on_each(former, lambda host: balancer_host.inspect(session.ssh, host, cluster.settings))
    all_are_lost = all(map(is_unanswered, results.values()))
    if all_are_lost and not cluster.settings.balancer_on_each_node:
        # That is the reason for the move, and they would block each change of the masters.
        return change
    kept = [name for name, found in sorted(results.items()) if isinstance(found, ScalerError) or not found.installed]
    if not change.installs_balancers:
        others = tuple(name for name in change.former_balancers if name not in kept)
        return change.model_copy(update={"balancers": (*change.balancers, *kept), "former_balancers": others})
    # All hosts of the group share scaler's VIP. Only clients that this command does not move use the present ones.
    if kept and cluster.settings.balancer_on_each_node:
        raise GuardError(
            f"the load balancers on {host_list(kept)} serve clients outside the cluster, and would get no new backends",
            hint="use them as the endpoint: scaler set-endpoint --address HOST:PORT; or delete them from "
            f"{cluster.hosts_file}, and update them yourself",
        )
    return change


def _must_keep_balancers(cluster: Cluster, change: EndpointChange) -> None:
    if change.is_vip != bool(cluster.settings.vip):
        raise InputError(f"{change.name} is in use as api_endpoint", hint="name a free address with --vip")
    if set(change.balancers) != {host.name for host in cluster.loadbalancers}:
        raise InputError(
            f"{change.new} is the endpoint already, with other load balancers",
            hint="change them with add-loadbalancer and remove-loadbalancer; "
            f"to move hosts that were off: scaler set-endpoint --address {change.new}",
        )


def _plan(
    session: Session,
    change: EndpointChange,
    new_hosts: Sequence[Host],
    progress: Callable[[str], None],
    *,
    first: bool = False,
) -> Plan:
    cluster = session.cluster
    serving = hosts_except(cluster.masters, change.away)
    progress("reading the certificates of " + host_list(master.name for master in serving))
    lacking = masters_without_name(session, serving, change)
    nodes = [*cluster.working(), *_workers_on_standby(session), *serving]
    progress("reading the kubeconfigs of " + host_list(host.name for host in nodes))
    results = on_each(nodes, partial(facts.inspect, session.ssh))
    read = {name: each for name, each in results.items() if not isinstance(each, ScalerError)}
    interrupted = [name for name, each in read.items() if each.unfinished]
    change = _with_hosts(cluster, change, nodes, results)
    if first and any(each.uses(change.new) for each in read.values()):
        change = change.model_copy(update={"confirmed": True})
    objects, workloads, warnings = find_objects(session.kube, cluster, change)
    files = changed_files(cluster, change, new_hosts)
    change = change.model_copy(update={"objects": objects, "workloads": workloads, "local_files": files})
    balancer_hosts = change.applied_to(cluster, new_hosts).loadbalancers
    after = change.applied_to(cluster, preview.as_members(cluster, balancer_hosts, "loadbalancers"))
    balancers = after.loadbalancers if change.installs_balancers else ()
    new_backends = _missing_backends(session, change)
    changed = {*lacking, *change.restarts, *interrupted, *new_backends}
    if changed or objects or workloads or files or change.old != change.new or not first:
        # The masters are in each run of a move, and so link the runs for a rollback.
        changed |= {master.name for master in serving}
    joining = session.planning.earlier_rounds.joining("masters") if changed else []
    if lacking and not session.planning.next_endpoint_name:
        # Their certificates will be like those of the running masters.
        lacking += [host.name for host in joining]
    hosts = {host.name: host for host in (*(each for each in nodes if each.name in changed), *joining, *balancers)}
    plan = recipe.plan(
        cluster,
        list(hosts.values()),
        change,
        without_name=[master.name for master in (*serving, *joining) if master.name in {*lacking, *interrupted}],
        balancers=[host.name for host in balancers],
        new_backends=new_backends,
        warnings=(*_findings(cluster, change, lacking), *warnings),
    )
    if balancers:
        return with_checks(session, after, plan, progress=progress)
    return plan_checks.add_to_plan(session, plan)


def _workers_on_standby(session: Session) -> list[Host]:
    """Return the workers that were moved to standby and still run; they need the API until they are removed."""
    standby = {host.name: host for host in session.cluster.waiting()}
    if not standby:
        return []
    joined = [node.name for node in kube.node_metadata(session.kube) if RUN_ANNOTATION not in node.metadata.annotations]
    names = [name for name in joined if name in standby]
    nodes = kube.nodes(session.kube, names) if names else ()
    return [standby[node.name] for node in nodes if node.ready and not node.is_master]


def _with_hosts(
    cluster: Cluster,
    change: EndpointChange,
    nodes: Sequence[Host],
    results: Mapping[str, facts.HostKubeconfigs | ScalerError],
) -> EndpointChange:
    """Return ``change`` with the files and restarts of ``nodes``; raises GuardError if their pods could stop."""
    away, files, restarts, runtimes = dict(change.away), {}, {}, {}
    for host in nodes:
        if isinstance(found := results[host.name], ScalerError):
            away[host.name] = summaries.without_name(host.name, found.with_hint)
            continue
        if (edits := found.edits(cluster, host, change)) or found.pending:
            services = {*found.pending, *(name for each in edits for name in each.restarts)} & found.services.keys()
            files[host.name] = tuple(sorted({each.path for each in edits}))
            restarts[host.name] = tuple(sorted(services))
            if units := sorted({unit for name in services for unit in found.services[name].runtimes}):
                runtimes[host.name] = f"{host.name}: systemd restarts {', '.join(units)} too, which can stop all pods"
    if refused := [(name, why) for name, why in runtimes.items() if name not in change.runtime_restarts]:
        raise GuardError(
            by_host(refused),
            hint="nothing was changed; change the runtime's dependency to Wants=, or add --allow-runtime-restart",
        )
    update = {"away": away, "kubeconfigs": files, "restarts": restarts, "runtime_restarts": tuple(runtimes)}
    return change.model_copy(update=update)


def _missing_backends(session: Session, change: EndpointChange) -> list[str]:
    """Return the masters that were left out of the load balancers, once all masters serve again."""
    cluster = session.cluster
    if change.old != change.new or not change.balancers or any(each.name in change.away for each in cluster.masters):
        return []
    found = read_backends(session.context_for_planning(recipe.CHANGE), change.away).values()
    return [m.name for m in cluster.masters if any(m.address not in {b.address for b in each} for each in found)]


def _findings(cluster: Cluster, change: EndpointChange, lacking: Sequence[str]) -> Iterator[Finding]:
    for name, why in change.away.items():
        fix = f"fix the cause, then: {change.command}"
        yield Finding.unmet("host-left-out", f"it is left out: {why}", fix=fix, subject=name)
    for name in change.runtime_restarts:
        yield Finding.impact(
            "runtime-restarts", "its container runtime restarts, which can stop all pods", subject=name
        )
    yield from possible_outage(cluster, lacking)
    for name in change.former_balancers:
        yield Finding.impact(
            "balancer-retired", "its load balancer keeps running, but gets no new backends", subject=name
        )
    if change.old == change.new or change.installs_balancers:
        return
    for master in cluster.masters:
        if master.name in change.away:
            yield Finding.action(
                "master-lacks-endpoint-name",
                f"its certificate may lack {change.name}",
                fix=f"keep it out of {change.new} until a second run has added that name",
                subject=master.name,
            )


def masters_without_name(session: Session, masters: Sequence[Host], change: EndpointChange) -> list[str]:
    """Return the ``masters`` whose certificate lacks the new name; raises an error if scaler cannot add the name."""
    served = ServedCertificates(session, masters)
    if change.old != change.new and not change.installs_balancers:
        _must_lead_to(session, change.new, list(served.by_master.values()))
    return served.lacking(dict.fromkeys(served.by_master, change.name))


def _must_lead_to(session: Session, endpoint: str, certificates: Sequence[x509.Certificate | None]) -> None:
    """Refuse an ``endpoint`` that presents other certificates than the masters; clusters can share a CA."""
    hint = f"let it forward TCP, without ending TLS, to port {session.cluster.settings.api_server_port} of the masters"
    # Each connection may reach another backend.
    for _ in range(2 * len(certificates) + 2):
        try:
            shown = bundles.certificates(session.certificate_at(*split_host_port(endpoint)))
        except UnreachableError as e:
            raise PreflightError(e.message, hint=f"{hint}; nothing was changed") from e
        if not shown or shown[0] not in certificates:
            raise PreflightError(
                f"another cluster or server answers at {endpoint}: no master of {session.name} has its certificate",
                hint=f"{hint}; nothing was changed",
            )


def continued_move(cluster: Cluster, wanted: EndpointChange) -> tuple[str, EndpointChange]:
    """Return the unfinished run and its change, or no run and ``wanted``; raises GuardError for another goal."""
    known = history.History(history.runs(cluster.name))
    for run in reversed(known.unfinished()):
        if not isinstance(run.plan, Plan) or run.plan.endpoint is None:
            continue
        change = run.plan.endpoint
        if not _has_same_goal(change, wanted):
            raise unfinished_error(known, run, change.new)
        committed = any(commit_reason(run.plan, steps, steps) for steps in run.completed.values())
        return run.name, change.model_copy(update={"confirmed": change.confirmed or committed})
    return "", wanted


def _has_same_goal(change: EndpointChange, wanted: EndpointChange) -> bool:
    # A run that was killed while it wrote the inventory has left the new endpoint there, with the old group.
    same_hosts = change.on_masters or wanted.old == wanted.new or set(change.balancers) == set(wanted.balancers)
    # With --address, the operator names no hosts.
    same_hosts |= not (change.installs_balancers or wanted.installs_balancers)
    return change.new == wanted.new and same_hosts
