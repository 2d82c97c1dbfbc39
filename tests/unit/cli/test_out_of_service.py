"""What the clients of applications see while workers join, leave and reboot."""

from __future__ import annotations

import json
import math

import pytest

from scaler.clients.local import process
from tests.fakes.controllers import Controllers, before
from tests.fakes.daemonsets import FakeDaemonSets, is_signalled, node_of, out_of_service
from tests.fakes.ingress import FakeIngress
from tests.fakes.large_cluster import NEW_SETTINGS
from tests.fakes.upgrades import UpgradingCluster
from tests.messages import naming
from tests.unit.cli.applying import change_settings

pytestmark = pytest.mark.system

EXCLUDED = "node.kubernetes.io/exclude-from-external-load-balancers"
EVERYTHING = [{"operator": "Exists"}]
WORKERS = {"w1", "w2", "w3"}


class Site:
    """A cluster with DaemonSets and a hook; ``seen`` has what clients could reach as each step began on a host."""

    def __init__(self, directory, monkeypatch):
        self.cluster = UpgradingCluster(directory)
        self.kube = self.cluster.kube
        self.daemons = FakeDaemonSets(self.kube, stop_seconds=8)
        self.machines = Controllers(directory, monkeypatch, self.cluster.session)
        self.hooked = []
        self.seen = {}
        actions = ["before-drain", "after-remove", "after-reboot", "undo-drain"]
        change_settings(self.cluster, hooks=[{"name": "silence", "command": ["true"], "at": actions}])
        monkeypatch.setattr(process, "call", self._hook)

    def _hook(self, _command, request, *_, **__):
        self.hooked.append((request["action"], request["host"]["name"]))
        return 0, "", ""

    def silenced(self):
        last_action = {name: action for action, name in self.hooked}
        return {name for name, action in last_action.items() if action == "before-drain"}

    def node(self, name):
        return self.kube.of("Node")[name]

    def add_service(self, app, namespace="site", **spec):
        self.kube.add("Service", app, namespace, spec={"selector": {"app": app}, **spec})

    def fail_smoke_tests(self, faulty):
        answers = self.kube.pod_answers
        self.kube.pod_answers = lambda name, script: answers(name, script).replace(
            "\t0\t", "\t1\t" if name == faulty else "\t0\t"
        )

    def run(self, line, exit_code=0):
        def record(event):
            if event.kind != "step-intent":
                return
            self.daemons.reconcile()
            for name in event.hosts:
                self.seen[event.step, name] = {
                    "time": self.cluster.clock.monotonic(),
                    "signalled": {name for name, node in self.kube.of("Node").items() if is_signalled(node)},
                    "ingress": self.daemons.serving("ingress"),
                    "ended": list(self.daemons.ended),
                }

        with self.machines.observing(record):
            return self.machines.scaler(*line.split(), "--yes", exit_code=exit_code)

    def seconds_between(self, first, second):
        return self.seen[second]["time"] - self.seen[first]["time"]

    def assert_all_in_service(self):
        self.daemons.reconcile()
        assert (out_of_service(self.kube), self.silenced()) == (set(), set())


@pytest.fixture
def site(tmp_path, monkeypatch):
    return Site(tmp_path, monkeypatch)


def mounting(path):
    return {"volumes": [{"name": "host", "hostPath": {"path": path}}], "tolerations": EVERYTHING}


@pytest.mark.parametrize(
    ("line", "stop", "expected"),
    [
        ("remove-node w1", "kubelet_stopped", ["ingress", "csi", "cni"]),
        ("remove-master m3 --allow-even", "kubelet_stopped", ["ingress", "csi"]),
        ("reboot w1", "reboot_requested", ["ingress", "csi"]),
    ],
)
def test_pods_of_daemonsets_end_before_their_node_and_agents_last(site, line, stop, expected):
    name = line.split()[1]
    site.daemons.add("cni", **mounting("/etc/cni/net.d"))
    site.daemons.add("csi", **mounting("/var/lib/kubelet/plugins_registry"))
    site.daemons.add_ingress(tolerations=EVERYTHING)
    site.run(line)
    assert site.seen[stop, name]["ended"] == [f"{app}@{name}" for app in expected]
    assert name not in site.seen[stop, name]["ingress"]
    assert site.daemons.serving("ingress") == set(site.kube.of("Node"))
    site.assert_all_in_service()


