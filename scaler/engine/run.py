"""Run the steps of a plan in order; a host that fails is rolled back and left out, the others continue."""

from __future__ import annotations

import threading
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from scaler.engine import roster
from scaler.engine.context import UntestedError
from scaler.engine.earlier_runs import EarlierRuns, merge_steps
from scaler.engine.events import ANNOUNCED, CHANGED, Event
from scaler.engine.interrupts import EndOfRun, Interrupts
from scaler.engine.journal import VERSION
from scaler.engine.undo import commit_reason, has_undo, undo
from scaler.errors import AbortedError, ScalerError
from scaler.model.findings import Finding, later_of
from scaler.model.plans import known_steps
from scaler.model.plans.plan import StepSpec
from scaler.model.plans.step import DrainStep, Tag

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.engine.context import RunContext
    from scaler.engine.events import Kind, Observer
    from scaler.model.inventory import Subject
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.step import Failures

# The same limit as for hosts in preflight; an NTP client that slews the clock stays far below it.
JUMP_SECONDS = 2.0


@dataclass
class Outcome:
    """Describe how a run ended.

    ``failed`` are the hosts on which a step failed, and ``left`` the hosts that could not be rolled back, both with the
    reason. ``waiting`` are hosts with steps that were not started. ``findings`` did not stop the run, and
    ``postponed`` has those that are work left undone, by host. ``causes`` are
    the exceptions of steps that raised one, by host. ``is_stop_requested`` means that no further run may follow.
    """

    run: str
    succeeded: tuple[str, ...]
    failed: dict[str, str] = field(default_factory=dict)
    left: dict[str, str] = field(default_factory=dict)
    seconds: dict[str, float] = field(default_factory=dict)
    measures: dict[str, Any] = field(default_factory=dict)
    findings: tuple[Finding, ...] = ()
    postponed: dict[str, list[Finding]] = field(default_factory=dict)
    waiting: tuple[str, ...] = ()
    causes: dict[str, ScalerError] = field(default_factory=dict)
    is_stop_requested: bool = False

    @property
    def later(self) -> dict[str, str]:
        """Return the work that is left for later, by subject."""
        return later_of(self.findings)


