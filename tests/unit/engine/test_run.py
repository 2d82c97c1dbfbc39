from __future__ import annotations

import signal
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.clients.ssh import SshResult
from scaler.engine.run import Engine, Outcome
from scaler.errors import AbortedError, LockedError, ScalerError, UnreachableError
from scaler.model.findings import Finding
from scaler.model.journal_facts import Intent, MemberAdded
from scaler.model.plans import known_steps
from scaler.model.plans.plan import StepSpec
from scaler.model.plans.step import NoUndo
from tests.fakes.clock import BEGIN
from tests.fakes.context import Fakes, hosts
from tests.fakes.ssh import FakeMachine

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.events import Event
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


@dataclass
class Trail:
    """What was done and taken back, in order, and what every host has."""

    lines: list[str] = field(default_factory=list)
    has: dict[str, list[str]] = field(default_factory=dict)

    def apply(self, step: str, host: str) -> None:
        self.lines.append(f"{step} {host}")
        self.has.setdefault(host, []).append(step)

    def undo(self, step: str, host: str) -> None:
        self.lines.append(f"undo {step} {host}")
        if step in self.has.get(host, []):
            self.has[host].remove(step)


class Small:
    """A step that notes what it did; ``fails`` and ``stuck`` name the hosts that it cannot do and cannot undo."""

    def __init__(
        self, name: str, trail: Trail, *, fails: Sequence[str] = (), stuck: Sequence[str] = (), commits: str = ""
    ) -> None:
        self.title, self.commits = name, commits
        self._trail, self._fails, self._stuck = trail, set(fails), set(stuck)
        self.meanwhile: Callable[[StepContext], None] = lambda _: None

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        del plan, settings
        return [self.title]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        self.meanwhile(context)
        for host in hosts:
            self._trail.apply(self.title, host.name)
        return {host.name: f"{self.title} broke" for host in hosts if host.name in self._fails}

    def undo(self, context: StepContext, host: Host) -> None:
        del context
        if host.name in self._stuck:
            raise ScalerError(f"{host.name} cannot be cleaned")
        self._trail.undo(self.title, host.name)


class Final(NoUndo):
    """A step that has nothing to undo, and fails for the given hosts."""

    title = "final"

    def __init__(self, fails: Sequence[str]) -> None:
        self._fails = fails

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        del plan, settings
        return []

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        del context
        return {host.name: "final broke" for host in hosts if host.name in self._fails}


def hosts_show(setup: Setup, jumped: float) -> None:
    """Let the hosts have clocks that ``jumped`` by so much."""

    def date(_host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        passed = setup.fakes.clock.monotonic()
        return SshResult(0, f"{BEGIN.timestamp() + passed + jumped:.9f}\n", "") if argv[0] == "date" else None

    setup.fakes.ssh.machines["m1"] = FakeMachine({})
    setup.fakes.ssh.programs.append(date)


class Recorder:
    """An observer that keeps everything."""

    def __init__(self) -> None:
        self.events: list[Event] = []

    def on_event(self, event: Event) -> None:
        self.events.append(event)

    def kinds(self) -> list[str]:
        return [event.kind for event in self.events]


class Deaf:
    """An observer that cannot take in the given kind of event."""

    def __init__(self, kind: str, step: str) -> None:
        self._kind, self._step = kind, step

    def on_event(self, event: Event) -> None:
        if (event.kind, event.step) == (self._kind, self._step):
            raise ScalerError("the journal cannot be written: No space left on device")


@dataclass
class Setup:
    fakes: Fakes
    trail: Trail
    recorder: Recorder
    engine: Engine

    def run(self) -> Outcome:
        return self.engine.run()


@pytest.fixture
def set_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Setup]:
    def make(names: Sequence[str], trail: Trail, verbs: dict[str, object], on_failure: str = "isolate") -> Setup:
        monkeypatch.setattr(known_steps, "find", verbs.__getitem__)
        fakes, recorder = Fakes(tmp_path, hosts(*names), *verbs, on_failure=on_failure), Recorder()
        return Setup(fakes, trail, recorder, Engine(fakes.context, [recorder]))

    return make


