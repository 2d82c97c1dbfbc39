"""An upgrade that fails, or is killed, leaves a cluster that works, and a way back."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.fakes.upgrades import UpgradingCluster
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json, unfinished
from tests.unit.cli.upgrades import NEXT, OLD, PATCH, WITH_ETCD, failures, kill_after, printed, upgrade

if TYPE_CHECKING:
    from pathlib import Path

ONLY_ETCD = ("--to", OLD, "--with", "etcd=3.6")


@pytest.fixture
def masters() -> int:
    return 1


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, masters: int) -> UpgradingCluster:
    opened(fake := UpgradingCluster(tmp_path, masters=masters), monkeypatch, tmp_path)
    return fake


@pytest.mark.parametrize("gate", ["CSIInlineVolume", "NetworkPolicyEndPort"])
def test_a_new_minor_gets_no_gate_that_was_deleted_from_the_inventory(cluster: UpgradingCluster, gate: str) -> None:
    texts, unit = cluster.software["m1"].texts, "/etc/systemd/system/kube-scheduler.service"
    texts[unit] = texts[unit].replace("--v=2", f"--feature-gates={gate}=true --v=2")
    assert gate in texts[unit]
    upgrade("--to", NEXT, "--control-plane-only")
    assert gate not in texts[unit]


@pytest.mark.parametrize("masters", [1, 3])
def test_the_last_member_keeps_a_new_minor_although_its_restart_times_out(
    cluster: UpgradingCluster, masters: int
) -> None:
    cluster.timeouts.add(f"m{masters} etcd 3.6.12")
    assert naming(f"m{masters}", "timeout") in upgrade(*ONLY_ETCD)["data"]["warnings"]
    assert cluster.log[masters - 1 :] == [f"m{masters} etcd 3.6.12"]


@pytest.mark.parametrize("masters", [1, 3])
def test_a_last_member_that_exits_after_its_migration_keeps_the_new_binary(
    cluster: UpgradingCluster, masters: int
) -> None:
    last = f"m{masters}"

    def crash() -> None:
        if f"{last} etcd 3.6.12" in cluster.log:
            cluster.acted.remove(crash)
            cluster.stop_member(last)
            cluster.crashes.add(f"{last} etcd 3.6.12")

    cluster.timeouts.add(f"{last} etcd 3.6.12")
    cluster.acted.append(crash)
    assert failures(upgrade(*ONLY_ETCD, code=9)) == {last: naming("keeps its new files")}
    assert cluster.software[last].installed["etcd"] == "3.6.12"
    # Only other members can report the version of the cluster.
    assert (f"{last} etcd 3.5.26" in cluster.log) == (masters == 1)
    cluster.crashes.clear()
    cluster.timeouts.clear()
    upgrade(*ONLY_ETCD)
    assert cluster.running("etcd")[last] == {"3.6.12"}


@pytest.mark.long
def test_retries_keep_the_snapshots_from_before_each_point_of_no_return(cluster: UpgradingCluster) -> None:
    cluster.change_settings(etcd_snapshots=1)
    cluster.crashes.add(f"m1 kube-apiserver {NEXT}")
    for _ in range(4):
        upgrade(*WITH_ETCD, "--control-plane-only", code=9)
    assert [path.exists() for path in cluster.etcd.snapshots] == [True, True, False, True]


@pytest.mark.long
@pytest.mark.parametrize(
    ("masters", "restart", "again"),
    [
        (1, f"m1 kube-apiserver {NEXT}", ("upgrade", *WITH_ETCD)),
        (1, f"m1 kube-apiserver {NEXT}", ("runs", "resume")),
        (1, "m1 etcd 3.6.12", ("runs", "resume")),
        (2, "m1 etcd 3.6.12", ("upgrade", *WITH_ETCD)),
    ],
)
def test_an_upgrade_that_was_killed_while_the_api_is_down_is_continued(
    cluster: UpgradingCluster, restart: str, again: tuple[str, ...]
) -> None:
    cluster.crashes.add(restart)
    kill_after(cluster, restart, *WITH_ETCD)
    plan = " ".join(invoke_cli(*again, "--plan").output.split())
    assert (plan, cluster.log[-1]) == (naming("m1: start", "previous files"), restart)

    ended = run_json(*again, "--yes")
    assert (ended["exit_code"], failures(ended)) == (9, {"m1": naming("has its previous files back")})
    assert cluster.kube.why_not_ready() == ""

    cluster.crashes.clear()
    assert run_json(*again, "--yes")["exit_code"] == 0
    assert (cluster.running("kube-apiserver", "kubelet")["m1"], unfinished()) == ({NEXT}, [])


def test_an_api_that_is_down_for_another_reason_is_not_touched(cluster: UpgradingCluster) -> None:
    cluster._stop(cluster.machines["m1"], "kube-apiserver.service")
    upgrade("--to", NEXT, code=7)
    assert cluster.log == []


@pytest.mark.long
def test_after_an_abandoned_upgrade_the_next_one_finishes_its_hosts(
    cluster: UpgradingCluster,
) -> None:
    kill_after(cluster, f"w1 kubelet {NEXT}", "--to", NEXT)
    (run,) = run_json("status")["data"]["runs"]
    assert run_json("runs", "abandon", run["run"], "--yes")["data"]["later"]["w1"] == naming("uncordon w1")
    upgrade("--to", NEXT)
    assert (cluster.running("kube-proxy")["w1"], cluster.reboots.cordoned()) == ({NEXT}, {"w1"})


@pytest.mark.long
@pytest.mark.usefixtures("cluster")
def test_status_names_the_nodes_that_are_behind_and_the_command_for_them() -> None:
    upgrade("--to", PATCH, "--control-plane-only")
    behind = run_json("status")["data"]["behind"]
    assert behind["nodes"] == dict.fromkeys(("w1", "w2", "w3"), naming(OLD, PATCH))
    assert " ".join(invoke_cli("status").output.split()) == naming("later: w1", "behind", behind["next"])
    upgrade(*behind["next"].partition("scaler upgrade")[2].split())
    assert run_json("status")["data"]["behind"] is None


@pytest.mark.usefixtures("cluster")
def test_the_plan_warns_of_a_host_whose_containerd_skips_a_release() -> None:
    assert printed("--to", OLD, "--with", "containerd=2.1") == naming("no upgrade from 1.7 to 2.1")


@pytest.mark.parametrize(("crashes", "action"), [(False, "verify"), (True, "install and restart")])
def test_a_resumed_plan_announces_no_restart_of_a_component_that_runs_its_new_version(
    cluster: UpgradingCluster, *, crashes: bool, action: str
) -> None:
    restart = f"w1 kubelet {PATCH}"
    if crashes:
        cluster.crashes.add(restart)
    kill_after(cluster, restart, "--to", PATCH)
    plan = printed("--to", PATCH)
    assert f"{action} kubelet" in plan
    assert ("w1: verify" in plan) is not crashes
