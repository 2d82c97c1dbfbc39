"""A drain keeps a Ready pod of each workload, with the real scheduler and controllers."""

from __future__ import annotations

import pytest

from scaler.clients.kube import nodes, pods, released_pods, resources
from scaler.errors import PreflightError
from scaler.model.drain import Drain
from scaler.model.pods import released_on
from tests.contract.drain import objects
from tests.contract.drain.objects import budget, deployment
from tests.contract.drain.site import until
from tests.messages import naming, texts

pytestmark = [pytest.mark.cloud, pytest.mark.api_server]

DRAIN = Drain(timeout=60)


def on_one_node(site, *bodies):
    """Start the workloads on the only node, then add two more nodes; return the first."""
    old = site.add_node()
    site.create(*bodies)
    site.settle()
    site.add_node()
    site.add_node()
    return old


def test_replicas_go_in_turn_and_the_last_pod_after_its_replacement(site):
    old = on_one_node(
        site, deployment("one"), deployment("two", 2), deployment("eight", 8), budget("one", maxUnavailable=1)
    )
    before = site.kube.find(resources.DEPLOYMENTS, "one", namespace=site.name)["metadata"]["generation"]
    assert site.plan([old], DRAIN).warnings == ()
    assert site.remove([old], DRAIN) == {}
    assert [site.lowest(app) for app in ("one", "two", "eight")] == [1, 1, 6]
    assert [site.highest(app) for app in ("one", "two", "eight")] == [2, 2, 8]
    assert site.kube.find(resources.DEPLOYMENTS, "one", namespace=site.name)["metadata"]["generation"] == before


def test_replicas_go_in_turn_on_nodes_that_are_drained_at_once(site):
    old = [site.add_node(), site.add_node()]
    site.add_node()
    site.create(deployment("web", 3, affinity=objects.apart("web")))
    site.settle()
    site.add_node()
    site.add_node()
    assert site.remove(old, DRAIN, at_once=True) == {}
    assert site.lowest("web") == 2


def test_where_no_second_pod_can_run_the_plan_names_the_outage_and_the_drain_ends(site):
    old = on_one_node(
        site,
        deployment("recreate", strategy=objects.RECREATE),
        deployment("no-surge", strategy=objects.rolling(0, 1)),
        deployment("disk", volumes=objects.claim("rwo-a")),
        deployment("shared-disk", 2, volumes=objects.claim("rwo-b")),
        deployment("zonal", affinity=objects.apart("zonal", objects.ZONE)),
        deployment("opted-out", annotations={"scaler.dev/surge": "false"}),
        objects.stateful_set("db"),
        deployment("files", volumes=objects.claim("many")),
    )
    assert sorted(texts(site.plan([old], DRAIN).warnings)) == [
        naming(old, "Deployment", f"{site.name}/disk", "no Ready pod", "rwo-a"),
        naming(f"{site.name}/no-surge", "maxSurge 0"),
        naming(f"{site.name}/opted-out", "scaler.dev/surge=false"),
        naming(f"{site.name}/recreate", "Recreate"),
        naming(f"{site.name}/shared-disk", "rwo-b"),
        naming(f"{site.name}/zonal", "anti-affinity"),
        naming("StatefulSet", f"{site.name}/db"),
    ]
    with pytest.raises(PreflightError, match="--no-outage"):
        site.plan([old], Drain(no_outage=True))
    assert site.remove([old], DRAIN) == {}
    assert (site.lowest("files"), site.highest("recreate"), site.highest("opted-out")) == (1, 1, 1)


@pytest.mark.parametrize(("most_pods", "lowest"), [("3", 0), ("4", 1)], ids=["full", "room for one"])
def test_surges_stay_within_a_quota(site, most_pods, lowest):
    apps = ["a", "b", "c"]
    old = on_one_node(site, *map(deployment, apps))
    site.create(objects.quota(pods=most_pods))
    site.settle()
    assert len(site.plan([old], DRAIN).warnings) == (0 if lowest else 3)
    assert site.remove([old], DRAIN) == {}
    assert [site.lowest(app) for app in apps] == [lowest] * 3


