from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from scaler.control_plane.etcd.snapshot import SnapshotSaved
from scaler.model.quorum import quorum
from tests.fakes.control_plane import APISERVER, ETCD, KEEPALIVED, FakeControlPlane
from tests.fakes.etcd import FakeEtcd, FakeMember
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json
from tests.unit.cli.masters import power_off, removed

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import Member
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    return opened(FakeControlPlane(tmp_path, "m4", masters=3), monkeypatch, tmp_path)


@pytest.fixture
def balancing_masters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    plane = FakeControlPlane(tmp_path, masters=3, vip=True, on_masters=True)
    return opened(plane, monkeypatch, tmp_path)


@pytest.fixture
def members(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    return opened(FakeControlPlane(tmp_path, masters=2, etcd=3), monkeypatch, tmp_path)


@pytest.mark.parametrize(
    ("command", "name", "ending"),
    [
        ("remove-master", "m22", "Did you mean m2? The masters are: m1, m2"),
        ("remove-etcd", "e33", "Did you mean e3? The etcd members are: e1, e2, e3"),
    ],
)
@pytest.mark.usefixtures("members")
def test_an_unknown_name_gets_a_similar_one_suggested(command: str, name: str, ending: str) -> None:
    ended = run_json(command, name, "--yes")
    assert (ended["exit_code"], ended["error"]["message"]) == (4, naming(name))
    assert ending.lower() in f"{ended['error']['message']} {ended['error']['hint']}".lower()


def test_the_leader_is_removed_from_every_list_of_members(plane: FakeControlPlane) -> None:
    data = removed("remove-master", "m1", "--allow-even")
    assert (data["removed"], data["added"]) == (["m1"], [])
    assert plane.etcd.voters == ["m2", "m3"]
    assert plane.lists() == {"m2": ["10.0.0.2", "10.0.0.3"], "m3": ["10.0.0.2", "10.0.0.3"]}
    assert [set(b.servers) for b in plane.balancers.values()] == [{"m2", "m3"}] * 2
    assert plane.groups()["masters"] == ["m2", "m3"]
    assert plane.groups()["standby"] == ["m1", "m4"]
    assert "m1" not in plane.fakes.kube.of("Node")
    assert plane.machines["m1"].units == set()
    assert plane.outages == []
    assert plane.etcd.quorate_ever_since


def test_the_leader_is_moved_before_its_member_is_removed(plane: FakeControlPlane) -> None:
    removed("remove-master", "m1", "--allow-even")
    assert plane.etcd.led_by == "m2"


@pytest.mark.parametrize(("name", "is_leader"), [("m1", True), ("m3", False)])
@pytest.mark.usefixtures("plane")
def test_a_move_of_the_leader_is_reported_only_for_the_leader(name: str, *, is_leader: bool) -> None:
    result = invoke_cli("remove-master", name, "--allow-even", "--yes")
    assert (result.exit_code, "✓ Move etcd's leader" in result.output) == (0, is_leader)


def test_the_api_servers_that_stay_are_held_while_the_leader_changes(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    moved = FakeEtcd.move_leader

    def move(self: FakeEtcd, leader: Member, to: Member) -> None:
        plane.events.append("move")
        moved(self, leader, to)

    monkeypatch.setattr(FakeEtcd, "move_leader", move)
    removed("remove-master", "m1", "--allow-even")
    at = plane.events.index("move")
    assert {"freeze m2", "freeze m3"} <= set(plane.events[:at])
    assert {"free m2", "free m3"} <= set(plane.events[at:])


@pytest.mark.parametrize(
    ("fault", "value", "warning"),
    [
        ("no_pause", 1, "writes may fail during the change of etcd's leader: m"),
        ("pause_ends", "late", "writes may have failed: the change of etcd's leader outlasted the pause of 0.4 s on m"),
    ],
)
def test_a_leader_that_moves_without_the_pause_is_a_warning(
    plane: FakeControlPlane, fault: str, value: object, warning: str
) -> None:
    setattr(plane, fault, value)
    (found,) = removed("remove-master", "m1", "--allow-even")["warnings"]
    assert found.startswith(warning)


def test_the_other_api_servers_restart_before_its_backends_are_removed(plane: FakeControlPlane) -> None:
    removed("remove-master", "m1", "--allow-even")
    starts = [number for number, event in enumerate(plane.events) if event.startswith("start")]
    puts = [number for number, event in enumerate(plane.events) if event.startswith("put")]
    assert max(starts) < min(puts)
    assert max(puts) < plane.events.index("stop m1")


def test_the_same_command_again_finds_it_absent(plane: FakeControlPlane) -> None:
    removed("remove-master", "m1", "--allow-even")
    events = list(plane.events)
    data = removed("remove-master", "m1", "--allow-even")
    assert (data["changed"], data["present"]) == (False, ["m1"])
    assert plane.events == events


def test_a_mistyped_name_is_refused_and_a_finished_removal_can_be_repeated(plane: FakeControlPlane) -> None:
    assert (run_json("remove-master", "m3", "m22", "--allow-even", "--yes")["exit_code"], plane.events) == (4, [])
    removed("remove-master", "m3", "--allow-even")
    assert removed("remove-master", "m3", "--allow-even")["present"] == ["m3"]


@pytest.mark.parametrize("also", ["etcd's voters has it", "etcd's member list has it", "a Node exists"])
def test_a_name_that_only_the_cluster_has_is_not_absent(plane: FakeControlPlane, also: str) -> None:
    name = "m3" if also == "etcd's voters has it" else "m9"
    if also == "etcd's voters has it":
        groups = YAML(typ="safe").load((plane.directory / "hosts.yml").read_text())
        for group in ("masters", "etcd"):
            groups["all"]["children"].get(group, {"hosts": {}})["hosts"].pop(name, None)
        with (plane.directory / "hosts.yml").open("w") as file:
            YAML().dump(groups, file)
    elif also == "a Node exists":
        plane.fakes.kube.add("Node", name)
    else:
        plane.etcd.add_learner("https://10.0.0.4:2380")
        plane.etcd.start(name, "10.0.0.4")
    refused = run_json("remove-master", name, "--allow-even", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (4, "preflight"), refused
    assert f"but {also}" in refused["error"]["message"]
    assert plane.events == []


def test_a_master_that_cannot_be_drained_is_rolled_back(plane: FakeControlPlane) -> None:
    plane.fakes.kube.add_pod("db-0", "m1", "StatefulSet/db", labels={"app": "db"})
    budget = {"selector": {"matchLabels": {"app": "db"}}, "minAvailable": 1}
    plane.fakes.kube.add("PodDisruptionBudget", "db", "default", spec=budget)
    ended = run_json("remove-master", "m1", "--allow-even", "--yes", "--timeout", "5s")
    assert (ended["exit_code"], ended["data"]["left"]) == (9, {})
    assert "PodDisruptionBudget default/db (1 healthy, 1 wanted) does not let" in ended["error"]["message"]
    assert [set(b.servers) for b in plane.balancers.values()] == [{"m1", "m2", "m3"}] * 2
    assert plane.fakes.kube.of("Node")["m1"]["spec"]["unschedulable"] is False
    assert {APISERVER, ETCD} <= plane.machines["m1"].units
    assert plane.etcd.voters == ["m1", "m2", "m3"]
    assert plane.groups()["masters"] == ["m1", "m2", "m3"]
    assert json.loads(invoke_cli("runs", "list", "--unfinished", "--output", "json").stdout)["data"]["runs"] == []


def test_two_leave_one_after_the_other_and_the_survivor_leads(plane: FakeControlPlane) -> None:
    removed("remove-master", "m1", "m2")
    assert plane.etcd.voters == ["m3"]
    assert plane.groups()["masters"] == ["m3"]
    assert plane.outages == []


def test_the_last_master_stays(plane: FakeControlPlane) -> None:
    refused = run_json("remove-master", "m1", "m2", "m3", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (5, "guard")
    assert "is the last master" in refused["error"]["message"]
    assert plane.events == []


def test_an_even_number_of_remaining_members_is_reported(plane: FakeControlPlane) -> None:
    refused = run_json("remove-master", "m1", "--yes")
    assert refused["exit_code"] == 5
    assert "--allow-even" in refused["error"]["hint"]
    assert plane.events == []


def test_a_healthy_master_does_not_leave_while_another_is_down(plane: FakeControlPlane) -> None:
    plane.etcd.stop("10.0.0.3")
    refused = run_json("remove-master", "m1", "--allow-even", "--yes")
    assert refused["exit_code"] == 5
    assert "1 of 2 voting members are healthy, quorum is 2: no quorum" in refused["error"]["message"]
    assert plane.events == []


def test_an_unhealthy_member_is_removed_although_its_etcd_does_not_answer(plane: FakeControlPlane) -> None:
    plane.machines["m3"].units.discard(ETCD)
    plane.etcd.stop("10.0.0.3")
    removed("remove-master", "m3", "--allow-even")
    assert plane.etcd.voters == ["m1", "m2"]


@pytest.mark.parametrize("masters", [2, 3])
@pytest.mark.parametrize("shape", [{}, {"loadbalancer": "nginx"}, {"vip": True, "on_masters": True}], ids=str)
def test_a_master_whose_api_server_is_stopped_is_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, masters: int, shape: dict[str, Any]
) -> None:
    plane = opened(FakeControlPlane(tmp_path, masters=masters, **shape), monkeypatch, tmp_path)
    plane.machines["m1"].units.discard(APISERVER)
    plane._endpoints()
    ended = run_json("remove-master", "m1", "--allow-even", "--yes")
    assert plane.etcd.voters == plane.groups()["masters"] == ["m2", "m3"][: masters - 1]
    # The only API server that is left is not restarted.
    assert (ended["exit_code"], plane.outages) == (2 if masters == 2 else 0, [])


def test_an_unreachable_master_is_not_assumed_to_be_lost(plane: FakeControlPlane) -> None:
    power_off(plane, "m3")
    refused = run_json("remove-master", "m3", "--allow-even", "--yes")
    assert refused["exit_code"] != 0
    assert plane.etcd.voters == ["m1", "m2", "m3"]
    assert plane.events == []


def test_a_dead_master_is_never_contacted(plane: FakeControlPlane) -> None:
    power_off(plane, "m1")
    plane.holder = "lb2"
    data = removed("remove-master", "m1", "--dead", "--allow-even")
    assert plane.etcd.voters == ["m2", "m3"]
    assert plane.lists() == {"m2": ["10.0.0.2", "10.0.0.3"], "m3": ["10.0.0.2", "10.0.0.3"]}
    assert plane.groups()["masters"] == ["m2", "m3"]
    assert plane.groups()["standby"] == ["m4"]
    assert data["later"]["m1"].count("still holds") == 1
    assert naming("m1", "not contacted and still holds certificates") in data["plan"]["warnings"]


def test_a_dead_master_leaves_etcd_though_the_api_is_down_and_the_rest_follows_once_it_answers(
    plane: FakeControlPlane,
) -> None:
    power_off(plane, "m1")
    plane.fakes.kube.down = "connection refused"
    plane.events.clear()
    ended = run_json("remove-master", "m1", "--dead", "--allow-even", "--yes")
    assert (ended["exit_code"], ended["data"]["removed"]) == (9, [])
    assert "the remaining steps wait until the API answers" in ended["error"]["message"]
    assert plane.etcd.voters == ["m2", "m3"]
    assert plane.groups()["masters"] == ["m1", "m2", "m3"]
    assert plane.events == []
    refused = run_json("remove-master", "m1", "--dead", "--allow-even", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (7, "unreachable")

    plane.fakes.kube.down = ""
    assert invoke_cli("runs", "resume", "--yes").exit_code == 0
    assert plane.groups()["masters"] == ["m2", "m3"]
    assert "m1" not in plane.fakes.kube.of("Node")


def test_an_api_that_answers_within_half_a_minute_is_not_down(plane: FakeControlPlane) -> None:
    power_off(plane, "m1")
    plane.fakes.kube.unreached = lambda _: "no route to host" if plane.fakes.clock.monotonic() < 20 else ""
    refused = run_json("remove-master", "m1", "--dead", "--allow-even", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (7, "unreachable")
    assert plane.etcd.voters == ["m1", "m2", "m3"]


def test_an_api_that_answers_at_a_master_and_not_through_its_endpoint_is_not_down(plane: FakeControlPlane) -> None:
    power_off(plane, "m1")
    plane.fakes.kube.unreached = lambda server: "" if server else "no route to host"
    refused = run_json("remove-master", "m1", "--dead", "--allow-even", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (7, "unreachable")
    assert plane.etcd.voters == ["m1", "m2", "m3"]


def test_a_running_master_is_not_changed_while_the_api_is_down(plane: FakeControlPlane) -> None:
    plane.fakes.kube.down = "connection refused"
    for dead in ((), ("--dead",)):
        assert run_json("remove-master", "m1", "--allow-even", "--yes", *dead)["exit_code"] != 0
        assert plane.etcd.voters == ["m1", "m2", "m3"]


def test_a_master_that_answers_is_not_dead(plane: FakeControlPlane) -> None:
    refused = run_json("remove-master", "m3", "--dead", "--allow-even", "--yes")
    assert refused["exit_code"] == 4
    assert "m3 is not dead: SSH answers there" in refused["error"]["message"]
    assert plane.events == []


def test_without_quorum_the_hint_explains_the_restore(plane: FakeControlPlane) -> None:
    power_off(plane, "m2", "m3")
    refused = run_json("remove-master", "m2", "m3", "--dead", "--yes")
    assert refused["exit_code"] == 5
    assert "0 of 3 voting members are healthy, quorum is 2: no quorum" in refused["error"]["message"]
    assert "scaler restore" in refused["error"]["hint"]


def test_no_quorum_is_awaited_if_most_members_are_named_as_dead(plane: FakeControlPlane) -> None:
    power_off(plane, "m2", "m3")
    began = plane.fakes.clock.monotonic()
    assert run_json("remove-master", "m2", "m3", "--dead", "--yes")["exit_code"] == 5
    assert plane.fakes.clock.monotonic() - began < 10


def test_two_of_five_dead_leave_together(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = opened(FakeControlPlane(tmp_path, masters=5), monkeypatch, tmp_path)
    power_off(plane, "m4", "m5")
    removed("remove-master", "m4", "m5", "--dead")
    assert plane.etcd.voters == ["m1", "m2", "m3"]
    assert plane.groups()["masters"] == ["m1", "m2", "m3"]


def test_a_foreign_member_is_named(plane: FakeControlPlane) -> None:
    plane.etcd.all.append(FakeMember(9, "https://10.9.9.9:2380", "stranger"))
    refused = run_json("remove-master", "m1", "--allow-even", "--yes")
    assert refused["exit_code"] == 4
    assert "etcd's voters: stranger is not in the inventory" in refused["error"]["message"]


def test_the_holder_of_the_vip_leaves_and_another_has_it(balancing_masters: FakeControlPlane) -> None:
    removed("remove-master", "m1", "--allow-even")
    assert balancing_masters.holder == "m2"
    assert KEEPALIVED not in balancing_masters.machines["m1"].units
    assert balancing_masters.groups()["loadbalancers"] == ["m2", "m3"]
    assert set(balancing_masters.balancers) == {"m2", "m3"}
    assert balancing_masters.outages == []


HANDOVER = ("hold", "send", "let", "stop Keepalived")


def test_a_lost_master_that_was_a_load_balancer_is_never_queried(balancing_masters: FakeControlPlane) -> None:
    power_off(balancing_masters, "m1")
    balancing_masters.holder = "m2"
    removed("remove-master", "m1", "--dead", "--allow-even")
    assert balancing_masters.groups()["masters"] == balancing_masters.groups()["loadbalancers"] == ["m2", "m3"]
    assert balancing_masters.lists() == {"m2": ["10.0.0.2", "10.0.0.3"], "m3": ["10.0.0.2", "10.0.0.3"]}


def test_connections_outlive_the_vips_move_until_the_host_is_reset(balancing_masters: FakeControlPlane) -> None:
    removed("remove-master", "m1", "--allow-even")
    events = [event for event in balancing_masters.events if event.startswith(HANDOVER)]
    assert (events[0], set(events[1:3]), events[3]) == ("hold m1", {"send on m2", "send on m3"}, "stop Keepalived m1")
    assert set(events[4:]) == {"let go m1", "send nothing on m2", "send nothing on m3"}
    assert balancing_masters.events.index("front removed m1") < balancing_masters.events.index("let go m1")


def test_the_vip_moves_with_a_warning_if_connections_cannot_be_kept(balancing_masters: FakeControlPlane) -> None:
    balancing_masters.no_handover = 1
    data = removed("remove-master", "m1", "--allow-even")
    assert balancing_masters.holder == "m2"
    assert "connections through m1 may break when the VIP moves: m1: no TEE target" in data["warnings"][0]
    assert "packets for the VIP may still be forwarded: m1: no TEE target" in data["later"]["m1"]


def test_where_the_vip_does_not_move_nothing_else_is_begun(balancing_masters: FakeControlPlane) -> None:
    balancing_masters.vip_moves = False
    refused = run_json("remove-master", "m1", "--allow-even", "--yes")
    assert refused["exit_code"] == 9
    assert "the VIP 10.0.0.100 did not move from m1: m1 still has it" in refused["data"]["failed"]["m1"]
    assert [event for event in balancing_masters.events if event.startswith("put")] == []
    assert balancing_masters.etcd.voters == ["m1", "m2", "m3"]


def test_a_lease_that_stays_is_deleted(plane: FakeControlPlane) -> None:
    plane.keeps_lease.add("m1")
    delete = plane.etcd.delete

    def deleted(key: str) -> None:
        delete(key)
        plane._endpoints()

    plane.etcd.delete = deleted  # type: ignore[method-assign]
    removed("remove-master", "m1", "--allow-even")
    assert plane.etcd.deleted == ["/registry/masterleases/10.0.0.1"]


def test_after_a_lost_response_the_member_list_decides(plane: FakeControlPlane) -> None:
    plane.etcd.led_by = "m2"
    plane.etcd.lost_answers = 1
    removed("remove-master", "m1", "--allow-even")
    assert plane.etcd.voters == ["m2", "m3"]


@pytest.mark.long
def test_a_removed_member_is_not_rolled_back_although_the_response_was_lost(plane: FakeControlPlane) -> None:
    def out() -> None:
        if plane.etcd.voters == ["m2", "m3", "m4"]:
            plane.etcd.deaf = 1000

    plane.etcd.changed.append(out)
    ended = run_json("replace-master", "m1", "m4", "--yes")
    assert ended["exit_code"] != 0
    assert "m1" in ended["data"]["left"], ended
    assert APISERVER not in plane.machines["m1"].units
    plane.etcd.deaf = 0
    assert invoke_cli("runs", "resume", "--yes").exit_code == 0
    assert plane.groups()["masters"] == ["m2", "m3", "m4"]


def test_a_lost_member_that_is_healthy_again_stays(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    power_off(plane, "m1")
    snapshot = SnapshotSaved.apply

    def comes_back(step: SnapshotSaved, context: StepContext, hosts: Sequence[Host]) -> Failures:
        plane.etcd.start("m1", "10.0.0.1")
        return snapshot(step, context, hosts)

    monkeypatch.setattr(SnapshotSaved, "apply", comes_back)
    ended = run_json("remove-master", "m1", "--dead", "--allow-even", "--yes")
    assert ended["exit_code"] == 9
    assert "m1 is not lost: its etcd member is healthy again" in ended["error"]["message"]
    assert plane.etcd.voters == ["m1", "m2", "m3"]


def test_a_master_whose_member_was_removed_by_hand_is_drained_too(plane: FakeControlPlane) -> None:
    plane.etcd.remove(plane.etcd.all[0].listed)
    plan = run_json("remove-master", "m1", "--allow-even", "--plan")["data"]["plan"]
    steps = [spec["step"] for spec in plan["steps"]]
    assert steps.index("nodes_drained") < steps.index("kubelet_stopped")


def test_a_master_whose_member_was_removed_by_hand_is_never_rolled_back(plane: FakeControlPlane) -> None:
    plane.etcd.remove(plane.etcd.all[0].listed)
    plane.fakes.kube.add_pod("db-0", "m1", "StatefulSet/db", labels={"app": "db"})
    budget = {"selector": {"matchLabels": {"app": "db"}}, "minAvailable": 1}
    plane.fakes.kube.add("PodDisruptionBudget", "db", "default", spec=budget)
    ended = run_json("remove-master", "m1", "--allow-even", "--yes", "--timeout", "5s")
    assert (ended["exit_code"], list(ended["data"]["left"])) == (9, ["m1"]), ended
    assert [set(b.servers) for b in plane.balancers.values()] == [{"m2", "m3"}] * 2


@pytest.mark.long
def test_a_replacement_whose_old_master_did_not_leave_is_finished_by_the_same_command(plane: FakeControlPlane) -> None:
    plane.fakes.kube.add_pod("db-0", "m1", "StatefulSet/db", labels={"app": "db"})
    budget = {"selector": {"matchLabels": {"app": "db"}}, "minAvailable": 1}
    plane.fakes.kube.add("PodDisruptionBudget", "db", "default", spec=budget)
    assert run_json("replace-master", "m1", "m4", "--yes", "--timeout", "5s")["exit_code"] != 0
    assert plane.etcd.voters == ["m1", "m2", "m3", "m4"]
    plane.fakes.kube.objects.pop(("PodDisruptionBudget", "default", "db"))
    removed("replace-master", "m1", "m4")
    assert plane.groups()["masters"] == ["m2", "m3", "m4"]


def test_a_run_that_ended_after_the_removal_is_finished(plane: FakeControlPlane) -> None:
    plane.fakes.playbooks.fails["master_remove.yml", "m1"] = "disk full"
    failed = run_json("remove-master", "m1", "--allow-even", "--yes")
    assert failed["exit_code"] == 9
    assert plane.etcd.voters == ["m2", "m3"]
    plane.fakes.playbooks.fails.clear()
    removed("remove-master", "m1")
    assert plane.groups()["masters"] == ["m2", "m3"]
    assert APISERVER not in plane.machines["m1"].units


def test_a_member_of_an_etcd_of_its_own_leaves(members: FakeControlPlane) -> None:
    removed("remove-etcd", "e1", "--allow-even")
    assert members.etcd.voters == ["e2", "e3"]
    assert members.etcd.led_by == "e2"
    assert members.lists() == {"m1": ["10.0.0.32", "10.0.0.33"], "m2": ["10.0.0.32", "10.0.0.33"]}
    assert members.groups()["etcd"] == ["e2", "e3"]
    assert members.outages == []


def test_a_dead_member_of_an_etcd_of_its_own_leaves(members: FakeControlPlane) -> None:
    power_off(members, "e1")
    removed("remove-etcd", "e1", "--dead", "--allow-even")
    assert members.etcd.voters == ["e2", "e3"]
    assert members.groups()["etcd"] == ["e2", "e3"]


@pytest.mark.usefixtures("members")
def test_the_last_member_stays() -> None:
    refused = run_json("remove-etcd", "e1", "e2", "e3", "--yes")
    assert refused["exit_code"] == 5
    assert "is the last member of etcd" in refused["error"]["message"]


def test_masters_of_an_etcd_elsewhere_leave_without_a_change_of_etcd(members: FakeControlPlane) -> None:
    removed("remove-master", "m1")
    assert members.etcd.voters == ["e1", "e2", "e3"]
    assert members.groups()["masters"] == ["m2"]
    assert members.outages == []


def test_a_dead_master_is_replaced_by_one_plan(plane: FakeControlPlane) -> None:
    power_off(plane, "m1")
    data = removed("replace-master", "m1", "m4", "--dead")
    assert (data["removed"], data["added"]) == (["m1"], ["m4"])
    assert plane.etcd.voters == ["m2", "m3", "m4"]
    assert plane.groups()["masters"] == ["m2", "m3", "m4"]
    assert plane.etcd.quorate_ever_since


def test_a_running_master_is_replaced_and_there_are_never_fewer(plane: FakeControlPlane) -> None:
    data = removed("replace-master", "m1", "m4")
    assert (data["removed"], data["added"]) == (["m1"], ["m4"])
    assert plane.etcd.voters == ["m2", "m3", "m4"]
    assert min(voters for _, voters in plane.etcd.history if voters) == len(plane.etcd.voters)
    assert all(healthy >= quorum(3) for healthy, _ in plane.etcd.history)
    assert plane.groups()["masters"] == ["m2", "m3", "m4"]
    assert plane.outages == []


@pytest.mark.parametrize("dead", [False, True])
def test_a_replacement_does_not_warn_of_an_even_number_that_does_not_stay(
    plane: FakeControlPlane, *, dead: bool
) -> None:
    if dead:
        power_off(plane, "m1")
    plan = run_json("replace-master", "m1", "m4", *["--dead"] * dead, "--plan")["data"]["plan"]
    assert naming("no more failures than") not in plan["warnings"]
    assert (naming("tolerates no failure") in plan["warnings"]) == dead


def test_the_hint_for_an_even_number_of_masters_names_the_hosts(plane: FakeControlPlane) -> None:
    hint = run_json("add-master", "m4", "--plan")["error"]["hint"]
    assert hint == naming("scaler add-master m4 HOST", "--allow-even")
    assert plane.events == []


def test_a_dead_member_of_an_etcd_of_its_own_leaves_though_the_api_is_down(members: FakeControlPlane) -> None:
    power_off(members, "e1")
    members.fakes.kube.down = "connection refused"
    assert run_json("remove-etcd", "e1", "--dead", "--allow-even", "--yes")["exit_code"] == 9
    assert members.etcd.voters == ["e2", "e3"]
    members.fakes.kube.down = ""
    removed("remove-etcd", "e1", "--dead", "--allow-even")
    assert members.groups()["etcd"] == ["e2", "e3"]


def test_an_existing_master_is_refused_as_a_replacement(plane: FakeControlPlane) -> None:
    refused = run_json("replace-master", "m1", "m2", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (3, "input")
    assert "m2 is a master already" in refused["error"]["message"]
    assert plane.events == []


def test_the_master_whose_address_is_the_api_endpoint_is_not_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plane = opened(FakeControlPlane(tmp_path, masters=3, api_endpoint="10.0.0.1:6443"), monkeypatch, tmp_path)
    refused = run_json("remove-master", "m1", "--allow-even", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (5, "guard")
    assert "api_endpoint 10.0.0.1:6443 is m1's own: the API would be unreachable" in refused["error"]["message"]
    assert plane.events == []
    removed("remove-master", "m2", "--allow-even")
