"""scaler reboot, on fake machines that go down and come back."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import SshResult
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.maintenance.reboot import facts
from tests.fakes.control_plane import APISERVER, KEEPALIVED
from tests.fakes.controllers import Controllers
from tests.fakes.webhooks import POD_IP, add_webhook
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, run_json, unfinished
from tests.unit.cli.reboots import MASTERS, WORKERS, Fleet, fleet_of, kill_at

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.reboots import FakeReboots

__all__ = ["fleet_of"]
# The only load balancer and the only master.
NEVER = ["lb1", "m1"]


def reboot(*argv: str) -> dict[str, Any]:
    return run_json("reboot", *argv, "--yes")


def left_out(ended: dict[str, Any]) -> list[str]:
    """Return the hosts that make the command end with 2, in which no host has failed."""
    names = [each["subject"] for each in ended.get("findings", ()) if each["kind"] == "unmet"]
    assert (ended["exit_code"], ended["data"]["failed"]) == (2 if names else 0, {}), ended
    return names


def assert_unharmed(fleet: FakeReboots) -> None:
    plane = fleet.plane
    assert (fleet.harm, plane.outages, plane.etcd.quorate_ever_since) == ([], [], True)
    assert (fleet.cordoned(), unfinished()) == (set(), [])
    masters = {host.address for host in plane.context.cluster.masters}
    assert [each.sends_to for each in plane.balancers.values()] == [masters] * len(plane.balancers)


@pytest.mark.long
def test_all_hosts_reboot_workers_first_and_without_an_outage(fleet_of: Fleet) -> None:
    fleet = fleet_of(masters=3)
    fleet.kube.add_pod("web", "w1", "ReplicaSet/web")
    ended = reboot("--all", "--run", "apt-get -y upgrade")
    emptiest_first = ["w2", "w1", "w3", *MASTERS]
    assert (left_out(ended), ended["data"]["rebooted"]) == (["lb1"], emptiest_first), ended
    assert (fleet.log, fleet.most_down) == (emptiest_first, 1)
    assert fleet.commands == [(name, "apt-get -y upgrade") for name in fleet.log]
    assert ended["data"]["plan"]["warnings"] == [naming("lb1", "API")]
    assert_unharmed(fleet)


@pytest.mark.parametrize("option", [(), ("--skip-unhealthy",)])
def test_leaving_out_the_only_master_ends_with_2_and_says_how_to_reboot_it(
    fleet_of: Fleet, option: tuple[str, ...]
) -> None:
    fleet = fleet_of(workers=1, loadbalancer="local", balancers=0)
    assert run_json("reboot", "--all", "--plan")["exit_code"] == 0
    ended = reboot("--all", *option)
    assert (left_out(ended), fleet.log) == (["m1"], ["w1"])
    assert ended["error"]["hint"] == naming("m1", "systemctl reboot")


def test_it_never_says_that_no_host_needs_a_reboot_while_it_leaves_one_out(fleet_of: Fleet) -> None:
    fleet_of(workers=0, loadbalancer="local", balancers=0)
    ended = invoke_cli("reboot", "--all", "--yes")
    assert (ended.exit_code, "nothing to do" in ended.output) == (2, False)


def test_one_worker_goes_first_then_batches_and_masters_stay_single(fleet_of: Fleet) -> None:
    fleet_of(masters=3, workers=4)
    steps = run_json("reboot", "--all", "--max-unavailable", "2", "--plan")["data"]["plan"]["steps"]
    batches = [step["hosts"] for step in steps if step["step"] == "reboot_requested"]
    assert batches == [["w1"], ["w2", "w3"], ["w4"], ["m1"], ["m2"], ["m3"]]


@pytest.mark.long
@pytest.mark.parametrize(
    ("shape", "expected"),
    [
        ({"masters": 3, "vip": True, "on_masters": True}, MASTERS),
        ({"masters": 3, "vip": True, "balancers": 2}, ["lb1", "lb2", *MASTERS]),
        ({"masters": 2, "etcd": 3}, ["e1", "e2", "e3", "m1", "m2"]),
        ({"masters": 3, "loadbalancer": "local", "balancers": 0}, MASTERS),
        ({"masters": 3, "loadbalancer": "nginx"}, MASTERS),
    ],
    ids=["vip on masters", "vip", "external etcd", "local", "nginx"],
)
def test_each_shape_of_control_plane_keeps_serving(fleet_of: Fleet, shape: dict[str, Any], expected: list[str]) -> None:
    fleet = fleet_of(workers=1, **shape)
    ended = reboot("--all")
    single_balancer = [] if shape.get("vip") or shape.get("balancers") == 0 else ["lb1"]
    assert (left_out(ended), fleet.log) == (single_balancer, ["w1", *expected]), ended
    assert_unharmed(fleet)
    if shape.get("vip"):
        assert all(KEEPALIVED in fleet.plane.machines[name].units for name in fleet.plane.balancers)


def test_open_requests_are_answered_while_the_vip_may_return(fleet_of: Fleet) -> None:
    plane = fleet_of(masters=3, workers=0, vip=True, balancers=2).plane
    runs: dict[str, bool] = {}
    plane.heard.append(lambda event: runs.update({event: KEEPALIVED in plane.machines["lb1"].units}))
    assert reboot("lb1")["exit_code"] == 0
    assert [runs.get(event) for event in ("hold lb2", "send on lb1")] == [False, False]
    assert [runs.get(event) for event in ("let go lb2", "send nothing on lb1")] == [True, True]
    # Two hosts that forward to each other would pass packets back and forth.
    assert plane.events.index("send nothing on lb2") < plane.events.index("send on lb1")


def test_each_move_of_the_vip_reports_connections_that_cannot_be_kept(fleet_of: Fleet) -> None:
    fleet_of(masters=3, workers=0, vip=True, balancers=2).plane.no_handover = 1
    printed = invoke_cli("reboot", "lb1", "--yes", "--verbose").output
    for name in ("lb1", "lb2"):
        assert f"connections through {name} may break when the VIP moves: {name}: no TEE target" in printed


@pytest.mark.parametrize(
    ("shape", "name"),
    [
        ({}, "m1"),
        ({"masters": 2}, "m2"),
        ({"masters": 2, "etcd": 1}, "e1"),
        ({"masters": 3}, "lb1"),
        ({"masters": 3, "on_masters": True}, "m2"),
        ({"masters": 3, "balancers": 0, "api_endpoint": "10.0.0.1:6443"}, "m1"),
    ],
)
def test_a_reboot_that_is_an_outage_is_refused_or_left_out(fleet_of: Fleet, shape: dict[str, Any], name: str) -> None:
    fleet = fleet_of(**shape)
    ended = reboot("w1", name)
    assert (ended["exit_code"], ended["error"]["message"], fleet.log) == (5, naming(name), [])
    plan = run_json("reboot", "--all", "--plan")["data"]["plan"]
    assert name not in [host["name"] for host in plan["hosts"]]
    assert naming(name) in plan["warnings"]


def test_the_host_on_which_scaler_runs_is_never_rebooted(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    fleet.facts["w2"] = {"boot_id": facts.BOOT_ID.read_text().strip()}
    assert reboot("w2")["exit_code"] == 5
    assert (left_out(reboot("--all")), fleet.log) == (["w2", *NEVER], ["w1", "w3"])


@pytest.mark.parametrize("broken", ["etcd", "API server"])
def test_no_master_reboots_beside_a_broken_one_but_that_one_does(fleet_of: Fleet, broken: str) -> None:
    fleet = fleet_of(masters=3)
    if broken == "etcd":
        fleet.plane.etcd.stop("10.0.0.3")
    else:
        fleet.plane.sick.add(("m3", APISERVER))
    ended = reboot("m2")
    assert (ended["exit_code"], ended["error"]["message"], fleet.log) == (5, naming("m2", "m3"), [])
    fleet.heard = lambda _: fleet.plane.sick.clear()
    assert (reboot("m3")["exit_code"], fleet.log) == (0, ["m3"])


def test_a_member_that_fails_while_the_command_runs_stops_the_reboot(fleet_of: Fleet) -> None:
    fleet = fleet_of(masters=3)
    fleet.heard = lambda _: fleet.plane.etcd.stop("10.0.0.3")
    ended = reboot("m2", "--run", "true")
    assert (ended["data"]["failed"], fleet.log) == ({"m2": naming("1 of 3", "m3")}, [])
    assert (fleet.cordoned(), fleet.plane.balancers["lb1"].drained) == (set(), set())


@pytest.mark.long
@pytest.mark.parametrize(
    ("moment", "by"),
    [
        *((moment, "resume") for moment in ("request w2", "run m1", "reboot m1")),
        *((moment, "the same command") for moment in ("run w2", "reboot w2", "request m1")),
    ],
)
def test_a_killed_run_is_continued_and_no_host_reboots_twice(fleet_of: Fleet, moment: str, by: str) -> None:
    fleet = fleet_of(masters=3, workers=2, vip=True, on_masters=True)
    argv = ("--all", "--run", "true")
    kill_at(fleet, moment, *argv)
    assert len(unfinished()) == 1
    ended = run_json("runs", "resume", "--yes") if by == "resume" else reboot(*argv)
    assert (ended["exit_code"], fleet.log) == (0, ["w1", "w2", *MASTERS]), ended
    assert_unharmed(fleet)


@pytest.mark.long
def test_a_run_that_is_killed_twice_reboots_no_host_twice(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    kill_at(fleet, "reboot w2", "--all")
    fleet.clock.sleep(600)
    kill_at(fleet, "reboot w3", "--all")
    assert (reboot("--all")["data"]["present"], fleet.log) == (["w1", "w2"], WORKERS)
    assert_unharmed(fleet)
    assert (left_out(reboot("--all")), fleet.log) == (NEVER, WORKERS * 2)


@pytest.mark.long
@pytest.mark.parametrize(("by", "expected"), [("resume", WORKERS), ("the same command", ["w1", "w2", "w1", "w3"])])
def test_after_a_day_only_resume_leaves_out_rebooted_hosts(fleet_of: Fleet, by: str, expected: list[str]) -> None:
    fleet = fleet_of()
    kill_at(fleet, "reboot w2", "--all")
    fleet.clock.sleep(2 * 86400)
    ended = run_json("runs", "resume", "--yes") if by == "resume" else reboot("--all")
    assert (left_out(ended), fleet.log) == (NEVER, expected)


@pytest.mark.long
def test_a_resume_counts_on_the_room_of_the_node_that_it_uncordons_first(fleet_of: Fleet) -> None:
    fleet = fleet_of(workers=2)
    fleet.kube.of("Node")["m1"]["spec"]["unschedulable"] = True
    fleet.kube.add_pod("web", "w1", "ReplicaSet/web")
    fleet.kube.add_pod("api", "w2", "ReplicaSet/api")
    kill_at(fleet, "reboot w1", "--all")
    ended = run_json("runs", "resume", "--yes")
    assert (left_out(ended), fleet.log, fleet.harm) == (NEVER, ["w1", "w2"], []), ended


def test_a_resume_does_not_skip_the_drain_of_a_node_that_has_become_not_ready(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    kill_at(fleet, "reboot w1", "--all")
    fleet.set_ready("w3", "Unknown")
    assert (run_json("runs", "resume", "--yes")["exit_code"], fleet.log) == (4, ["w1"])


def test_the_drain_hooks_run_and_a_refusal_stops_the_reboots(fleet_of: Fleet, tmp_path: Path) -> None:
    script = 'about=$(cat); echo "$about" | tr -d "\\n" >> "$0"; echo >> "$0"; case $about in *w2*) exit 1; esac'
    hook = {"name": "h", "command": ["sh", "-c", script, str(tmp_path / "log")]}
    fleet = fleet_of(hooks=[{**hook, "at": ["before-drain", "after-drain", "after-reboot"]}])
    assert (list(reboot("--all")["data"]["failed"]), fleet.log, fleet.cordoned()) == (["w2"], ["w1"], set())
    actions = [json.loads(line)["action"] for line in (tmp_path / "log").read_text().splitlines()]
    assert actions == ["before-drain", "after-drain", "after-reboot", "before-drain"]


@pytest.mark.parametrize("run", [(), ("--run", "true")], ids=["resume", "the same command"])
def test_another_machine_continues_and_reboots_no_host_twice(
    fleet_of: Fleet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, run: tuple[str, ...]
) -> None:
    fleet = fleet_of()
    machines = Controllers(tmp_path, monkeypatch, fleet.plane.session)
    machines.kill(lambda _: len(fleet.log) == 2, "reboot", "--all", *run)
    machines.take_over("second")
    # The command of --run is not in the shared journal.
    machines.scaler("runs", "resume", "--yes", exit_code=3 if run else 2)
    if run:
        machines.scaler("reboot", "--all", *run, "--yes", exit_code=2)
    assert fleet.log == WORKERS
    assert_unharmed(fleet)


def test_a_rollback_uncordons_a_host_that_was_not_rebooted_and_ends_the_run(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    kill_at(fleet, "run w2", "--all", "--run", "true")
    ended = run_json("runs", "rollback", unfinished()[0]["run"], "--yes")
    assert (ended["exit_code"], fleet.log) == (0, ["w1"]), ended
    assert_unharmed(fleet)


@pytest.mark.long
@pytest.mark.parametrize("fault", ["drain", "command", "inhibitor"])
def test_a_failure_before_the_reboot_stops_the_rest_and_leaves_no_cordon(fleet_of: Fleet, fault: str) -> None:
    fleet = fleet_of(workers=4)
    if fault == "drain":
        fleet.kube.add_pod("slow", "w2", "ReplicaSet/slow")
        fleet.kube.pod_ends = lambda name: name != "slow"
    else:
        fleet.results["run w2" if fault == "command" else "reboot w2"] = SshResult(100, "\x1b[2Jno", "no")
    ended = reboot("--all", "--run", "upgrade", "--timeout", "10")
    assert (ended["exit_code"], list(ended["data"]["failed"]), fleet.log) == (2, ["w2"], ["w1"])
    assert "\x1b" not in ended["error"]["message"]
    assert_unharmed(fleet)
    fleet.results, fleet.kube.pod_ends = {}, lambda _: True
    fleet.kube.objects.pop(("Pod", "default", "slow"), None)
    assert (left_out(reboot("--all", "--run", "upgrade")), fleet.log) == (NEVER, [*WORKERS, "w4"])


@pytest.mark.long
@pytest.mark.parametrize("fault", ["does not boot", "is not Ready", "starts no pod"])
def test_a_host_that_does_not_return_stays_cordoned_and_its_batch_is_finished(fleet_of: Fleet, fault: str) -> None:
    fleet = fleet_of(workers=4)
    fleet.stuck, fleet.sick = ({"w2"} if fault == each else set() for each in ("does not boot", "is not Ready"))
    fleet.kube.pod_starts = lambda node: (fault, node) != ("starts no pod", "w2")
    ended = reboot("--all", "--max-unavailable", "2", "--boot-timeout", "3m")
    assert (ended["exit_code"], ended["data"]["rebooted"], list(ended["data"]["left"])) == (2, ["w1", "w3"], ["w2"])
    assert (sorted(fleet.log), fleet.cordoned()) == (WORKERS, {"w2"})
    fleet.stuck, fleet.sick, fleet.kube.pod_starts = set(), set(), lambda _: True
    fleet.set_ready("w2", "True")
    assert (left_out(run_json("runs", "resume", "--yes")), sorted(fleet.log)) == (NEVER, [*WORKERS, "w4"])
    assert_unharmed(fleet)


@pytest.mark.long
def test_cordons_of_people_and_of_other_changes_stay(fleet_of: Fleet) -> None:
    fleet = fleet_of(workers=4)
    fleet.kube.cordon(["w1", "w2"])
    fleet.kube.annotate(["w2"], {LEAVING_ANNOTATION: "a-removal-with-keep-cordon"})
    fleet.heard = lambda event: fleet.kube.cordon(["w4"]) if event == "reboot w3" else None
    assert (left_out(reboot("--all")), fleet.cordoned()) == (NEVER, {"w1", "w2", "w4"})


def test_if_required_takes_only_hosts_that_ask_and_finishes_one_that_no_longer_does(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    assert reboot("--all", "--if-required")["data"]["changed"] is False
    fleet.facts = {"w2": {"required": True}, "w3": {"required": True}}
    kill_at(fleet, "reboot w2", "--all", "--if-required")
    fleet.facts = {}
    fleet.clock.sleep(600)
    assert (reboot("--all", "--if-required")["data"]["rebooted"], fleet.log) == (["w2"], ["w2"])
    assert_unharmed(fleet)


@pytest.mark.parametrize("fault", ["unreachable", "not Ready", "another machine", "cannot say"])
def test_an_unhealthy_host_refuses_the_command_unless_it_is_skipped(fleet_of: Fleet, fault: str) -> None:
    fleet = fleet_of()
    fleet.facts = {name: {"required": True} for name in WORKERS}
    fleet.facts["w2"]["machine_id"] = "other" if fault == "another machine" else "machine-w2"
    fleet.facts["w2"]["required"] = None if fault == "cannot say" else True
    fleet.off = {"w2"} if fault == "unreachable" else set()
    fleet.set_ready("w2", str(fault != "not Ready"))
    ended = reboot("--all", "--if-required")
    assert (ended["exit_code"], ended["error"]["message"], fleet.log) == (4, naming("w2"), [])
    ended = reboot("--all", "--if-required", "--skip-unhealthy")
    assert (ended["exit_code"], ended["data"]["plan"]["warnings"], fleet.log) == (0, [naming("w2")], ["w1", "w3"])


def test_a_named_node_that_is_not_ready_reboots_without_a_drain(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    fleet.set_ready("w2", "Unknown")
    fleet.kube.add_pod("bare", "w2", "ReplicaSet/web")
    assert (reboot("w2")["exit_code"], fleet.log, fleet.kube.evicted) == (0, ["w2"], [])


def test_a_pod_of_a_later_node_that_needs_an_option_refuses_the_whole_run(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    fleet.kube.add_pod("bare", "w3")
    ended = reboot("--all")
    assert (ended["exit_code"], ended["error"]["hint"], fleet.log) == (4, naming("--force"), [])


def test_a_local_volume_is_not_lost_and_its_pod_is_ready_before_the_next_node(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    fleet.kube.of("Node")["w1"]["metadata"]["labels"]["disk"] = "one"
    terms = [{"matchExpressions": [{"key": "disk", "operator": "In", "values": ["one"]}]}]
    volume = {"claimRef": {"namespace": "default", "name": "data"}, "local": {"path": "/data"}}
    fleet.kube.add(
        "PersistentVolume", "one", spec={**volume, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    )
    claims = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    fleet.kube.add_pod("db-0", "w1", "StatefulSet/db", volumes=claims)
    for name in ("w2", "w3"):
        fleet.kube.add_pod(f"web-{name}", name, "ReplicaSet/web")
    fleet.kube.add("StatefulSet", "db", "default", apiVersion="apps/v1", spec={"replicas": 1})
    fleet.kube.of("StatefulSet")["db"]["metadata"]["uid"] = "uid-db"
    hint = reboot("--all")["error"]["hint"]
    assert (hint, "--allow-volume-loss" in hint) == (naming("--allow-pending"), False)
    fleet.heard = lambda _: fleet.kube.of("Pod")["db-0"]["spec"].update(nodeName="")
    ended = reboot("--all", "--allow-pending", "--timeout", "10")
    assert (ended["data"]["failed"], fleet.log, fleet.cordoned()) == ({"w1": naming("default/db")}, ["w1"], set())


def test_the_plan_warns_of_what_would_not_start_again_and_changes_nothing(fleet_of: Fleet) -> None:
    fleet = fleet_of()
    fleet.facts["w1"] = {"disabled": ["kubelet.service"], "swaps": ["/swapfile in /etc/fstab"]}
    warnings = run_json("reboot", "w1", "--plan", "--run", "true")["data"]["plan"]["warnings"]
    assert warnings == [naming("w1", "systemctl enable kubelet.service"), naming("w1", "/swapfile")]
    assert (fleet.log, fleet.commands, fleet.cordoned(), fleet.plane.fakes.ssh.answered) == (
        [],
        [],
        set(),
        {"w1", "lb1"},
    )
    assert "[b]x" in invoke_cli("reboot", "w1", "--plan", "--run", "[b]x").stdout


@pytest.mark.parametrize(
    "argv", [(), ("w1", "--all"), ("w9",), ("--pool", "web"), ("w1", "--boot-timeout", "soon")], ids=" ".join
)
def test_wrong_input_is_refused(fleet_of: Fleet, argv: tuple[str, ...]) -> None:
    fleet = fleet_of()
    assert (reboot(*argv)["exit_code"], fleet.log) == (3, [])


def test_the_api_server_of_a_rebooted_master_waits_for_its_network(fleet_of):
    fleet = fleet_of(masters=3)
    plane = fleet.plane
    add_webhook(fleet.kube)
    unreached = plane.fakes.ssh.machines["m2"].unreached
    fleet.heard = lambda _: unreached.update({POD_IP: "No route to host"})
    ended = reboot("m2")
    assert ended["data"]["failed"]["m2"] == naming(POD_IP, "No route to host")
    assert (APISERVER in plane.machines["m2"].units, plane.starts.detours) == (False, {"m2": "10.0.0.1:6443"})

    unreached.clear()
    assert reboot("m2")["exit_code"] == 0
    assert (fleet.log, plane.starts.held, plane.starts.detours) == (["m2"], {}, {})
    assert_unharmed(fleet)


def test_reboots_the_master_that_scalers_kubeconfig_names(fleet_of):
    fleet = fleet_of(masters=3)
    unreached = fleet.kube.unreached
    fleet.kube.unreached = lambda server: unreached(server or "10.0.0.1:6443")
    assert reboot("m1", "m2")["exit_code"] == 0
    assert_unharmed(fleet)


def test_no_write_is_under_way_when_the_member_of_a_rebooted_master_stops(fleet_of):
    fleet = fleet_of(masters=3)
    assert reboot("m2")["exit_code"] == 0
    events = fleet.plane.events
    at = events.index("request stop m2")
    assert sorted(events[at - 3 : at]) == ["freeze m1", "freeze m2", "freeze m3"]
    assert_unharmed(fleet)


def test_the_member_runs_again_if_its_host_refuses_the_reboot(fleet_of):
    fleet = fleet_of(masters=3)
    fleet.results["reboot m2"] = SshResult(1, "", "inhibited")
    assert reboot("m2")["data"]["failed"]["m2"] == naming("inhibited")
    assert "etcd.service" in fleet.plane.machines["m2"].units
    assert_unharmed(fleet)