class Engine:
    """Run one plan in one context, and send its events to the observers.

    A ScalerError from an observer ends the run, for example that of a journal on a full disk. An observer that fails in
    any other way, like a display whose terminal was closed, gets no more events, and the run continues. When a host is
    rolled back, the steps that the runs ``before`` this one started there are undone too. Nothing is undone on a host
    that may have passed a step which cannot be undone.
    """

    def __init__(
        self,
        context: RunContext,
        observers: Iterable[Observer],
        interrupts: Interrupts | None = None,
        *,
        run: str = "",
        earlier_runs: EarlierRuns | None = None,
    ) -> None:
        self._context = context
        # A rollback uses the context of the run that it rolls back, but has its own name and journal.
        self._run = run or context.run
        self._observers = list(observers)
        self.interrupts = interrupts or Interrupts()
        # Reentrant, since a signal may arrive while an event is being sent.
        self._send_lock = threading.RLock()
        # Each host that failed, with the reason.
        self._failed_hosts: dict[str, str] = {}
        # Each host that could not be rolled back, with the reason.
        self._why_not_undone_by_host: dict[str, str] = {}
        # The exception behind a host's failure, if the step raised one.
        self._errors_by_host: dict[str, ScalerError] = {}
        self._begun_steps: list[StepSpec] = []
        # The step by which this run has drained nodes.
        self._drain: DrainStep | None = None
        self._earlier_runs = earlier_runs or EarlierRuns()
        self._why_irreversible_by_host = self._earlier_runs.reasons_not_to_undo()
        # The hosts that passed an irreversible step in this run.
        self._newly_irreversible_hosts: set[str] = set()
        # The hosts that get no further steps because another host failed.
        self._stopped_hosts: set[str] = set()
        self._seconds_by_step: dict[str, float] = {}
        # The wall clock minus the monotonic clock, to detect a jump of the wall clock.
        self._accepted_clock_offset = self._clock_offset()
        # The notice of a signal is delayed while another event is being sent.
        self._events_in_progress = 0
        self._delayed_notice = ""
        # The cluster's members, as last recorded in the journal.
        self._reported_roster: roster.Roster | None = None

    def run(self) -> Outcome:
        """Run every step; the outcome has the failed hosts. An interruption undoes nothing and raises AbortedError."""
        plan = self._context.plan
        with self._reporting_start_and_errors(plan, self._continuation_hint):
            # Until the first step begins, messages belong to no step and no host.
            self._route_messages(step="", names=())
            try:
                for spec in plan.steps:
                    may_continue = self._keep_drained(plan, spec) and self._run_step(plan, spec)
                    if not may_continue:
                        break
            finally:
                # Clean up the temporary state of the steps, also after an error.
                self._context.finish()
        return self._finish(self._succeeded_hosts())

    def roll_back(self, plan: AnyPlan, begun: Mapping[str, Sequence[str]], keeps: Mapping[str, str]) -> Outcome:
        """Undo the steps that an earlier run has ``begun`` on each host, except on the hosts in ``keeps``.

        In the outcome, ``succeeded`` are the hosts on which all steps of the earlier run were undone.
        """
        self._begun_steps = []
        for name, started in begun.items():
            self._begun_steps += [StepSpec(step=step, hosts=(name,)) for step in started]
        self._why_irreversible_by_host = dict(keeps)
        with self._reporting_start_and_errors(plan, lambda: f"to continue: scaler runs rollback {plan.rolls_back}"):
            for host in plan.hosts:
                if self.interrupts.signal_count > 0:
                    raise AbortedError(f"stopped before {host.name}, in run {self._run}")
                self._check_clock()
                self._undo(host)
        self._context.finish()
        self._failed_hosts = dict(self._why_not_undone_by_host)
        rolled_back = tuple(host.name for host in plan.hosts if host.name not in self._why_not_undone_by_host)
        return self._finish(rolled_back)

    @contextmanager
    def _reporting_start_and_errors(self, plan: AnyPlan, hint: Callable[[], str]) -> Iterator[None]:
        """Send ``run-started``, handle signals during the block, and send ``run-ended`` if an error ends the block.

        ``hint`` returns the commands that continue the run; they are added to the error.
        """
        names = [host.name for host in plan.hosts]
        continued_runs = self._earlier_runs.names_by_host()
        self._send("run-started", hosts=names, data=plan.to_json(), version=VERSION, continues=continued_runs)
        try:
            # The first signal announces a stop before the next step; the second raises KeyboardInterrupt.
            with self.interrupts.listening(), self.interrupts.abortable(self._announce_stop):
                try:
                    yield
                except EndOfRun as end:
                    raise end.error from None
        except ScalerError as e:
            status = "stopped" if isinstance(e, AbortedError) else "failed"
            self._send("run-ended", message=e.message, data={"status": status})
            e.hint = f"{e.hint}; {hint()}" if e.hint else hint()
            e.earlier_findings = tuple(self._context.findings)
            raise
        except KeyboardInterrupt:
            self._send("run-ended", message="aborted by a second interruption", data={"status": "aborted"})
            error = AbortedError(f"aborted in the middle of run {self._run}", hint=hint())
            error.earlier_findings = tuple(self._context.findings)
            raise error from None

    def _continuation_hint(self) -> str:
        """Return the commands that resume this run and, if any host allows it, roll it back."""
        plan = self._context.plan
        if plan.kind.view:
            view_class = plan.kind.view()
            if hint := view_class(plan).next_commands(self._run, {spec.step for spec in self._begun_steps}):
                return str(hint)
        reversible_hosts = [host.name for host in plan.hosts if host.name not in self._why_irreversible_by_host]
        undoable = any(not commit_reason(plan, self._begun_on(name), completed=()) for name in reversible_hosts)
        return plan.next_commands(self._run, undoable=undoable)

    def _begun_on(self, name: str) -> list[str]:
        """Return the steps that this run has started on the host ``name``, in order."""
        return [spec.step for spec in self._begun_steps if name in spec.hosts]

    def _finish(self, succeeded: tuple[str, ...]) -> Outcome:
        """Send the run's last event, and return the outcome."""
        for name, why in self._context.untested.items():
            if name not in self._failed_hosts:
                self._context.postpone(name, _untested(self._context.plan, name, why))
        outcome = Outcome(
            run=self._run,
            succeeded=succeeded,
            failed=self._failed_hosts,
            # The hosts that are left with changes, because they could not be rolled back.
            left=self._why_not_undone_by_host,
            seconds=self._seconds_by_step,
            measures=self._context.measures,
            findings=tuple(self._context.findings),
            postponed=self._context.postponed,
            waiting=self._waiting_hosts(),
            causes=self._errors_by_host,
            is_stop_requested=self.interrupts.signal_count > 0,
        )
        self._send_end(outcome)
        return outcome

    def _send_end(self, outcome: Outcome) -> None:
        """Send the last event, with the status and the findings."""
        if outcome.failed:
            status, message = "failed", "some hosts failed"
        elif self._context.plan.kind.precedes_join and self._run == self._context.run:
            status, message = "stopped", "the cluster is prepared; the hosts join in the next run"
        else:
            status, message = "done", "done"
        data: dict[str, Any] = {"status": status}
        if outcome.findings:
            data["notes"] = [f"{each.kind.label}: {each}" for each in outcome.findings]
        self._send("run-ended", hosts=outcome.succeeded, message=message, data=data)

    def _succeeded_hosts(self) -> tuple[str, ...]:
        """Return the hosts on which all steps succeeded; none if a failure has ended the run for all hosts."""
        plan = self._context.plan
        if plan.kind.precedes_join or (self._failed_hosts and plan.on_failure in {"stop", "undo-all"}):
            return ()
        unfinished = {*self._waiting_hosts(), *self._failed_hosts}
        return tuple(host.name for host in plan.hosts if host.name not in unfinished)

    def _waiting_hosts(self) -> tuple[str, ...]:
        """Return the hosts that have not failed, but were stopped or still have a step that has not begun."""
        if self._failed_hosts and self._context.plan.on_failure == "undo-all":
            # The failure has started the rollback of all hosts, so none waits for a step.
            return ()
        begun = set(self._begun_steps)
        waiting = set(self._stopped_hosts)
        for spec in self._context.plan.steps:
            if spec not in begun:
                waiting.update(spec.hosts)
        waiting -= set(self._failed_hosts)
        return tuple(host.name for host in self._context.plan.hosts if host.name in waiting)

    def _active_hosts(self, spec: StepSpec) -> list[str]:
        """Return the hosts of a step that have not failed and were not stopped."""
        return [name for name in spec.hosts if name not in self._failed_hosts and name not in self._stopped_hosts]

    def _keep_drained(self, plan: AnyPlan, spec: StepSpec) -> bool:
        """Drain the nodes of a step again while they change; return whether the run continues."""
        drain = self._drain if spec.matches(Tag.NEEDS_DRAIN) else None
        while drain and (changes := drain.changed_nodes(self._context, self._active_hosts(spec))):
            for name, why in changes.items():
                self._send("notice", message=f"{name} is drained again: {why}")
            if not self._run_step(plan, StepSpec(step=drain.name, hosts=tuple(changes))):
                return False
        return True

    def _run_step(self, plan: AnyPlan, spec: StepSpec) -> bool:
        """Run one step on the hosts that have not failed; return whether the run continues."""
        if self.interrupts.signal_count > 0:
            raise AbortedError(f"stopped before step {spec.step} of run {self._run}")
        names = self._active_hosts(spec)
        if not names:
            return True
        hosts = [plan.named(name) for name in names]
        self._begin_step(spec, names)

        began = self._context.clock.monotonic()
        failures = self._apply(spec, hosts)
        seconds = self._context.clock.monotonic() - began
        self._seconds_by_step[spec.step] = self._seconds_by_step.get(spec.step, 0.0) + seconds

        succeeded = [name for name in names if name not in failures]
        # A rollback of the failed hosts may change further hosts, which do not count for the step.
        changed_hosts = set(self._context.changed_hosts)
        self._record_results(spec.step, succeeded, failures)
        if failures:
            self._handle_failures(plan, failures)
        self._end_step(spec, succeeded, changed_hosts)
        # With "isolate" all other hosts continue; with "undo", only the hosts that can no longer be rolled back.
        continues_despite_failures = plan.on_failure in {"isolate", "undo"}
        return not failures or continues_despite_failures

    def _begin_step(self, spec: StepSpec, names: Sequence[str]) -> None:
        """Check the clock and the Lease, then record that the step starts on the hosts ``names``."""
        self._check_clock()
        must_hold_lease = self._context.fence
        must_hold_lease()
        roster_if_changed = self._take_roster_update()
        self._send("step-intent", spec.step, names, data=roster_if_changed)
        self._route_messages(spec.step, names)
        self._begun_steps.append(spec)
        self._context.changed_hosts.clear()

    def _end_step(self, spec: StepSpec, succeeded: Sequence[str], changed_hosts: set[str]) -> None:
        """Record that the step is done on the hosts that ``succeeded``, and clear its result for the next step."""
        result_message = self._context.step_result
        # The journal records the roster (the cluster's members) whenever it changes.
        data = self._take_roster_update()
        other_hosts = changed_hosts if spec.matches(Tag.ACTS_ELSEWHERE) else changed_hosts.difference(spec.hosts)
        if other_hosts:
            data[CHANGED] = sorted(other_hosts)
        self._send("step-done", spec.step, succeeded, message=result_message, data=data)
        self._context.step_result = ""

    def _record_results(self, step: str, succeeded: Sequence[str], failures: Failures) -> None:
        """Report the failed hosts; if ``step`` cannot be undone, record that the other hosts have passed it."""
        for name, reason in failures.items():
            self._failed_hosts[name] = reason
            self._send("host-failed", step, [name], reason)
        # ``commits`` is the reason why a step cannot be undone; it is empty for other steps.
        if why_irreversible := known_steps.find(step).commits:
            self._why_irreversible_by_host |= dict.fromkeys(succeeded, why_irreversible)
            self._newly_irreversible_hosts.update(succeeded)

    def _take_roster_update(self) -> dict[str, Any]:
        """Return the roster (the cluster's members) as data for an event, and remember it as reported.

        The data is empty if there is no roster, or if it has not changed since the last call.
        """
        previous = self._reported_roster
        current = self._context.roster()
        self._reported_roster = current
        if not current or current == previous:
            return {}
        return {roster.KEY: current.model_dump(mode="json")}

    def _handle_failures(self, plan: AnyPlan, failures: Collection[str]) -> None:
        """Roll back the hosts that failed, and as many others as ``plan.on_failure`` says."""
        if plan.on_failure == "stop":
            return
        names = list(failures)
        if plan.on_failure == "undo-all":
            names = [host.name for host in plan.hosts]
        elif plan.on_failure == "undo":
            names += self._stop_waiting_hosts(plan)
        for name in names:
            self._undo(plan.named(name))

    def _stop_waiting_hosts(self, plan: AnyPlan) -> list[str]:
        """Exclude the waiting hosts from further steps; return the ones on which a step was started."""
        # A host that cannot be rolled back is safest when it is finished.
        to_stop = set(self._waiting_hosts()) - self._newly_irreversible_hosts - self._stopped_hosts
        self._stopped_hosts |= to_stop
        return [host.name for host in plan.hosts if host.name in to_stop and self._begun_on(host.name)]

    def _announce_stop(self) -> None:
        """Send a notice that the run stops before its next step; an event that is being sent is completed first."""
        message = "interrupted: finishing the current step; interrupt again to abort at once"
        if self._events_in_progress:
            self._delayed_notice = message
        else:
            self._send("notice", message=message)

    def _clock_offset(self) -> float:
        """Return the wall clock minus the monotonic clock; the result changes when the wall clock jumps."""
        return self._context.clock.now().timestamp() - self._context.clock.monotonic()

    def _check_clock(self) -> None:
        """Raise ScalerError if this machine's clock has jumped and now differs from the cluster's clock.

        A wrong clock would put wrong times into certificates and tokens. A jump to the right time, as after a suspend,
        only causes a notice.
        """
        # The offset between the wall clock and the monotonic clock is constant unless the wall clock jumps.
        jump = self._clock_offset() - self._accepted_clock_offset
        if abs(jump) <= JUMP_SECONDS:
            return
        jumped = f"this machine's clock jumped by {jump:+.0f} s during the run"
        difference = self._context.clock_difference()
        if difference > JUMP_SECONDS:
            raise ScalerError(
                f"{jumped} and differs from the cluster's by {difference:.0f} s; aborting the run",
                hint="wait until the clock is synchronized (chronyc tracking), then run the same command again",
            )
        self._accepted_clock_offset = self._clock_offset()
        self._send("notice", message=f"{jumped} and agrees with the cluster's: the run continues")

    def _apply(self, spec: StepSpec, hosts: Sequence[Subject]) -> Failures:
        """Apply the step, and return its failures; an error that it raises is the failure of all ``hosts``."""
        step = known_steps.find(spec.step)
        if isinstance(step, DrainStep):
            self._drain = step
        try:
            return step.apply(self._context, hosts)
        except ScalerError as e:
            self._errors_by_host |= {host.name: e for host in hosts}
            # ``with_hint`` is the error's message followed by its hint.
            return {host.name: e.with_hint for host in hosts}

    def _undo(self, host: Subject) -> None:
        """Undo the steps started on ``host``, last one first; stop at a step that cannot be undone, and report it."""
        why = self._why_kept(host.name)
        if why is not None:
            self._report_not_undone(host.name, why)
            return
        begun = merge_steps(self._earlier_runs.begun(host.name), self._begun_on(host.name))
        if not has_undo(begun):
            return
        self._context.fence()

        def announce(step: str) -> None:
            self._send("undo-intent", step, [host.name])
            self._route_messages(step, [host.name])

        failed_step, why = undo(self._context, host, begun, announce)
        self._report_undo_result(host.name)
        if not failed_step:
            self._send("host-undone", hosts=[host.name])
            return
        plan = self._context.plan
        if plan.drain or plan.kind.effect != "maintenance":
            why += "; its node, if it has one, stays cordoned"
        self._report_not_undone(host.name, f"{why}; the next run continues", failed_step)

    def _report_undo_result(self, name: str) -> None:
        """Add the result of an undo to the failure of the host ``name``; if the host has not failed, it is a note."""
        result, self._context.undo_result = self._context.undo_result, ""
        if result and name in self._failed_hosts:
            self._failed_hosts[name] += f"\n{result}"
        elif result:
            self._context.warn(Finding.note("host-rolled-back", result))

    def _why_kept(self, name: str) -> str | None:
        """Return why the host ``name`` must not be rolled back; None if it may be."""
        if name in self._context.held:
            return self._context.held[name]
        if name in self._why_irreversible_by_host:
            return self._why_irreversible_by_host[name]
        if isinstance(self._errors_by_host.get(name), UntestedError):
            return "its node has joined, and waits for its smoke tests"
        return None

    def _report_not_undone(self, name: str, why: str, step: str = "") -> None:
        """Record and report that the host ``name`` keeps changes; ``step`` is the one whose undo failed, if any."""
        self._why_not_undone_by_host[name] = why
        self._send("host-left", step, [name], why)

    def _route_messages(self, step: str, names: Sequence[str]) -> None:
        """From now on, send the context's messages and facts as events of ``step`` on the hosts ``names``."""
        self._context.say = lambda message: self._send("step-progress", step, names, message)
        self._context.announce = lambda message: self._send("step-progress", step, names, message, {ANNOUNCED: True})
        self._context.note = lambda fact: self._send("step-fact", step, names, data=fact.to_json())

    def _send(
        self,
        kind: Kind,
        step: str = "",
        hosts: Sequence[str] = (),
        message: str = "",
        data: dict[str, Any] | None = None,
        **start_fields: Any,  # noqa: ANN401 - fields that only a run's first event has
    ) -> None:
        """Send one event to all observers, then the notice of a signal that arrived meanwhile."""
        event = Event(
            kind=kind,
            at=self._context.clock.now(),
            run=self._run,
            step=step,
            hosts=tuple(hosts),
            message=message,
            data=data or {},
            **start_fields,
        )
        with self._send_lock:
            # While this count is above 0, the signal handler stores its notice in ``_delayed_notice``.
            self._events_in_progress += 1
            try:
                for observer in tuple(self._observers):
                    self._notify(observer, event)
            finally:
                self._events_in_progress -= 1
        if self._delayed_notice and not self._events_in_progress:
            signal_notice = self._delayed_notice
            self._delayed_notice = ""
            self._send("notice", message=signal_notice)

    def _notify(self, observer: Observer, event: Event) -> None:
        """Pass ``event`` to one observer; a ScalerError ends the run, and any other error only drops the observer."""
        try:
            observer.on_event(event)
        except ScalerError:
            raise
        except Exception, SystemExit:  # noqa: BLE001 - rich exits the program when its output is closed
            self._observers.remove(observer)


def _untested(plan: AnyPlan, name: str, why: str) -> Finding:
    """Return the finding about smoke tests that could not run on the node ``name``."""
    fix = f"once that is fixed: scaler verify {name}"
    if plan.allow_untested:
        return Finding.action("node-untested", why, fix=fix)
    return Finding.unmet("node-untested", why, fix=fix)
