from __future__ import annotations

import errno
import json
import os
import stat
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import pytest

from scaler.engine.events import Event
from scaler.engine.journal import RESERVED_BYTES, Journal, read_facts
from scaler.engine.run import Engine
from scaler.errors import ScalerError
from scaler.model.journal_facts import MemberAdded
from scaler.model.plans import known_steps
from scaler.model.plans.step import NoUndo
from tests.fakes.clock import BEGIN
from tests.fakes.context import RUN, Fakes, hosts

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


class Noting(NoUndo):
    """A step that notes what the journal says while it runs."""

    title = "noting"

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self.seen: list[list[dict[str, Any]]] = []

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        del plan, settings
        return []

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        del hosts
        context.say("half way")
        self.seen.append(lines(self._journal.path))
        return {}


def lines(path: Path) -> list[dict[str, Any]]:
    text = path.read_text(encoding="utf-8").rstrip("\0")
    assert text.endswith("\n")
    return [json.loads(line) for line in text.removesuffix("\n").split("\n")]


FACT = b'{"kind": "step-fact", "at": "2026-03-01T00:00:00Z", "run": "1", "data": {"member": "1"}}\n'


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return tmp_path / "state"


@pytest.fixture
def journal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Journal]:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    opened = Journal("prod", RUN)
    yield opened
    opened.close()


@pytest.fixture
def noting(journal: Journal, monkeypatch: pytest.MonkeyPatch) -> Noting:
    step = Noting(journal)
    monkeypatch.setattr(known_steps, "find", lambda _: step)
    return step


def an_event(message: str = "") -> Event:
    return Event(kind="step-done", at=datetime.now(UTC), run=RUN, step="a", message=message)


def test_an_intent_is_on_the_disk_before_its_step_and_its_end_after_it(
    journal: Journal, noting: Noting, tmp_path: Path
) -> None:
    Engine(Fakes(tmp_path, hosts("n1"), "a", "b").context, [journal]).run()
    kinds = [[(line["kind"], line.get("step")) for line in entries] for entries in noting.seen]
    first = [("run-started", None), ("step-intent", "a")]
    second = [*first, ("step-done", "a"), ("step-intent", "b")]
    assert kinds == [first, second]
    entries = [(line["kind"], line.get("step")) for line in lines(journal.path)]
    assert entries == [*second, ("step-done", "b"), ("run-ended", None)]


@pytest.mark.usefixtures("noting")
def test_the_first_line_holds_the_whole_plan(journal: Journal, tmp_path: Path) -> None:
    context = Fakes(tmp_path, hosts("n1"), "a").context
    Engine(context, [journal]).run()
    assert lines(journal.path)[0]["data"] == context.plan.to_json()


@pytest.mark.usefixtures("noting")
def test_progress_is_not_journalled(journal: Journal, tmp_path: Path) -> None:
    Engine(Fakes(tmp_path, hosts("n1"), "a").context, [journal]).run()
    assert "half way" not in journal.path.read_text(encoding="utf-8")


def test_only_its_owner_can_read_the_journal(journal: Journal) -> None:
    assert stat.S_IMODE(journal.path.stat().st_mode) == 0o600


def test_a_run_never_writes_into_another_runs_journal(journal: Journal) -> None:
    with pytest.raises(FileExistsError):
        Journal("prod", journal.path.stem)


def test_a_message_of_many_lines_is_one_line_of_the_journal(journal: Journal) -> None:
    journal.on_event(an_event("first\nsecond \u2028 third"))
    assert lines(journal.path)[0]["message"] == "first\nsecond \u2028 third"


def test_a_line_is_complete_after_partial_writes(journal: Journal, monkeypatch: pytest.MonkeyPatch) -> None:
    write = os.write
    monkeypatch.setattr(os, "write", lambda descriptor, text: write(descriptor, text[:7]))
    journal.on_event(an_event("a longer message"))
    assert lines(journal.path)[0]["message"] == "a longer message"


def test_a_full_disk_stops_the_run_before_its_next_step(journal: Journal, noting: Noting, tmp_path: Path) -> None:
    class Filling:
        """An observer after which the disk is full, from the end of the first step on."""

        def on_event(self, event: Event) -> None:
            if event.kind == "step-done":
                full = os.open("/dev/full", os.O_WRONLY)
                os.dup2(full, journal._descriptor)
                os.close(full)

    with pytest.raises(ScalerError, match="cannot be written: No space left on device") as failed:
        Engine(Fakes(tmp_path, hosts("n1"), "a", "b").context, [journal, Filling()]).run()
    assert "free some space" in failed.value.hint
    assert len(noting.seen) == 1


def test_a_closed_journal_refuses_events(journal: Journal) -> None:
    spare = os.dup(journal._descriptor)
    journal.close()
    with pytest.raises(ScalerError, match="cannot be written"):
        journal.on_event(an_event())
    os.dup2(spare, journal._descriptor)
    os.close(spare)


