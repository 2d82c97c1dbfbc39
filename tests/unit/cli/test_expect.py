"""A reviewed plan is the plan that runs: the digest of --plan, and --expect."""

from __future__ import annotations

import inspect
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.cli import run_change
from scaler.engine.lock import locked
from scaler.workers.remove import planning as remove
from tests.fakes.controllers import Controllers, before
from tests.fakes.managed import Managed
from tests.messages import naming
from tests.unit.cli.clusters import kubeconfig
from tests.unit.cli.command_tree import COMMANDS
from tests.unit.cli.commands import Operator, invoke_cli, run_json
from tests.unit.cli.pools import break_nodes, change, fleet, set_versions, workers
from tests.unit.cli.renewals import DockerCluster
from tests.unit.cli.renewals import cluster as certified

if TYPE_CHECKING:
    from tests.fakes.reboots import FakeReboots

__all__ = ["certified", "fleet", "kubeconfig"]
ROOT = Path(__file__).parents[3]
OTHER = "0" * 16
CHANGE_ONLY_THIS_MACHINE = {
    "autoscaler install",
    "inventory digests",
    "job install",
    "job uninstall",
    "offline export",
    "runs prune",
}
LINES = [
    "add-node w6 w7",
    "remove-node w1 w3",
    "replace-node w1",
    "scale --workers +1",
    "scale --workers 0 --allow-pending",
    "reboot --pool web --max-unavailable 2",
    "prefetch w6",
    "add-master w4 w5",
]


def digest(line: str) -> str:
    result = run_json(*line.split(), "--plan")
    assert result["ok"], result
    return str(result["data"]["digest"])


def refusal(line: str, expected: str) -> dict[str, Any]:
    code, data = change(*line.split(), "--expect", expected)
    assert (code, data.get("kind"), data.get("changed")) == (5, "plan-changed", False), data
    return data


def test_every_command_that_plans_a_change_of_a_cluster_has_the_option_and_passes_it_on() -> None:
    planning: dict[str, Any] = {n: c for n, c in COMMANDS.items() if any("--plan" in p.opts for p in c.params)}
    without = {name for name, command in planning.items() if not any("--expect" in p.opts for p in command.params)}
    assert without == {
        name for name, command in planning.items() if "with changing(" not in inspect.getsource(command.callback)
    }
    # A job plans again for each try, and its guards limit those plans.
    assert without == {*CHANGE_ONLY_THIS_MACHINE, "job run"}


@pytest.mark.parametrize("line", LINES)
def test_only_the_reviewed_plan_runs_although_pods_came_and_time_passed(fleet: FakeReboots, line: str) -> None:
    reviewed = digest(line)
    fleet.kube.add_pod("web", "w1", "ReplicaSet/web")
    fleet.clock.sleep(3 * 86400)
    data = refusal(line, OTHER)
    assert (data["digest"], data["hint"]) == (reviewed, naming(f"--expect {reviewed}"))
    assert (run_json("runs", "list")["data"]["runs"], fleet.kube.of("Lease")) == ([], {})
    code, data = change(*line.split(), "--expect", f" {reviewed.upper()}\n")
    assert (code, data["changed"], data["digest"]) == (0, True, reviewed), data
    assert reviewed not in str(run_json("runs", "show", data["run"]))


def print_digests(directory: str) -> None:
    with pytest.MonkeyPatch.context() as patched:
        inspect.unwrap(fleet)(Path(directory), patched)
        sys.stdout.write(" ".join(map(digest, LINES)))


@pytest.mark.long
@pytest.mark.usefixtures("fleet")
def test_another_process_with_another_checkout_gets_the_same_digests(tmp_path_factory: pytest.TempPathFactory) -> None:
    program = f"import {__name__} as test; test.print_digests({str(tmp_path_factory.mktemp('other'))!r})"
    env = {**os.environ, "PYTHONHASHSEED": "7", "LOGNAME": "ci"}
    printed = subprocess.check_output([sys.executable, "-c", program], cwd=ROOT, env=env, text=True)
    assert printed.split() == [digest(line) for line in LINES]


