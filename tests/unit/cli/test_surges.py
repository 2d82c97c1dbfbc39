"""Commands keep a Ready pod of each Deployment, and leave no pod released from it."""

from __future__ import annotations

import math

import pytest

from tests.fakes.controllers import before
from tests.fakes.deployments import MASTERS
from tests.messages import naming
from tests.unit.cli.applying import change_settings
from tests.unit.cli.deployment_site import Site

pytestmark = pytest.mark.system

RECREATE = {"type": "Recreate"}


@pytest.fixture
def site(tmp_path, monkeypatch):
    return Site(tmp_path, monkeypatch)


@pytest.mark.parametrize("line", ["remove-node w1", "reboot w1", "upgrade --to 1.27.4"])
def test_each_deployment_keeps_a_ready_pod(site, line):
    site.apps.add("web", "w1")
    site.apps.add("pair", "w1", "w1")
    assert site.plan(line)["warnings"].count(naming("no Ready pod")) == 0
    site.run(line)
    assert (site.apps.lowest, site.released(), site.marked_nodes()) == ({"web": 1, "pair": 1}, [], set())


def test_different_workloads_move_in_parallel_and_each_turn_has_the_whole_timeout(site):
    for number in range(5):
        site.apps.add(f"single{number}", "w1")
    site.apps.add("three", "w1", "w1", "w1")
    assert 75 <= site.run("remove-node w1 --timeout 30")["data"]["seconds"]["nodes_drained"] < 85


def test_load_balancers_get_time_to_notice_the_node_of_the_replacement(site):
    site.apps.add("web", "w1", containers=[{"ports": [{"containerPort": 80, "hostPort": 80}]}])
    evicted_after = []
    evict = site.kube._evict

    def record(*eviction):
        evicted_after.append(site.kube.clock.monotonic() - min(site.apps._created.values()))
        evict(*eviction)

    site.kube._evict = record
    site.run("remove-node w1")
    assert evicted_after[0] >= site.apps.start_seconds + site.cluster.settings.traffic_wait_seconds


def test_a_reboot_names_the_outage_of_a_workload_and_refuses_it_on_request(site):
    site.apps.add("web", "w1")
    change_settings(site.cluster, drain_surge=False)
    assert naming("Deployment default/web", "no Ready pod") in site.plan("reboot w1")["warnings"]
    assert site.run("reboot w1 --no-outage", exit_code=4)["error"]["message"] == naming("default/web")


def test_without_a_surge_the_plan_names_the_outage_and_the_pod_is_evicted(site):
    site.apps.add("web", "w1")
    reason = "drain_surge"
    change_settings(site.cluster, drain_surge=False)
    assert naming("w1", "Deployment default/web", "no Ready pod", reason) in site.plan("remove-node w1")["warnings"]
    assert site.run("remove-node w1 --no-outage", exit_code=4)["error"]["message"] == naming("default/web", reason)
    site.run("remove-node w1")
    assert (site.apps.lowest, site.apps.started) == ({"web": 0}, {"web": 1})


@pytest.mark.parametrize("kind", ["Service", "ResourceQuota", "ReplicaSet", "Deployment"])
def test_a_removal_is_not_planned_without_the_right_to_read_what_its_checks_need(site, kind):
    site.apps.add("web", "w1")
    site.kube.refuse = lambda request: (
        "no right" if request.kind == kind and request.namespace != "kube-system" else None
    )
    assert site.run("remove-node w1", exit_code=1)["error"]["message"] == naming("no right")
    assert (site.apps.nodes("web"), site.marked_nodes()) == (["w1"], set())


def test_a_replacement_that_does_not_start_leaves_the_old_pod_in_place(site):
    site.apps.add("web", "w1")
    site.apps.start_seconds = math.inf
    ended = site.run("reboot w1 w2 w3 --timeout 40", exit_code=2)
    assert ended["data"]["failed"] == {"w1": naming("default/web-5d8f-0", "kept", "not Ready")}
    assert (site.apps.nodes("web"), site.released(), site.marked_nodes()) == (["w1"], [], set())


@pytest.mark.parametrize("command", ["remove-node w1", "reboot w1 w2"])
@pytest.mark.parametrize("then", ["resume", "rollback", "abandon"])
def test_status_names_the_pod_of_a_killed_surge_until_the_run_is_ended(site, command, then):
    site.apps.add("web", "w1")
    site.apps.add("other", "w2", "w2")
    run = site.machines.kill(lambda _: bool(site.released()), *command.split())
    site.machines.take_over("second", pull=True)
    problems = site.machines.scaler("status", exit_code=None)["data"]["problems"]
    (problem,) = [each for each in problems if each["message"] == naming("default/web-5d8f-0", "released")]
    assert problem["next"] == naming(f"scaler runs resume {run}")

    if then == "rollback":
        assert naming("w1", "default/web-5d8f-0", "released") in site.plan(f"runs rollback {run}")["warnings"]
    site.run(f"runs {then} {run}")
    assert (len(site.apps.nodes("web")), site.apps.lowest["web"]) == (1, 1)
    assert (site.released(), site.marked_nodes()) == ([], set())