def test_a_failing_host_is_undone_last_step_first_and_the_others_continue(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail, fails=["n2"]), "c": Small("c", trail)}
    outcome = set_up(["n1", "n2"], trail, verbs).run()
    assert outcome.succeeded == ("n1",)
    assert outcome.failed == {"n2": "b broke"}
    assert outcome.left == {}
    assert trail.lines == ["a n1", "a n2", "b n1", "b n2", "undo b n2", "undo a n2", "c n1"]
    assert trail.has == {"n1": ["a", "b", "c"], "n2": []}


def test_every_step_has_events_before_and_after_with_the_names_of_its_hosts(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    setup = set_up(["n1", "n2"], trail, {"a": Small("a", trail, fails=["n2"])})
    setup.run()
    events = [(event.kind, event.step, event.hosts) for event in setup.recorder.events]
    assert events == [
        ("run-started", "", ("n1", "n2")),
        ("step-intent", "a", ("n1", "n2")),
        ("host-failed", "a", ("n2",)),
        ("undo-intent", "a", ("n2",)),
        ("host-undone", "", ("n2",)),
        ("step-done", "a", ("n1",)),
        ("run-ended", "", ("n1",)),
    ]
    assert setup.recorder.events[0].data == setup.fakes.context.plan.to_json()


def test_an_undo_that_fails_leaves_the_host_named_in_left(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail, stuck=["n1"]), "c": Small("c", trail, fails=["n1"])}
    setup = set_up(["n1", "n2"], trail, verbs)
    outcome = setup.run()
    assert outcome.succeeded == ("n2",)
    assert outcome.left["n1"].startswith("n1 cannot be cleaned")
    assert "undo a n1" not in trail.lines
    assert "host-left" in setup.recorder.kinds()
    assert "host-undone" not in setup.recorder.kinds()


def test_after_a_committing_step_nothing_is_undone(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail, commits="it stays"), "c": Small("c", trail, fails=["n1"])}
    outcome = set_up(["n1"], trail, verbs).run()
    assert outcome.succeeded == ()
    assert outcome.left == {"n1": "it stays"}
    assert trail.has["n1"] == ["a", "b", "c"]


def test_a_host_that_fails_in_the_committing_step_itself_is_undone(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail, commits="it stays", fails=["n1"])}
    outcome = set_up(["n1"], trail, verbs).run()
    assert outcome.left == {}
    assert trail.has["n1"] == []


def test_no_undo_is_reported_if_only_irreversible_steps_began(set_up: Callable[..., Setup]) -> None:
    setup = set_up(["n1"], Trail(), {"a": Final(["n1"])})
    outcome = setup.run()
    assert outcome.failed == {"n1": "final broke"}
    assert "host-undone" not in setup.recorder.kinds()


def test_a_step_that_raises_has_failed_for_all_its_hosts_with_the_hint(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    broken = Small("b", trail)

    def breaks(_: StepContext) -> None:
        raise ScalerError("no API", hint="look at the masters")

    broken.meanwhile = breaks
    outcome = set_up(["n1", "n2"], trail, {"a": Small("a", trail), "b": broken}).run()
    assert outcome.failed == dict.fromkeys(["n1", "n2"], "no API (look at the masters)")
    assert trail.has == {"n1": [], "n2": []}


def test_on_failure_stop_ends_the_run_and_undoes_nothing(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail, fails=["n1"]), "b": Small("b", trail)}
    outcome = set_up(["n1", "n2"], trail, verbs, "stop").run()
    assert outcome.succeeded == ()
    assert outcome.failed == {"n1": "a broke"}
    assert trail.lines == ["a n1", "a n2"]


@pytest.mark.parametrize("seconds", [3600, -3600, 2.5])
def test_a_clock_that_jumps_and_is_wrong_stops_the_run_before_its_next_step(
    set_up: Callable[..., Setup], seconds: float
) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail)}
    verbs["a"].meanwhile = lambda _: setup.fakes.clock.jump(seconds)
    setup = set_up(["n1"], trail, verbs)
    hosts_show(setup, 0)
    with pytest.raises(ScalerError, match="clock jumped by"):
        setup.run()
    assert trail.lines == ["a n1"]
    assert setup.recorder.kinds()[-1] == "run-ended"