@pytest.mark.parametrize("owner", ["DaemonSet/unknown", "StatefulSet/db"])
def test_no_pod_object_outlives_its_node(site, owner):
    site.kube.add_pod("db-0", "w1", owner, namespace="site", tolerations=EVERYTHING)
    site.run("remove-node w1")
    assert [name for name, pod in site.kube.of("Pod").items() if pod["spec"]["nodeName"] == "w1"] == []


def test_a_reboot_keeps_the_pods_that_would_lose_data_or_not_return(site):
    site.daemons.add("buffer", volumes=[{"name": "logs", "emptyDir": {}}], tolerations=EVERYTHING)
    site.daemons.add("older-than-taint")
    site.node("w1")["spec"]["taints"] = [{"key": "later", "effect": "NoSchedule"}]
    site.run("reboot w1")
    assert site.daemons.ended == []


def test_a_reboot_empties_the_emptydir_of_an_ingress_only_with_consent(site):
    site.daemons.add_ingress(volumes=[{"name": "cache", "emptyDir": {}}])
    refusal = site.run("reboot w1", exit_code=4)
    assert json.dumps(refusal) == naming("emptyDir cache", "--allow-emptydir-loss")
    assert site.daemons.ended == []
    result = site.run("reboot w1 --allow-emptydir-loss")
    assert json.dumps(result) == naming("DaemonSet site/ingress loses emptyDir cache")
    assert site.daemons.ended == ["ingress@w1"]


def test_a_refused_placeholder_only_warns(site):
    site.daemons.add_ingress()
    site.kube.policy = lambda body: "exceeded quota" if body["metadata"].get("namespace") == "site" else ""
    ended = site.run("remove-node w1")
    assert json.dumps(ended) == naming("site/ingress", "exceeded quota")
    assert (site.daemons.ended, site.daemons.serving("ingress")) == (["ingress@w1"], {"w2", "w3"})


@pytest.mark.parametrize(("kind", "seconds"), [("ClusterIP", 0), ("NodePort", 45), ("LoadBalancer", 45)])
def test_load_balancers_get_time_only_if_they_can_send_traffic(site, kind, seconds):
    change_settings(site.cluster, traffic_wait_seconds=45)
    site.add_service("web", type=kind)
    site.run("remove-node w1")
    assert site.seen["nodes_drained", "w1"]["signalled"] == {"w1"}
    assert site.seconds_between(("traffic_stopped", "w1"), ("nodes_drained", "w1")) == seconds


def test_the_last_node_that_serves_gets_no_signal(site):
    for name in ("w2", "w3"):
        site.node(name)["metadata"]["labels"][EXCLUDED] = ""
    site.run("reboot w1")
    assert site.seen["reboot_requested", "w1"]["signalled"] == {"w2", "w3"}


def test_the_only_node_with_local_endpoints_is_signalled_once_they_have_moved(site):
    site.kube.add_pod("shop", "w1", "ReplicaSet/shop", namespace="site", labels={"app": "shop"})
    site.add_service("shop", type="LoadBalancer", externalTrafficPolicy="Local")
    site.run("remove-node w1")
    assert [site.seen[step, "w1"]["signalled"] for step in ("nodes_drained", "daemon_pods_ended")] == [set(), {"w1"}]
    assert site.seconds_between(("nodes_drained", "w1"), ("daemon_pods_ended", "w1")) >= 20


