"""Calico's list of etcd members follows the members, in its ConfigMap and in its pods."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

import pytest

from scaler import status
from scaler.change import host_plans
from scaler.cli.output import plan_view
from scaler.clients.local.process import run
from scaler.control_plane.add import planning as add
from scaler.control_plane.remove import planning as remove
from scaler.control_plane.replace import planning as replace
from scaler.errors import GuardError
from scaler.model.drain import Drain
from scaler.status import health
from tests.fakes.control_plane import FakeControlPlane
from tests.messages import naming, texts
from tests.unit import calico as manifests

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.run import Outcome
    from scaler.model.findings import Finding
    from scaler.model.plans.plan import Plan

QUIET: dict[str, Any] = {"progress": lambda _: None}
FROM_CONFIG = {"valueFrom": {"configMapKeyRef": {"name": "calico-config", "key": "etcd_endpoints"}}}
CONTAINERS = [{"name": "calico-node", "image": "node:v3.26.4", "env": [{"name": "ETCD_ENDPOINTS", **FROM_CONFIG}]}]


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


def urls(names: str) -> str:
    return ",".join(f"https://{FakeControlPlane.host(name).address}:2379" for name in names.split())


class WithCalico(FakeControlPlane):
    """A cluster with kubeasz's calico-config; a pod keeps the list that it started with, and is Ready 5 s later."""

    def __init__(self, directory: Path, listed: str, *new: str, **more: Any) -> None:
        super().__init__(directory, *new, cni="calico", **more)
        self.kube = self.fakes.kube
        data = {"etcd_endpoints": listed, "cni_network_config": f'{{"etcd_endpoints": "{listed}", "mtu": __MTU__}}'}
        self.config = self.kube.add("ConfigMap", "calico-config", "kube-system", data=data)
        count = len(self.kube.of("Node"))
        self.daemonset = self.kube.add(
            "DaemonSet",
            "calico-node",
            "kube-system",
            spec={"template": {"spec": {"containers": CONTAINERS}}},
            status={"desiredNumberScheduled": count, "numberReady": count},
        )
        stored = {"ippools/default": manifests.pool(ipip="Always")}
        for name in self.machines:
            spec = {"bgp": {"ipv4Address": f"{self.host(name).address}/24"}}
            references = {"orchRefs": [{"orchestrator": "k8s", "nodeName": name}]}
            stored[f"nodes/host-{name}"] = manifests.custom_object("Node", f"host-{name}", spec | references)
        self.etcd.keys = {f"/calico/resources/v3/projectcalico.org/{k}": json.dumps(v) for k, v in stored.items()}
        self.started: dict[str, list[str]] = {}
        self.ready_at: dict[str, float] = {}
        self.broken: set[str] = set()
        self.most_unavailable = 0
        self._add_pod("controllers", "w1", "ReplicaSet/controllers")
        self._create_pods()
        self.fakes.clock.sleep(10)
        self.most_unavailable = 0
        self.kube.before_get.append(self._create_pods)
        self.kube.pod_starts = lambda node: self.fakes.clock.monotonic() >= self.ready_at.get(node, 0)

    def _add_pod(self, name: str, node: str, owner: str) -> None:
        labels = {"k8s-app": owner.partition("/")[2]}
        self.kube.add_pod(name, node, owner, namespace="kube-system", labels=labels, containers=CONTAINERS)

    def _create_pods(self) -> None:
        now = self.fakes.clock.monotonic()
        for node in self.kube.of("Node"):
            if f"calico-{node}" not in self.kube.of("Pod"):
                self._add_pod(f"calico-{node}", node, "DaemonSet/calico-node")
                self.started.setdefault(node, []).append(self.config["data"]["etcd_endpoints"])
                self.ready_at[node] = float("inf") if node in self.broken else now + 5
        self.most_unavailable = max(self.most_unavailable, sum(at > now for at in self.ready_at.values()))

    def lose(self, name: str) -> None:
        self.broken.add(name)
        self.machines[name].units.clear()
        self.fakes.ssh.machines[name].unreachable = True
        for member in self.etcd.all:
            member.runs &= member.name != name
        if node := self.kube.of("Node").get(name):
            node["status"]["conditions"][0]["status"] = "Unknown"

    def plan(self, command: str) -> Plan:
        verb, *names = command.removesuffix(" --dead").split()
        session, dead, hosts = self.session(), command.endswith("--dead"), [self.host(name) for name in names]
        if verb == "replace-master":
            return replace.prepare(session, names[0], hosts[1], drain=Drain(), dead=dead, **QUIET)
        if verb == "remove-master":
            return remove.plan_masters(session, names, drain=Drain(), allow_even=True, dead=dead, **QUIET)
        if verb == "remove-etcd":
            return remove.plan_members(session, names, allow_even=True, dead=dead, **QUIET)
        prepare = {"add-master": add.plan_masters, "add-etcd": add.plan_members}[verb]
        return prepare(session, hosts, allow_even=True, **QUIET)

    def run(self, command: str) -> Outcome:
        return host_plans.run(self.session(), self.plan(command), [])

    def problems(self) -> list[Finding]:
        return [each for each in health.problems(status.collect(self.session())) if "Calico" in each.message]


