"""The state machine: each step is something that happens to the cluster, a command, and the operator's reaction."""

from __future__ import annotations

from contextlib import ExitStack
from typing import TYPE_CHECKING, NamedTuple

from hypothesis import HealthCheck, Phase, Verbosity, assume, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from tests.life.commands import lines_of, possible_rows, split_edits
from tests.life.controller import Moment
from tests.life.life import SHAPES, Life, living

if TYPE_CHECKING:
    from collections.abc import Sequence


STEPS = 15


def weighted(**weights: int) -> st.SearchStrategy[str]:
    names = []
    for name, weight in weights.items():
        names += [name] * weight
    return st.sampled_from(names)


# A position in a list, in percent. With larger numbers a life would depend on the modules that are imported, from which
# Hypothesis takes constants.
PERCENT = st.sampled_from(range(100))
EVENTS = weighted(nothing=10, host_dies=3, quorum_dies=1, hosts_return=1, node_is_deleted=2, other_controller=3)
STRIKES = weighted(nothing=5, kill=4, host_dies=1)
MOMENTS = st.builds(Moment, PERCENT, st.sampled_from((0, 1, 1, 2, 3, 5, 99)), st.booleans())
REACTIONS = weighted(follows_advice=2, gives_up=1, goes_on=1)


def pick[T](options: Sequence[T], percent: int) -> T:
    return options[percent * len(options) // 100]


class Choice(NamedTuple):
    """The positions of a step's row in the table, of its line in that row, and of the host or round of its fault."""

    row: int
    line: int
    host: int


class ClusterLife(RuleBasedStateMachine):
    """Has one rule, since Hypothesis switches rules off at random, and a life without commands would test nothing."""

    life: Life

    def __init__(self, stack: ExitStack) -> None:
        super().__init__()
        self._stack, self._steps = stack, 0

    @initialize(shape=PERCENT)
    def build(self, shape: int) -> None:
        # The first example of every seed would be the same: all zeros.
        assume(shape)
        self.life = self._stack.enter_context(living(pick(["three masters", *SHAPES], shape)))
        self.life.run("snapshot")

    @rule(
        event=EVENTS,
        choice=st.builds(Choice, PERCENT, PERCENT, PERCENT),
        strike=STRIKES,
        moment=MOMENTS,
        reaction=REACTIONS,
    )
    def step(self, event: str, choice: Choice, strike: str, moment: Moment, reaction: str) -> None:
        life = self.life
        self._steps += 1
        self._let_happen(event, choice.host)
        life.wait()
        words = life.words()
        row = pick(possible_rows(words), choice.row)
        edits, line = split_edits(pick(lines_of(row, words), choice.line))
        life.editor.edit(*edits)
        if "{addition}" in row.line:
            # Each of these edits has its own round.
            moment = moment._replace(runs_before=choice.host % len(edits))
        if strike == "kill" and moment.critical and "=broken" in row.line:
            result = life.kill_when_a_service_fails(line)
        elif strike == "kill":
            result = life.kill(line, moment)
        elif strike == "host_dies":
            result = life.lose_host_during(line, moment, pick(words["host"], choice.host))
        else:
            result = life.run(line)
        if reaction == "gives_up" and result.code != 0 and life.controller.plans:
            # The rounds of an apply that have ended may have left work for later.
            only_later = result._replace(envelope={"data": {"later": result.later}})
            life.recover(*life.give_up(), only_later)
        elif reaction != "goes_on" or result.later or self._steps == STEPS:
            # Advice for later is never put off: no other command prints it again.
            life.recover(result)

    @invariant()
    def status_is_true_and_no_write_is_lost(self) -> None:
        self.life.status()

    def _let_happen(self, event: str, percent: int) -> None:
        life, words = self.life, self.life.words()
        match event:
            case "host_dies":
                life.power_off(pick(words["host"], percent))
            case "quorum_dies":
                members = life.cluster.groups()["etcd"]
                for name in sorted(set(members) - {pick(members, percent)}):
                    life.power_off(name)
            case "hosts_return":
                for name in words["host"]:
                    life.bring_back(name)
                    life.start_services(name)
            case "node_is_deleted":
                life.delete_node(pick(words["node"], percent))
            case "other_controller":
                life.change_controller()


def live(number: int) -> Life:
    """Run the life with the seed ``number``. A failure is not shrunk: that takes hundreds of lives."""
    machines: list[ClusterLife] = []
    once = settings(
        max_examples=1,
        stateful_step_count=1 + STEPS,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        suppress_health_check=list(HealthCheck),
        verbosity=Verbosity.quiet,
    )
    with ExitStack() as stack:

        @seed(number)
        def begin() -> ClusterLife:
            stack.close()
            machines.append(ClusterLife(stack))
            return machines[-1]

        run_state_machine_as_test(begin, settings=once, _min_steps=1 + STEPS)  # type: ignore[arg-type]
    return machines[-1].life