def test_the_old_pod_stays_with_its_deployment_if_the_replacement_is_not_ready(site):
    old = on_one_node(site, deployment("web"))
    (before,) = site.pods()
    site.kubelets.broken.add((site.name, "web"))
    assert site.remove([old], Drain(timeout=3)) == {old: naming(before.key, "kept", "not Ready", "scaler.dev/surge")}
    until(lambda: [pod.metadata for pod in site.pods()] == [before.metadata], "the ReplicaSet has only its old pod")
    assert (site.lowest("web"), released_on(nodes(site.kube, [old])[0])) == (1, ())


@pytest.mark.parametrize("replicas", [1, 2])
def test_a_budget_that_needs_all_replicas_is_met_by_a_surge_only_with_the_option(site, replicas):
    old = on_one_node(site, deployment("web", replicas), budget("web", minAvailable=replicas))
    with pytest.raises(PreflightError) as refusal:
        site.plan([old], DRAIN)
    assert refusal.value.hint == naming("--surge-for-budgets")
    assert site.remove([old], Drain(timeout=60, surge_for_budgets=True)) == {}
    assert site.lowest("web") == replicas


@pytest.mark.parametrize("never", [{"maxUnavailable": 0}, {"minAvailable": "100%"}], ids=str)
def test_no_surge_passes_a_budget_that_forbids_evictions(site, never):
    # With an owner, the plan only warns, so the drain itself has to respect the budget.
    owned = objects.owned_by(budget("web", **never), "example.test/v1", "Database", "web")
    old = on_one_node(site, deployment("web"), owned)
    failed = site.remove([old], Drain(timeout=2, surge_for_budgets=True))
    assert failed == {old: naming("PodDisruptionBudget", f"{site.name}/web", "does not let")}
    assert (site.highest("web"), [pod.spec.node for pod in site.pods()]) == (1, [old])


def test_s1_a_controller_with_a_wider_selector_does_not_adopt_the_released_pod(site):
    old = on_one_node(site, deployment("web"))
    template = objects.pod_template("web")
    site.create(
        objects.manifest(
            "apps/v1", "ReplicaSet", "idle", replicas=0, selector=objects.selector("web"), template=template
        )
    )
    assert site.remove([old], Drain(timeout=60, no_outage=True)) == {}
    assert site.lowest("web") == 1


def test_a_released_pod_is_deleted_with_its_deployment(site):
    old = on_one_node(site, deployment("web"))
    released_pods.release(site.kube, pods.workload(site.kube, (), [old]), site.pods()[0])
    until(lambda: site.highest("web") == 2, "the replacement")
    site.kube.delete(resources.DEPLOYMENTS, ["web"], namespace=site.name)
    until(lambda: not site.pods(), "no pod is left")


def test_a_spread_constraint_lets_the_pod_start_once_the_node_is_deleted(site):
    old, *_ = [site.add_node() for _ in range(3)]
    site.create(deployment("web", 3, topologySpreadConstraints=objects.spread("web")), budget("web", maxUnavailable=1))
    site.settle()
    assert [pod.reason for pod in site.plan([old], DRAIN).pods] == [naming("topology spread", "until", "is deleted")]
    assert site.remove([old], DRAIN) == {}
    assert [pod.working for pod in site.pods()] == [True] * 3


def test_a_stateful_set_keeps_a_ready_pod_if_only_one_of_its_pods_finds_room(site):
    old = site.add_node()
    site.create(objects.stateful_set("db", 2, cpu="1500m"))
    site.settle()
    site.add_node(cpu="2")
    site.remove([old], Drain(timeout=60, allow_pending=True))
    assert (old in site.names, site.lowest("db")) == (False, 1)


def test_all_nodes_leave_despite_a_budget_with_one_option(site):
    old = [site.add_node(), site.add_node()]
    site.create(
        deployment("dns", 2),
        budget("dns", maxUnavailable=1),
        objects.stateful_set("db", 2),
        budget("db", minAvailable=2),
    )
    site.settle()
    with pytest.raises(PreflightError) as refusal:
        site.plan(old, DRAIN)
    assert refusal.value.hint == naming("use --ignore-budgets;")
    site.remove(old, Drain(timeout=60, ignore_budgets=True, allow_pending=True))
    assert site.names == []
    site.add_node()
    until(lambda: site.kubelets.ready(site.name) == {"dns": 2, "db": 2}, "all pods run in the morning")
