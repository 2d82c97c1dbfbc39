"""Orders of commands that went wrong in a life, reduced to what matters."""

from __future__ import annotations

import pytest

from tests.life.controller import Moment
from tests.life.life import Life, living
from tests.messages import naming


@pytest.mark.long
def test_an_interrupted_restore_does_not_revive_the_run_that_took_its_snapshot() -> None:
    with living("one master") as life:
        life.run("add-master m2 --allow-even")
        life.change_controller()
        restore = f"restore --snapshot {life.words()['snapshot'][0]}"
        life.kill(restore, Moment("api_servers_started", 99))
        life.wait()
        assert life.run(restore).code == 0
        assert life.status().data["runs"] == []


def test_status_names_the_removal_of_a_lost_worker_after_a_rollback() -> None:
    with living("one master") as life:
        life.power_off("w1")
        life.kill("remove-node w1 --dead", Moment("kubelet_stopped", 0))
        life.wait()
        (run,) = life.status().data["runs"]
        life.recover(life.run(f"runs rollback {run['run']}"))
        assert "w1" not in life.words()["worker"]


@pytest.mark.long
def test_a_missing_node_and_an_abandoned_removal_do_not_block_each_other() -> None:
    with living() as life:
        life.kill("remove-master m3 --allow-even", Moment("nodes_deleted", 1))
        life.give_up()
        life.delete_node("m2")
        life.recover()
        assert life.words()["master"] == ["m1", "m2"]


@pytest.mark.long
def test_a_resume_that_is_repeated_finishes_the_killed_resume() -> None:
    with living("one master") as life:
        life.kill("remove-node w1", Moment("nodes_drained", 0))
        (first,) = life.controller.plans
        life.wait()
        life.kill(f"runs resume {first}", Moment("nodes_drained", 0))
        life.wait()
        resumed = life.run(f"runs resume {first}")
        assert (resumed.code, resumed.data["removed"]) == (0, ["w1"])
        assert life.run("runs list --unfinished").data["runs"] == []


@pytest.mark.parametrize(
    ("edit", "balancers"), [("lb3=loadbalancers", ["lb1", "lb2", "lb3"]), ("lb1=standby", ["lb2"])]
)
def test_status_names_apply_for_a_load_balancer_whose_round_never_began(edit: str, balancers: list[str]) -> None:
    with living("one master") as life:
        life.editor.edit(edit)
        life.recover()
        assert sorted(life.cluster.balancers) == balancers


def test_status_names_apply_for_a_member_that_is_listed_to_join() -> None:
    with living("two masters and three etcd hosts") as life:
        life.editor.edit("e4=etcd")
        advice = [problem["next"] for problem in life.status().data["problems"] if "voters" in problem["message"]]
        assert "scaler apply" in advice[0]


@pytest.mark.long
@pytest.mark.parametrize("service", ["etcd", "kube-apiserver"])
def test_a_restore_starts_a_service_that_a_killed_apply_has_broken(service: str) -> None:
    with living("one master") as life:
        snapshot = life.run("snapshot").data["snapshot"]
        life.editor.edit(f"{service}=broken")
        life.kill_when_a_service_fails("apply")
        assert not life.cluster.serves
        life.wait()
        restored = life.run(f"restore --snapshot {snapshot}")
        assert restored.code == 0
        life.recover(restored)


def test_the_judge_finds_an_apply_that_restarts_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scaler.session.units.control.restart", lambda *_: "")
    with living("one master") as life:
        life.editor.edit("etcd=new")
        with pytest.raises(AssertionError, match="etcd on m1 runs without snapshot-count"):
            life.run("apply")


def test_a_worker_that_waits_for_its_removal_follows_the_endpoint() -> None:
    with living("one master") as life:
        life.editor.edit("w1=standby")
        assert life.run("set-endpoint --address 10.0.0.1:6443").code == 0
        assert life.cluster.servers("w1") == {"10.0.0.1:6443"}


