"""A life with two checkouts that edit, commit, pull or forget to, and jobs in both. No job may undo a later change.

The judge does not use scaler. Each edit of a variable has its number in a comment, which git carries along.
"""

from __future__ import annotations

import random
import re
from itertools import count
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.fakes.team import Team

STEPS = 8
MACHINES = ("laptop", "timer")
SPARES = ("w3", "w4")


class Variable(NamedTuple):
    """The ``key`` in the kubelet's file, the ``form`` of the variable, and few ``values``, so that they return."""

    key: str
    form: str
    values: tuple[int, ...]


VARIABLES = {
    "kubelet_max_pods": Variable("maxPods", "%d", (110, 150, 200)),
    "kubelet_config": Variable("eventBurst", "{eventBurst: %d}", (100, 101, 102)),
}


class Change(NamedTuple):
    """The number of the edit that the cluster has, and the command that brought it there."""

    edit: int
    command: str


class TwoCheckouts:
    def __init__(self, team: Team, seed: int) -> None:
        self._team = team
        self._random = random.Random(seed)  # noqa: S311 - no secret
        self._numbers = count(1)
        self.story: list[str] = []
        # The values that the author of each edit had seen.
        self._known_values = {0: {variable.values[0] for variable in VARIABLES.values()}}
        self._moves: dict[int, tuple[str, bool]] = {}
        self._last = dict.fromkeys([*VARIABLES, *SPARES, "w1", "w2"], Change(0, "init"))

    def live(self) -> None:
        try:
            for _ in range(STEPS):
                self._step()
            self._agree()
        except Exception as error:
            error.add_note("\n".join(self.story))
            raise

    def _step(self) -> None:
        """Let somebody work on one machine; then a night passes."""
        self._use(self._random.choice(MACHINES))
        self._maybe(0.5, self._pull)
        self._random.choice([self._edit, self._edit, self._edit, self._move, self._grow])()
        self._maybe(0.4, self._commit)
        self._maybe(0.7, self._apply)
        self._maybe(0.1, self._discard)
        self._maybe(0.5, self._push)
        self._maybe(0.15, self._expire)
        self._use(self._random.choice(MACHINES))
        self._maybe(0.4, self._pull)
        self._job()

    def _agree(self) -> None:
        """Once a person has applied the pushed inventory, a job that pulls applies the next commit."""
        team = self._team
        for machine in MACHINES:
            self._use(machine)
            team.git("fetch")
            self._git("reset --hard origin/main")
        for value in (210, 220):
            team.edit("kubelet_max_pods", value)
            team.push()
            if value == 210:
                team.review_and_apply("--prune")
        self._use(MACHINES[0])
        self._pull()
        team.job()
        assert team.kubelet() == 220

    def _maybe(self, probability: float, act: Callable[[], None]) -> None:
        if self._random.random() < probability:
            act()

    def _use(self, machine: str) -> None:
        self.story.append(f"# on {machine}")
        self._team.use(machine)

    # The checkouts.

    def _edit(self) -> None:
        name, variable = self._random.choice(list(VARIABLES.items()))
        value = self._random.choice(variable.values)
        number = next(self._numbers)
        self._known_values[number] = self._known_values[self._edit_of(name)] | {value}
        self._team.edit(name, f"{variable.form % value}  # edit {number}")
        self.story.append(f"# edit {number}: {name} is {value}")

    def _edit_of(self, name: str) -> int:
        comment = re.search(rf"{name}: .* # edit (\d+)", self._team.variables())
        return int(comment[1]) if comment else 0

    def _move(self) -> None:
        name = self._random.choice(SPARES)
        joins = name not in self._team.hosts.groups()["workers"]
        group = "workers" if joins else "standby"
        self._moves[next(self._numbers)] = name, joins
        self._team.move(**{name: group})
        self.story.append(f"# {name} is listed under {group}")

    def _git(self, line: str) -> bool:
        has_succeeded = self._team.git(*line.split(), check=False).status == 0
        self.story.append(f"git {line}" + ("" if has_succeeded else "  # fails"))
        return has_succeeded

    def _commit(self) -> None:
        self._git("commit --all --message Edit")

    def _push(self) -> None:
        self._commit()
        if self._random.random() < 0.3:
            # The merge request is squashed.
            self._git("reset --soft " + self._team.git("merge-base", "HEAD", "origin/main").out.strip())
            self._commit()
        self._git("push")

    def _pull(self) -> None:
        way = self._random.choice(["--rebase", "--no-rebase --no-edit"])
        if not self._git(f"pull {way}"):
            self._team.git("rebase", "--abort", check=False)
            self._git("fetch")
            self._git("reset --hard origin/main")

    def _discard(self) -> None:
        self._git(self._random.choice(["restore .", "stash", "reset --hard HEAD^"]))

    # The cluster.

    def _expire(self) -> None:
        self.story.append("# 50 other runs")
        self._team.expire_journals()
        for subject, change in self._last.items():
            self._last[subject] = change._replace(command=f"{change.command}, 50 runs ago")

    def _grow(self) -> None:
        for name in self._run("job run grow"):
            number = next(self._numbers)
            self._moves[number] = name, True
            self._last[name] = Change(number, "job run grow")

    def _apply(self) -> None:
        command = "apply --prune" + self._random.choice(["", " --commit"])
        line = f"{command} --yes --max-unavailable=4"
        if self._random.random() < 0.3:
            line += " --allow-outdated"
        for subject in self._run(line):
            self._last[subject] = Change(self._cause_of(subject) or self._last[subject].edit, command)

    def _job(self) -> None:
        for subject, before in self._run("job run apply").items():
            last = self._last[subject]
            edit = self._cause_of(subject)
            had_seen_it = subject not in VARIABLES or before in self._known_values[edit]
            is_later = edit > last.edit and had_seen_it
            assert is_later, f"the job has undone the change of {subject} by: {last.command}"
            self._last[subject] = Change(edit, "job run apply")

    def _cause_of(self, subject: str) -> int:
        """Return the number of the edit that was applied just now; 0 if there is none."""
        if subject in VARIABLES:
            return self._edit_of(subject)
        move = subject, subject in self._team.workers()
        later = (number for number in self._moves if number > self._last[subject].edit)
        return next((number for number in later if self._moves[number] == move), 0)

    def _run(self, line: str) -> dict[str, object]:
        """Run a command, and return the former state of all that it has changed."""
        before = self._state()
        error = self._team.scaler(*line.split(), exit_code=None).get("error")
        after = self._state()
        changed = {subject: state for subject, state in before.items() if state != after[subject]}
        self.story.append(f"scaler {line}")
        self.story += [f"    {subject}: {state} -> {after[subject]}" for subject, state in changed.items()]
        if error:
            self.story += [f"    {text}" for text in error["message"].splitlines()]
            assert "internal error" not in error["message"]
        return changed

    def _state(self) -> dict[str, object]:
        values = {name: self._team.kubelet(variable.key) for name, variable in VARIABLES.items()}
        return {subject: subject in self._team.workers() for subject in self._last} | values