@pytest.mark.parametrize("command", ["remove-node w1", "reboot w1"])
def test_a_resume_needs_no_force_for_the_pod_whose_operator_has_deleted_its_budget(site, command):
    pod = site.kube.add_pod("manager", "w1", "InstanceManager/w1", labels={"app": "manager"}, restartPolicy="Never")
    pod["metadata"]["ownerReferences"][0]["apiVersion"] = "storage.example.test/v1"
    status = {"observedGeneration": 1, "expectedPods": 1, "desiredHealthy": 1, "currentHealthy": 1}
    spec = {"selector": {"matchLabels": {"app": "manager"}}, "minAvailable": 1}
    site.kube.add("PodDisruptionBudget", "manager", "default", spec=spec, status=status)["metadata"]["generation"] = 1
    run = site.machines.kill(before("nodes_drained"), *command.split())
    del site.kube.objects["PodDisruptionBudget", "default", "manager"]
    site.machines.take_over("first")
    site.run(f"runs resume {run}")
    assert "manager" not in site.kube.of("Pod")


@pytest.mark.long
def test_a_resumed_reboot_removes_the_taints_of_a_killed_one(site):
    site.apps.add("web", "w1", "w2", "w3")
    run = site.machines.kill(before("reboot_requested"), "reboot", "w1", "w2", "w3")
    assert site.marked_nodes() == {"w2", "w3"}
    site.machines.take_over("second", pull=True)
    site.run(f"runs resume {run}")
    assert site.marked_nodes() == set()


def test_a_rolling_reboot_moves_each_pod_once(site):
    site.apps.add("web", "w1", "w1")
    site.apps.add("api", "w2")
    site.run("reboot w1 w2 w3")
    assert (site.cluster.reboots.log, site.apps.started) == (["w3", "w1", "w2"], {"web": 2, "api": 1})


def test_scale_prefers_nodes_without_an_outage_and_can_forbid_the_others(site):
    site.apps.add("db", "w1", strategy=RECREATE)
    site.apps.add("queue", "w3", strategy=RECREATE)
    site.apps.add("web", "w2", "w2", "w2")
    assert list(site.run("scale --workers 2 --plan")["data"]["chosen"]) == ["w2"]
    data = site.run("scale --workers 1 --partial-shrink --no-outage", exit_code=2)["data"]
    assert data["passed_over"] == {"w1": naming("default/db", "Recreate"), "w3": naming("default/queue", "Recreate")}
    assert site.apps.lowest == {"db": 1, "queue": 1, "web": 2}


def test_a_growth_names_the_workloads_that_have_all_replicas_on_one_node(site):
    site.apps.add("crowded", "w1", "w1")
    site.apps.add("spread", "w1", "w2")
    site.apps.add("single", "w1")
    warnings = site.run("scale --workers +1")["data"]["warnings"]
    expected = naming("Deployment default/crowded", "2 replicas on w1", "delete pod crowded-5d8f-0")
    assert [warning for warning in warnings if "replicas" in warning] == [expected]


def test_one_option_takes_the_workers_to_zero_despite_a_budget_and_they_come_back(site):
    site.apps.add("dns", "w1", "w2")
    status = {"observedGeneration": 1, "expectedPods": 2, "desiredHealthy": 1, "disruptionsAllowed": 1}
    spec = {"selector": {"matchLabels": {"app": "dns"}}, "minAvailable": 1}
    site.kube.add("PodDisruptionBudget", "dns", "default", spec=spec, status=status)
    for name, node in site.kube.of("Node").items():
        node["spec"]["unschedulable"] = name.startswith("m")
    assert site.run("scale --workers 0", exit_code=4)["error"]["hint"] == naming("--ignore-budgets")
    site.run("scale --workers 0 --ignore-budgets")
    deletions = [each.body for each in site.kube.requests if each.verb == "delete" and each.name.startswith("dns-")]
    assert [options.get("gracePeriodSeconds") for options in deletions] == [None]
    assert site.apps.nodes("dns") == ["", ""]

    site.run("scale --workers 1")
    assert site.apps.nodes("dns") == [*site.kube.of("Node").keys() - MASTERS] * 2