def test_the_facts_of_all_runs_are_returned_oldest_run_first(state: Path) -> None:
    runs = state / "prod" / "runs"
    runs.mkdir(parents=True)
    fact = '{{"kind": "step-fact", "at": "2026-03-01T00:00:00Z", "run": "1", "data": {{"member": "{}"}}}}\n'
    (runs / "20260302-000000-aaaa.jsonl").write_text(fact.format("3"))
    (runs / "20260301-000000-bbbb.jsonl").write_text(fact.format("1") + '{"kind": "step-done"}\n' + fact.format("2"))
    assert list(read_facts("prod")) == [MemberAdded(member=member) for member in "123"]


def test_a_line_truncated_by_a_crash_is_skipped(state: Path) -> None:
    runs = state / "prod" / "runs"
    runs.mkdir(parents=True)
    (runs / "1.jsonl").write_bytes(FACT + b'{"kind": "step-fact", "da\xff')
    assert list(read_facts("prod")) == [MemberAdded(member="1")]


def test_a_malformed_fact_does_not_hide_the_others(state: Path) -> None:
    runs = state / "prod" / "runs"
    runs.mkdir(parents=True)
    (runs / "1.jsonl").write_bytes(FACT.replace(b'"member": "1"', b'"member": "m1"') + FACT)
    assert list(read_facts("prod")) == [MemberAdded(member="1")]


def test_a_cluster_without_runs_has_no_facts(state: Path) -> None:
    del state
    assert list(read_facts("prod")) == []


def test_the_fact_of_a_step_is_in_the_journal_and_its_progress_is_not(state: Path) -> None:
    del state
    journal = Journal("prod", "1")
    for kind, member in (("step-progress", "1"), ("step-fact", "2")):
        journal.on_event(Event(kind=kind, at=BEGIN, run="1", step="a", data={"member": member}))
    journal.close()
    assert list(read_facts("prod")) == [MemberAdded(member="2")]


def test_a_full_disk_is_noticed_before_the_next_step_and_the_events_until_then_fit(
    journal: Journal, noting: Noting, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    reserve = os.posix_fallocate

    def full(descriptor: int, offset: int, length: int) -> None:
        if len(noting.seen) == 1:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        reserve(descriptor, offset, length)

    monkeypatch.setattr(os, "posix_fallocate", full)
    with pytest.raises(ScalerError, match="cannot be written: No space left on device") as failed:
        Engine(Fakes(tmp_path, hosts("n1"), "a", "b").context, [journal]).run()
    assert len(noting.seen) == 1
    assert f"scaler runs resume {RUN}, or scaler runs rollback {RUN}" in failed.value.hint
    entries = lines(journal.path)
    assert [line["kind"] for line in entries] == ["run-started", "step-intent", "step-done", "run-ended"]
    assert entries[-1]["data"] == {"status": "failed"}


def test_space_for_the_events_of_a_step_is_reserved_before_it_begins(state: Path) -> None:
    del state
    journal = Journal("prod", "1")
    journal.on_event(Event(kind="step-intent", at=BEGIN, run=RUN, step="a"))
    assert journal.path.stat().st_blocks * 512 >= RESERVED_BYTES
    written = len(journal.path.read_bytes().rstrip(b"\0"))
    journal.close()
    assert journal.path.stat().st_size == written


def test_a_filesystem_that_cannot_reserve_is_no_reason_to_stop(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    def cannot(*_: int) -> None:
        raise OSError(errno.EOPNOTSUPP, "not supported")

    monkeypatch.setattr(os, "posix_fallocate", cannot)
    journal.on_event(Event(kind="step-intent", at=BEGIN, run=RUN, step="a"))
    assert [line["kind"] for line in lines(journal.path)] == ["step-intent"]


def test_facts_are_read_although_reserved_space_follows_them(state: Path) -> None:
    runs = state / "prod" / "runs"
    runs.mkdir(parents=True)
    (runs / "1.jsonl").write_bytes(FACT + b"\0" * 4096)
    assert list(read_facts("prod")) == [MemberAdded(member="1")]


def test_half_a_line_on_a_full_disk_does_not_spoil_the_next_one(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = os.write

    def full(descriptor: int, line: bytes) -> int:
        monkeypatch.setattr(os, "write", fails)
        return write(descriptor, line[:10])

    def fails(_descriptor: int, _line: bytes) -> int:
        raise OSError(errno.ENOSPC, "No space left on device")

    event = Event(kind="step-fact", at=BEGIN, run=RUN, data={"a": 1})
    journal.on_event(event)
    monkeypatch.setattr(os, "write", full)
    with pytest.raises(ScalerError, match="No space left"):
        journal.on_event(event)
    monkeypatch.setattr(os, "write", write)
    journal.on_event(event)
    assert [line["data"] for line in lines(journal.path)] == [{"a": 1}] * 2
