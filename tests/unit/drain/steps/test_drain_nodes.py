from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.drain.steps.drain_nodes import DRAIN_NODES as STEP
from scaler.drain.steps.evicted import ANNOTATION
from scaler.model.drain import Drain
from scaler.model.plans.plan import StepSpec
from tests.fakes.kube import Status
from tests.fakes.leaving import leaving
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from tests.fakes.context import Fakes

ANY = Drain(timeout=30, force=True, allow_volume_loss=True)


def drained(fakes: Fakes) -> dict[str, str]:
    for each in fakes.hosts:
        fakes.kube.of("Node")[each.name]["spec"]["unschedulable"] = True
    return STEP.apply(fakes.context, fakes.hosts)


def on(fakes: Fakes, node: str) -> set[str]:
    return {name for name, pod in fakes.kube.of("Pod").items() if pod["spec"]["nodeName"] == node}


def guarded(fakes: Fakes, least: int) -> None:
    budget = {"selector": {"matchLabels": {"app": "db"}}, "minAvailable": least}
    fakes.kube.add("PodDisruptionBudget", "db", "default", spec=budget)


def test_a_deployments_pods_start_on_other_nodes(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    fakes.kube.add_pod("web-2", "n2", "ReplicaSet/web")
    assert drained(fakes) == {}
    assert (on(fakes, "n1"), on(fakes, "n2")) == (set(), {"web-2", "web-1x"})


def test_daemonsets_static_and_finished_pods_are_left(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", drain=ANY)
    fakes.kube.add_pod("net", "n1", "DaemonSet/net")
    fakes.kube.add_pod("static-n1", "n1", "Node/n1", annotations={"kubernetes.io/config.mirror": "x"})
    fakes.kube.add_pod("job-1", "n1", "Job/job", phase="Succeeded")
    assert drained(fakes) == {}
    assert (fakes.kube.evicted, on(fakes, "n1")) == ([], {"net", "static-n1", "job-1"})


def test_a_statefulsets_pods_go_in_reverse_order(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    for number in (2, 10, 0):
        fakes.kube.add_pod(f"db-{number}", "n1", "StatefulSet/db")
    assert drained(fakes) == {}
    assert fakes.kube.evicted == ["db-10", "db-2", "db-0"]


def test_a_statefulsets_pod_is_waited_for_before_the_next_one_goes(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add("StatefulSet", "db", "default", spec={"replicas": 2})
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db")
    fakes.kube.add_pod("db-1", "n1", "StatefulSet/db")
    fakes.kube.pod_starts = lambda node: node == "n1"
    why = drained(fakes)["n1"]
    assert why == naming("default/db-1", "not Ready")
    assert fakes.kube.evicted == ["db-1"]


def test_a_statefulsets_pods_go_in_reverse_order_over_all_nodes_that_are_drained_at_once(tmp_path: Path) -> None:
    # All threads move the one clock, however seldom each has its turn.
    fakes = leaving(tmp_path, "n1", "n2", drain=Drain(timeout=1_000_000))
    for number, node in enumerate(("n2", "n1", "n2", "n1")):
        fakes.kube.add_pod(f"db-{number}", node, "StatefulSet/db")
    assert drained(fakes) == {}
    assert fakes.kube.evicted == ["db-3", "db-2", "db-1", "db-0"]


def test_the_timeout_pauses_while_a_pod_of_another_node_goes_first(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", "n2", drain=Drain(timeout=30))
    fakes.kube.add("StatefulSet", "db", "default", spec={"replicas": 2})
    fakes.kube.add_pod("db-1", "n1", "StatefulSet/db", labels={"app": "db"})
    fakes.kube.add_pod("db-0", "n2", "StatefulSet/db")
    budget = {"selector": {"matchLabels": {"app": "db"}}, "minAvailable": 1}
    fakes.kube.add("PodDisruptionBudget", "db", "default", spec=budget)
    failed = drained(fakes)
    assert failed.keys() == {"n1"}
    assert failed["n1"] == naming("PodDisruptionBudget default/db", "default/db-1")
    assert fakes.kube.evicted == ["db-0"]


def test_a_statefulsets_terminating_pod_is_waited_for_too(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add("StatefulSet", "db", "default", spec={"replicas": 2})
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db")
    fakes.kube.add_pod("db-1", "n1", "StatefulSet/db")
    fakes.kube.objects["Pod", "default", "db-1"]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert "still ending: default/db-1" in drained(fakes)["n1"]
    assert fakes.kube.evicted == []


def test_a_statefulsets_pod_that_is_not_wanted_any_more_is_not_waited_for(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add("StatefulSet", "db", "default", spec={"replicas": 1})
    fakes.kube.add_pod("db-1", "n1", "StatefulSet/db")

    def scaled_down() -> None:
        pod = fakes.kube.objects.get(("Pod", "default", "db-1"))
        if pod and pod["spec"]["nodeName"] != "n1":
            del fakes.kube.objects["Pod", "default", "db-1"]

    fakes.kube.before_get.append(scaled_down)
    assert drained(fakes) == {}


def test_a_budget_that_allows_nothing_is_named_with_its_pod_when_the_time_is_up(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db", labels={"app": "db"})
    guarded(fakes, 1)
    assert drained(fakes)["n1"] == naming(
        "30 s", "PodDisruptionBudget default/db", "1 healthy", "1 wanted", "default/db-0"
    )
    assert (fakes.kube.evicted, on(fakes, "n1")) == ([], {"db-0"})
    assert fakes.clock.monotonic() >= 30


def test_a_refused_eviction_is_not_blamed_on_a_budget_without_that_cause(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db", labels={"app": "db"})
    guarded(fakes, 0)
    throttled = Status(429, "TooManyRequests", "the server is overloaded")
    fakes.kube.refuse = lambda request: throttled if request.subresource == "eviction" else None
    assert drained(fakes)["n1"].endswith("default/db-0: the server is overloaded")


def test_an_eviction_is_repeated_until_the_budget_allows_it(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db", labels={"app": "db"})
    guarded(fakes, 1)

    def more() -> None:
        if fakes.clock.monotonic() >= 10 and ("Pod", "default", "db-9") not in fakes.kube.objects:
            fakes.kube.add_pod("db-9", "w1", "StatefulSet/db", labels={"app": "db"})

    fakes.kube.before_get.append(more)
    assert drained(fakes) == {}
    assert fakes.kube.evicted == ["db-0"]


def test_the_other_node_is_drained_though_one_is_not(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", "n2")
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db", labels={"app": "db"})
    fakes.kube.add_pod("web-1", "n2", "ReplicaSet/web")
    guarded(fakes, 1)
    assert drained(fakes).keys() == {"n1"}
    assert on(fakes, "n2") == set()


@pytest.mark.parametrize(("name", "owner"), [("operator-1", "ReplicaSet/operator"), ("db-0", "StatefulSet/db")])
def test_a_pod_that_returns_to_the_cordoned_node_is_evicted_once(tmp_path: Path, name: str, owner: str) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod(name, "n1", owner, tolerations=[{"operator": "Exists"}])
    assert drained(fakes) == {}
    assert (fakes.kube.evicted, len(on(fakes, "n1"))) == ([name], 1)


def test_a_pod_that_does_not_end_is_named(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    fakes.kube.pod_ends = lambda _: False
    assert drained(fakes)["n1"].endswith("still ending: default/web-1")
    assert fakes.kube.evicted == ["web-1"]


@pytest.mark.parametrize(
    ("owner", "more", "option"),
    [
        ("", {}, "--force"),
        ("ReplicaSet/web", {"volumes": [{"name": "cache", "emptyDir": {}}]}, "--allow-emptydir-loss"),
    ],
)
def test_a_pod_that_came_after_the_plan_needs_its_option_too(
    tmp_path: Path, owner: str, more: dict[str, object], option: str
) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("x", "n1", owner, **more)
    why = drained(fakes)["n1"]
    assert "default/x" in why
    assert option in why
    assert fakes.kube.evicted == []


def test_with_the_options_bare_pods_and_local_data_go(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", drain=ANY)
    fakes.kube.add_pod("bare", "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web", volumes=[{"name": "cache", "emptyDir": {}}])
    assert drained(fakes) == {}
    assert on(fakes, "n1") == set()


def attached(fakes: Fakes, name: str, claim: str) -> None:
    reference = {"namespace": "default", "name": claim}
    fakes.kube.add("PersistentVolume", name, spec={"claimRef": reference})
    source = {"persistentVolumeName": name}
    fakes.kube.add("VolumeAttachment", f"va-{name}", spec={"nodeName": "n1", "source": source})


def test_volumes_that_stay_attached_are_named(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    attached(fakes, "pv-1", "data")
    assert drained(fakes)["n1"] == naming("30 s", "attached", "pv-1")


def test_volumes_are_waited_for(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    attached(fakes, "pv-1", "data")

    def detach() -> None:
        if fakes.clock.monotonic() >= 10:
            fakes.kube.objects.pop(("VolumeAttachment", "", "va-pv-1"), None)

    fakes.kube.before_get.append(detach)
    assert drained(fakes) == {}
    assert fakes.clock.monotonic() >= 10


def test_a_daemonsets_volume_is_not_waited_for(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", drain=ANY)
    attached(fakes, "pv-1", "data")
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    fakes.kube.add_pod("net", "n1", "DaemonSet/net", volumes=[volume])
    assert drained(fakes) == {}


def test_a_temporarily_unreachable_api_is_waited_for(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")

    def away(_: str) -> str:
        return "no route to host" if 0 < fakes.clock.monotonic() < 10 else ""

    fakes.kube.unreached = away
    fakes.kube.pod_ends = lambda _: False
    fakes.kube.before_get.append(lambda: end(fakes, "web-1") if fakes.clock.monotonic() > 10 else None)
    assert drained(fakes) == {}


def end(fakes: Fakes, name: str) -> None:
    fakes.kube.objects.pop(("Pod", "default", name), None)


def test_a_dead_nodes_pods_start_elsewhere_at_once(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", dead=("n1",))
    fakes.kube.of("Node")["n1"]["status"]["conditions"][0]["status"] = "Unknown"
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db", labels={"app": "db"})
    fakes.kube.add_pod("net", "n1", "DaemonSet/net")
    guarded(fakes, 1)
    assert drained(fakes) == {}
    assert (fakes.kube.evicted, on(fakes, "n1")) == ([], set())
    assert "db-0" in on(fakes, "n2") | on(fakes, "w1")


def test_a_node_that_loses_power_ends_its_drain_and_names_its_removal(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db")
    fakes.kube.pod_ends = lambda _: False
    fakes.kube.of("Node")["n1"]["status"]["conditions"][0]["status"] = "Unknown"
    fakes.ssh.machines["n1"].unreachable = True
    failure = drained(fakes)["n1"]
    assert "scaler remove-node n1 --dead" in failure
    assert "not drained after" not in failure


def test_a_dead_node_that_reports_again_is_left_alone(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", dead=("n1",))
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db")
    assert "reports again" in drained(fakes)["n1"]
    assert on(fakes, "n1") == {"db-0"}


def test_the_plan_describes_what_happens_to_each_pod(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    lines: Sequence[str] = STEP.describe(fakes.context.plan, fakes.context.cluster.settings)
    assert "30 s" in lines[0]


def test_the_wait_for_the_pods_of_an_earlier_drain_leaves_the_node_its_whole_timeout(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", steps=(StepSpec(step=STEP.name, hosts=("n1",)),))
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db", labels={"app": "db"})
    guarded(fakes, 1)
    fakes.kube.add("ReplicaSet", "dns", "default", spec={"replicas": 1})["metadata"]["uid"] = "uid-dns"
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "dns", "uid": "uid-dns"}
    fakes.kube.annotate(["n1"], {ANNOTATION: json.dumps([["default", owner, 1, ["dns-1"]]])})
    returns_at = fakes.clock.monotonic() + 25

    def return_late() -> None:
        if fakes.clock.monotonic() >= returns_at and "dns-2" not in fakes.kube.of("Pod"):
            fakes.kube.add_pod("dns-2", "w1", "ReplicaSet/dns")

    fakes.kube.before_get.append(return_late)
    assert drained(fakes)["n1"] == naming("30 s", "PodDisruptionBudget default/db")
    assert fakes.clock.monotonic() >= returns_at + 30
