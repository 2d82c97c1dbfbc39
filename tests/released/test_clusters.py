"""A cluster of each release opens: its inventory, its journals and its unfinished runs. All ran on lab hosts."""

from __future__ import annotations

import json
import shutil
from datetime import timedelta
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest
import yaml

from scaler.engine import history
from scaler.model.inventory import Host
from scaler.network.cni import PLUGINS
from scaler.session import session as sessions
from tests.fakes.session import Opened, session
from tests.released.conftest import scaler
from tests.released.journals import assert_read_whole
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from pathlib import Path


class StoredCluster(NamedTuple):
    """The cluster ``name`` in the ``examples`` of a release, with its ``unfinished`` runs."""

    examples: str
    name: str
    unfinished: tuple[str, ...] = ()

    @property
    def inventory(self) -> Path:
        return RELEASES / self.examples / "inventories" / self.name

    @property
    def journals(self) -> list[Path]:
        return sorted((RELEASES / self.examples / "state" / self.name / "runs").iterdir())


CLUSTERS = [
    StoredCluster("b388adc/lab", "demo"),
    StoredCluster("b388adc/lab", "modern"),
    StoredCluster("6564a39", "demo", ("20261225-130654-5eaa",)),
    StoredCluster("4fe46c8", "bar-days"),
    StoredCluster("9430495", "bar-plane"),
    StoredCluster("dd022f8", "demo"),
    StoredCluster("801aff39", "demo"),
]
LAB_HOST = {
    "container": "systemd-nspawn",
    "files": [f"{directory}/{plugin}" for directory in ("/opt/cni/bin", "/usr/lib/cni") for plugin in PLUGINS],
}
pytestmark = pytest.mark.parametrize("stored", CLUSTERS, ids=lambda each: f"{each.examples}/{each.name}")


def events_of(journal: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in journal.read_bytes().rstrip(b"\0").splitlines()]


def files_in(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.ansible
def test_the_inventory_has_all_its_hosts(stored: StoredCluster) -> None:
    written = {}
    for group in yaml.safe_load((stored.inventory / "hosts.yml").read_text())["all"]["children"].values():
        for name, variables in (group.get("hosts") or {}).items():
            if address := (variables or {}).get("ansible_host"):
                written[name] = address

    shown = scaler("inventory", "show", cluster=str(stored.inventory))["data"]

    assert {name: host["address"] for name, host in shown["hosts"].items()} == written


def test_each_journal_is_read_whole(stored: StoredCluster) -> None:
    for path in stored.journals:
        assert_read_whole(history.read(path), path.read_bytes())


@pytest.mark.ansible
def test_the_runs_are_listed_and_shown_without_a_write(
    stored: StoredCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    state = shutil.copytree(RELEASES / stored.examples / "state", tmp_path / "state")
    monkeypatch.setenv("SCALER_STATE_DIR", str(state))
    before = files_in(state)

    def runs(*argv: str) -> Any:
        return scaler("runs", *argv, "--local", cluster=str(stored.inventory))["data"]

    listed = runs("list", "--count", "100")["runs"]
    assert sorted((run["run"], run["problem"]) for run in listed) == [(path.stem, "") for path in stored.journals]
    assert tuple(run["run"] for run in runs("list", "--unfinished")["runs"]) == stored.unfinished
    for path in stored.journals:
        assert [event["kind"] for event in runs("show", path.stem)["events"]] == [e["kind"] for e in events_of(path)]
    assert files_in(state) == before


def killed_join(stored: StoredCluster) -> list[dict[str, Any]]:
    """Return what the release's first join of workers had written when it began to install them."""
    for events in map(events_of, stored.journals):
        steps = [event.get("step") for event in events]
        if events[0]["data"]["change"] == "add-node" and "worker_installed" in steps:
            return events[: steps.index("worker_installed") + 1]
    raise LookupError(stored)


@pytest.mark.parametrize(("verb", "result"), [("resume", "added"), ("rollback", "taken_back")])
def test_a_killed_join_is_finished_on_the_fakes(
    stored: StoredCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, verb: str, result: str
) -> None:
    events = killed_join(stored)
    run, names = events[0]["run"], events[0]["hosts"]
    hosts = [Host.model_validate(host) for host in events[0]["data"]["hosts"]]
    journal = tmp_path / "state" / "prod" / "runs" / f"{run}.jsonl"
    journal.parent.mkdir(parents=True)
    journal.write_text("".join(f"{json.dumps(event)}\n" for event in events))
    live = session(tmp_path, hosts, standby=hosts)
    live.clock.sleep(timedelta(days=365).total_seconds())
    for host in hosts:
        live.fakes.ssh.machines[host.name].facts |= LAB_HOST
        node = live.fakes.kube.add_node(host.name, address=host.address, unschedulable=True)
        node["metadata"]["annotations"] = {"scaler.dev/joining-in-run": run}
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: live.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(live))
    assert [each["run"] for each in scaler("runs", "list", "--unfinished")["data"]["runs"]] == [run]

    assert not scaler("runs", verb, run, "--plan")["data"]["changed"]
    assert scaler("runs", verb, run, "--yes")["data"][result] == names

    assert live.fakes.kube.of("Node").keys() - {"m1", "w1"} == set(names if verb == "resume" else ())
    assert scaler("runs", "list", "--unfinished")["data"]["runs"] == []
