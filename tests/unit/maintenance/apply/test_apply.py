"""scaler apply adds and removes the hosts by which the inventory differs from the cluster."""

from __future__ import annotations

import re
import subprocess
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.change.change import Change
from scaler.cli import run_change
from scaler.cli.main import app
from scaler.model.machine_pools import MachinePool
from tests.fakes.managed import Managed
from tests.fakes.scheduler import CPUS
from tests.fakes.session import facts
from tests.life import truth
from tests.life.controller import Moment
from tests.life.life import Life, living
from tests.messages import naming
from tests.unit.cli.applying import move
from tests.unit.cli.commands import invoke_cli

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from scaler.model.inventory import Host
    from tests.life.advice import Result

MASTER = "masters etcd"
EXTERNAL = "two masters and three etcd hosts"


@pytest.fixture
def shape() -> str:
    return "three masters"


@pytest.fixture
def life(shape: str) -> Iterator[Life]:
    with living(shape) as begun:
        # The first run gives the Nodes their annotations.
        assert begun.run("apply").code == 0
        yield begun


def rounds_of(result: Result) -> list[str]:
    lines = []
    for plan in result.data["plan"]["rounds"]:
        names = " ".join(host["name"] for host in plan["hosts"])
        lines.append(f"{plan['change']} {names}")
    return lines


def assert_applied(life: Life, written: str) -> None:
    cluster = life.cluster
    assert (cluster.directory / "hosts.yml").read_text() == written
    assert [*truth.faults(cluster), *truth.leftovers(cluster)] == []
    assert cluster.etcd.quorate_ever_since
    again = life.run("apply --prune")
    assert (again.code, again.data["runs"], again.data["plan"]["steps"]) == (0, [], [])
    assert life.run("runs list --unfinished").data["runs"] == []


def refusal_of(life: Life, line: str) -> Result:
    def state() -> dict[str, Any]:
        # The status of a Node changes with each heartbeat.
        specs = {name: repr(node["spec"]) for name, node in life.cluster.kube.of("Node").items()}
        return life.cluster.state() | {"objects": specs}

    before = state()
    result = life.controller.run(line)
    assert (state(), life.controller.plans) == (before, {})
    return result


def set_variables(life: Life, **values: Any) -> None:
    context = life.cluster.context
    context.cluster = context.cluster.model_copy(update={"settings": life.cluster.settings.model_copy(update=values)})


def change_facts(patched: pytest.MonkeyPatch, name: str, **changed: Any) -> None:
    """Let preflight find other facts on the host ``name``."""

    def probe(host: Host, **more: Any) -> dict[str, Any]:
        return facts(host, **more) | (changed if host.name == name else {})

    patched.setattr("tests.fakes.control_plane.facts", probe)


def take_over(life: Life) -> None:
    """Continue on a machine that has only the journals in the cluster."""
    life.change_controller()
    assert life.run("unlock --i-checked").code == 0


def after_each_round(monkeypatch: pytest.MonkeyPatch, act: Callable[[], object]) -> None:
    run_round = Change.run_round

    def run_and_act(*arguments: Any) -> Any:
        outcome = run_round(*arguments)
        act()
        return outcome

    monkeypatch.setattr(Change, "run_round", run_and_act)


@pytest.mark.long
@pytest.mark.parametrize("shape", ["one master"])
def test_all_rounds_are_shown_and_confirmed_once(life: Life, monkeypatch: pytest.MonkeyPatch) -> None:
    written = move(life.cluster, w4="workers", m2=MASTER, m3=MASTER, lb3="loadbalancers")
    nodes_at_prompts = []
    monkeypatch.setattr(
        run_change, "confirm", lambda *_, **__: nodes_at_prompts.append(set(life.cluster.kube.of("Node")))
    )
    done = invoke_cli("apply")
    assert done.exit_code == 0, done.output
    assert nodes_at_prompts == [{"m1", "w1", "w2", "w3"}]
    assert re.findall(r"^Round \d: (.*)", done.stdout, re.MULTILINE) == ["add-loadbalancer", "add-master", "add-node"]
    assert "masters 1 → 3, etcd members 1 → 3, load balancers 2 → 3, workers 3 → 4" in done.stdout
    assert_applied(life, written)
    assert "nothing to do" in invoke_cli("apply").stdout
    assert life.run("apply --check").code == 0


