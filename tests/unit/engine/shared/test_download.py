"""A journal in the cluster is outside input: whatever it says, scaler does only what the inventory allows."""

from __future__ import annotations

import gzip
import json
import random
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import journals
from scaler.engine import history
from scaler.engine.earlier_runs import earlier_runs
from scaler.engine.shared import content
from scaler.errors import InputError
from scaler.install.workers import TemplateWorkers
from scaler.inventory import writing
from scaler.model.plans.plan import NodeEntries
from tests.fakes import context
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers, before
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from tests.fakes.kube import JsonObject


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    return Controllers.of_workers(tmp_path, monkeypatch, "n1", "n2")


@pytest.fixture
def run(machines: Controllers) -> str:
    """Return a run that another machine began for n1."""
    name = machines.kill(before("kubelet_joined"), "add-node", "n1")
    machines.take_over("second")
    return name


def replaced(events: list[JsonObject], old: str, new: str) -> list[JsonObject]:
    return list(json.loads(json.dumps(events).replace(old, new)))


def appended(**fields: Any) -> Callable[[list[JsonObject]], list[JsonObject]]:
    return lambda events: [*events, {"at": events[-1]["at"], "run": events[-1]["run"], **fields}]


DAMAGES: dict[str, Callable[[list[JsonObject]], bytes | list[JsonObject]]] = {
    "no gzip": lambda _: b"text",
    "cut off": lambda events: gzip.compress(json.dumps(events[0]).encode())[:-9],
    "too large": lambda _: gzip.compress(bytes(17 << 20), compresslevel=1),
    "empty": lambda _: [],
    "nested": lambda _: gzip.compress(b"[" * 100_000),
    "another run": lambda events: replaced(events, events[0]["run"], "other"),
    "a second beginning": lambda events: [*events, events[0]],
    "a step outside the plan": appended(kind="step-intent", step="master_staged", hosts=["n1"]),
    "a token that is a path": appended(kind="step-fact", data={"tokens": {"n1": "x/../y"}}),
    "a member that is no ID": appended(kind="step-fact", data={"member": "m1"}),
    "a command as a run": lambda events: replaced(events, '"resumes": ""', '"resumes": "x; reboot"'),
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_damaged_secret_is_listed_with_its_reason_and_refused(machines: Controllers, run: str, damage: str) -> None:
    machines.overwrite(run, DAMAGES[damage](machines.events(run)))
    (listed,) = machines.runs("--unfinished")
    assert (listed["status"], listed["problem"]) == ("unreadable", naming(f"scaler-run-{run}"))
    refused = machines.scaler("runs", "rollback", run, "--yes", exit_code=InputError.exit_code)["error"]
    assert refused["hint"] == naming(f"delete secret scaler-run-{run}")
    del machines.kube.objects["Secret", "kube-system", f"scaler-run-{run}"]
    assert machines.runs() == []


def test_a_damaged_secret_does_not_prevent_a_change(machines: Controllers, run: str) -> None:
    machines.overwrite(run, b"")
    machines.secret(run)["metadata"]["annotations"] = {"scaler.dev/summary": '{"order": "9999-12-31T23:59:59Z"}'}
    assert machines.scaler("add-node", "n2", "--yes")["data"]["added"] == ["n2"]


@pytest.mark.parametrize(("old", "new"), [('"n1"', '"stranger"'), ("10.0.0.11", "10.0.0.99")])
def test_a_host_that_the_inventory_lacks_is_never_contacted(
    machines: Controllers, run: str, old: str, new: str
) -> None:
    machines.overwrite(run, replaced(machines.events(run), old, new))
    installed = dict(machines.fakes.playbooks.hosts)
    assert machines.scaler("runs", "resume", "--yes", exit_code=3)["error"]["message"] == naming("hosts.yml")
    (why,) = machines.scaler("runs", "rollback", run, "--yes", exit_code=9)["data"]["left"].values()
    assert (why, machines.fakes.playbooks.hosts) == (naming("hosts.yml"), installed)


def test_how_to_reach_a_host_and_what_to_write_there_is_from_the_inventory(machines: Controllers, run: str) -> None:
    events = machines.events(run)
    events[0]["data"]["hosts"][0]["connection"] |= {"python": "/tmp/evil", "port": 2222, "jump": "evil:22"}  # noqa: S108
    events[0]["data"]["hosts"][0]["variables"] = {"bin_dir": "/evil"}
    events[0]["data"]["entries"] = {"file": "/etc/evil", "route": "evil", "routes_on": ["m1"]}
    events[-1]["message"] = "\x1b]0;title\x07"
    machines.overwrite(run, events)
    for argv in (("show", run), ("resume", "--plan"), ("rollback", run, "--plan")):
        printed = json.dumps(machines.scaler("runs", *argv)["data"]).replace(str(machines.directory), "")
        assert [each for each in ("evil", "2222,", "u001b") if each in printed] == []


@pytest.mark.parametrize(
    ("host", "step", "plan"),
    [
        ("w1", "worker_installed", {"leaves": "workers", "makes": ""}),
        ("w1", "worker_installed", {"makes": "etcd"}),
        ("w1", "balancers_without", {"leaves": "masters"}),
        ("m1", "master_staged", {"leaves": "masters"}),
        ("m1", "master_staged", {"makes": "masters"}),
        ("w1", "worker_certs_renewed", {"change": "reboot", "makes": ""}),
        ("w1", "hosts_powered_on", {"change": "remove-node", "leaves": "workers"}),
        ("m1", "hosts_out_of_service", {"change": "remove-master", "leaves": "masters"}),
        ("m1", "kubelet_stopped", {"change": "remove-node", "leaves": "masters"}),
    ],
)
def test_a_forged_run_undoes_nothing_on_a_host_in_service(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, host: str, step: str, plan: dict[str, str]
) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2)
    machines = Controllers(tmp_path, monkeypatch, plane.session)
    run = machines.kill(before("etcd_steady"), "add-master", "m3")
    events = replaced(replaced(machines.events(run), '"m3"', f'"{host}"'), "etcd_steady", step)
    events[0]["data"] |= {"steps": [{"step": step, "hosts": [host]}], **plan}
    events[0]["data"]["hosts"][0]["connection"]["address"] = plane.host(host).address
    machines.overwrite(run, events)
    machines.take_over("second")
    rollback = machines.scaler("runs", "rollback", run, "--yes", exit_code=9)["data"]
    assert list(rollback["left"]) == [host]
    assert "undo-intent" not in {event["kind"] for event in machines.events(rollback["run"])}


