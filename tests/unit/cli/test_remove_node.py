from __future__ import annotations

import json
import shutil
from functools import partial
from typing import TYPE_CHECKING

import pytest

from scaler.cli.options import DrainFlags
from scaler.clients.kube import applied, journals, resources
from scaler.engine import journal
from scaler.engine.shared import last_changes
from scaler.errors import InputError
from scaler.inventory.sources import digest
from tests.messages import naming
from tests.unit.cli.workers import WORKERS, invoke_cli, live

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.session import FakeSession

__all__ = ["live"]


def test_a_worker_is_removed_from_the_cluster_and_the_inventory_and_reset(live: FakeSession, tmp_path: Path) -> None:
    live.fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    result = invoke_cli("n1", "--yes", "--output", "json")
    output = json.loads(result.stdout)
    assert (result.exit_code, output["data"]["removed"], output["data"]["added"]) == (0, ["n1"], []), result.output
    assert live.fakes.kube.of("Node").keys() == {"m1", "n2", "w1"}
    assert live.fakes.ssh.machines["n1"].running == set()
    assert live.fakes.playbooks.hosts.keys() == {"n2", "w1"}
    assert "n1:" in (tmp_path / "hosts.yml").read_text().partition("standby:")[2]


def test_the_plan_names_the_pods_and_changes_nothing(live: FakeSession, tmp_path: Path) -> None:
    before = (tmp_path / "hosts.yml").read_text()
    live.fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    assert "evict 1 pod" in invoke_cli("n1", "--plan").stdout
    result = invoke_cli("n1", "--plan", "--verbose")
    assert result.exit_code == 0, result.output
    assert result.stdout == naming("n1", "another node", "default/web-1")
    assert live.fakes.kube.of("Node").keys() == {"m1", "n1", "n2", "w1"}
    assert not live.fakes.kube.of("Node")["n1"]["spec"].get("unschedulable")
    assert (tmp_path / "hosts.yml").read_text() == before


def test_a_node_that_cannot_be_drained_is_uncordoned_and_the_others_are_removed(live: FakeSession) -> None:
    live.fakes.kube.add_pod("db-0", "n1", "StatefulSet/db", labels={"app": "db"})
    budget = {"selector": {"matchLabels": {"app": "db"}}, "minAvailable": 1}
    live.fakes.kube.add("PodDisruptionBudget", "db", "default", spec=budget)
    result = invoke_cli("n1", "n2", "--yes", "--timeout", "5s")
    assert result.exit_code == 2, result.output
    assert result.stderr == naming("PodDisruptionBudget default/db", "1 healthy", "1 wanted", "default/db-0")
    assert live.fakes.kube.of("Node").keys() == {"m1", "n1", "w1"}
    assert live.fakes.kube.of("Node")["n1"]["spec"]["unschedulable"] is False
    assert live.fakes.ssh.machines["n1"].running == {"kubelet.service", "kube-proxy.service"}


def test_with_keep_cordon_it_stays_cordoned(live: FakeSession) -> None:
    live.fakes.kube.add_pod("db-0", "n1", "StatefulSet/db")
    live.fakes.kube.pod_ends = lambda _: False
    assert invoke_cli("n1", "--yes", "--timeout", "5", "--keep-cordon").exit_code == 9
    assert live.fakes.kube.of("Node")["n1"]["spec"]["unschedulable"] is True


def test_a_missing_option_ends_before_anything_is_touched(live: FakeSession) -> None:
    live.fakes.kube.add_pod("bare", "n1")
    result = invoke_cli("n1", "--yes")
    assert result.exit_code == 4, result.output
    assert "--force" in result.stderr
    assert not live.fakes.kube.of("Node")["n1"]["spec"].get("unschedulable")


def test_an_unknown_name_is_refused_with_the_closest_name_and_the_workers(live: FakeSession) -> None:
    result = invoke_cli("n1", "n22", "--yes")
    assert result.exit_code == 4, result.output
    assert result.stderr == naming("did you mean n2", "n1, n2, w1")
    assert len(live.fakes.kube.of("Node")) == 4


@pytest.mark.parametrize("kept", ["local journal", "shared journal", "record"])
def test_a_node_that_a_run_removed_is_not_unknown(live: FakeSession, kept: str) -> None:
    assert invoke_cli("n1", "--yes").exit_code == 0
    others = {"workers": WORKERS[1:], "standby": ()}
    live.cluster = live.cluster.model_copy(update={**others, "hosts_digest": digest(live.cluster.hosts_file)})
    if kept != "local journal":
        shutil.rmtree(journal.state_dir() / live.name)
    if kept == "record":
        stored = journals.list_stored(live.kube)
        applied.update(live.kube, partial(last_changes.merge, stored=stored))
        live.kube.delete(resources.SECRETS, map(journals.name_of, stored), namespace=journals.NAMESPACE)
    result = invoke_cli("n1", "--yes")
    assert (result.exit_code, result.stdout.splitlines()) == (0, [naming("n1", "absent")])


def test_the_same_command_finishes_what_failed_after_the_node_was_deleted(live: FakeSession) -> None:
    live.fakes.playbooks.fails["worker_remove.yml", "n1"] = "no space"
    result = invoke_cli("n1", "--yes")
    assert result.exit_code == 9, result.output
    assert "its node is deleted; the removal can only be finished" in result.stderr
    assert live.fakes.ssh.machines["n1"].running == set()
    live.fakes.playbooks.fails.clear()
    assert invoke_cli("n1", "--yes").exit_code == 0
    assert live.fakes.playbooks.hosts.keys() == {"n2", "w1"}


def test_the_progress_claims_no_work_on_a_lost_host(live: FakeSession) -> None:
    live.fakes.ssh.machines["n1"].unreachable = True
    live.fakes.kube.of("Node")["n1"]["status"]["conditions"][0]["status"] = "Unknown"
    result = invoke_cli("n1", "--dead", "--yes")
    assert result.exit_code == 0, result.output
    assert "✓ Stop the kubelets" not in result.output
    assert "✓ Reset hosts" not in result.output


def seconds(text: str) -> int:
    return DrainFlags(timeout=text).to_drain().timeout


@pytest.mark.parametrize(("text", "expected"), [("300", 300), ("300s", 300), ("5m", 300), ("1h30m", 5400)])
def test_a_timeout_has_a_unit(text: str, expected: int) -> None:
    assert seconds(text) == expected


@pytest.mark.parametrize("text", ["", "0", "-1", "m", "forever"])
def test_an_invalid_duration_is_refused(text: str) -> None:
    with pytest.raises(InputError):
        seconds(text)
