"""scaler restore, on fake hosts with real data directories."""

from __future__ import annotations

import shutil
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import journals
from scaler.clients.local import process
from scaler.inventory import fenced
from tests.fakes.control_plane import APISERVER, ETCD
from tests.fakes.restore import FIRST_CLUSTER
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, unfinished
from tests.unit.maintenance.restore.commands import ON_MASTERS, assert_serves, hold_lease, run, save, work_left

if TYPE_CHECKING:
    from tests.unit.maintenance.restore.conftest import Build


def test_members_that_have_their_data_are_only_started(build: Build) -> None:
    cluster = build()
    cluster.stop("m2", "m3")
    cluster.stop("m2", unit=APISERVER)
    assert run("restore")["plan"]["restore"]["way"] == "start"
    assert_serves(cluster, ["m1", "m2", "m3"])
    assert (cluster.cluster_id, cluster.old_data("m1"), cluster.fences) == (FIRST_CLUSTER, [], {})


def test_a_start_leaves_a_lost_member_and_one_without_data_to_their_commands(build: Build) -> None:
    cluster = build(masters=5)
    cluster.power_off("m5")
    cluster.stop("m3", "m4")
    shutil.rmtree(cluster.data("m4"))
    later = work_left("--dead-hosts", "m5", code=2)
    assert [each.name for each in cluster.etcd.all if each.runs] == ["m1", "m2", "m3"]
    assert (later["m4"], later["m5"]) == (naming("remove-master m4"), naming("remove-master m5", "--dead"))
    assert (cluster.harm, unfinished()) == ([], [])


@pytest.mark.parametrize("version", ["3.4.13", "3.6.4"])
def test_the_survivor_continues_with_its_writes_at_a_higher_revision(build: Build, version: str) -> None:
    cluster = build(**ON_MASTERS)
    cluster.version = version
    cluster.write("acknowledged")
    cluster.power_off("m1", "m2")
    data = run("restore", "--dead-hosts", "m1,m2")
    assert_serves(cluster, ["m3"])
    assert "acknowledged" in cluster.kube.of("Namespace")
    assert cluster.etcd.revision > 10**9
    assert (data["removed"], data["added"], cluster.old_data("m3")) == (["m1", "m2"], [], [FIRST_CLUSTER])
    assert fenced.read(cluster.context.cluster) == {"10.0.0.1": "m1", "10.0.0.2": "m2"}
    assert (cluster.lb_hosts.vrrp["m3"].priority, cluster.etcd_conf["m3"]) == (254, naming("existing"))
    assert (data["later"]["m1"], data["later"]["etcd"]) == (naming("reinstall"), naming("add-master"))


def test_commit_includes_the_new_list_of_fenced_hosts(build: Build) -> None:
    cluster = build(**ON_MASTERS)
    cluster.power_off("m1", "m2")
    inventory = cluster.context.cluster

    def git(*words: str) -> str:
        identity = ("-c", "user.name=ops", "-c", "user.email=ops@example.com")
        return process.run(["git", *identity, *words], cwd=inventory.directory).out

    git("init")
    git("add", str(inventory.hosts_file))
    git("commit", "-m", "Begin")
    commit = run("restore", "--dead-hosts", "m1,m2", "--commit")["commit"]
    assert set(git("show", "--name-only", "--format=", commit).split()) == {"fenced.txt", inventory.hosts_file.name}


def test_the_survivor_with_the_newest_log_is_the_source(build: Build) -> None:
    cluster = build(masters=5)
    cluster.stop("m1")
    cluster.write("not-on-m1")
    cluster.power_off("m3", "m4", "m5")
    assert run("restore", "--dead-hosts", "m3,m4,m5")["plan"]["restore"]["source"] == "m2"
    assert_serves(cluster, ["m1", "m2"])
    assert "not-on-m1" in cluster.kube.of("Namespace")


def test_an_emptied_first_member_gets_the_data_of_the_others(build: Build) -> None:
    cluster = build()
    cluster.write("shop")
    cluster.stop("m2", "m3")
    cluster.empty("m1")
    assert run("restore")["plan"]["restore"]["source"] == "m2"
    assert_serves(cluster, ["m1", "m2", "m3"])
    assert "shop" in cluster.kube.of("Namespace")


def test_an_external_etcd_continues_from_its_survivor(build: Build) -> None:
    cluster = build(masters=2, etcd=3)
    cluster.power_off("e1", "e3")
    assert run("restore", "--dead-hosts", "e1,e3")["later"]["etcd"] == naming("add-etcd")
    assert_serves(cluster, ["m1", "m2"], ["e2"])