@pytest.mark.long
@pytest.mark.parametrize(
    ("shape", "edit", "rounds"),
    [
        ("three masters", {"m4": MASTER, "m1": "standby"}, ["add-master m4", "remove-master m1"]),
        ("one master", {"m2": MASTER, "m1": "standby"}, ["add-master m2", "remove-master m1"]),
        ("one master", {"w1": MASTER, "m2": MASTER}, ["add-master w1 m2"]),
        (
            "one master",
            {"lb3": "loadbalancers", "lb1": "standby", "lb2": "standby", "w1": "standby"},
            ["add-loadbalancer lb3", "remove-node w1", "remove-loadbalancer lb1 lb2"],
        ),
        (EXTERNAL, {"e4": "etcd", "e1": "standby"}, ["add-etcd e4", "remove-etcd e1"]),
        (EXTERNAL, {"m3": "masters", "m1": "standby"}, ["add-master m3", "remove-master m1"]),
    ],
)
def test_hosts_are_added_before_others_are_removed(life: Life, edit: dict[str, str], rounds: list[str]) -> None:
    written = move(life.cluster, **edit)
    checked = refusal_of(life, "apply --check")
    assert (checked.code, checked.data["differs"]) == (32, sorted(edit))
    result = life.run("apply --prune")
    assert (result.code, rounds_of(result), len(result.data["runs"])) == (0, rounds, len(rounds))
    assert set(result.data["removed"]) == {name for name in edit if edit[name] == "standby"}
    assert set(result.data["added"]) == {name for name in edit if edit[name] != "standby"}
    assert_applied(life, written)


@pytest.mark.long
def test_a_new_flag_reaches_the_masters_that_stay_before_one_is_swapped(life: Life) -> None:
    cluster = life.cluster
    cluster.role_variables["all"] = {"kube_apiserver_extra_args": {"max-requests-inflight": "4321"}}
    assert life.run("apply --check").data["differs"] == ["m1", "m2", "m3"]
    assert "scaler apply" in refusal_of(life, "add-master m4 m5").error["hint"]
    written = move(cluster, m4=MASTER, m1="standby")
    result = life.run("apply --prune")
    assert result.code == 0, result.error
    assert rounds_of(result) == ["apply m2 m3", "add-master m4", "remove-master m1"]
    assert cluster.files_on_hosts.hosts_with("4321") == {"m2", "m3", "m4"}
    assert_applied(life, written)


@pytest.mark.long
def test_only_hosts_on_standby_are_removed_and_only_with_prune(life: Life) -> None:
    move(life.cluster, w1="standby", w2="")
    error = life.run("apply --check").error
    assert (error["message"].splitlines()[0], error["hint"]) == (naming("w1, w2"), naming("apply --prune --plan"))
    result = life.run("apply")
    assert (result.code, result.data["runs"]) == (0, [])
    assert result.data["plan"]["warnings"] == [naming("w1", "--prune"), naming("w2")]
    assert life.run("apply --prune").data["removed"] == ["w1"]
    assert "w2" in life.cluster.kube.of("Node")
    checked = life.run("apply --check")
    assert (checked.data["differs"], checked.error["hint"]) == (["w2"], naming("w2", "standby"))
    assert "--plan" not in checked.error["hint"]


@pytest.mark.parametrize(
    ("edit", "code", "advice"),
    [
        ({"m4": MASTER}, 5, "--allow-even"),
        ({"m4": MASTER, "m1": "standby"}, 5, "--prune"),
        ({"m4": "masters", "m5": "masters"}, 3, "'etcd'"),
        ({"m4": f"{MASTER} loadbalancers", "m5": MASTER}, 3, "'loadbalancers'"),
        ({"m3": "standby etcd"}, 3, "'etcd'"),
    ],
)
def test_a_wrong_control_plane_is_refused(life: Life, edit: dict[str, str], code: int, advice: str) -> None:
    move(life.cluster, w4="workers", **edit)
    result = refusal_of(life, "apply")
    assert result.code == code
    assert advice in result.error["hint"]


def test_a_master_that_is_listed_as_a_worker_is_not_removed(life: Life) -> None:
    move(life.cluster, m3="workers")
    result = refusal_of(life, "apply --prune --allow-even")
    assert (result.code, result.data["skipped"]) == (2, {"m3": naming("standby")})


