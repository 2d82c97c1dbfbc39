"""Decide which hosts can reboot now, and find out how far earlier runs came with each."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ssh import is_away, on_each
from scaler.control_plane.endpoint import addresses_of
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.load_balancers.steps.vip import shares_vip
from scaler.engine.redacted_events import recorded_command
from scaler.errors import GuardError, PreflightError, ScalerError
from scaler.maintenance.reboot import facts, recipe
from scaler.maintenance.reboot.steps.service import why_needed
from scaler.maintenance.rolling.checks import why_not_joined
from scaler.model import quorum
from scaler.model.findings import Finding
from scaler.model.journal_facts import RebootIntent, facts_of_type
from scaler.model.plans.endpoint import find_single_point
from scaler.model.plans.plan import UNHEALTHY_SKIPPED, Plan
from scaler.model.summaries import by_host

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.engine.run_summary import Run
    from scaler.maintenance.reboot.facts import CurrentBoot
    from scaler.model.drain import Drain
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Reboots
    from scaler.model.state import ClusterState, Node
    from scaler.session.session import Session


class RebootRequest(NamedTuple):
    """The hosts to reboot, and how. Without ``names``, those whose reboot is always an outage are left out."""

    names: tuple[str, ...]
    pool: str | None
    reboots: Reboots
    drain: Drain
    if_required: bool = False
    skip_unhealthy: bool = False
    # For a resume: the nodes that the confirmed plan drains.
    were_ready: frozenset[str] = frozenset()


class Rebootable(NamedTuple):
    """The hosts to reboot; earlier runs have ``begun`` some, recorded their ``boot_ids``, or ``rebooted`` them."""

    names: list[str]
    begun: set[str]
    boot_ids: dict[str, str]
    rebooted: set[str]
    warnings: list[Finding]
    left_out: tuple[str, ...]


def inspect(
    session: Session,
    state: ClusterState,
    hosts: Sequence[Host],
    chains: Mapping[str, Sequence[Run]],
    how: RebootRequest,
) -> Rebootable:
    """Read ``hosts``; raises GuardError if the API or etcd needs one of them, PreflightError if one is unhealthy."""
    boots = on_each(hosts, lambda host: facts.read(session.ssh, host, required=how.if_required))
    earlier = {host.name: [run for run in chains.get(host.name, ()) if run.has_changed(host.name)] for host in hosts}
    begun = {name for name, runs in earlier.items() if runs}
    boot_ids = {name: boot_id for name in begun if (boot_id := _recorded_boot_id(name, earlier[name]))}
    rebooted = {name for name, old in boot_ids.items() if _has_rebooted(boots[name], old)}
    hosts = [host for host in hosts if host.name in begun or getattr(boots[host.name], "required", None) is not False]
    never = {each.subject: each for each in _never(session.cluster, hosts, boots)}
    if never and how.names:
        reasons = {name: each.message for name, each in never.items()}
        fixes = [each.fix for each in never.values()]
        raise GuardError(_lines(reasons), hint="; ".join([*fixes, "nothing was changed"]))
    hosts = [host for host in hosts if host.name not in never]
    unhealthy = {}
    for name in (host.name for host in hosts):
        own = how._replace(names=(name,), if_required=False, were_ready=frozenset()) if name in begun else how
        why = "" if name in rebooted else _why_unhealthy(boots[name], state.node(name), own)
        if why := _why_busy(earlier[name], how.reboots.command if name in boot_ids else None) or why:
            unhealthy[name] = why
    # Once an earlier run has begun to stop a host, the others are checked only when it is their turn.
    single = session.cluster.control_plane.keys()
    serving = [host for host in hosts if host.name in single - unhealthy.keys()]
    needed, warnings = {}, []
    if serving:
        # The load balancer of a host that is booting is not contacted now, and so is not left out of the run.
        context = session.context_for_planning(recipe.CHANGE, dead=tuple(rebooted))
        if any(host in (*session.cluster.masters, *session.cluster.loadbalancers) for host in serving):
            warnings = plan_checks.inspect(context)
        if single.isdisjoint(boot_ids):
            needed = {host.name: why for host in serving if (why := why_needed(context, host))}
    if (unhealthy or needed) and not how.skip_unhealthy:
        has_others = len(unhealthy | needed) < len(hosts)
        skip = ", or reboot only the others with --skip-unhealthy" if has_others else ""
        hint = f"repair that first{skip}; nothing was changed"
        raise (PreflightError if unhealthy else GuardError)(_lines(unhealthy | needed), hint=hint)
    skipped = {*never, *unhealthy, *needed}
    names = [host.name for host in hosts if host.name not in skipped]
    warnings += [replace(each, message=f"not rebooted: {each.message}") for each in never.values()]
    warnings += [skipped_on_request(name, why, how) for name, why in (unhealthy | needed).items()]
    for name in names:
        if name not in begun:
            warnings += [each.about(name) for each in _warnings(boots[name], state.node(name))]
    return Rebootable(names, begun - skipped, boot_ids, rebooted, warnings, tuple(never))


def skipped_on_request(name: str, why: str, how: RebootRequest) -> Finding:
    """Return how to reboot a host that --skip-unhealthy leaves out."""
    same_command = " with the same --run" if how.reboots.command else ""
    fix = f"repair that, then run{same_command}: scaler reboot {name}"
    return Finding.action(UNHEALTHY_SKIPPED, f"not rebooted: {why}", fix=fix, subject=name)


def _lines(reasons: Mapping[str, str]) -> str:
    return by_host((name, f"{name} cannot reboot: {why}") for name, why in reasons.items())


def _recorded_boot_id(name: str, runs: Sequence[Run]) -> str:
    """Return the boot ID with which one of ``runs`` requested the reboot of the host; empty if none did."""
    for run in runs:
        for fact in facts_of_type(RebootIntent, run.facts):
            if fact.host == name:
                return fact.boot_id
    return ""


def _has_rebooted(found: CurrentBoot | ScalerError, old: str) -> bool:
    """Return whether the host is in another boot than ``old``, or may be on its way there."""
    return is_away(found) if isinstance(found, ScalerError) else found.stopping or found.boot_id != old


def _never(
    cluster: Cluster, hosts: Sequence[Host], boots: Mapping[str, CurrentBoot | ScalerError]
) -> Iterator[Finding]:
    """Yield the hosts whose reboot is an outage however healthy the cluster is, or ends this process."""
    settings, members = cluster.settings, len(cluster.etcd)
    masters, etcd, balancers = ({h.name for h in g} for g in (cluster.masters, cluster.etcd, cluster.loadbalancers))
    endpoint = set() if settings.balancer_on_each_node else {settings.api_host, *addresses_of(settings.api_host)}
    single = find_single_point(cluster, endpoint - {settings.api_host})
    for host in hosts:
        advice = f" ({single.next})" if single and single.host == host.name else ""
        if getattr(boots[host.name], "runs_scaler", False):
            fix = f"run on another machine: scaler reboot {host.name}"
            yield Finding.unmet("host-runs-scaler", "this command runs on it", fix=fix, subject=host.name)
            continue
        if masters == {host.name}:
            outage = "it is the only master, so the API would be down"
        elif host.name in etcd and not quorum.tolerance(members):
            outage = f"etcd has {members} members and needs {quorum.quorum(members)}, so quorum would be lost"
        elif host.name in balancers and not (shares_vip(cluster, host) and len(balancers) > 1):
            outage = f"no other load balancer takes over its address, so its clients would lose the API{advice}"
        elif endpoint & host.aliases:
            outage = f"api_endpoint {settings.api_endpoint} is on it, so the nodes would lose the API{advice}"
        else:
            continue
        fix = f"to accept the outage, run on {host.name}: systemctl reboot"
        yield Finding.unmet("reboot-is-outage", outage, fix=fix, subject=host.name)


def is_reboot_with(run: Run, command: str) -> bool:
    """Return whether ``run`` reboots with ``command``; a copy from the shared journal shows only that it had one."""
    how = run.plan.reboot if isinstance(run.plan, Plan) else None
    if how is None:
        return False
    return bool(how.command) == bool(command) if run.is_copy else how.command in {command, recorded_command(command)}


def _why_busy(runs: Sequence[Run], command: str | None) -> str:
    """Return the unfinished run of a host that a reboot cannot continue: another change, or with another command."""
    for run in runs:
        if run.change != recipe.CHANGE or (command is not None and not is_reboot_with(run, command)):
            return f"run {run.name} ({run.change}) has not finished with it: scaler runs resume {run.name}"
    return ""


def _why_unhealthy(found: CurrentBoot | ScalerError, node: Node | None, how: RebootRequest) -> str:
    if isinstance(found, ScalerError):
        return found.with_hint
    if how.if_required and found.required is None:
        return "its system does not report whether it needs a reboot: install needs-restarting (yum-utils) there"
    if node is None:
        return ""
    if why := why_not_joined(node, found.machine_id):
        return why
    accepted = node.ready or (how.names and node.name not in how.were_ready)
    return "" if accepted else f"it is not Ready ({node.why_not_ready}); name it to reboot it without a drain"


def _warnings(found: CurrentBoot | ScalerError, node: Node | None) -> Iterator[Finding]:
    """Yield what to know before a host reboots; one that does not come back fails the run."""
    if node and not node.ready:
        message = f"it is not Ready, so it is rebooted without a drain: {node.why_not_ready}"
        yield Finding.impact("reboot-without-drain", message)
    if node and node.spec.unschedulable:
        yield Finding.note("stays-cordoned", "it is cordoned, and stays cordoned")
    if isinstance(found, ScalerError):
        return
    for verb, units in (("enable", found.disabled), ("add-wants multi-user.target", found.static)):
        for unit in units:
            yield Finding.impact("unit-not-enabled", f"{unit} runs, but may not start at boot: systemctl {verb} {unit}")
    if node and found.swaps:
        message = f"its kubelet may not start, since a boot switches swap on: {', '.join(found.swaps)}"
        yield Finding.impact("swap-at-boot", message)