@pytest.mark.parametrize("seconds", [6, 3600, -3600])
def test_a_clock_that_jumps_with_those_of_the_hosts_stops_nothing(set_up: Callable[..., Setup], seconds: float) -> None:
    """The machine was suspended, and its clock was set right after it."""
    trail = Trail()
    verbs = {name: Small(name, trail) for name in "abc"}
    verbs["a"].meanwhile = lambda _: setup.fakes.clock.jump(seconds)
    setup = set_up(["n1"], trail, verbs)
    hosts_show(setup, seconds)
    assert setup.run().succeeded == ("n1",)
    assert [event.message for event in setup.recorder.events if "clock" in event.message] == [
        f"this machine's clock jumped by {seconds:+} s during the run and agrees with the cluster's: the run continues"
    ]


def test_a_clock_that_jumps_while_no_host_answers_stops_the_run(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail)}
    setup = set_up(["n1"], trail, verbs)

    def jumps(_: StepContext) -> None:
        setup.fakes.clock.jump(60)
        setup.fakes.ssh.machines |= dict.fromkeys(["m1", "n1"], FakeMachine({}, unreachable=True))

    verbs["a"].meanwhile = jumps
    with pytest.raises(UnreachableError, match="no host reports its time"):
        setup.run()
    assert trail.lines == ["a n1"]


def test_a_clock_that_is_slewed_a_little_stops_nothing(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail)}
    verbs["a"].meanwhile = lambda _: setup.fakes.clock.jump(1.5)
    setup = set_up(["n1"], trail, verbs)
    assert setup.run().succeeded == ("n1",)


def test_the_first_interruption_stops_after_the_current_step(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail)}
    verbs["a"].meanwhile = lambda _: setup.engine.interrupts.on_signal()
    setup = set_up(["n1"], trail, verbs)
    with pytest.raises(AbortedError, match="stopped before step b"):
        setup.run()
    assert trail.has == {"n1": ["a"]}
    assert [k for k in setup.recorder.kinds() if k != "step-progress"] == [
        "run-started",
        "step-intent",
        "notice",
        "step-done",
        "run-ended",
    ]


def test_an_interruption_in_the_last_step_leaves_a_finished_run(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail)}
    verbs["a"].meanwhile = lambda _: setup.engine.interrupts.on_signal()
    setup = set_up(["n1"], trail, verbs)
    assert setup.run().succeeded == ("n1",)


def test_the_second_interruption_aborts_at_once_and_undoes_nothing(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail)}

    def twice(_: StepContext) -> None:
        setup.engine.interrupts.on_signal()
        setup.engine.interrupts.on_signal()

    verbs["b"].meanwhile = twice
    setup = set_up(["n1"], trail, verbs)
    with pytest.raises(AbortedError, match="aborted in the middle"):
        setup.run()
    assert trail.lines == ["a n1"]
    assert setup.recorder.kinds()[-1] == "run-ended"
    assert setup.recorder.kinds()[-2] != "step-done"


@pytest.mark.parametrize("kind", ["step-progress", "step-done"])
def test_an_interruption_during_an_event_is_reported_after_it(set_up: Callable[..., Setup], kind: str) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail)}
    verbs["a"].meanwhile = lambda context: context.say("half way")
    setup = set_up(["n1"], trail, verbs)

    class Interrupting:
        """An observer that is interrupted at the first event of the kind."""

        def __init__(self) -> None:
            self.engine: Engine | None = None

        def on_event(self, event: Event) -> None:
            engine, self.engine = self.engine, None if event.kind == kind else self.engine
            if event.kind == kind and engine:
                engine.interrupts.on_signal()

    observer = Interrupting()
    observer.engine = engine = Engine(setup.fakes.context, [setup.recorder, observer])
    with pytest.raises(AbortedError, match="before step b"):
        engine.run()
    assert any(event.message.startswith("interrupted") for event in setup.recorder.events)


