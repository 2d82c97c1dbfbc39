from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients import kube
from scaler.clients.kube import resources
from scaler.clients.ssh import HostKeyError, LoginError
from scaler.errors import InputError, PreflightError, UnreachableError
from scaler.install.workers import TemplateWorkers
from scaler.model.drain import Drain
from scaler.model.plans.plan import NodeEntries, RecordedIdentity
from scaler.model.plans.pods import Fate
from scaler.workers.remove.planning import choose, prepare
from tests.fakes import context
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, session
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.plans.plan import Plan

EACH = (
    "traffic_stopped",
    "nodes_drained",
    "daemon_pods_ended",
    "kubelet_stopped",
    "nodes_deleted",
    "hosts_wiped",
    "inventory_pruned",
)
WORKERS = context.hosts("n1", "n2", "w1")


@pytest.fixture
def live(tmp_path: Path) -> FakeSession:
    live = session(tmp_path, WORKERS, workers=WORKERS, standby=(context.host("s1", 50),))
    live.fakes.kube.delete(resources.NODES, ["w1"])
    inhabit(live.fakes, tmp_path, "n1", "n2", "w1")
    live.cluster = live.fakes.context.cluster
    return live


def prepared(live: FakeSession, *names: str, drain: Drain | None = None, dead: bool = False, at_once: int = 1) -> Plan:
    return prepare(live, names, drain=drain or Drain(), max_unavailable=at_once, dead=dead, progress=lambda _: None)


def off(live: FakeSession, name: str) -> None:
    live.fakes.ssh.machines[name].unreachable = True
    live.fakes.kube.of("Node")[name]["status"]["conditions"][0]["status"] = "Unknown"


def test_all_nodes_are_cordoned_first_and_then_drained_one_after_the_other(live: FakeSession) -> None:
    plan = prepared(live, "n2", "n1")
    assert [(spec.step, spec.hosts) for spec in plan.steps] == [
        ("nodes_cordoned", ("n2", "n1")),
        *((step, ("n2",)) for step in EACH),
        *((step, ("n1",)) for step in EACH),
    ]
    assert (plan.removes_from, plan.on_failure) == ("workers", "isolate")


def test_max_unavailable_nodes_are_drained_at_once(live: FakeSession) -> None:
    plan = prepared(live, "n1", "n2", "w1", at_once=2)
    assert [spec.hosts for spec in plan.steps if spec.step == "nodes_drained"] == [("n1", "n2"), ("w1",)]


def test_the_plan_records_the_ids_of_each_node_and_machine(live: FakeSession) -> None:
    uid = live.fakes.kube.of("Node")["n1"]["metadata"]["uid"]
    assert prepared(live, "n1").identities == {"n1": RecordedIdentity(uid=uid, machine_id="machine-n1")}


def test_a_host_on_standby_counts_as_removed(live: FakeSession) -> None:
    plan = prepared(live, "s1")
    assert (plan.empty, plan.present) == (True, ("s1",))


def test_the_removal_of_a_worker_without_a_node_is_finished(live: FakeSession) -> None:
    live.fakes.kube.delete(resources.NODES, ["n1"])
    plan = prepared(live, "n1")
    assert [host.name for host in plan.hosts] == ["n1"]
    assert plan.identities["n1"] == RecordedIdentity(machine_id="machine-n1")


@pytest.mark.parametrize(
    ("names", "output", "hint"),
    [
        (["m1"], "m1 is a master", "scaler remove-master m1"),
        (["n1", "n1"], "n1 is given twice", ""),
        (["$(touch canary)"], "is not the name of a node", ""),
        (["../n1"], "is not the name of a node", ""),
        (["x1"], "x1 is a node of the cluster, but not in", "--dead"),
    ],
)
def test_a_wrong_name_is_refused(live: FakeSession, names: list[str], output: str, hint: str) -> None:
    live.fakes.kube.add_node("x1")
    with pytest.raises(InputError) as refused:
        prepared(live, *names)
    assert output in refused.value.message
    assert hint in refused.value.hint


def test_a_node_with_a_masters_role_is_a_master_whatever_the_inventory_says(live: FakeSession) -> None:
    live.fakes.kube.add_node("n8", labels={"node-role.kubernetes.io/master": ""})
    with pytest.raises(InputError, match=r"n8 .*master"):
        prepared(live, "n8")