@pytest.mark.long
def test_a_host_that_apply_must_refuse_does_not_block_the_other_edits() -> None:
    with living("one master") as life:
        life.recover(life.run("set-endpoint --address 10.0.0.1:6443"))
        life.editor.edit("lb3=loadbalancers", "w4=workers")
        life.recover(life.run("apply"))
        assert "lb3" in life.words()["spare_balancer"]
        assert "w4" in life.words()["worker"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("edits", "line"), [([], "replace-master m3 m4"), (["m4=masters", "m3=standby"], "apply --prune")]
)
def test_a_replacement_does_not_advise_a_restart_on_the_master_that_it_removed(edits: list[str], line: str) -> None:
    with living() as life:
        life.recover(life.run("set-endpoint --address 10.0.0.1:6443"))
        life.editor.edit(*edits)
        later = life.run(line).later
        assert "systemctl restart" in later["m1"]
        assert "m3" not in later


@pytest.mark.long
def test_apply_replaces_a_master_whose_node_was_deleted() -> None:
    with living() as life:
        life.delete_node("m3")
        life.editor.edit("m4=masters", "m3=standby")
        assert life.run("apply --prune").code == 0
        assert life.status().code == 0


@pytest.mark.long
def test_a_resumed_apply_fails_for_the_hosts_that_it_leaves_out() -> None:
    with living("one master") as life:
        life.editor.edit("etcd=new", "kubelet=new")
        life.kill("apply", Moment("member_configured", 0))
        (run,) = life.controller.plans
        life.delete_node("w1")
        life.power_off("w2")
        life.wait()
        resumed = life.run(f"runs resume {run}")
        assert resumed.code == 2
        assert sorted(resumed.data["skipped"]) == ["w1", "w2"]
        assert "scaler apply" in resumed.error["hint"]
        life.bring_back("w2")
        assert life.run("apply").code == 0


@pytest.mark.long
def test_apply_adds_a_master_after_an_upgrade_that_brought_a_new_flag() -> None:
    with living("one master") as life:
        assert life.run("upgrade --to 1.27.4").code == 0
        life.editor.edit("m2=masters")
        assert life.run("apply --allow-even").code == 0


@pytest.mark.long
def test_an_upgrade_does_not_leave_out_a_master_that_is_half_added() -> None:
    with living("one master") as life:
        life.kill("add-master m2 --allow-even", Moment("etcd_lists_rolled", 0))
        life.wait()
        refused = life.run("upgrade --to 1.27.4")
        assert refused.code == 4
        assert "has not finished adding m2" in refused.error["message"]
        life.recover(refused)
        assert life.run("upgrade --to 1.27.4").code == 0
        assert life.cluster.running("kube-apiserver") == {"m1": {"1.27.4"}, "m2": {"1.27.4"}}


@pytest.mark.long
def test_apply_updates_a_load_balancer_on_standby_that_has_missed_a_change() -> None:
    with living("two masters and three etcd hosts") as life:
        life.editor.edit("lb2=standby")
        life.run("remove-master m1 --allow-even")
        life.editor.edit("e2=standby")
        assert life.run("apply --prune --allow-even").data["removed"] == ["e2", "lb2"]


@pytest.mark.long
def test_an_edit_that_looks_outdated_is_applied_after_a_review() -> None:
    with living() as life:
        life.run("remove-master m2 --allow-even")
        life.change_controller()
        life.editor.edit("m2=masters", "m3=standby")
        refused = life.run("apply --prune")
        assert "removed m2" in refused.error["message"]
        life.recover(refused)
        assert life.words()["master"] == ["m1", "m2"]


def fail_to_renew_m1(life: Life) -> None:
    """Renew while the workers are off, so that only the broken kubelet of m1 could run the pod that verifies it."""
    workers = life.words()["worker"]
    for name in workers:
        life.power_off(name)
    life.wait()
    failed = life.run("certs renew m1 --all")
    assert (failed.code, failed.error["message"]) == (9, naming("no node can run a pod", "m1"))
    for name in workers:
        life.bring_back(name)


