"""Check a plan against the load balancers in front of the workers, before anything changes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.drain.traffic.backends import DELETE_BACKENDS, balancers_for, not_updated
from scaler.drain.worker_backends.survey import SECONDS, SURVEY
from scaler.engine.host_context import hosts_except
from scaler.errors import PreflightError, StepError
from scaler.model.findings import Finding, refuse
from scaler.model.plans.step import Tag
from scaler.model.summaries import host_list, without_name
from scaler.network.worker_backends import edits
from scaler.network.worker_backends.edits import SectionEdit
from scaler.network.worker_backends.sections import is_down

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.network.worker_backends.sections import ServerSection
    from scaler.session.session import Session

# Without managed sections, the wait for a load balancer after all other planning: for a warning, and for a refusal.
_WARNING_SECONDS = 2.0
_REFUSAL_SECONDS = 5.0


def check(session: Session, plan: Plan) -> list[Finding]:
    """Return the findings; refuse wrong entries in ``worker_backends``, and a plan that would send requests nowhere."""
    warnings = list(_new_balancer_warnings(session, plan))
    if plan.without_api or not plan.has_step(Tag.STOPS_SERVICE, Tag.STARTS_SERVICE, DELETE_BACKENDS):
        return warnings
    cluster = session.cluster
    survey = session.planning[SURVEY]
    stopping = [plan.host(name) for name in plan.hosts_of(Tag.STOPS_SERVICE)]
    leaving = plan.reachable(host for host in stopping if plan.removes(host))
    seconds = _REFUSAL_SECONDS if leaving else _WARNING_SECONDS
    survey.finish(session.ssh, cluster, SECONDS if cluster.managed_balancers else seconds)
    survey.must_match(cluster)
    _must_control_running_balancers(session, plan.reachable(stopping))
    _must_reach_one_balancer(session, leaving)
    _must_empty_no_section(session, plan)
    for section_edits in _planned_edits(session, plan):
        try:
            edits.validate(session.ssh, section_edits)
        except StepError as error:
            name = section_edits[0].section.balancer.name
            raise PreflightError(f"{name}: {error.message}", hint="correct that file; nothing was changed") from error
    return [*warnings, *_outage_warnings(session, plan), *_section_warnings(session, plan, leaving)]


def _outage_warnings(session: Session, plan: Plan) -> Iterator[Finding]:
    """Yield a warning for each section whose only working node stops."""
    stopping = {*plan.hosts_of(Tag.REBOOTS), *(host.name for host in plan.leaving)}
    sections = [section for section in session.planning[SURVEY].sections if section.listed(plan.hosts)]
    if plan.joining or not stopping or not sections:
        return
    ready = {node.name for node in nodes(session.kube) if node.ready}
    for section in sections:
        if section.entry and not section.is_managed:
            continue
        serving = [host.name for host in session.cluster.nodes if host.name in ready and section.serves(host)]
        if len(serving) == 1 and serving[0] in stopping:
            message = f"{serving[0]} is the only node that is up in {section}: requests may fail when it stops"
            yield Finding.impact("last-backend", message)


def _new_balancer_warnings(session: Session, plan: Plan) -> Iterator[Finding]:
    new = host_list(plan.hosts_of(Tag.STARTS_BALANCER))
    for entry in session.cluster.settings.managed_backends:
        if new and not entry.hosts:
            message = f"scaler does not create section {entry.section} on {new}"
            yield Finding.action("section-not-created", message, fix="copy it there if it is missing")


def _section_warnings(session: Session, plan: Plan, leaving: Sequence[Host]) -> Iterator[Finding]:
    """Yield a finding for each section that is not named, is missing, or cannot be read."""
    cluster = session.cluster
    survey = session.planning[SURVEY]
    concerned = cluster.nodes if plan.adds_to == "workers" and plan.joining else plan.hosts
    for message, advice in survey.describe_unnamed(cluster, concerned):
        yield Finding.action("section-not-managed", message, fix=advice)
    for entry in cluster.settings.managed_backends:
        for missing in survey.missing(cluster, entry):
            yield Finding.action("section-missing", missing.message, fix=missing.hint)
    managed_names = {host.name for host in cluster.managed_balancers}
    for name, error in survey.down.items():
        if name in managed_names and name not in plan.dead:
            yield not_updated(cluster, plan, name, error)
        elif leaving and plan.removes_from == "workers":
            fix = f"check that no section there lists {_names(leaving)}"
            yield Finding.action("balancer-unread", error.message, fix=fix, subject=name)


def _must_control_running_balancers(session: Session, stopping: Sequence[Host]) -> None:
    """Refuse to stop nodes while a load balancer that scaler cannot change may send them requests."""
    concerned = balancers_for(session.cluster, stopping)
    reasons = []
    for name, error in session.planning[SURVEY].down.items():
        if name in concerned and not is_down(error):
            message = f"this load balancer would keep sending requests to {_names(stopping)}"
            message += f": {without_name(name, error.message)}"
            reasons.append(Finding.unmet("balancer-refuses", message, fix=error.hint or "repair it", subject=name))
    refuse(reasons)


def _must_reach_one_balancer(session: Session, leaving: Sequence[Host]) -> None:
    """Refuse a removal if nothing shows whether a managed section has other servers."""
    down = session.planning[SURVEY].down
    for entry in session.cluster.settings.managed_backends:
        names = [host.name for host in session.cluster.balancers_of(entry)]
        of_pool = [host for host in leaving if entry.pool in {None, host.pool}]
        if names and of_pool and all(name in down for name in names):
            causes = "; ".join(down[name].message for name in names)
            raise PreflightError(
                f"cannot take {_names(of_pool)} out of section {entry.section}: {causes}",
                hint="repair the load balancer, or add managed: false to that entry of worker_backends",
            )


def _must_empty_no_section(session: Session, plan: Plan) -> None:
    survey = session.planning[SURVEY]
    emptied = [section for section in survey.sections if _becomes_empty(session, plan, section)]
    if not emptied:
        return
    lines = [
        f"{section} would have no Ready node left without {_names(section.listed(plan.hosts))}" for section in emptied
    ]
    hint = (
        "if other workers lack their lines: scaler apply; otherwise first repair a worker, or add one: "
        "scaler add-node HOST; to accept the outage, set managed: false for the section"
    )
    if unnamed := [section for section in emptied if not section.entry]:
        advice = survey.advice(session.cluster, unnamed)
        hint = f"first list another Ready worker in the section; to let scaler keep its lines, {advice}"
    raise PreflightError("\n".join(lines), hint=hint)


def _becomes_empty(session: Session, plan: Plan, section: ServerSection) -> bool:
    """Return whether the last running nodes leave ``section``; lines of hosts that are no nodes do not count."""
    cluster = session.cluster
    if (section.entry and not section.is_managed) or section.balancer in plan.leaving:
        return False
    leaving = _leaving(session, plan, section)
    if not section.listed(leaving):
        return False
    ready = {node.name for node in nodes(session.kube) if node.ready}
    if not any(host.name in ready and _is_enabled(section, host) for host in leaving):
        return False
    earlier = session.planning.earlier_rounds
    new = [*plan.joining, *earlier.joining("workers")]
    if any(other.has_step(Tag.UPDATES_WORKER_BACKENDS) for other in earlier.plans):
        new += cluster.working()
    new_names = {host.name for host in new}
    for host in hosts_except((*cluster.nodes, *new), {host.name for host in leaving}):
        is_new = host.name in new_names
        if (is_new or host.name in ready) and _is_enabled(section, host):
            return False
        if is_new and section.is_managed and _takes(session, plan, section, host):
            return False
    return True


def _is_enabled(section: ServerSection, host: Host) -> bool:
    return any(map(section.is_enabled, section.lines_of(host)))


def _takes(session: Session, plan: Plan, section: ServerSection, host: Host) -> bool:
    return section.takes(session.cluster, host, as_master=plan.adds_to == "masters" and host in plan.joining)


def _leaving(session: Session, plan: Plan, section: ServerSection) -> list[Host]:
    """Return the hosts that leave the cluster, or that leave ``section`` since they become masters."""
    promoted = [plan.host(name) for name in plan.hosts_of(DELETE_BACKENDS) if not plan.is_leaving(name)]
    return [*plan.leaving, *(host for host in promoted if not _takes(session, plan, section, host))]


def _planned_edits(session: Session, plan: Plan) -> list[list[SectionEdit]]:
    """Return the edits of each load balancer."""
    by_balancer: dict[str, list[SectionEdit]] = {}
    for section in session.planning[SURVEY].managed:
        edit = SectionEdit(section)
        for name in plan.hosts_of(Tag.STOPS_SERVICE):
            edit.disable(plan.host(name))
        for host in plan.joining:
            if _takes(session, plan, section, host):
                edit.add(host, session.cluster.nodes)
        for host in _leaving(session, plan, section):
            edit.delete(section.lines_of(host))
        by_balancer.setdefault(section.balancer.name, []).append(edit)
    return list(by_balancer.values())


def _names(hosts: Sequence[Host]) -> str:
    return host_list(host.name for host in hosts)