@pytest.mark.parametrize(("policy", "grace", "waits"), [("Local", 30, 1), ("Local", 3600, 0), ("Cluster", 30, 0)])
def test_the_last_local_endpoint_outlasts_the_terminating_ones(site, policy, grace, waits):
    site.add_service("shop", type="LoadBalancer", externalTrafficPolicy=policy)
    shop = {"namespace": "site", "labels": {"app": "shop"}, "terminationGracePeriodSeconds": grace}
    for name in ("first", "last"):
        site.kube.add_pod(name, "w1", "ReplicaSet/shop", **shop)
    site.kube.of("Pod")["first"]["metadata"]["deletionTimestamp"] = site.cluster.clock.now().isoformat()
    evicted_meanwhile = []

    def end_first():
        drain = site.seen.get(("nodes_drained", "w1"))
        is_due = drain and site.cluster.clock.monotonic() > drain["time"] + 5
        if is_due and site.kube.objects.pop(("Pod", "site", "first"), None):
            evicted_meanwhile.append("last" in site.kube.evicted)

    site.kube.before_get.append(end_first)
    site.run("remove-node w1")
    assert (evicted_meanwhile, "last" in site.kube.evicted) == ([not waits], True)


def test_marks_that_people_have_set_stay(site):
    taints = [{"key": "ToBeDeletedByClusterAutoscaler", "effect": "PreferNoSchedule"}]
    site.node("w1")["metadata"]["labels"][EXCLUDED] = "true"
    site.node("w2")["spec"]["taints"] = list(taints)
    site.run("reboot w1 w2")
    marks = [
        (EXCLUDED in site.node(name)["metadata"]["labels"], site.node(name)["spec"].get("taints"))
        for name in ("w1", "w2")
    ]
    assert marks == [(True, None), (False, taints)]


@pytest.mark.parametrize("line", ["add-node w4", "reboot w1"])
def test_a_node_gets_traffic_only_after_its_tests_and_its_ingress(site, line):
    name = line.split()[1]
    site.daemons.add_ingress(tolerations=EVERYTHING)
    site.daemons.start_seconds = 45
    site.run(line)
    tested = site.seen["daemon_pods_started", name]
    assert (name in tested["signalled"], name in tested["ingress"]) == (True, False)
    assert name in site.seen["traffic_started", name]["ingress"]
    site.assert_all_in_service()


def test_a_faulty_spare_never_gets_traffic(site):
    site.daemons.add("logs", tolerations=EVERYTHING)
    site.daemons.add_ingress(tolerations=EVERYTHING)
    site.fail_smoke_tests("w4")
    site.run("add-node w4", exit_code=9)
    tested = site.seen["join_verified", "w4"]
    assert (tested["signalled"], "w4" in tested["ingress"]) == ({"w4"}, False)
    assert "logs@w4" in site.daemons.ended
    site.assert_all_in_service()


def test_a_rebooted_node_that_fails_its_tests_says_why_its_ingress_is_down(site):
    site.daemons.add_ingress()
    site.fail_smoke_tests("w1")
    later = site.run("reboot w1", exit_code=9)["data"]["later"]
    assert (site.daemons.serving("ingress"), out_of_service(site.kube)) == ({"w2", "w3"}, {"w1"})
    assert later == {"w1": naming("DaemonSet ingress", "smoke tests")}
    assert "placeholder" not in later["w1"]


@pytest.mark.long
@pytest.mark.parametrize("line", ["reboot --pool web", "upgrade --to 1.27.4", "apply"])
def test_each_drain_has_ended_for_hooks_and_load_balancers_before_the_next(site, line):
    site.daemons.add_ingress()
    site.cluster.role_variables["all"] = NEW_SETTINGS if line == "apply" else {}
    site.run(line)
    ending = "after-reboot" if "reboot" in line else "undo-drain"
    assert site.hooked[-6:] == [(action, name) for name in sorted(WORKERS) for action in ("before-drain", ending)]
    assert site.seconds_between(("traffic_started", "w1"), ("hooks_before_drain", "w2")) >= 20
    site.assert_all_in_service()


