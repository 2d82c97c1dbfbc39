"""The working state of steps belongs to one run."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from threading import Barrier, BrokenBarrierError
from typing import TYPE_CHECKING

from scaler.install.workers import TOKEN_IDS
from scaler.model.journal_facts import BootstrapTokens, MemberAdded
from scaler.model.run_state import RunState
from tests.fakes.context import Fakes
from tests.messages import texts

if TYPE_CHECKING:
    from pathlib import Path


def test_a_copy_of_the_context_shares_a_value_and_another_run_does_not(tmp_path: Path) -> None:
    key, other_key = RunState(lambda _: 0), RunState(lambda _: 0)
    context = Fakes(tmp_path, ()).context
    replace(context)[key] = 7
    assert (context[key], context[other_key], Fakes(tmp_path, ()).context[key]) == (7, 0, 0)


def test_threads_create_a_value_once(tmp_path: Path) -> None:
    context, both_create, created = Fakes(tmp_path, ()).context, Barrier(2), []

    def create(_context: object) -> object:
        created.append(value := object())
        with suppress(BrokenBarrierError):
            both_create.wait(timeout=0.2)
        return value

    key = RunState(create)
    with ThreadPoolExecutor(2) as pool:
        assert list(pool.map(lambda each: each[key], [context, replace(context)])) == created * 2


def test_a_value_is_restored_from_the_newest_facts_of_earlier_runs(tmp_path: Path) -> None:
    context = Fakes(tmp_path, ()).context
    context.recall(BootstrapTokens(tokens={"n1": "aaaaaa", "n2": "bbbbbb"}))
    context.recall(MemberAdded(member="2a"))
    context.recall(BootstrapTokens(tokens={"n1": "cccccc"}))
    assert context[TOKEN_IDS] == {"n1": "cccccc", "n2": "bbbbbb"}


def test_only_the_values_that_a_run_has_used_are_finished(tmp_path: Path) -> None:
    used, unused = Fakes(tmp_path, ()).context, Fakes(tmp_path, ()).context
    key = RunState[list[str]](lambda _: [], finish=lambda context: context.warn("finished"))
    replace(used)[key].append("n1")
    used.finish()
    unused.finish()
    assert (texts(used.findings), unused.findings) == (["finished"], [])