def test_the_operators_own_handler_of_interruptions_is_back_after_a_run(set_up: Callable[..., Setup]) -> None:
    before = signal.getsignal(signal.SIGINT)
    trail = Trail()
    set_up(["n1"], trail, {"a": Small("a", trail)}).run()
    assert signal.getsignal(signal.SIGINT) is before


def test_a_step_does_not_begin_if_the_journal_refuses_its_intent(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    setup = set_up(["n1"], trail, {"a": Small("a", trail), "b": Small("b", trail)})
    with pytest.raises(ScalerError, match="No space left"):
        Engine(setup.fakes.context, [setup.recorder, Deaf("step-intent", "b")]).run()
    assert trail.lines == ["a n1"]


def test_seconds_are_reported_by_step(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail)}
    verbs["b"].meanwhile = lambda context: context.clock.sleep(7)
    assert set_up(["n1"], trail, verbs).run().seconds == {"a": 0.0, "b": 7.0}


_STEPS = ("a", "b", "c", "d")
_HOSTS = ("n1", "n2", "n3")
_PAIRS = st.sets(st.tuples(st.sampled_from(_STEPS), st.sampled_from(_HOSTS)))


@given(failing=_PAIRS, stuck=_PAIRS, commits=st.sampled_from([None, *_STEPS]))
def test_every_host_succeeds_or_fails_and_is_then_undone_or_left(
    failing: set[tuple[str, str]], stuck: set[tuple[str, str]], commits: str | None
) -> None:
    trail = Trail()
    verbs: dict[str, object] = {
        step: Small(
            step,
            trail,
            fails=[host for s, host in failing if s == step],
            stuck=[host for s, host in stuck if s == step],
            commits="it stays" if step == commits else "",
        )
        for step in _STEPS
    }
    with tempfile.TemporaryDirectory() as directory, pytest.MonkeyPatch.context() as patched:
        patched.setattr(known_steps, "find", verbs.__getitem__)
        recorder = Recorder()
        fakes = Fakes(Path(directory), hosts(*_HOSTS), *_STEPS)
        outcome = Engine(fakes.context, [recorder]).run()
    assert {*outcome.succeeded} | {*outcome.failed} == set(_HOSTS)
    assert not {*outcome.succeeded} & {*outcome.failed}
    assert {*outcome.failed} == {host for _, host in failing}
    for host in outcome.succeeded:
        assert trail.has[host] == list(_STEPS)
    for host in outcome.failed:
        assert (trail.has[host] == []) != (host in outcome.left)
        assert outcome.failed[host].endswith(" broke")
    undone = {host for event in recorder.events if event.kind == "host-undone" for host in event.hosts}
    assert undone == {*outcome.failed} - {*outcome.left}


def test_on_failure_undo_rolls_back_all_unfinished_hosts(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail, fails=["n1"]), "c": Small("c", trail)}
    outcome = set_up(["n1", "n2"], trail, verbs, "undo").run()
    assert (outcome.succeeded, outcome.failed, outcome.left, outcome.waiting) == ((), {"n1": "b broke"}, {}, ("n2",))
    assert trail.lines == ["a n1", "a n2", "b n1", "b n2", "undo b n1", "undo a n1", "undo b n2", "undo a n2"]


def test_on_failure_undo_finishes_a_host_that_cannot_be_rolled_back(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail, fails=["n1"], commits="it votes"), "b": Small("b", trail)}
    outcome = set_up(["n1", "n2"], trail, verbs, "undo").run()
    assert (outcome.succeeded, list(outcome.failed), outcome.waiting) == (("n2",), ["n1"], ())
    assert trail.has == {"n1": [], "n2": ["a", "b"]}


