"""The journal of a long run is stored in parts, and can be read after any write."""

from __future__ import annotations

import random
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import NoAnswerError, journals
from scaler.clients.kube.journals import JournalSummary, StoredJournal, Upload
from scaler.engine import history
from scaler.errors import ScalerError
from tests.fakes.clock import BEGIN, FakeClock
from tests.fakes.controllers import Controllers, before
from tests.fakes.kube import FakeKube
from tests.fakes.kube_server import StatusError
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    import httpx2 as httpx

CONTENT = random.Random(1).randbytes(2000)  # noqa: S311 - no secret
SIZES = (100, 400, 500, 1600, 1700, len(CONTENT))


@pytest.fixture(autouse=True)
def _small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journals, "PART_BYTES", 500)


@pytest.fixture
def kube() -> FakeKube:
    return FakeKube(FakeClock())


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    return Controllers.of_workers(tmp_path, monkeypatch, "n1", "n2")


@pytest.fixture
def killed(machines: Controllers) -> str:
    run = machines.kill(before("kubelet_joined"), "add-node", "n1")
    assert part_names(machines.kube)
    machines.take_over("second")
    return run


def write(kube: FakeKube, *sizes: int, previous: StoredJournal | None = None) -> StoredJournal | None:
    for size in sizes:
        summary = JournalSummary(order=BEGIN, events=size)
        previous = journals.write(kube, Upload("r", CONTENT[:size], summary, grows=size < len(CONTENT)), previous)
    return previous


def read(kube: FakeKube) -> bytes:
    return journals.read_content(kube, kube.of("Secret")["scaler-run-r"], 1 << 20)


def part_names(kube: FakeKube) -> list[str]:
    secrets = kube.of("Secret")
    return [name for name in secrets if journals.PART_LABEL in secrets[name]["metadata"].get("labels", {})]


@pytest.mark.parametrize("takes_effect", [False, True])
@pytest.mark.parametrize("failing", range(13))
def test_the_journal_is_whole_after_each_write_whichever_fails(
    kube: FakeKube, monkeypatch: pytest.MonkeyPatch, failing: int, *, takes_effect: bool
) -> None:
    writes = count()

    def handle(server: str, request: httpx.Request) -> httpx.Response:
        if request.method == "GET":
            return kube.handle(server, request)
        fails = next(writes) == failing
        if fails and not takes_effect:
            raise NoAnswerError("the request was lost")
        response = kube.handle(server, request)
        assert read(kube) == CONTENT[: journals.list_stored(kube)["r"].summary.events]
        if fails:
            raise NoAnswerError("the response was lost")
        return response

    monkeypatch.setattr(kube.connection, "_handle", handle)
    previous = None
    for size in (*SIZES, len(CONTENT)):
        with suppress(ScalerError):
            previous = write(kube, size, previous=previous)
    assert next(writes) > failing
    assert (read(kube), part_names(kube)) == (CONTENT, [])


def test_the_parts_that_a_restore_of_etcd_has_lost_are_written_again(kube: FakeKube) -> None:
    previous = write(kube, 100, 600)
    snapshot = {key: dict(item) for key, item in kube.objects.items()}
    previous = write(kube, 1600, previous=previous)
    kube.objects = snapshot
    write(kube, 1700, previous=previous)
    assert read(kube) == CONTENT[:1700]


def test_a_deleted_secret_leaves_no_part_and_is_written_again(kube: FakeKube) -> None:
    previous = write(kube, 100, 1100)
    journals.delete(kube, "r")
    assert kube.of("Secret") == {}
    write(kube, 1200, 1700, previous=previous)
    assert read(kube) == CONTENT[:1700]


@pytest.mark.parametrize(("code", "message"), [(403, "exceeded quota"), (400, "admission webhook denied the request")])
def test_a_refused_part_keeps_the_journal_in_one_secret_and_frees_the_others(
    kube: FakeKube, code: int, message: str
) -> None:
    def allow_one_part(_: object) -> str:
        if part_names(kube):
            raise StatusError(code, "", message)
        return ""

    kube.policy = allow_one_part
    previous = write(kube, 100, 600, 1100)
    assert (read(kube), part_names(kube)) == (CONTENT[:1100], [])
    kube.policy = lambda _: ""
    write(kube, 1600, 1700, previous=previous)
    assert (read(kube), part_names(kube)) == (CONTENT[:1700], [])


def test_no_more_is_uploaded_than_other_machines_read(machines: Controllers, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scaler.engine.shared.upload.MAX_BYTES", 2000)
    result = machines.scaler("add-node", "n1", "--yes")
    assert "not shared" in str(result)
    assert machines.shared_runs() == []


def test_a_journal_that_outgrows_one_secret_stays_in_parts(kube: FakeKube, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journals, "MAX_PACKED_BYTES", 1000)
    write(kube, *SIZES)
    assert (read(kube), len(part_names(kube))) == (CONTENT, 4)


def test_a_run_may_end_while_another_machine_reads_it(kube: FakeKube) -> None:
    previous = write(kube, 100, 1700)
    secret = dict(kube.of("Secret")["scaler-run-r"])
    write(kube, len(CONTENT), previous=previous)
    assert journals.read_content(kube, secret, 1 << 20) == CONTENT


@pytest.mark.parametrize("limit", [1000, 1600])
def test_the_limit_is_for_all_parts_together(kube: FakeKube, limit: int) -> None:
    write(kube, 100, 1700)
    with pytest.raises(ValueError, match="larger"):
        journals.read_content(kube, kube.of("Secret")["scaler-run-r"], limit)


def test_another_machine_resumes_and_leaves_its_journal_in_one_secret(machines: Controllers, killed: str) -> None:
    data = machines.scaler("runs", "resume", killed, "--yes")["data"]
    assert (data["added"], machines.runs("--unfinished")) == (["n1"], [])
    assert machines.secret(data["run"])["metadata"]["labels"][journals.LABEL] == "v1"
    assert len(machines.events(data["run"])) == history.runs("prod")[-1].count
    assert not any(data["run"] in name for name in part_names(machines.kube))


def test_a_lost_part_is_reported_and_the_machine_of_the_run_replaces_it(machines: Controllers, killed: str) -> None:
    del machines.kube.objects["Secret", "kube-system", part_names(machines.kube)[0]]
    machines.use("third")
    assert [run["problem"] for run in machines.runs("--unfinished")] == [naming(f"scaler-run-{killed}", "parts")]
    machines.use("first")
    machines.scaler("add-node", "n2", "--yes")
    machines.use("third", pull=True)
    assert machines.scaler("runs", "resume", "--yes")["data"]["added"] == ["n1"]
    assert part_names(machines.kube) == []