def only_edge_node(site, start_seconds):
    site.node("w1")["metadata"]["labels"]["edge"] = "yes"
    site.daemons.add_ingress(nodeSelector={"edge": "yes"})
    site.daemons.start_seconds = start_seconds


def test_an_ingress_in_another_zone_takes_over_the_traffic(site):
    site.daemons.add_ingress()
    for pod in site.kube.of("Pod").values():
        if pod["metadata"].get("labels") == {"app": "ingress"}:
            # Kubernetes 1.35 and later copy these labels from the Node.
            place = dict.fromkeys(["topology.kubernetes.io/zone", "topology.kubernetes.io/region"], node_of(pod))
            pod["metadata"]["labels"] |= place
    site.run("remove-node w1")
    assert site.seen["nodes_drained", "w1"]["signalled"] == {"w1"}


def test_the_only_ingress_node_is_signalled_before_it_stops(site):
    only_edge_node(site, 0)
    site.add_service("web", type="NodePort")
    site.run("reboot w1")
    signalled = [site.seen[step, "w1"]["signalled"] for step in ("daemon_pods_ended", "reboot_requested")]
    assert signalled == [set(), {"w1"}]
    assert site.seconds_between(("daemon_pods_ended", "w1"), ("reboot_requested", "w1")) >= 20
    site.assert_all_in_service()


def test_the_only_ingress_node_leaves_after_its_successor_serves(site):
    only_edge_node(site, 45)
    site.run("replace-node w1 w4")
    assert site.seen["nodes_cordoned", "w1"]["ingress"] == {"w1", "w4"}


@pytest.mark.long
def test_a_replacement_stops_if_the_successor_does_not_serve(site):
    only_edge_node(site, math.inf)
    assert site.run("replace-node w1 w4", exit_code=9)["data"]["failed"] == {"w4": naming("site/ingress")}
    assert (site.daemons.serving("ingress"), out_of_service(site.kube)) == ({"w1"}, {"w4"})
    site.daemons.start_seconds = 0
    site.run("runs resume")
    assert site.daemons.serving("ingress") == {"w4"}
    site.assert_all_in_service()


@pytest.mark.long
@pytest.mark.parametrize(("start_seconds", "exit_code", "serving"), [(100, 0, "w2"), (math.inf, 9, "w1")])
def test_a_removal_waits_for_an_ingress_that_is_starting_elsewhere(site, start_seconds, exit_code, serving):
    only_edge_node(site, start_seconds)
    site.node("w2")["metadata"]["labels"]["edge"] = "yes"
    site.run("remove-node w1", exit_code)
    assert all(moment["ingress"] - moment["signalled"] for moment in site.seen.values())
    assert site.daemons.serving("ingress") == {serving}


OUT = ["traffic_stopped", "nodes_drained"]
BACK = ["join_verified", "daemon_pods_started", "traffic_started"]
KILLS = {
    "add-node w4": (["worker_installed", *BACK, "nodes_opened"], ["inventory_written"]),
    "remove-node w1": (
        [*OUT, "daemon_pods_ended", "kubelet_stopped"],
        ["nodes_deleted", "hosts_wiped", "hooks_after_remove"],
    ),
    "replace-node w1 w4": ([], [*BACK, *OUT, "daemon_pods_ended", "nodes_deleted"]),
    "remove-master m3 --allow-even": ([*OUT, "daemon_pods_ended"], ["nodes_deleted"]),
    "reboot w1": (
        [*OUT, "daemon_pods_ended"],
        ["reboot_requested", "hosts_booted", *BACK, "nodes_uncordoned", "hooks_after_reboot"],
    ),
    "apply": ([], [*OUT, "node_configured", *BACK, "nodes_uncordoned", "hooks_undo_drain", "settings_recorded"]),
    "upgrade --to 1.27.4": ([], [*OUT, "node_upgraded", *BACK, "nodes_uncordoned", "hooks_undo_drain"]),
}