@pytest.mark.long
def test_the_limits_of_a_pool_hold_for_the_result(life: Life) -> None:
    set_variables(life, pools={"web": MachinePool(min=3, max=3)})
    move(life.cluster, w1="standby")
    assert refusal_of(life, "apply --prune").error["message"] == naming("web", "min")
    move(life.cluster, w4="workers")
    assert refusal_of(life, "apply").error["message"] == naming("web", "max")
    assert life.run("apply --prune --plan").code == 0


@pytest.mark.long
def test_later_rounds_are_checked_before_the_first_change(life: Life, monkeypatch: pytest.MonkeyPatch) -> None:
    life.cluster.scheduler.scale(3 * CPUS)
    move(life.cluster, lb3="loadbalancers", w1="standby")
    assert "--allow-pending" in refusal_of(life, "apply --prune").error["hint"]
    move(life.cluster, w4="workers")
    assert life.run("apply --prune --plan").code == 0
    change_facts(monkeypatch, "w4", systemd=False)
    result = refusal_of(life, "apply --prune")
    assert (result.code, result.error["message"]) == (4, naming("w4", "systemd"))


@pytest.mark.long
def test_a_new_worker_that_is_off_holds_back_only_the_removals(life: Life) -> None:
    written = move(life.cluster, w4="workers", lb3="loadbalancers", w1="standby")
    life.power_off("w4")
    result = life.run("apply --prune")
    assert (result.code, result.data["added"], set(result.data["skipped"])) == (2, ["lb3"], {"w4", "w1"})
    assert "w1" in life.cluster.kube.of("Node")
    life.cluster.power_on("w4")
    assert life.run("apply --prune").code == 0
    assert_applied(life, written)


@pytest.mark.long
@pytest.mark.parametrize("name", ["w1", "m1", "lb1"])
def test_a_host_that_is_off_is_not_missing(life: Life, name: str) -> None:
    life.power_off(name)
    assert life.run("apply --check").data["differs"] == [name]
    move(life.cluster, w4="workers")
    result = life.run("apply")
    assert (result.code, rounds_of(result), list(result.data["skipped"])) == (2, ["add-node w4"], [name])


@pytest.mark.long
@pytest.mark.parametrize(("lost", "new"), [("w1", {"w4": "workers"}), ("m1", {"m4": MASTER}), ("lb1", {})])
def test_a_lost_host_is_removed_only_by_the_printed_command(life: Life, lost: str, new: dict[str, str]) -> None:
    life.power_off(lost)
    life.wait()
    move(life.cluster, **{lost: "standby"}, **new)
    result = life.run("apply --prune")
    assert (result.code, result.data["removed"]) == (2, [])
    (command,) = re.findall(r"scaler (remove-.* --dead.*)", result.data["skipped"][lost])
    assert life.run(command).code == 0
    assert life.run("apply --prune").code == 0
    assert list(truth.faults(life.cluster)) == []


@pytest.mark.long
def test_nothing_is_removed_after_a_failed_join(life: Life) -> None:
    written = move(life.cluster, w4="workers", w1="standby")
    life.cluster.fakes.playbooks.fail = lambda playbook, _: "disk full" if playbook == "worker_install.yml" else ""
    result = life.run("apply --prune")
    assert (result.code, list(result.data["failed"]), list(result.data["skipped"])) == (9, ["w4"], ["w1"])
    assert life.cluster.kube.of("Node").keys() & {"w1", "w4"} == {"w1"}
    assert (life.cluster.directory / "hosts.yml").read_text() == written


@pytest.mark.long
@pytest.mark.parametrize("shape", ["one master"])
def test_a_load_balancer_that_was_off_gets_the_new_masters_in_the_next_run(life: Life) -> None:
    life.power_off("lb2")
    written = move(life.cluster, m2=MASTER, m3=MASTER)
    result = life.run("apply")
    assert (result.code, result.data["added"]) == (2, ["m2", "m3"])
    life.cluster.power_on("lb2")
    assert life.run("apply --check").data["differs"] == ["lb2"]
    assert life.run("apply").code == 0
    assert_applied(life, written)


@pytest.mark.parametrize("shape", ["three masters", EXTERNAL])
def test_masters_without_nodes_are_found_on_an_adopted_cluster(life: Life, shape: str) -> None:
    for name in life.words()["master"]:
        life.delete_node(name)
    set_variables(life, masters_are_nodes=False, masters_from_reference=True)
    assert life.run("apply --check").code == 0
    new = {"m3": "masters"} if shape == EXTERNAL else {"m4": MASTER}
    move(life.cluster, m2="standby", **new)
    assert life.run("apply --check").data["differs"] == ["m2", *new]