def test_a_member_of_etcd_is_refused(live: FakeSession, tmp_path: Path) -> None:
    cluster = context.cluster(tmp_path, etcd=(context.host("e1", 60),))
    with pytest.raises(InputError, match=r"e1 .*etcd"):
        choose(cluster, kube.inspect(live.kube), ["e1"], dead=False)


def test_an_unreachable_host_is_refused_with_the_next_step(live: FakeSession) -> None:
    off(live, "n1")
    with pytest.raises(PreflightError, match="n1 cannot be reached") as refused:
        prepared(live, "n1")
    assert "--dead" in refused.value.hint


def test_an_unreachable_host_with_a_ready_node_may_just_have_been_powered_off(live: FakeSession) -> None:
    live.fakes.ssh.machines["n1"].unreachable = True
    with pytest.raises(PreflightError) as refused:
        prepared(live, "n1")
    assert refused.value.hint.startswith("the cluster still reports n1 as healthy")


def test_another_machine_than_the_nodes_is_refused(live: FakeSession) -> None:
    live.fakes.ssh.machines["n1"].files["/etc/machine-id"] = "another\n"
    with pytest.raises(PreflightError, match=r"machine-id another.* machine-n1"):
        prepared(live, "n1")


def test_another_clusters_host_is_refused(live: FakeSession) -> None:
    claim = {"claim": {"cluster": "other", "node": "x"}}
    live.fakes.ssh.machines["n1"].files["/var/lib/scaler/worker.json"] = json.dumps(claim)
    with pytest.raises(PreflightError, match=r"n1: .*node x .*cluster other"):
        prepared(live, "n1")


def test_the_same_machine_at_another_address_is_removed(live: FakeSession) -> None:
    live.fakes.kube.of("Node")["n1"]["status"]["addresses"][0]["address"] = "10.0.0.99"
    assert naming("n1", "10.0.0.11", "10.0.0.99", "same machine") in prepared(live, "n1").warnings


def test_a_host_without_a_node_is_not_reset_if_another_node_has_its_address_now(live: FakeSession) -> None:
    live.fakes.kube.delete(resources.NODES, ["n1"])
    live.fakes.kube.add_node("x1", address="10.0.0.11")
    live.fakes.ssh.machines["n1"].files = {"/etc/machine-id": "machine-x1", "/var/lib/kubelet/config.yaml": ""}
    with pytest.raises(PreflightError, match=r"n1: .*node x1"):
        prepared(live, "n1")
    assert prepared(live, "n1", dead=True).dead == ("n1",)


def test_a_clone_at_another_address_than_the_nodes_is_refused(live: FakeSession) -> None:
    nodes = live.fakes.kube.of("Node")
    nodes["n1"]["status"]["addresses"][0]["address"] = "10.0.0.99"
    nodes["n2"]["status"]["nodeInfo"]["machineID"] = "machine-n1"
    del live.fakes.ssh.machines["n1"].files["/var/lib/scaler/worker.json"]
    with pytest.raises(PreflightError, match=r"10\.0\.0\.11.* 10\.0\.0\.99"):
        prepared(live, "n1")


@pytest.mark.parametrize(
    ("owner", "more", "option"),
    [
        ("", {}, "--force"),
        ("ReplicaSet/web", {"volumes": [{"name": "cache", "emptyDir": {}}]}, "--allow-emptydir-loss"),
    ],
)
def test_a_pod_that_loses_something_is_named_with_the_option_it_needs(
    live: FakeSession, owner: str, more: dict[str, Any], option: str
) -> None:
    live.fakes.kube.add_pod("x", "n1", owner, **more)
    with pytest.raises(PreflightError, match="default/x") as refused:
        prepared(live, "n1")
    assert [word.rstrip(";") for word in refused.value.hint.split() if word.startswith("--")] == [option]


def test_a_daemonsets_pod_is_refused_only_without_ignore_daemonsets(live: FakeSession) -> None:
    live.fakes.kube.add_pod("x", "n1", "DaemonSet/net")
    (pod,) = prepared(live, "n1").pods
    assert pod.fate is Fate.daemon
    with pytest.raises(PreflightError, match="default/x"):
        prepared(live, "n1", drain=Drain(ignore_daemonsets=False))


def test_pods_of_nodes_that_stay_need_no_option(live: FakeSession) -> None:
    live.fakes.kube.add_pod("x", "n2")
    assert prepared(live, "n1").pods == ()