def kills():
    for line, (reversible, others) in KILLS.items():
        yield from ((line, step, "rollback") for step in reversible)
        yield from ((line, step, "resume") for step in (*reversible, *others))


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize(("line", "step", "way"), list(kills()))
def test_no_node_stays_out_of_service_after_a_kill(site, line, step, way):
    site.daemons.add_ingress(tolerations=EVERYTHING)
    site.cluster.role_variables["w1"] = NEW_SETTINGS if "apply" in line else {}
    run = site.machines.kill(before(step), *line.split())
    site.machines.take_over("second", pull=True)
    site.run(f"runs {way} {run}")
    site.assert_all_in_service()
    assert site.daemons.serving("ingress") == set(site.kube.of("Node"))


def test_a_run_that_is_given_up_leaves_only_its_cordon(site):
    site.daemons.add_ingress()
    run = site.machines.kill(before("reboot_requested"), "reboot", "w1")
    site.machines.take_over("second")
    site.run(f"runs abandon {run}")
    site.assert_all_in_service()
    assert (site.daemons.serving("ingress"), site.cluster.reboots.cordoned()) == (WORKERS, {"w1"})


@pytest.mark.parametrize(
    ("line", "step", "is_down"),
    [
        ("reboot w1", "hosts_booted", True),
        ("reboot w1", "join_verified", False),
        ("remove-node w1", "kubelet_stopped", True),
    ],
)
def test_a_run_that_is_given_up_sends_no_traffic_to_a_node_that_may_not_work(site, line, step, is_down):
    site.daemons.add_ingress()
    change_settings(site.cluster, worker_backends=[{"section": "ingress"}])
    balancer = FakeIngress(site.cluster, *sorted(WORKERS))
    run = site.machines.kill(before(step), *line.split())
    site.machines.take_over("second")
    site.cluster.reboots.set_ready("w1", "Unknown" if is_down else "True")
    advice = naming("uncordon w1", "scaler repair")
    assert site.run(f"runs abandon {run}")["data"]["later"] == {"w1": advice}
    assert (balancer.served(), out_of_service(site.kube), site.silenced()) == ({"w2", "w3"}, {"w1"}, set())

    site.cluster.reboots.set_ready("w1", "True")
    assert json.dumps(site.machines.scaler("status", exit_code=None)) == advice
    site.kube.uncordon(["w1"])
    site.run("repair")
    site.assert_all_in_service()
    assert (balancer.served(), site.daemons.serving("ingress")) == (WORKERS, WORKERS)


def test_a_replacement_is_resumed_after_a_rollback_that_came_too_late(site):
    site.daemons.add_ingress(tolerations=EVERYTHING)
    run = site.machines.kill(before("nodes_deleted"), "replace-node", "w1", "w4")
    site.machines.take_over("second", pull=True)
    site.run(f"runs rollback {run}", exit_code=9)
    site.run(f"runs resume {run}")
    site.assert_all_in_service()
    assert site.daemons.serving("ingress") == set(site.kube.of("Node")) == {"m1", "m2", "m3", "w2", "w3", "w4"}


def test_repair_puts_back_the_node_that_a_killed_repair_left_out(site):
    site.cluster.reboots.set_ready("w1", "False")
    site.machines.kill(before("join_verified"), "repair", "--after", "1")
    site.machines.take_over("second")
    assert out_of_service(site.kube) == {"w1"}
    assert json.dumps(site.machines.scaler("status", exit_code=None)) == naming("w1 is out of service", "scaler repair")
    site.run("repair")
    site.assert_all_in_service()
    assert site.cluster.reboots.log == ["w1"]