@pytest.mark.parametrize(
    ("command", "size", "lists"),
    [
        ("add-master m2 m3", 1, ["m1", "m1 m2 m3"]),
        ("remove-master m1", 3, ["m1", "m2 m3"]),
        ("remove-master m1 m2", 3, ["m1 m2 m3", "m3"]),
        ("remove-master m3 --dead", 3, ["m3", "m1 m2"]),
        ("replace-master m1 m2", 1, ["m1", "m2"]),
        ("replace-master m3 m4 --dead", 3, ["m1 m2 m3", "m1 m2 m4"]),
        ("replace-master m3 m4 --dead", 3, ["m3", "m1 m2", "m1 m2 m4"]),
        ("add-etcd e2 e3", 1, ["e1", "e1 e2 e3"]),
        ("remove-etcd e1", 3, ["e1", "e2 e3"]),
        ("remove-etcd e3 --dead", 3, ["e3", "e1 e2"]),
    ],
)
def test_the_list_follows_the_members(tmp_path: Path, command: str, size: int, lists: list[str]) -> None:
    new = [name for name in lists[-1].split() if int(name[1]) > size]
    sizes = {"masters": 2, "etcd": size} if "etcd" in command else {"masters": size}
    cluster = WithCalico(tmp_path, urls(lists[0]), *new, **sizes)
    if "--dead" in command:
        cluster.lose(command.split()[1])
    plan = cluster.plan(command)
    assert not [each for each in texts(plan.warnings) if "not this cluster's" in each]

    def a_worker_has_only_voting_members() -> None:
        voting = {member.url.replace(":2380", ":2379") for member in cluster.etcd.all if not member.learner}
        assert plan.dead or set(cluster.started["w1"][-1].split(",")) <= voting

    cluster.kube.before_get.append(a_worker_has_only_voting_members)
    assert host_plans.run(cluster.session(), plan, []).failed == {}
    assert cluster.started["w1"] == [urls(each) for each in lists]
    assert cluster.config["data"]["cni_network_config"] == f'{{"etcd_endpoints": "{urls(lists[-1])}", "mtu": __MTU__}}'
    assert "controllers" not in cluster.kube.of("Pod")
    assert cluster.problems() == []


@pytest.mark.parametrize("etcd", [0, 3])
def test_status_names_the_command_that_repairs_the_list(tmp_path: Path, etcd: int) -> None:
    first, second, third = ("e1", "e2", "e3") if etcd else ("m1", "m2", "m3")
    cluster = WithCalico(tmp_path, f"https://{first}:2379, {urls('m9')}", masters=3, etcd=etcd)
    cluster.config["data"]["cni_network_config"] = placeholder = '{"etcd_endpoints": "__ETCD_ENDPOINTS__"}'
    (problem,) = cluster.problems()
    assert problem.message == naming(urls(second), urls(third), urls("m9"))
    command = problem.fix.partition("scaler ")[2]
    assert cluster.run(command).failed == {}
    assert [*cluster.config["data"].values()] == [urls(f"{first} {second} {third}"), placeholder]
    assert cluster.plan(command).empty


def test_status_finds_an_old_copy_in_the_cni_configuration(tmp_path: Path) -> None:
    cluster = WithCalico(tmp_path, urls("m3"), masters=3)
    cluster.config["data"]["etcd_endpoints"] = urls("m1 m2 m3")
    assert [each.kind for each in cluster.problems()] == ["action"]
    cluster.lose("m3")
    assert [each.kind for each in cluster.problems()] == ["unmet"]