@pytest.mark.parametrize("shape", ["one master"])
def test_a_removed_load_balancer_may_be_off_and_stay_a_peer(life: Life) -> None:
    move(life.cluster, lb1="standby")
    assert life.run("apply --prune").code == 0
    life.cluster.lb_hosts.vrrp["lb2"].peers[:] = [life.cluster.host("lb1").address]
    life.power_off("lb1")
    life.change_controller()
    assert life.run("apply --check").code == 0


@pytest.mark.long
def test_deleted_nodes_are_registered_again(life: Life) -> None:
    life.delete_node("m2")
    life.delete_node("w2")
    assert life.run("apply").code == 0
    assert list(truth.faults(life.cluster)) == []


@pytest.mark.long
@pytest.mark.parametrize("way", ["apply", "resume"])
@pytest.mark.parametrize(
    ("shape", "edit", "step"),
    [
        ("one master", {"lb3": "loadbalancers", "w4": "workers"}, "balancers_added"),
        ("one master", {"m2": MASTER, "m3": MASTER, "w4": "workers"}, "learner_started"),
        ("three masters", {"m4": MASTER, "m1": "standby"}, "etcd_lists_rolled"),
        ("one master", {"w4": "workers", "w1": "standby"}, "kubelet_joined"),
        ("one master", {"w4": "workers"}, "nodes_opened"),
        ("one master", {"w1": "standby", "lb1": "standby"}, "nodes_deleted"),
        ("three masters", {"m2": "standby", "m3": "standby"}, "member_removed"),
        ("three masters", {"m2": "standby", "m3": "standby"}, "hosts_wiped"),
        ("one master", {"lb1": "standby"}, "balancers_reset"),
        (EXTERNAL, {"e4": "etcd", "e1": "standby"}, "member_promoted"),
        (EXTERNAL, {"e2": "standby", "e3": "standby"}, "member_removed"),
    ],
)
def test_a_killed_round_is_finished(life: Life, edit: dict[str, str], step: str, way: str) -> None:
    written = move(life.cluster, **edit)
    assert life.kill("apply --prune", Moment(step, 99)).code is None
    life.wait()
    if way == "resume":
        take_over(life)
        resumed = life.run("runs resume")
        assert resumed.code == 0
        assert naming("scaler apply") in resumed.data["warnings"]
    assert life.run("apply --prune").code == 0
    assert_applied(life, written)


@pytest.mark.long
@pytest.mark.parametrize(
    ("edit", "before", "step"),
    [
        ({"m4": MASTER, "m5": MASTER}, "standby", "learner_started"),
        ({"m2": "standby", "m3": "standby"}, MASTER, "nodes_drained"),
        ({"w1": "standby"}, "workers", "nodes_drained"),
    ],
)
def test_another_machine_rolls_a_killed_round_back(life: Life, edit: dict[str, str], before: str, step: str) -> None:
    written = move(life.cluster, **edit)
    life.kill("apply --prune", Moment(step, 99))
    (run,) = life.controller.plans
    life.wait()
    take_over(life)
    rolled_back = life.run(f"runs rollback {run}")
    assert rolled_back.code == 0
    assert (life.cluster.directory / "hosts.yml").read_text() == written
    reverted = move(life.cluster, **dict.fromkeys(edit, before))
    # A rollback restarts no API server, and names the command that does.
    life.recover(rolled_back)
    assert_applied(life, reverted)


@pytest.mark.long
def test_the_unfinished_run_of_another_command_is_not_reversed(life: Life) -> None:
    life.kill("remove-node w1", Moment("nodes_deleted", 99))
    (run,) = life.controller.plans
    life.wait()
    result = life.run("apply")
    assert (result.code, result.data["runs"], result.data["skipped"]) == (2, [], {"w1": naming(run)})


@pytest.mark.long
def test_the_digest_covers_the_machines_of_later_rounds(life: Life) -> None:
    move(life.cluster, lb3="loadbalancers", w4="workers", w1="standby")
    expect = "--expect " + life.run("apply --plan").data["digest"]
    assert refusal_of(life, f"apply --prune {expect}").error["kind"] == "plan-changed"
    with pytest.MonkeyPatch.context() as patched:
        change_facts(patched, "w4", machine_id="another")
        assert refusal_of(life, f"apply {expect}").error["kind"] == "plan-changed"
    assert life.run(f"apply {expect}").data["added"] == ["lb3", "w4"]