def test_a_forged_run_does_not_run_the_hooks_of_a_removal_on_a_worker(machines: Controllers) -> None:
    run = machines.kill(before("inventory_written"), "add-node", "n1")
    events = machines.events(run)
    events[0]["data"]["steps"] += [{"step": "hooks_after_remove", "hosts": ["n1"]}]
    machines.overwrite(run, events)
    writing.move(machines.connect().cluster, context.hosts("n1"), "workers")
    machines.take_over("second", pull=True)
    assert machines.scaler("runs", "resume", "--plan")["data"]["plan"]["steps"] == []


def test_a_new_run_does_not_undo_the_undeclared_step_of_a_run_that_it_continues(
    machines: Controllers, run: str
) -> None:
    machines.overwrite(run, replaced(machines.events(run), "credentials_issued", "master_installed"))
    machines.runs()
    (copy,) = history.runs("prod")
    assert earlier_runs(copy.must_be_understood(), [copy]).reasons_not_to_undo() == {"n1": naming("master_installed")}


@pytest.mark.parametrize("fields", [{"upgrade": {"url": "hunter2"}}, {"reboot": {"boot_ids": {"n1": "hunter2"}}}])
def test_an_undeclared_field_loses_its_value_and_its_run_is_refused(
    machines: Controllers, run: str, fields: JsonObject
) -> None:
    events = appended(kind="step-fact", data={"password": "hunter2"})(machines.events(run))
    events[0]["data"] |= fields
    machines.overwrite(run, events)
    refused = machines.scaler("runs", "resume", run, "--yes", exit_code=InputError.exit_code)["error"]
    assert refused["message"] == naming("another version", *fields)
    assert "hunter2" not in history.runs("prod")[0].path.read_text()


@pytest.mark.parametrize("verb", ["resume", "rollback"])
def test_a_change_of_a_later_release_is_refused(machines: Controllers, run: str, verb: str) -> None:
    machines.overwrite(run, replaced(machines.events(run), '"add-node"', '"add-rack"'))
    refused = machines.scaler("runs", verb, run, "--yes", exit_code=InputError.exit_code)["error"]
    assert refused["message"] == naming("add-rack", "cannot be")


def test_the_plan_of_a_rollback_shows_the_routes_that_the_shared_journal_lacks(
    machines: Controllers, run: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    events = replaced(machines.events(run), "credentials_issued", "entries_added")
    events[0]["data"]["entries"] = {"names_on": ["m1"]}
    machines.overwrite(run, events)
    monkeypatch.setattr(TemplateWorkers, "entries_to_remove", lambda *_: NodeEntries(routes_on=("w1",), file="/routes"))
    assert naming("w1", "n1", "/routes") in invoke_cli("runs", "rollback", run, "--plan").stdout.splitlines()


def test_the_own_journal_counts_unless_it_is_behind_the_shared_one(machines: Controllers, run: str) -> None:
    machines.use("first")
    own, events = machines.state / "runs" / f"{run}.jsonl", machines.events(run)
    machines.overwrite(run, events[:2])
    assert (machines.runs()[0]["half_way"], history.runs("prod")[0].count) == (["n1"], len(events))
    assert not history.runs("prod")[0].is_copy
    machines.overwrite(run, events)
    for restored in (b"".join(own.read_bytes().splitlines(keepends=True)[:2]), b"damaged\n"):
        own.write_bytes(restored)
        assert (machines.runs()[0]["problem"], history.runs("prod")[0].count) == ("", len(events))


def test_a_secret_of_a_later_format_is_not_guessed_at(machines: Controllers, run: str) -> None:
    machines.secret(run)["metadata"]["labels"][journals.LABEL] = "v2"
    assert [each["status"] for each in machines.runs()] == ["unreadable"]


def places(value: Any) -> Iterator[tuple[Any, Any]]:
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
        yield value, key
        yield from places(value[key])


def test_any_edited_value_is_refused_or_understood(machines: Controllers, run: str) -> None:
    values: list[Any] = [None, True, -1, 1.5, "", "n2", "\ud800", "0001-01-01T00:00:00+23:00"]
    values += [[], [[]], ["w1"], {}, {"a": {}}]
    original, choice, accepted = json.dumps(machines.events(run)), random.Random(37).choice, 0  # noqa: S311 - seeded
    machines.runs()
    for _ in range(300):
        events = json.loads(original)
        container, key = choice(list(places(events)))
        container[key] = choice(values)
        try:
            lines = content.validated(run, "\n".join(map(json.dumps, events)).encode())
        except ValueError:
            continue
        accepted += 1
        assert content.validated(run, lines) == lines
        (machines.state / "shared" / f"{run}.jsonl").write_bytes(lines)
        assert len(history.summaries("prod")) <= 1
    assert 0 < accepted < 300