@pytest.mark.parametrize("members", [[], ["e1", "e2", "e3"]])
def test_a_snapshot_returns_deleted_objects_and_the_differences_are_listed(build: Build, members: list[str]) -> None:
    cluster = build(etcd=len(members), workers=2)
    w2 = cluster.kube.objects.pop(("Node", "", "w2"))
    cluster.kube.add_node("w9")
    cluster.write("shop")
    snapshot = save(cluster)
    del cluster.kube.objects["Namespace", "", "shop"], cluster.kube.objects["Node", "", "w9"]
    cluster.kube.objects["Node", "", "w2"] = w2
    cluster.write("newer")
    before, plan = cluster.state(), invoke_cli("restore", "--snapshot", snapshot, "--plan")
    assert (plan.exit_code, cluster.state()) == (0, before)
    assert [plan.stdout] * 2 == [naming("lost", "newer"), naming("return", "shop")]
    data = run("restore", "--snapshot", snapshot)
    later = data["later"]
    assert naming("by hand", "scaler apply") in data["warnings"]
    assert_serves(cluster, ["m1", "m2", "m3"], members)
    assert {"shop", "newer"} & set(cluster.kube.of("Namespace")) == {"shop"}
    old_data = {name: naming("rm -r", path) for name, (path,) in data["measures"]["old_data"].items()}
    assert sorted(old_data) == (members or ["m1", "m2", "m3"])
    assert later == {"w2": naming("add-node w2"), "w9": naming("delete node w9"), **old_data}


def test_a_second_restore_keeps_the_old_data_of_both(build: Build) -> None:
    cluster = build(masters=1)
    snapshot, revisions = save(cluster), []
    for _ in range(2):
        run("restore", "--snapshot", snapshot)
        revisions.append(cluster.etcd.revision)
        cluster.fakes.clock.sleep(60)
    assert (len(set(cluster.old_data("m1"))), revisions[0] < revisions[1]) == (2, True)


@pytest.mark.parametrize("is_running", [True, False])
@pytest.mark.parametrize("seconds", [-3600, 1])
def test_the_revision_stays_above_that_of_the_members_whatever_the_clock_says(
    build: Build, monkeypatch: pytest.MonkeyPatch, seconds: int, *, is_running: bool
) -> None:
    cluster = build(masters=1)
    snapshot, clock = save(cluster), cluster.fakes.clock
    began = clock.now()
    run("restore", "--snapshot", snapshot)
    cluster.etcd.revision += 500_000
    cluster.write("newer")
    served = cluster.etcd.revision
    if not is_running:
        cluster.stop("m1")
    read_time, error = clock.now, began + timedelta(seconds=seconds) - clock.now()
    monkeypatch.setattr(clock, "now", lambda: read_time() + error)
    run("restore", "--snapshot", snapshot)
    assert cluster.etcd.revision > served


@pytest.mark.long
def test_the_revision_rises_when_an_old_snapshot_follows_one_of_restored_data(build: Build) -> None:
    cluster = build(masters=1)
    old = str(cluster.save(cluster.directory / "old.db"))
    run("restore", "--snapshot", old)
    revisions = []
    for snapshot in (save(cluster), old):
        cluster.fakes.clock.sleep(60)
        run("restore", "--snapshot", snapshot)
        revisions.append(cluster.etcd.revision)
    assert revisions[0] < revisions[1]


@pytest.mark.parametrize(
    ("shape", "dead", "masters", "members"),
    [
        ({}, "m1,m2,m3", ["m4"], []),
        (ON_MASTERS, "m1,m2,m3", ["m4"], []),
        ({"masters": 1, "etcd": 1}, "m1,e1", ["m4"], ["e4"]),
        ({"masters": 1, "etcd": 1, "vip": False, "api_endpoint": "10.0.0.1:6443"}, "e1", ["m1"], ["m4"]),
        ({"masters": 1, "etcd": 1}, "m1", ["m4"], ["e1"]),
    ],
)
def test_a_lost_control_plane_is_rebuilt_on_standby(
    build: Build, shape: dict[str, Any], dead: str, masters: list[str], members: list[str]
) -> None:
    cluster = build("m4", "e4", **shape)
    cluster.write("shop")
    snapshot = [] if dead == "m1" else ["--snapshot", save(cluster)]
    cluster.power_off(*dead.split(","))
    data = run("restore", "--dead-hosts", dead, *snapshot)
    assert_serves(cluster, masters, members)
    assert set(data["added"]) == {"m4", "e4"} - set(cluster.groups()["standby"]) == {*masters, *members} - {"m1", "e1"}
    assert "shop" in cluster.kube.of("Namespace")
    assert set(masters) <= set(cluster.kube.of("Node"))
    assert cluster.holder == ("m4" if shape == ON_MASTERS else "lb1")


@pytest.mark.parametrize("program", ["etcd", "etcdutl"])
def test_data_that_fails_its_test_stops_nothing(build: Build, program: str) -> None:
    cluster = build()
    cluster.fails[program], argv = "no space left on device", ("restore", "--snapshot", save(cluster))
    assert run(*argv, code=9)["message"] == naming("m1", "no space left on device")
    assert all(cluster.machines[name].units >= {ETCD, APISERVER} for name in ("m1", "m2", "m3"))
    assert (cluster.cluster_id, cluster.old_data("m1")) == (FIRST_CLUSTER, [])
    cluster.fails.clear()
    run(*argv)
    assert_serves(cluster, ["m1", "m2", "m3"])