@pytest.mark.long
def test_a_kubelet_that_was_down_before_does_not_fail_a_renewal() -> None:
    with living("one master") as life:
        life.editor.edit("kubelet=broken")
        life.kill_when_a_service_fails("apply")
        life.wait()
        renewed = life.run("certs renew m1 --all")
        assert (renewed.code, renewed.later["m1"]) == (0, naming("kubelet", "journalctl"))


@pytest.mark.long
@pytest.mark.parametrize("is_abandoned", [False, True])
def test_apply_repairs_the_kubelet_that_it_broke_although_a_renewal_has_failed_on_it(*, is_abandoned: bool) -> None:
    with living("one master") as life:
        life.editor.edit("kubelet=broken")
        life.kill_when_a_service_fails("apply")
        life.wait()
        if is_abandoned:
            life.give_up()
        fail_to_renew_m1(life)
        life.editor.correct()
        life.editor.edit("etcd=new")
        etcd_settings = life.cluster.service_settings.on_disk("m1", "etcd")
        applied = life.run("apply")
        assert "900Ti" not in life.cluster.service_settings.on_disk("m1", "kubelet")
        # Any other change waits for the renewal.
        assert life.cluster.service_settings.on_disk("m1", "etcd") == etcd_settings
        assert "(certs renew) has not finished" in applied.data["skipped"]["m1"]
        life.recover(applied)


@pytest.mark.long
def test_apply_repairs_the_kubelet_that_it_broke_although_a_reboot_has_failed_on_it() -> None:
    with living() as life:
        life.editor.edit("kubelet=broken")
        life.kill_when_a_service_fails("apply")
        life.give_up()
        assert life.run("reboot m1").code == 9
        life.editor.correct()
        applied = life.run("apply")
        assert "900Ti" not in life.cluster.service_settings.on_disk("m1", "kubelet")
        assert "(reboot) has not finished" in applied.data["skipped"]["m1"]
        assert "m1" in life.cluster.reboots.cordoned()
        life.recover(applied)


def test_apply_names_the_removal_of_a_host_that_dies_before_its_round() -> None:
    with living("one master") as life:
        life.editor.edit("etcd=new", "w1=standby")
        failed = life.lose_host_during("apply --prune", Moment("member_configured", 0), "w1")
        assert "scaler remove-node w1 --dead" in failed.error["hint"]


@pytest.mark.long
def test_a_run_that_was_given_up_stays_so_after_a_later_run_on_its_host_has_ended() -> None:
    with living("one master") as life:
        life.editor.edit("kubelet=broken")
        life.kill_when_a_service_fails("apply")
        life.wait()
        fail_to_renew_m1(life)
        assert [result.code for result in life.give_up()] == [0, 0]
        assert life.run("runs list --unfinished").data["runs"] == []


def test_init_leaves_the_deleted_node_of_its_master_to_add_master() -> None:
    with living("one master") as life:
        life.delete_node("m1")
        refused = life.run("init")
        assert (refused.code, refused.error["hint"]) == (4, naming("scaler add-master m1"))
        life.recover(refused)


@pytest.mark.parametrize("is_off", [False, True])
def test_an_apply_is_not_abandoned_while_its_learner_is_in_etcd(is_off):
    with living("one master") as life:
        life.editor.edit("m2=masters")
        life.kill("apply --allow-even", Moment("learner_added", 1))
        life.wait()
        if is_off:
            life.power_off("m2")
        (run,) = life.status().data["runs"]
        refused = life.run(f"runs abandon {run['run']}")
        assert (refused.code, refused.error["message"]) == (5, naming("m2", "learner"))
        life.run(f"runs rollback {run['run']}")
        assert [member.learner for member in life.cluster.etcd.members()] == [False]


def test_a_worker_that_is_only_listed_on_standby_becomes_no_member_of_etcd() -> None:
    with living("two masters and three etcd hosts") as life:
        life.run("add-node e4")
        life.editor.edit("e4=standby")
        refused = life.run("add-etcd e4 --allow-even")
        assert (refused.code, refused.error["hint"]) == (4, naming("scaler remove-node e4"))
        life.run("remove-node e4")
        assert life.run("add-etcd e4 --allow-even").code == 0