def test_the_last_node_that_takes_pods_is_warned_of(live: FakeSession) -> None:
    live.fakes.kube.of("Node")["m1"]["spec"]["taints"] = [{"key": "x", "effect": "NoSchedule"}]
    assert prepared(live, "n1", "n2").warnings == ()
    (warning,) = prepared(live, "n1", "n2", "w1").warnings
    assert "no node is left that takes pods" in str(warning)


def test_pods_that_tolerate_the_taint_of_the_last_node_are_not_called_pending(live: FakeSession) -> None:
    live.fakes.kube.of("Node")["m1"]["spec"]["taints"] = [{"key": "x", "effect": "NoSchedule"}]
    (warning,) = prepared(live, "n1", "n2", "w1").warnings
    assert warning.message == naming("without tolerations")
    assert "evicted pods" not in warning.message


@pytest.mark.parametrize("entries", [NodeEntries(routes_on=("m1", "n2", "w1")), NodeEntries(names_on=("n2", "w1"))])
def test_the_plan_names_a_host_that_is_off_and_would_keep_its_entries(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch, entries: NodeEntries
) -> None:
    monkeypatch.setattr(TemplateWorkers, "entries_to_remove", lambda *_: entries)
    assert prepared(live, "n1").warnings == ()
    live.fakes.ssh.machines["n2"].unreachable = True
    (warning,) = prepared(live, "n1").warnings
    assert (warning.subject, warning.is_impact) == ("n2", True)
    assert warning.message == naming("route", "n1", "SSH")


def test_a_host_is_lost_if_it_is_unreachable_and_its_node_is_not_ready(live: FakeSession) -> None:
    off(live, "n1")
    live.fakes.kube.add_pod("bare", "n1")
    plan = prepared(live, "n1", dead=True)
    assert (plan.dead, plan.reachable(plan.hosts)) == (("n1",), [])
    assert [pod.name for pod in plan.pods] == ["bare"]
    assert any("run twice" in str(warning) for warning in plan.warnings)


def test_the_removal_of_a_lost_host_without_a_node_is_finished(live: FakeSession) -> None:
    off(live, "n1")
    live.fakes.kube.delete(resources.NODES, ["n1"])
    assert prepared(live, "n1", dead=True).dead == ("n1",)


def test_a_lost_node_outside_the_inventory_is_removed(live: FakeSession) -> None:
    live.fakes.kube.add_node("x1", ready=False, address="10.0.0.77")
    silent: Any = lambda *_, **__: _raise(UnreachableError("x1: no answer"))  # noqa: E731
    live.ssh.run = silent  # type: ignore[method-assign]
    assert [host.address for host in prepared(live, "x1", dead=True).hosts] == ["10.0.0.77"]


def test_a_host_that_answers_is_not_dead(live: FakeSession) -> None:
    live.fakes.kube.of("Node")["n1"]["status"]["conditions"][0]["status"] = "Unknown"
    with pytest.raises(PreflightError, match=r"n1 .*SSH answers"):
        prepared(live, "n1", dead=True)


@pytest.mark.parametrize("no", [HostKeyError("the key changed"), LoginError("not accepted")])
def test_a_host_that_refuses_the_login_is_not_dead(live: FakeSession, no: UnreachableError) -> None:
    off(live, "n1")
    live.ssh.run = lambda *_, **__: _raise(no)  # type: ignore[method-assign, assignment]
    with pytest.raises(PreflightError, match="SSH answers"):
        prepared(live, "n1", dead=True)


def test_a_host_whose_node_is_ready_is_not_dead(live: FakeSession) -> None:
    live.fakes.ssh.machines["n1"].unreachable = True
    with pytest.raises(PreflightError, match="its node is Ready"):
        prepared(live, "n1", dead=True)


def test_only_a_running_host_without_another_role_goes_on_standby(live: FakeSession) -> None:
    def wanted(*, dead: bool = False) -> Plan:
        return prepare(
            live, ["n1"], drain=Drain(), max_unavailable=1, dead=dead, to_standby=True, progress=lambda _: None
        )

    assert wanted().to_standby is True
    with pytest.raises(InputError, match=r"--keep-binaries .*running"):
        wanted(dead=True)
    live.cluster = live.cluster.model_copy(update={"loadbalancers": (WORKERS[0],)})
    with pytest.raises(InputError, match=r"n1 .*loadbalancers"):
        wanted()


def _raise(error: Exception) -> None:
    raise error
