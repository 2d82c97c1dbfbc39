"""Only the settings of API clients get the new endpoint, and their pods restart one at a time."""

from __future__ import annotations

import copy
import json
from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from scaler.errors import StepError
from scaler.maintenance.endpoint.steps.objects import MOVE_OBJECTS, find_objects
from scaler.model.findings import later_of
from scaler.model.plans.endpoint_change import EndpointChange
from tests.fakes.context import Fakes, host
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.kube import JsonObject, Request

OLD, NEW, SYSTEM = "10.0.0.1:6443", "10.0.0.100:8443", "kube-system"
NODES = ("n1", "n2", "n3")
PAIR = {"KUBERNETES_SERVICE_HOST": "10.0.0.1", "KUBERNETES_SERVICE_PORT": "6443"}
MOVED = {"KUBERNETES_SERVICE_HOST": "10.0.0.100", "KUBERNETES_SERVICE_PORT": "8443"}
FROM_MAP = {"envFrom": [{"configMapRef": {"name": "endpoint"}}]}
LITERAL = {"env": [{"name": name, "value": value} for name, value in PAIR.items()]}
AT_ONCE = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": "100%"}}


class System(Fakes):
    """A cluster whose controllers keep one pod of each workload on each node."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, (), masters=(host("m1", 1), host("m2", 2)), api_endpoint=OLD)
        self.works, self.down, self.started = True, set[str](), list[str]()
        # The nodes on which a pod has started while the endpoint did not work.
        self.broken = set[str]()
        for name in NODES:
            self.kube.add_node(name, ready=True)
        self.kube.pod_ends = lambda _: False
        self.kube.before_get.append(self._reconcile)
        self.kube.pod_starts = lambda node: self.works or node not in self.broken

    def workload(self, name: str, container: JsonObject, kind: str = "DaemonSet", **spec: Any) -> JsonObject:
        if "endpoint" not in self.kube.of("ConfigMap"):
            self.kube.add("ConfigMap", "endpoint", SYSTEM, data=dict(PAIR))
        template = {"spec": {"containers": [{"name": "c", "image": "agent", **container}], **spec}}
        own = {"updateStrategy": AT_ONCE} if kind == "DaemonSet" else {"replicas": 3}
        added = self.kube.add(kind, name, SYSTEM, spec=copy.deepcopy({"template": template, **own}))
        self._reconcile()
        self.started.clear()
        return added

    def _reconcile(self) -> None:
        for name, each in (self.kube.of("DaemonSet") | self.kube.of("Deployment")).items():
            spec, rolls = each["spec"]["template"]["spec"], each["spec"].get("updateStrategy") != {"type": "OnDelete"}
            for node in sorted(set(NODES) - self.down):
                pod = self.kube.of("Pod").get(f"{name}-{node}")
                if not pod or "deletionTimestamp" in pod["metadata"] or (rolls and pod["template"] != spec):
                    self.clock.sleep(1)
                    owner = f"DaemonSet/{name}" if each["kind"] == "DaemonSet" else f"ReplicaSet/{name}-5d4f"
                    pod = self.kube.add_pod(f"{name}-{node}", node, owner, namespace=SYSTEM, labels={"app": name})
                    literal = {e["name"]: e["value"] for e in spec["containers"][0].get("env", ()) if "value" in e}
                    pod |= {
                        "template": copy.deepcopy(spec),
                        "env": self.kube.of("ConfigMap")["endpoint"]["data"] | literal,
                    }
                    self.broken |= set() if self.works else {node}
                    self.started.append(f"{name}-{node}")
            available = sum(map(self.kube.pod_starts, NODES))
            each["status"] = {"replicas": 3, "updatedReplicas": 3, "availableReplicas": available}

    def plan(self) -> tuple[tuple[object, ...], ...]:
        found = find_objects(self.kube, self.context.cluster, EndpointChange(old=OLD, new=NEW))
        change = EndpointChange(old=OLD, new=NEW, objects=found[0], workloads=found[1])
        self.context.plan = self.context.plan.model_copy(update={"endpoint": change})
        return found

    def move(self) -> None:
        self.plan()
        MOVE_OBJECTS.apply(self.context, ())

    def assert_moved(self) -> None:
        assert self.plan() == ((), (), ())
        assert {p["spec"]["nodeName"] for p in self.kube.of("Pod").values() if p["env"] != MOVED} == self.down
        for each in self.kube.of("DaemonSet").values():
            assert (each["spec"]["updateStrategy"], each["metadata"]["annotations"]) == (AT_ONCE, {})


@pytest.fixture
def system(tmp_path: Path) -> System:
    return System(tmp_path)


@pytest.mark.parametrize("server", [OLD, "m2:6443"])
@pytest.mark.parametrize(
    "data",
    [
        {"kubeconfig.conf": "clusters:\r\n- cluster:\r\n    server: https://HERE\r\n  name: default"},
        {"kubeconfig": '{"clusters":[{"cluster":{"server":"https://HERE/"}}]}'},
        {"kubeconfig": "clusters: [{cluster: {server: https://HERE, x: y}}]"},
        {"ClusterConfiguration": f"service-account-issuer: https://{OLD}\ncontrolPlaneEndpoint: HERE\n"},
        {"cni_network_config": '{"k8s_api_root": "https://HERE", "etcd_endpoints": "https://10.0.0.1:2379"}'},
        {"k8s-api-server": "https://HERE", "issuer": f"https://{OLD}", "api-audiences": f"https://{OLD}"},
        {"k8s-api-server-urls": f"https://{OLD} https://10.0.0.2:6443", "master": f"https://{OLD},https://m2:6443"},
        {"nginx.conf": f"server {OLD};", "backends": f"- server: {OLD}\n- server: 10.0.0.2:6443\n"},
        {"a": f"server: https://{OLD}0", "b": "server: https://127.0.0.1:6443", "c": f"server: https://1{OLD}"},
        {"server": "10.0.0.1", "proxy": f"server: https://{OLD}/k8s/clusters/other"},
    ],
)
def test_only_the_settings_of_clients_change(system: System, data: dict[str, str], server: str) -> None:
    before, after = (json.loads(json.dumps(data).replace("HERE", each)) for each in (server, NEW))
    maps = [system.kube.add("ConfigMap", "c", each, data=dict(before)) for each in (SYSTEM, "kube-public", "default")]
    system.move()
    assert [each["data"] for each in maps] == [after, after, before]


def test_flags_change_in_the_namespace_of_the_network(system: System) -> None:
    system.kube.before_get.clear()
    args = ["--kube-api-url=https://{}", "--master", "https://{}", "--issuer", f"https://{OLD}"]
    spec = {"template": {"spec": {"containers": [{"args": [each.format(OLD) for each in args]}]}}}
    flannel = system.kube.add("DaemonSet", "kube-flannel-ds", "network", spec=spec)
    system.move()
    assert flannel["spec"]["template"]["spec"]["containers"] == [{"args": [each.format(NEW) for each in args]}]


def test_each_pod_that_reads_a_changed_value_restarts_once(system: System) -> None:
    for name, key in (("a", "KUBERNETES_SERVICE_HOST"), ("other", "mtu")):
        system.workload(
            name, {"env": [{"name": "X", "valueFrom": {"configMapKeyRef": {"name": "endpoint", "key": key}}}]}
        )
    system.workload("b", LITERAL)
    system.workload("c", {}, volumes=[{"configMap": {"name": "endpoint"}}])
    system.workload("d", {}, volumes=[{"projected": {"sources": [{"configMap": {"name": "endpoint"}}]}}])
    system.workload("e", FROM_MAP, "Deployment")
    system.workload("f", LITERAL, "Deployment")
    system.move()
    assert system.started == [f"{name}-{node}" for name in "abcdef" for node in NODES]


@pytest.mark.parametrize(
    ("kind", "container", "pods"),
    [("DaemonSet", FROM_MAP, 1), ("DaemonSet", LITERAL, 1), ("Deployment", FROM_MAP, 1), ("Deployment", LITERAL, 3)],
)
def test_a_failure_stops_the_rest_in_each_attempt(system: System, kind: str, container: JsonObject, pods: int) -> None:
    system.workload("first", container, kind)
    system.workload("second", container, kind)
    system.works = False
    for _ in range(2):
        with pytest.raises(StepError, match="first"):
            system.move()
        assert set(system.started) == {f"first-{node}" for node in NODES[:pods]}
    system.works = True
    system.move()
    system.assert_moved()


@pytest.mark.parametrize("kind", ["DaemonSet", "Deployment"])
def test_a_workload_that_was_broken_before_blocks_nothing(system: System, kind: str) -> None:
    system.works = False
    system.workload("broken", LITERAL, kind)
    system.move()
    system.assert_moved()


def test_a_node_that_is_down_blocks_nothing(system: System) -> None:
    system.workload("a", FROM_MAP)
    system.workload("b", LITERAL)
    system.workload("c", FROM_MAP, "Deployment")
    system.down.add("n1")
    system.kube.add_node("n1", ready=False)
    system.move()
    system.assert_moved()


def test_a_move_that_is_killed_at_any_write_is_found_and_finished(tmp_path: Path) -> None:
    for limit in count():
        system = System(tmp_path)
        system.workload("a", FROM_MAP)
        system.workload("b", LITERAL)
        writes = count(-limit)

        def kill(request: Request) -> None:
            if request.verb not in {"get", "list"} and next(writes) == 0:  # noqa: B023
                raise SystemExit

        system.kube.refuse = kill
        try:
            system.move()
            break
        except SystemExit:
            system.move()
        system.assert_moved()
        assert len(system.started) == 6
    assert limit > 10


def test_a_concurrent_edit_and_an_object_outside_the_plan_are_kept(system: System) -> None:
    planned = system.kube.add("ConfigMap", "planned", SYSTEM, data=dict(PAIR))
    system.plan()
    late = system.kube.add("ConfigMap", "late", SYSTEM, data=dict(PAIR))

    def edit(request: Request) -> None:
        if request.verb == "update":
            planned["data"]["mtu"], planned["metadata"]["resourceVersion"] = "1400", "999"

    system.kube.refuse = edit
    MOVE_OBJECTS.apply(system.context, ())
    assert (planned["data"], late["data"]) == (MOVED | {"mtu": "1400"}, PAIR)
    assert later_of(system.context.findings) == {"ConfigMap kube-system/late": naming(NEW, "edit configmap late")}


def test_objects_that_need_the_operator_get_a_warning(system: System) -> None:
    system.workload("cilium", LITERAL)["metadata"]["annotations"] = {"meta.helm.sh/release-name": "net"}
    system.workload("typha", LITERAL)["metadata"]["ownerReferences"] = [{"kind": "Installation", "name": "default"}]
    system.workload("unknown", {"args": [f"--upstream={OLD}"]})
    system.kube.of("ConfigMap")["endpoint"]["immutable"] = True
    objects, workloads, warnings = system.plan()
    assert objects == workloads == ("DaemonSet kube-system/cilium",)
    assert warnings == (naming("immutable"), naming("Helm", "net"), naming("Installation"), naming("unknown", OLD))
