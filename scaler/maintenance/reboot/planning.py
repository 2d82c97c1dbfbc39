"""Plan the reboot of hosts, and what earlier runs have left of it."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.drain.forecast import obstacles
from scaler.drain.forecast.obstacles import Cause
from scaler.drain.recipe import pod_start_steps
from scaler.engine.open_runs import open_runs_by_host
from scaler.engine.redacted_events import HIDDEN_COMMAND
from scaler.errors import InputError
from scaler.maintenance.reboot import checks, recipe
from scaler.maintenance.reboot.checks import RebootRequest
from scaler.maintenance.rolling import workloads
from scaler.maintenance.rolling.batches import in_batches
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan, Reboots
from scaler.model.plans.step import DrainStep
from scaler.model.summaries import host_list
from scaler.nodes.dns import planning as dns_spread
from scaler.workers.scale.planning import find_pool

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session

# For this long, the same command continues a run that did not reboot all its hosts. Later, it reboots all again.
CONTINUED_FOR = timedelta(days=1)


def choose(cluster: Cluster, names: Sequence[str], pool: str | None) -> tuple[Host, ...]:
    """Return the hosts called ``names``, or the workers of ``pool``, or else all hosts that are not on standby."""
    find_pool(cluster, pool)
    groups = (cluster.working(), cluster.loadbalancers, cluster.etcd, cluster.masters)
    members = {host.name: host for group in groups for host in group}
    chosen = {}
    for name in names:
        if (host := cluster.host_named(name)) is None or host.name not in members:
            why = "is on standby" if host else f"is not in {cluster.hosts_file}"
            raise InputError(f"{name} {why}", hint="hosts of the cluster: " + host_list(members))
        chosen[host.name] = host
    return tuple(chosen.values() if names else cluster.working(pool) if pool else members.values())


def prepare(session: Session, request: RebootRequest, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the hosts and their pods, and return the plan; nothing is changed.

    If the last reboot of these hosts did not finish, the plan continues it.
    """
    runs = session.all_runs()
    names = {host.name for host in choose(session.cluster, request.names, request.pool)}
    since = session.clock.now() - CONTINUED_FOR
    unfinished = [run for name, run in _last_reboots(runs).items() if name in names and name not in run.finished]
    abandoned = {run.abandons for run in runs}
    last = max((run for run in unfinished if run.name not in abandoned), key=lambda run: run.order, default=None)
    if not (last and last.plan and last.last and checks.is_reboot_with(last, request.reboots.command)):
        return _plan(session, request, runs, set(), progress)
    done = {*last.finished, *last.plan.present} if last.last.at > since and not request.if_required else set()
    plan = _plan(session, request, runs, done, progress)
    return plan.model_copy(update={"resumes": last.name if names >= set(last.hosts) else ""})


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    runs, how = session.all_runs(), plan.reboot or Reboots()
    last, members = _last_reboots(runs), {host.name for host in choose(session.cluster, (), None)}
    names = tuple(host.name for host in plan.hosts if host.name in members)
    done = {name for name in names if name in last[name].finished}
    if not names:
        return plan.model_copy(update={"hosts": (), "steps": (), "warnings": ()})
    hint = f"continue with: scaler reboot {' '.join(n for n in names if n not in done)} --run COMMAND"
    if how.command and any(last[name].is_copy for name in names):
        raise InputError(
            "another machine began this reboot, and the shared journal does not have the command of its --run",
            hint=hint,
        )
    if how.command.startswith(HIDDEN_COMMAND):
        raise InputError("the command of this reboot's --run has a secret, which no journal keeps", hint=hint)
    request = RebootRequest(names, None, how, plan.drain or Drain(), were_ready=frozenset(plan.hosts_of(DrainStep)))
    rest = _plan(session, request, runs, done, progress).with_warnings(*map(_left_out, how.left_out))
    return rest.model_copy(update={"present": tuple(dict.fromkeys((*plan.present, *rest.present)))})


def _left_out(name: str) -> Finding:
    fix = f"see how to reboot it: scaler reboot {name} --plan"
    return Finding.unmet("reboot-is-outage", "not rebooted: the run has left it out", fix=fix, subject=name)


def _last_reboots(runs: Sequence[Run]) -> dict[str, Run]:
    return {name: run for run in runs if run.plan and run.change == recipe.CHANGE for name in run.hosts}


def _plan(
    session: Session,
    request: RebootRequest,
    runs: Sequence[Run],
    done: Collection[str],
    progress: Callable[[str], None],
) -> Plan:
    cluster, wanted = session.cluster, choose(session.cluster, request.names, request.pool)
    progress(f"reading cluster {cluster.name}")
    state = kube.inspect(session.kube)
    hosts = [host for host in wanted if host.name not in done]
    progress("reading " + host_list(host.name for host in hosts))
    found = checks.inspect(session, state, hosts, open_runs_by_host(runs), request)
    how = request.reboots.model_copy(
        update={"boot_ids": found.boot_ids, "left_out": (*request.reboots.left_out, *found.left_out)}
    )
    nodes = {name: node for name in found.names if (node := state.node(name))}
    ready = {name for name, node in nodes.items() if node.ready} - found.rebooted
    drain = replace(request.drain, nodes_return=True)
    control_plane = cluster.control_plane
    workers_first = sorted(found.names, key=lambda name: name in control_plane)
    batching = partial(in_batches, size=how.max_unavailable, begun=found.begun, alone=control_plane)
    forecast = workloads.predict_batches(
        session,
        state,
        workers_first,
        drain,
        batching=batching,
        begun=found.begun,
        drained=ready,
        returning=nodes,
        stops=True,
    )
    batches = forecast.batches
    lasting = [obstacle for obstacle in forecast.obstacles if obstacle.cause in {Cause.no_return, Cause.still_down}]
    if lasting and request.skip_unhealthy:
        rest = _plan(session, request, runs, {*done, *(each.subject for each in lasting)}, progress)
        skipped = [checks.skipped_on_request(each.subject, each.advice, request) for each in lasting]
        present = tuple(name for name in rest.present if name in done)
        return rest.model_copy(update={"present": present, "warnings": (*rest.warnings, *skipped)})
    obstacles.refuse(forecast.obstacles)
    states, by_name = recipe.RebootStates(nodes, ready, found.rebooted), {host.name: host for host in hosts}
    plan = Plan(
        change=recipe.CHANGE,
        cluster=cluster.name,
        hosts=tuple(by_name[name] for batch in batches for name in batch),
        steps=(
            *(pod_start_steps(batches[0], forecast.pods) if batches and not found.begun else ()),
            *(spec for batch in batches for spec in recipe.steps(cluster, batch, states, how)),
        ),
        present=tuple(host.name for host in wanted if host.name in done),
        warnings=tuple(dict.fromkeys((*found.warnings, *forecast.warnings))),
        on_failure="undo",
        adds_to="",
        drain=drain,
        identities=workloads.node_identities(state, nodes),
        pods=tuple(forecast.pods),
        reboot=how,
        skipped=session.planning.skipped_balancers,
    )
    return dns_spread.add_to_maintenance(session, state, plan)