@pytest.mark.long
@pytest.mark.parametrize("what", ["inventory", "machine"])
def test_a_change_after_the_confirmation_stops_later_rounds(
    life: Life, monkeypatch: pytest.MonkeyPatch, what: str
) -> None:
    cluster = life.cluster
    move(cluster, lb3="loadbalancers", w4="workers")
    if what == "inventory":
        after_each_round(monkeypatch, lambda: move(cluster, w4="standby", w1="standby"))
    else:
        after_each_round(monkeypatch, lambda: change_facts(monkeypatch, "w4", machine_id="another"))
    result = life.run("apply --prune")
    assert (result.code, result.data["added"]) == (2, ["lb3"])
    assert cluster.kube.of("Node").keys() & {"w1", "w4"} == {"w1"}


@pytest.mark.long
def test_one_commit_has_the_edited_hosts_and_variables(life: Life) -> None:
    def git(*words: str) -> str:
        command = ["git", "-c", "user.name=ops", "-c", "user.email=ops@localhost", *words]
        return subprocess.run(command, cwd=life.cluster.directory, check=True, capture_output=True, text=True).stdout

    git("init")
    git("add", "hosts.yml", "group_vars")
    git("commit", "-m", "Begin")
    move(life.cluster, lb3="loadbalancers", w4="workers")
    life.cluster.variables.write_text(life.cluster.variables.read_text() + "# reviewed\n")
    assert life.run("apply --commit").code == 0
    assert git("log", "--format=%s").splitlines() == ["prod: apply the inventory", "Begin"]
    assert git("status", "--porcelain", "-uno") == ""


def test_a_cluster_without_init_is_refused(life: Life) -> None:
    life.cluster.settings.admin_kubeconfig.unlink()
    result = life.controller.run("apply")
    assert (result.code, result.error["hint"]) == (3, naming("scaler init"))


def test_a_managed_cluster_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Managed(tmp_path, monkeypatch)
    assert CliRunner().invoke(app, ["apply", "--cluster", str(tmp_path)]).exit_code == 20


@pytest.mark.long
@pytest.mark.parametrize("shape", ["one master"])
def test_init_takes_the_first_master_and_refuses_a_cluster_that_has_grown(life: Life) -> None:
    move(life.cluster, m2=MASTER, m3=MASTER)
    plan = life.run("init --plan").data["plan"]
    assert [host["name"] for host in plan["hosts"]] == ["m1", "lb1", "lb2"]
    assert naming("m2", "m3", "scaler apply") in plan["warnings"]
    assert life.run("apply").code == 0
    refused = refusal_of(life, "init")
    assert (refused.code, refused.error["message"]) == (3, naming("m2", "m3"))


@pytest.mark.long
@pytest.mark.parametrize("shape", ["one master"])
def test_allow_pending_lets_a_new_taint_evict_pods(life: Life) -> None:
    set_variables(life, pools={"web": MachinePool.model_validate({"taints": ["only=batch:NoExecute"]})})
    assert "--allow-pending" in refusal_of(life, "apply").error["hint"]
    result = life.controller.run("apply --allow-pending")
    assert result.code == 0, result.error
    for name in ("w1", "w2", "w3"):
        spec = life.cluster.kube.of("Node")[name]["spec"]
        assert ([taint["key"] for taint in spec["taints"]], bool(spec.get("unschedulable"))) == (["only"], False)
    web_pods = [pod for name, pod in life.cluster.kube.of("Pod").items() if "web" in name]
    assert [pod["spec"].get("nodeName") or "" for pod in web_pods] == ["", "", ""]


@pytest.mark.long
@pytest.mark.parametrize("shape", [EXTERNAL])
def test_a_postponed_restart_for_a_new_member_is_a_difference(life: Life) -> None:
    assert life.run("remove-master m2").code == 0
    assert life.run("add-etcd e4 --allow-even").data["later"] == {"m1": naming("systemctl restart")}
    assert life.run("apply --check").data["differences"] == {"m1": naming("--etcd-servers")}
    life.restart("m1", "kube-apiserver.service")
    assert life.run("apply --check").code == 0