def test_a_lost_host_that_returns_before_the_stop_ends_the_run(build: Build) -> None:
    cluster = build()
    cluster.power_off("m2", "m3")
    cluster.heard.append(lambda _: cluster.machines["m2"].units.add(ETCD))
    assert run("restore", "--dead-hosts", "m2,m3", code=9)["message"] == naming("m2", "10.0.0.2")
    assert (cluster.machines["m1"].units >= {ETCD, APISERVER}, cluster.old_data("m1")) == (True, [])


@pytest.mark.long
def test_the_lease_and_the_journals_of_a_snapshot_block_nothing(build: Build) -> None:
    cluster = build("w4", "w5")
    run("add-node", "w4")
    (old,) = journals.list_stored(cluster.kube)
    cluster.fakes.clock.sleep(5)
    hold_lease(cluster)
    snapshot = save(cluster)
    del cluster.kube.objects["Lease", "kube-system", "scaler"]
    run("remove-node", "w4")
    cluster.fakes.clock.sleep(5)
    assert work_left("--snapshot", snapshot) == {}
    assert "w4" not in cluster.kube.of("Node")
    assert old not in journals.list_stored(cluster.kube)
    assert_serves(cluster, ["m1", "m2", "m3"])
    run("add-node", "w5")


@pytest.mark.long
def test_a_new_master_at_a_fenced_address_lifts_that_fence(build: Build) -> None:
    cluster = build("m4")
    cluster.power_off("m2", "m3")
    run("restore", "--dead-hosts", "m2,m3")
    cluster.off.clear()
    cluster.fences["m1"].append("10.0.0.4")
    with fenced.path_of(cluster.context.cluster).open("a") as file:
        file.write("10.0.0.4 former\n")
    run("add-master", "m4", "--allow-even")
    assert cluster.fences == {"m1": ["10.0.0.2", "10.0.0.3"], "m4": ["10.0.0.2", "10.0.0.3"]}
    assert list(fenced.read(cluster.context.cluster).values()) == ["m2", "m3"]
    run("remove-master", "m4")
    assert cluster.fences["m4"] == []


def test_a_restore_that_leaves_the_workers_without_an_endpoint_is_not_done(build: Build) -> None:
    build(balancers=0, vip=False, api_endpoint="10.0.0.1:6443").power_off("m1", "m2")
    assert work_left("--dead-hosts", "m1,m2", code=2)["api_endpoint"] == naming("set-endpoint --address 10.0.0.3:6443")


def test_a_host_on_standby_that_is_off_leaves_nothing_undone(build: Build) -> None:
    cluster = build("w9", masters=1)
    cluster.power_off("w9")
    assert work_left("--snapshot", save(cluster)) == {}


def test_the_lost_hosts_are_not_listed_as_done(build: Build) -> None:
    build().power_off("m2", "m3")
    assert "done: m1 (" in invoke_cli("restore", "--dead-hosts", "m2,m3", "--yes").output


def test_an_inventory_from_before_the_snapshot_is_still_refused(build: Build) -> None:
    cluster = build("w4", "w5")
    hosts_file = cluster.context.cluster.hosts_file
    outdated = hosts_file.read_text()
    run("add-node", "w4")
    cluster.fakes.clock.sleep(5)
    run("restore", "--snapshot", save(cluster))
    hosts_file.write_text(outdated)
    assert run("add-node", "w5", code=3)["message"] == naming("added w4")


@pytest.mark.parametrize("command", ["add-master m4 --allow-even", "add-node m4"])
def test_a_fenced_host_that_runs_with_its_old_data_is_not_added(build: Build, command: str) -> None:
    cluster = build("m4")
    fenced.write(cluster.context.cluster, {"10.0.0.4": "m4"})
    cluster.machines["m4"].units.add(ETCD)
    assert run(*command.split(), code=4)["message"] == naming("m4", "fenced", "old data")
    assert list(fenced.read(cluster.context.cluster)) == ["10.0.0.4"]


def test_selinux_on_a_rebuilt_load_balancer_is_a_warning(build: Build) -> None:
    cluster = build("m4", **ON_MASTERS)
    snapshot = save(cluster)
    cluster.power_off("m1", "m2", "m3")
    cluster.lb_hosts.facts["m4"] = {"selinux": {"confined": ["keepalived"], "ports": {"http_port_t": ["80"]}}}
    data = run("restore", "--dead-hosts", "m1,m2,m3", "--snapshot", snapshot)
    assert naming("m4", "setsebool -P keepalived_connect_any on") in data["plan"]["warnings"]