def test_the_plan_names_the_list_and_the_nodes(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    cluster = WithCalico(tmp_path, urls("m1 m2 m3"), masters=3)
    plan_view.show(cluster.plan("remove-master m1"), cluster.context.cluster)
    assert " ".join(capsys.readouterr().out.split()) == naming(urls("m1"), "calico-config", "w1: restart")


@pytest.mark.parametrize("listed", ["https://10.0.0.99:2379", "http://10.0.0.1:6666"])
def test_another_etcd_is_left_alone(tmp_path: Path, listed: str) -> None:
    cluster = WithCalico(tmp_path, listed, masters=3)
    assert cluster.problems() == []
    assert cluster.run("remove-master m1").failed == {}
    assert (cluster.started["w1"], cluster.config["data"]["etcd_endpoints"]) == ([listed], listed)


@pytest.mark.parametrize(
    ("strategy", "limit"), [({"type": "OnDelete"}, 1), ({"rollingUpdate": {"maxUnavailable": "25%"}}, 3)]
)
def test_pods_restart_within_max_unavailable(tmp_path: Path, strategy: dict[str, Any], limit: int) -> None:
    cluster = WithCalico(tmp_path, urls("m1"), masters=3, workers=6)
    cluster.daemonset["spec"]["updateStrategy"] = strategy
    assert cluster.run("add-master m1").failed == {}
    assert (cluster.most_unavailable, {len(each) for each in cluster.started.values()}) == (limit, {2})


def test_a_node_that_is_down_and_a_pod_that_was_broken_block_nothing(tmp_path: Path) -> None:
    cluster = WithCalico(tmp_path, urls("m1"), masters=3, workers=4)
    cluster.lose("w2")
    cluster.broken.add("w3")
    cluster.ready_at["w3"] = float("inf")
    outcome = cluster.run("add-master m1")
    assert (outcome.failed, outcome.findings) == ({}, (naming("calicoctl"), naming("calico-node", "w3")))
    assert {each[-1] for each in cluster.started.values()} == {urls("m1 m2 m3")}


def test_a_failed_restart_is_reported_and_continued(tmp_path: Path) -> None:
    cluster = WithCalico(tmp_path, urls("m1"), masters=3)
    cluster.broken = {"m2"}
    assert cluster.run("add-master m1").failed == {"m1": naming("calico-node", "m2")}
    assert (cluster.started["w1"], len(cluster.problems())) == ([urls("m1")], 1)
    assert cluster.run("add-master m1").failed == {}
    assert ({len(each) for each in cluster.started.values()}, cluster.problems()) == ({2}, [])


@pytest.mark.long
def test_if_no_pod_can_start_only_one_node_is_affected(tmp_path: Path) -> None:
    cluster = WithCalico(tmp_path, urls("m1 m2 m3"), masters=3)
    cluster.broken = set(cluster.machines)
    for _ in range(3):
        assert cluster.run("remove-master m3").failed == {"m3": naming("calico-node", "m1")}
    assert (cluster.most_unavailable, len(cluster.etcd.all)) == (1, 3)


def test_a_rollback_puts_the_members_back(tmp_path: Path) -> None:
    cluster = WithCalico(tmp_path, urls("m1 m2 m3"), masters=3)
    cluster.kube.refuse = lambda request: "denied" if (request.verb, request.kind) == ("patch", "Node") else None
    outcome = cluster.run("remove-master m2 m3")
    assert (set(outcome.failed), outcome.left) == ({"m2", "m3"}, {})
    assert cluster.started["w1"] == [urls("m1 m2 m3"), urls("m1"), urls("m1 m2 m3")]


@pytest.mark.parametrize("obstacle", ["literal", "immutable", "held update"])
def test_the_last_member_of_a_list_that_cannot_be_updated_stays(tmp_path: Path, obstacle: str) -> None:
    cluster = WithCalico(tmp_path, urls("e1"), masters=2, etcd=3)
    cluster.config["immutable"] = obstacle == "immutable"
    if obstacle == "literal":
        cluster.daemonset["spec"] = manifests.daemonset(ETCD_ENDPOINTS=urls("e1"))["spec"]
    if obstacle == "held update":
        cluster.daemonset["spec"]["updateStrategy"] = {"type": "OnDelete"}
        cluster.daemonset["status"] |= {"currentNumberScheduled": 3, "updatedNumberScheduled": 1}
    with pytest.raises(GuardError) as refused:
        cluster.plan("remove-etcd e1")
    assert refused.value.hint == naming(urls("e2 e3"))
    assert naming(urls("e1 e2")) in cluster.plan("remove-etcd e3").warnings


def test_a_node_that_is_left_in_etcd_is_reported_by_calicos_name(tmp_path: Path) -> None:
    cluster = WithCalico(tmp_path, urls("m1 m2 m3"), masters=3)
    assert cluster.run("remove-master m3").later["m3"] == naming("calicoctl delete node host-m3")


@pytest.mark.parametrize(
    ("command", "size", "listed", "new"),
    [
        ("add-master m2 m3", 1, "m1", "m2 m3"),
        ("replace-master m1 m2", 1, "m1", "m2"),
        ("replace-master m3 m4 --dead", 3, "m3", "m4"),
        ("remove-master m3", 3, "m3", ""),
    ],
)
def test_the_plan_counts_each_restart(tmp_path: Path, command: str, size: int, listed: str, new: str) -> None:
    cluster = WithCalico(tmp_path, urls(listed), *new.split(), masters=size)
    if "--dead" in command:
        cluster.lose("m3")
    plan = cluster.plan(command)
    (announced,) = re.findall("restarts the (.*) pods", "\n".join(texts(plan.warnings)))
    assert host_plans.run(cluster.session(), plan, []).failed == {}
    restarts = sum(len(starts) - 1 for name, starts in cluster.started.items() if name not in plan.dead)
    assert sum(map(int, re.findall(r"\d+", announced))) == restarts


@pytest.mark.long
def test_the_result_has_the_command_that_updates_calicoctl(tmp_path: Path) -> None:
    cluster, config = WithCalico(tmp_path, urls("m1"), "m2", "m3", masters=1), tmp_path / "calicoctl.cfg"
    text = "spec:\n  etcdEndpoints: {}\n  etcdKeyFile: /key.pem\n"
    config.write_text(text.format(urls("m1")))
    command = cluster.run("add-master m2 m3").later["calicoctl"].partition(": ")[2]
    run(["sh", "-c", command.replace("/etc/calico", str(tmp_path))])
    assert config.read_text() == text.format(urls("m1 m2 m3"))