def test_hosts_that_finish_before_another_fails_have_succeeded(
    set_up: Callable[..., Setup], monkeypatch: pytest.MonkeyPatch
) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail, fails=["n2"])}
    setup = set_up(["n1", "n2", "n3"], trail, verbs, "undo")
    one_by_one = [StepSpec(step=name, hosts=(host,)) for host in ("n1", "n2", "n3") for name in ("a", "b")]
    plan = setup.fakes.context.plan.model_copy(update={"steps": tuple(one_by_one)})
    monkeypatch.setattr(setup.fakes.context, "plan", plan)
    outcome = setup.run()
    assert (outcome.succeeded, outcome.failed) == (("n1",), {"n2": "b broke"})
    assert trail.has == {"n1": ["a", "b"], "n2": []}


def test_what_is_left_for_later_is_in_the_outcome(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail)}
    verbs["a"].meanwhile = lambda context: context.postpone("w1", Finding.unmet("down", "not reached"))
    outcome = set_up(["n1"], trail, verbs).run()
    assert (outcome.succeeded, outcome.later) == (("n1",), {"w1": "not reached"})


def test_the_fact_of_a_step_is_sent_between_its_intent_and_its_outcome(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail)}
    verbs["a"].meanwhile = lambda context: context.note(MemberAdded(member="2a"))
    setup = set_up(["n1"], trail, verbs)
    setup.run()
    events = [(event.kind, event.step, event.data) for event in setup.recorder.events[1:-1]]
    first = {"roster": {"masters": ["m1"], "etcd": ["m1"], "workers": 0}}
    assert events == [("step-intent", "a", first), ("step-fact", "a", {"member": "2a"}), ("step-done", "a", {})]


def test_a_step_does_not_act_if_the_journal_refuses_its_fact(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail)}
    verbs["a"].meanwhile = lambda context: context.note(Intent(intent="member add"))
    setup = set_up(["n1"], trail, verbs)
    outcome = Engine(setup.fakes.context, [setup.recorder, Deaf("step-fact", "a")]).run()
    assert "No space left" in outcome.failed["n1"]
    assert trail.has == {}


def test_a_lost_lease_stops_the_run_before_the_next_step(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail), "b": Small("b", trail)}
    setup = set_up(["n1"], trail, verbs)

    def lose(_: StepContext) -> None:
        setup.fakes.context.fence = refuse

    def refuse() -> None:
        raise LockedError("the lease is held by somebody else")

    verbs["a"].meanwhile = lose
    with pytest.raises(LockedError):
        setup.run()
    assert trail.lines == ["a n1"]
    assert setup.recorder.kinds()[-2:] == ["step-done", "run-ended"]


def test_nothing_is_undone_after_the_lease_is_lost(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    verbs = {"a": Small("a", trail, fails=["n1"])}
    setup = set_up(["n1"], trail, verbs)

    def refuse() -> None:
        raise LockedError("the lease is held by somebody else")

    verbs["a"].meanwhile = lambda context: setattr(context, "fence", refuse)
    with pytest.raises(LockedError):
        setup.run()
    assert trail.has == {"n1": ["a"]}


@pytest.mark.parametrize("error", [BrokenPipeError(), SystemExit(1), ValueError("I/O operation on closed file")])
def test_a_failing_observer_gets_no_more_events_and_the_run_continues(
    set_up: Callable[..., Setup], error: BaseException
) -> None:
    trail = Trail()
    setup = set_up(["n1"], trail, {"a": Small("a", trail), "b": Small("b", trail)})
    messages: list[str] = []

    class Breaking:
        def on_event(self, event: Event) -> None:
            messages.append(event.kind)
            if event.kind == "step-intent":
                raise error

    outcome = Engine(setup.fakes.context, [Breaking(), setup.recorder]).run()
    assert outcome.succeeded == ("n1",)
    assert messages == ["run-started", "step-intent"]
    assert setup.recorder.kinds()[-1] == "run-ended"
    assert len(setup.recorder.kinds()) == 6


def test_an_interruption_before_the_first_step_begins_none(set_up: Callable[..., Setup]) -> None:
    trail = Trail()
    setup = set_up(["n1"], trail, {"a": Small("a", trail)})
    setup.engine.interrupts.on_signal()
    with pytest.raises(AbortedError, match="stopped before step a"):
        setup.run()
    assert trail.lines == []