@pytest.mark.parametrize(
    ("line", "additions"),
    [
        ("remove-node w2", "w3,w3 --max-unavailable 2,--force,--allow-volume-loss,--allow-pending,--keep-binaries"),
        ("scale --workers 1", "--max-unavailable 2,--force"),
        ("reboot w2 w3", "--run true,--run false,--max-unavailable 2,--allow-untested"),
        ("repair", "--force,--allow-volume-loss,--prepare,--max-unhealthy 3"),
    ],
)
def test_each_option_gives_another_digest(fleet: FakeReboots, line: str, additions: str) -> None:
    if line == "repair":
        break_nodes(fleet, "w1")
    digests = [digest(f"{line} {more}") for more in ("", *additions.split(","))]
    assert len(set(digests)) == len(digests)


@pytest.mark.parametrize(
    ("line", "kind", "name"),
    [
        ("add-node w6", "Namespace", "kube-system"),
        ("remove-node w1", "Node", "w1"),
        ("replace-node --outdated", "Node", "w2"),
    ],
)
def test_another_cluster_or_node_of_the_same_name_is_refused(
    fleet: FakeReboots, line: str, kind: str, name: str
) -> None:
    set_versions(fleet, w1="v1.19.9", w2="v1.19.9")
    reviewed = digest(line)
    fleet.kube.of(kind)[name]["metadata"]["uid"] = "another"
    refusal(line, reviewed)


def test_another_machine_at_the_address_of_a_new_host_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    machines = Controllers.of_workers(tmp_path, monkeypatch, "n1").fakes.ssh.machines
    reviewed = digest("add-node n1")
    machines["n1"].facts["machine_id"] = "another"
    refusal("add-node n1", reviewed)


def test_all_rounds_run_with_the_digest_of_the_first_plan(fleet: FakeReboots) -> None:
    set_versions(fleet, w1="v1.19.9")
    of_one = digest("replace-node --outdated")
    set_versions(fleet, w2="v1.19.9")
    of_both = refusal("replace-node --outdated", of_one)["digest"]
    code, data = change("replace-node", "--outdated", "--expect", of_both)
    assert (code, data["removed"], data["digest"]) == (0, ["w1", "w2"], of_both)


@pytest.mark.parametrize("verb", ["resume", "rollback", "abandon"])
def test_a_run_is_reviewed_on_one_machine_and_ended_on_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, verb: str
) -> None:
    machines = Controllers.of_workers(tmp_path, monkeypatch, "n1")
    line = f"runs {verb} {machines.kill(before('join_verified'), 'add-node', 'n1')}"
    reviewed = digest(line)
    machines.take_over("second")
    refusal(line, OTHER)
    machines.scaler(*line.split(), "--expect", reviewed, "--yes")
    assert machines.runs("--unfinished") == []


