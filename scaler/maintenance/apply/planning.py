"""Plan all rounds before the first one runs; nothing is changed.

Each round is planned on the cluster as it is now, and knows what the rounds before it will change. Work that needs a
host that is down is left out. Any other refusal ends the command.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.applied.groups import names_by_group
from scaler.clients.silence import is_silent
from scaler.clients.ssh import on_each
from scaler.control_plane.add import planning as add_control_plane
from scaler.control_plane.load_balancers import add as add_balancers
from scaler.control_plane.load_balancers import remove as remove_balancers
from scaler.control_plane.remove import planning as remove_control_plane
from scaler.errors import GuardError, PreflightError, ScalerError, UnreachableError
from scaler.maintenance.apply.differences import BACKENDS, ENDPOINT, SETTINGS, lost_host_command
from scaler.maintenance.settings import planning as settings
from scaler.maintenance.settings import recovery
from scaler.maintenance.worker_backends import planning as worker_backends
from scaler.model.findings import Finding
from scaler.model.plans.changes import REMOVE_COMMANDS
from scaler.model.plans.plan import CombinedPlan
from scaler.model.summaries import host_list
from scaler.nodes.join import new_hosts
from scaler.workers.add import planning as add_workers
from scaler.workers.remove import planning as remove_workers

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.maintenance.apply.differences import HostDifferences, RoundRequest
    from scaler.model.drain import Drain
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


class ApplyOptions(NamedTuple):
    """The options of ``scaler apply``."""

    prune: bool
    allow_even: bool
    max_unavailable: int
    drain: Drain


class PlannedRound(NamedTuple):
    """The ``plan`` for a ``request``, and the session in which it was made."""

    request: RoundRequest
    plan: Plan
    session: Session


class RoundPlanner:
    """Plans the ``rounds``; ``skipped`` has the reason for each host that needs a change and does not get it.

    If it ``is_partial``, the rounds only complete the control plane; nothing else can be planned before that.
    """

    def __init__(
        self, session: Session, differences: HostDifferences, options: ApplyOptions, progress: Callable[[str], None]
    ) -> None:
        self._session = session
        self._differences = differences
        self._options = options
        self._progress = progress
        self._cluster = differences.running.cluster
        self._warnings = differences.warnings(prune=options.prune)
        self.rounds: list[PlannedRound] = []
        self.skipped = dict(differences.blocked)
        self.is_partial = False

    def plan_all(self) -> CombinedPlan:
        """Plan each round, and return the plan of the whole command."""
        self._differences.must_list_no_returned_host()
        requests = self._differences.rounds(prune=self._options.prune)
        if not self._options.allow_even:
            self._differences.must_end_odd(requests)
        self._differences.must_keep_pool_limits(requests)
        for request in requests:
            if request.action == "remove" and not request.was_interrupted and (missing := self._left_out_additions()):
                for name in request.names:
                    self.skipped.setdefault(name, f"it is removed only after {missing} has joined")
                continue
            self._add_round(request)
            if self.rounds and _completes_control_plane(self.rounds[-1].request):
                self.is_partial = True
                message = "the control plane is completed first; any other change then gets its own plan"
                self._warnings.append(Finding.impact("control-plane-first", message))
                break
        return self._combine()

    def plan_round(self, session: Session, request: RoundRequest) -> Plan:
        """Return the plan for one round, from the use case of the command that makes such a change."""
        if request is SETTINGS:
            leaving = self._differences.without_settings()
            wanted = settings.SettingsRequest(self._options.drain, self._options.max_unavailable, leaving=leaving)
            plan = settings.prepare(session, wanted, progress=self._progress)
        elif request is ENDPOINT:
            plan = recovery.plan_repair(session, without_api=False, progress=self._progress)
        elif request is BACKENDS:
            plan = worker_backends.prepare(session)
        elif request.action == "remove":
            plan = self._plan_removal(session, request)
        else:
            plan = self._plan_addition(session, request)
        return plan.model_copy(update={"applies_inventory": True})

    def plan_later_round(self, session: Session, request: RoundRequest) -> Plan:
        """Plan a confirmed round again; if a host to remove has gone down since, the error names its command."""
        try:
            return self.plan_round(session, request)
        except (PreflightError, GuardError, UnreachableError) as refusal:
            if request.action == "remove" and (down := self._skip_if_down(self._hosts_of(request))):
                refusal.hint = "; ".join(f"{name}: {self._advice_for(name)}" for name in down)
            raise

    def _plan_addition(self, session: Session, request: RoundRequest) -> Plan:
        hosts = self._hosts_of(request)
        progress = self._progress
        # Only the number of members after the last round has to be odd.
        if request.group == "masters":
            drain = self._options.drain
            return add_control_plane.plan_masters(session, hosts, allow_even=True, drain=drain, progress=progress)
        # This refuses a host that is also listed in a group that excludes its new role.
        listed = self._differences.running.listed
        if request.group == "workers":
            new_hosts.choose(listed, request.names)
            checked = add_workers.prepare(session, hosts, keep_going=True, progress=progress)
            if checked.refused:
                lines = [f"{name}: {why.removeprefix(f'{name}: ')}" for name, why in checked.refused.items()]
                hint = "correct that, or move the host to 'standby'; then run the same command again"
                raise PreflightError("\n".join(lines), hint=hint)
            return checked.plan
        if request.group == "etcd":
            new_hosts.choose(session.cluster, request.names, to_be="etcd member")
            return add_control_plane.plan_members(session, hosts, allow_even=True, progress=progress)
        new_hosts.choose(session.cluster, request.names, to_be="load balancer")
        return add_balancers.prepare(session, hosts, progress=progress)

    def _plan_removal(self, session: Session, request: RoundRequest) -> Plan:
        names = request.names
        drain = self._options.drain
        progress = self._progress
        if request.group == "masters":
            return remove_control_plane.plan_masters(
                session, names, drain=drain, allow_even=True, dead=False, progress=progress
            )
        if request.group == "etcd":
            return remove_control_plane.plan_members(session, names, allow_even=True, dead=False, progress=progress)
        if request.group == "loadbalancers":
            return remove_balancers.prepare(session, names, dead=False, progress=progress)
        joining = session.planning.earlier_rounds.adds_room(session.cluster)
        at_once = self._options.max_unavailable
        return remove_workers.prepare(
            session, names, drain=drain, max_unavailable=at_once, dead=False, joining=joining, progress=progress
        )

    def _add_round(self, request: RoundRequest) -> None:
        session = self._session.for_next_plan(self._cluster, [planned.plan for planned in self.rounds])
        try:
            plan = self.plan_round(session, request)
        except (PreflightError, GuardError, UnreachableError) as refusal:
            if request is not BACKENDS and self._leave_out_down_hosts(request, refusal):
                return
            is_new_edit = request.action in {"add", "remove"} and not request.was_interrupted
            if isinstance(refusal, GuardError) and is_new_edit:
                revert_advice = f"to apply the rest, revert the inventory's edit of {host_list(request.names)}"
                refusal.hint = "; or, ".join(filter(None, (refusal.hint, revert_advice)))
            raise
        self.skipped = plan.skipped | self.skipped
        if plan.empty:
            self._warnings += plan.findings
        else:
            self.rounds.append(PlannedRound(request, plan, session))

    def _leave_out_down_hosts(self, request: RoundRequest, refusal: ScalerError) -> bool:
        """Skip the hosts of a refused round that depend on a host that is down; return False if no host is down."""
        hosts = self._hosts_of(request)
        if request.action == "add" and request.group == "workers":
            # A join powers these hosts on.
            hosts = [host for host in hosts if not host.power]
        down = self._skip_if_down(hosts)
        others = tuple(name for name in request.names if name not in down)
        if down and request.group in {"workers", "loadbalancers"}:
            if others:
                self._add_round(request._replace(names=others))
        elif down:
            # Without one of them, etcd could end with an even number of members.
            self.skipped |= dict.fromkeys(others, f"it is changed only together with {host_list(down)}")
        elif request.group != "workers":
            down = self._skip_if_down((*self._cluster.masters, *self._cluster.etcd))
            if down:
                self.skipped |= dict.fromkeys(others, f"it is changed only after {host_list(down)} is back or removed")
            if down and request is SETTINGS:
                message = f"no settings are changed: {refusal.message}"
                self._warnings.append(Finding.unmet("settings-not-applied", message, fix=refusal.hint))
        return bool(down)

    def _advice_for(self, name: str) -> str:
        """Return what to do about a host that is down; only the operator knows whether it is lost."""
        running = names_by_group(self._cluster)
        group = next((group for group in REMOVE_COMMANDS if name in running[group]), "")
        if not group:
            return "start it, or move it to 'standby'"
        is_on_standby = name in self._differences.surplus[group]
        action = "run" if is_on_standby else "move it to 'standby' and run"
        return f"bring it back, or if it is permanently lost, {action}: {lost_host_command(group, name)}"

    def _skip_if_down(self, hosts: Iterable[Host]) -> list[str]:
        """Skip those of ``hosts`` that do not answer over SSH, and return their names."""
        down = []
        for name, result in on_each(hosts, lambda host: self._session.ssh.run(host, ["true"])).items():
            if isinstance(result, ScalerError) and is_silent(result):
                self.skipped[name] = f"{result.message}; {self._advice_for(name)}"
                down.append(name)
        return down

    def _hosts_of(self, request: RoundRequest) -> list[Host]:
        known = self._cluster.hosts()
        return [known[name] for name in request.names]

    def _left_out_additions(self) -> str:
        """Return the names of the missing hosts that no round adds."""
        names: set[str] = set()
        for missing in self._differences.missing.values():
            names |= missing & self.skipped.keys()
        return host_list(sorted(names))

    def _combine(self) -> CombinedPlan:
        return CombinedPlan.of(
            [planned.plan for planned in self.rounds],
            change="apply",
            cluster=self._cluster.name,
            warnings=tuple(self._warnings),
            adds_to="",
            skipped=self.skipped,
        )


def _completes_control_plane(request: RoundRequest) -> bool:
    """Return whether control-plane membership is inconsistent until the round has run."""
    return request.action == "repair" or (request.was_interrupted and request.group != "workers")
