"""Keep the server lines of nodes in the sections that ``worker_backends`` names; everything here can be repeated."""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, TypeGuard

from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes
from scaler.clients.ssh import on_each
from scaler.clients.timeouts import Exact
from scaler.engine.host_context import StepContext, hosts_except
from scaler.errors import ScalerError, StepError, UnreachableError
from scaler.model import traffic_signal
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag
from scaler.model.run_state import RunState
from scaler.model.summaries import without_name
from scaler.network.worker_backends import edits, sections
from scaler.network.worker_backends.edits import SectionEdit

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.engine.context import RunContext
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures
    from scaler.network.worker_backends.sections import ServerSection

CATCH_UP = "when it is back, update its worker backends: scaler apply"
_UP_SECONDS = 30.0
# A check may fail for good, as on a node without a pod of a Service whose traffic policy is Local.
_FAILING_SECONDS = 5.0
# The load balancers that did not answer during planning; the run does not wait for them again.
DOWN_BALANCERS = RunState[dict[str, ScalerError]](lambda _: {})
_POSTPONED = RunState[set[str]](lambda _: set())
# The nodes whose connections may still run, with the time at which they were disabled.
_DRAINING = RunState[list[tuple["ServerSection", "Host", float]]](lambda _: [])


class DeleteBackends(Step):
    """Ensure that no managed section lists a removed node, or a worker that has become a master and serves no more."""

    name = "worker_backends_deleted"
    title = "Delete worker backends"
    phase = "Remove"
    words = "delete its backends"
    tags = (Tag.ACTS_ELSEWHERE,)
    also_changes = ("balancers of workers",)
    description = ("Delete the node's server lines from the sections in worker_backends.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the lines."""
        with editing(context) as section_edits:
            for edit in section_edits:
                for host in hosts:
                    if context.plan.removes(host) or not edit.section.takes(context.cluster, host, as_master=True):
                        edit.delete(edit.section.lines_of(host))
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Give a worker that was to become a master its lines again; they stay disabled until it is in service."""
        with editing(context) as section_edits:
            for edit in section_edits:
                if not context.plan.removes(host) and edit.section.takes(context.cluster, host, as_master=False):
                    edit.add(host, context.cluster.nodes)
                    edit.added = [line.disabled() for line in edit.added]


def hold_until_tested(context: RunContext, hosts: Sequence[Host]) -> None:
    """Disable the lines that new nodes have already."""
    if not hosts or not _has_sections(context):
        return
    with editing(context) as section_edits:
        for edit in section_edits:
            for host in hosts:
                edit.disable(host)


def disable(context: RunContext, names: Sequence[str]) -> dict[str, str]:
    """Send no new connections to nodes; return the reason for each that stays the last server of a section."""
    if not names or not _has_sections(context):
        return {}
    hosts = [context.plan.host(name) for name in names]
    needed: dict[str, str] = {}
    with editing(context, must_reach=balancers_for(context.cluster, context.plan.reachable(hosts))) as section_edits:
        ready = [node for node in nodes(context.kube) if node.ready]
        serving_names = {node.name for node in ready if not traffic_signal.has_taint(node)}
        for edit in section_edits:
            section = edit.section
            known = (*context.cluster.nodes, *context.plan.hosts)
            serving = {host.name for host in known if host.name in serving_names and section.serves(host)}
            for host in section.listed(hosts):
                if serving == {host.name}:
                    needed[host.name] = f"it is the last node that is up in {section}"
                    continue
                serving.discard(host.name)
                edit.disable(host)
                if host.name not in context.plan.dead:
                    context[_DRAINING].append((section, host, context.clock.monotonic()))
    return needed


def disable_before_stop(context: RunContext, names: Sequence[str]) -> None:
    """Disable drained nodes as soon as another node is up; raises StepError rather than remove the last server."""
    if not names or not _has_sections(context):
        return
    needed = wait_while(context.clock, partial(disable, context, names), timeout=_UP_SECONDS, every=2)
    for name, why in needed.items():
        if context.plan.is_leaving(name):
            raise StepError(
                f"{name} is not removed: {why}",
                hint="repair or enable another server there, or add managed: false to its entry of worker_backends",
            )
        context.warn(Finding.note("last-backend-stopped", f"requests fail while it is stopped: {why}", subject=name))


def wait_for_connections(context: RunContext) -> None:
    """Wait until the disabled servers have no connections, up to ``drain_seconds`` after they were disabled."""
    if not _has_sections(context):
        return
    draining = context[_DRAINING]
    while draining:
        section, host, since = draining.pop()
        with _skipping_if_lost(context, section.balancer):
            _wait_until_closed(context, section, host, since)


def _wait_until_closed(context: StepContext, section: ServerSection, host: Host, since: float) -> None:
    """Wait for the connections that exist now. Later ones belong to other sections with the same port."""
    read = partial(sections.read_connections, context.ssh, section, host)
    running = read()
    if not running:
        return
    context.say(f"waiting for the connections of {section} to {host.name}")
    seconds = section.entry.drain_seconds if section.entry else 0
    left = Exact(max(0.0, since + seconds - context.clock.monotonic()))
    if wait_while(context.clock, lambda: running & read(), timeout=left, every=1):
        message = f"{section} still has connections to {host.name} after {seconds} s (drain_seconds)"
        context.warn(Finding.note("connections-left", message))


def enable(context: RunContext, names: Sequence[str]) -> None:
    """Enable what scaler has disabled, add the lines of joining nodes, and wait for the health checks."""
    if not names or not _has_sections(context):
        return
    hosts = [context.plan.host(name) for name in names]
    joining = {host.name for host in context.plan.joining}
    with editing(context) as section_edits:
        for edit in section_edits:
            for host in hosts:
                edit.enable(host)
                if host.name in joining and edit.section.takes(
                    context.cluster, host, as_master=context.is_master(host)
                ):
                    edit.add(host, context.cluster.nodes)


def delete(context: RunContext, names: Sequence[str]) -> None:
    """Delete the lines of nodes whose join is rolled back."""
    if not names or not _has_sections(context):
        return
    hosts = [context.plan.host(name) for name in names]
    with editing(context) as section_edits:
        for edit in section_edits:
            for host in hosts:
                edit.delete(edit.section.lines_of(host))


def _has_sections(context: RunContext) -> TypeGuard[StepContext]:
    return isinstance(context, StepContext) and bool(context.cluster.settings.managed_backends)


@contextmanager
def editing(
    context: StepContext, balancers: Sequence[Host] = (), *, must_reach: Collection[str] = ()
) -> Iterator[list[SectionEdit]]:
    """Provide an empty edit of each managed section, by default on all load balancers, and carry them out.

    Raises StepError if a load balancer in ``must_reach`` may be running, but cannot be changed.
    """
    balancers = hosts_except(balancers or context.cluster.managed_balancers, context.plan.dead)
    down = context[DOWN_BALANCERS]
    readings = on_each(hosts_except(balancers, down), partial(sections.read, context.ssh, context.cluster))
    section_edits: list[SectionEdit] = []
    for balancer in balancers:
        reading = down.get(balancer.name) or readings[balancer.name]
        if isinstance(reading, ScalerError):
            _postpone(context, balancer, reading, must_reach)
        else:
            section_edits += [SectionEdit(section) for section in reading]
    # The edits of other sections stay empty, so that a reload sends nothing to their servers that are down.
    yield [edit for edit in section_edits if edit.section.is_managed]
    # One after another, so that a change that breaks a load balancer reaches no second one.
    for balancer in balancers:
        with _skipping_if_lost(context, balancer, must_reach):
            own_edits = [edit for edit in section_edits if edit.section.balancer == balancer]
            edits.write(context.ssh, own_edits)
            if any(edit.changed or edit.added for edit in own_edits):
                context.changed_hosts.add(balancer.name)
    started_at = context.clock.monotonic()
    for edit in section_edits:
        if edit.started and edit.section.program.socket:
            with _skipping_if_lost(context, edit.section.balancer):
                _wait_until_up(context, edit, started_at)


def _wait_until_up(context: StepContext, edit: SectionEdit, started_at: float) -> None:
    section = edit.section
    names = {line.runtime_name for line in edit.started}
    down: list[str] = []

    def is_pending() -> bool:
        states = sections.read_states(context.ssh, section.balancer, section.program.socket)
        down[:] = [name for name, state in states.items() if name in names and state.is_down]
        if context.clock.monotonic() - started_at < _FAILING_SECONDS:
            return bool(down)
        return any(states[name].is_checked and not states[name].check_fails for name in down)

    wait_while(context.clock, is_pending, timeout=_UP_SECONDS, every=0.5)
    if down:
        message = f"it uses {', '.join(down)} only once its health check passes"
        context.warn(Finding.note("backend-check-fails", message, subject=section.balancer.name))


@contextmanager
def _skipping_if_lost(context: StepContext, balancer: Host, must_reach: Collection[str] = ()) -> Iterator[None]:
    try:
        yield
    except UnreachableError as error:
        _postpone(context, balancer, error, must_reach)
    except StepError as error:
        raise StepError(f"{balancer.name}: {error.message}", hint=error.hint) from error


def _postpone(context: StepContext, balancer: Host, error: ScalerError, must_reach: Collection[str]) -> None:
    if balancer.name in must_reach and not sections.is_down(error):
        raise StepError(f"{balancer.name}: its worker backends cannot be changed: {error.message}", hint=error.hint)
    if balancer.name not in context[_POSTPONED] and balancer not in context.plan.leaving:
        context[_POSTPONED].add(balancer.name)
        context.postpone(balancer.name, not_updated(context.cluster, context.plan, balancer.name, error))


def not_updated(cluster: Cluster, plan: Plan, name: str, error: ScalerError) -> Finding:
    """Return that the load balancer ``name`` keeps its lines, which does no harm while it is down."""
    why = without_name(name, error.message)
    if sections.is_down(error):
        return Finding.action("balancer-down", why, fix=CATCH_UP, subject=name)
    message = f"its worker backends are not updated: {why}"
    fix = f"{error.hint or 'repair it'}; then: scaler apply"
    if name in balancers_for(cluster, plan.hosts):
        return Finding.unmet("backends-not-updated", message, fix=fix, subject=name)
    return Finding.action("backends-not-updated", message, fix=fix, subject=name)


def balancers_for(cluster: Cluster, hosts: Sequence[Host]) -> set[str]:
    """Return the names of the load balancers with a managed section for the pool of one of ``hosts``."""
    names: set[str] = set()
    for entry in cluster.settings.managed_backends:
        if any(entry.pool in {None, host.pool} for host in hosts):
            names.update(balancer.name for balancer in cluster.balancers_of(entry))
    return names


DELETE_BACKENDS = DeleteBackends()