@pytest.mark.parametrize(
    "line",
    ["scale --pool web --to +1", "remove-node web-1", "replace-node web-1", "pool replace web new", "pool delete web"],
)
def test_the_size_of_a_pool_counts_and_its_pods_do_not(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    managed, argv = Managed(tmp_path, monkeypatch), line.split()
    managed.cloud.add("web", 2)
    managed.cloud.add("db", 1)
    outdated = managed.scaler(*argv, "--plan")["data"]["digest"]
    managed.scaler("scale", "--pool", "web", "--to", "3", "--yes")
    reviewed = managed.scaler(*argv, "--expect", outdated, "--yes", exit_code=5)["data"]["digest"]
    managed.api.add_pod("web", "web-1", "ReplicaSet/web")
    assert managed.scaler(*argv, "--expect", reviewed, "--yes")["data"]["changed"]


def test_a_renewal_runs_on_a_later_day_but_only_once(certified: DockerCluster) -> None:
    certified.end_in(7)
    reviewed = digest("certs renew --all")
    certified.fakes.clock.sleep(86400)
    assert change("certs", "renew", "--all", "--expect", reviewed)[0] == 0
    refusal("certs renew --all", reviewed)


@pytest.mark.usefixtures("kubeconfig")
@pytest.mark.parametrize("line", ["init --yes", "certs approve", "repair --plan"])
def test_a_command_that_takes_no_lease_compares_too(line: str) -> None:
    assert [invoke_cli(*line.split(), "--expect", each).exit_code for each in (OTHER, digest(line))] == [5, 0]


@pytest.mark.parametrize(("uid", "code", "left"), [({}, 0, {"w2", "w3"}), ({"uid": "another"}, 5, {"w1", "w2", "w3"})])
def test_the_digest_is_compared_again_if_another_machine_ran_after_planning(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch, uid: dict[str, str], code: int, left: set[str]
) -> None:
    other = Operator(fleet.plane.session(), lambda: fleet.kube.of("Node")["w1"]["metadata"].update(uid))
    monkeypatch.setattr(run_change, "confirm", other.confirm)
    assert (change("remove-node", "w1", "--expect", digest("remove-node w1"))[0], workers(fleet)) == (code, left)


@pytest.mark.usefixtures("fleet")
def test_a_refusal_prints_the_new_plan() -> None:
    assert invoke_cli("add-node", "w6", "--expect", OTHER).stdout == invoke_cli("add-node", "w6", "--plan").stdout


@pytest.mark.usefixtures("fleet")
def test_a_digest_is_no_confirmation_and_does_not_match_once_nothing_is_left() -> None:
    reviewed = digest("add-node w6")
    assert run_json("add-node", "w6", "--expect", reviewed)["error"]["message"] == naming("--yes")
    change("add-node", "w6")
    refused = refusal("add-node w6", reviewed)
    assert (refused["plan"]["steps"], "--expect" in refused["hint"]) == ([], False)


@pytest.mark.usefixtures("fleet")
@pytest.mark.parametrize(
    "option", ["--force", "--allow-volume-loss", "--allow-pending", "--allow-untested", "--surge-for-budgets"]
)
def test_the_plan_shows_a_risky_option_that_no_pod_needs(option: str) -> None:
    assert "Options:" not in invoke_cli("replace-node", "w1", "--plan").stdout
    assert f"Options: {option}\n" in invoke_cli("replace-node", "w1", option, "--plan").stdout


@pytest.mark.usefixtures("fleet")
@pytest.mark.parametrize("text", ["", " ", "null", "0" * 15, "0" * 17, "g" * 16])
def test_a_malformed_digest_is_a_usage_error(text: str) -> None:
    result = invoke_cli("add-node", "w6", "--yes", "--expect", text)
    assert (result.exit_code, result.stderr) == (3, naming("--expect", "16"))


@pytest.mark.usefixtures("fleet")
def test_a_plan_is_blocked_by_a_change_but_not_by_another_plan(monkeypatch: pytest.MonkeyPatch) -> None:
    prepare, codes = remove.prepare, []

    def beside_another_plan(*arguments: Any, **options: Any) -> object:
        codes.append(invoke_cli("add-node", "w6", "--plan").exit_code)
        return prepare(*arguments, **options)

    monkeypatch.setattr(remove, "prepare", beside_another_plan)
    digest("remove-node w1")
    with locked("prod", "reboot"):
        assert (codes, invoke_cli("add-node", "w6", "--plan").exit_code) == ([0], 6)


def test_the_pipeline_of_the_manual_passes_the_digest_on(fleet: FakeReboots, tmp_path: Path) -> None:
    page = (ROOT / "docs/how-to/run-in-cronjobs-ci-and-awx.md").read_text()
    jobs = yaml.safe_load(re.findall(r"```yaml\n(.*?)```", page.replace("$WORKERS", "4"), re.DOTALL)[0])
    plan, _, file = jobs["plan"]["script"][0].partition(" > ")
    (tmp_path / file).write_text(invoke_cli(*shlex.split(plan)[1:]).stdout)
    read, scale, *_ = jobs["scale"]["script"]
    script = f"git init -q; git add hosts.yml; {read}; echo {scale.partition(' > ')[0]}"
    result = invoke_cli(*subprocess.check_output(["/bin/sh", "-c", script], cwd=tmp_path, text=True).split()[1:])
    assert (result.exit_code, len(workers(fleet))) == (0, 4), result.output
