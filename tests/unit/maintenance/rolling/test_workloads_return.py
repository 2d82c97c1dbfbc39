"""Rolling changes wait for the workloads that they evict, and name the pods that stay down."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest

from scaler.model.node_marks import Marks
from scaler.model.state import Node
from scaler.nodes.join.steps import kept_marks
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli
from tests.unit.cli.pools import change, fleet
from tests.unit.cli.reboots import fleet_of, kill_at
from tests.unit.engine.faults import KilledError
from tests.unit.workloads import HOSTNAME

if TYPE_CHECKING:
    from tests.fakes.reboots import FakeReboots
    from tests.unit.cli.reboots import Fleet

__all__ = ["fleet", "fleet_of"]
REBOOT = ("reboot", "w1", "w2", "--allow-pending", "--timeout", "10")
BROKEN = {"key": "hardware", "value": "broken", "effect": "NoExecute"}


class Replicas:
    """The workload db with a pod on each node, and a scheduler that places a new pod five seconds after it could.

    Pods that are ``tied`` select their node. While the workload is ``broken``, no pod is placed.
    """

    def __init__(self, fleet: FakeReboots, *nodes: str, kind: str = "StatefulSet", tied: bool = True) -> None:
        self.kube, self.broken, self.fewest = fleet.kube, False, len(nodes)
        self.controller = self.kube.add(kind, "db", "default", apiVersion="apps/v1", spec={"replicas": len(nodes)})
        self.controller["metadata"]["uid"] = "uid-db"
        for number, node in enumerate(nodes):
            self.kube.label([node], {HOSTNAME: node})
            self.kube.add_pod(f"db-{number}", node, f"{kind}/db", nodeSelector={HOSTNAME: node} if tied else {})
        self._placed, self._due = {pod["metadata"]["uid"] for pod in self._pods()}, dict[str, float]()
        self.kube.before_get.append(self._schedule)

    @property
    def ready(self) -> int:
        return sum(pod["metadata"]["uid"] in self._placed for pod in self._pods())

    def _pods(self) -> list[dict[str, Any]]:
        return [pod for name, pod in self.kube.of("Pod").items() if name.startswith("db-")]

    def _schedule(self) -> None:
        self.fewest, now = min(self.fewest, self.ready), self.kube.clock.monotonic()
        nodes = self.kube.of("Node")
        usable = [name for name, body in nodes.items() if Node.model_validate(body).takes_pods]
        for pod in self._pods():
            if (uid := pod["metadata"]["uid"]) not in self._placed:
                node = next((n for n in usable if pod["spec"]["nodeSelector"].get(HOSTNAME, n) == n), "")
                placed = node and not self.broken and now >= self._due.setdefault(uid, now + 5)
                pod["spec"]["nodeName"] = node if placed else ""
                self._placed |= {uid} if placed else set()


def printed(*argv: str) -> str:
    return " ".join(invoke_cli(*argv).output.split())


def annotation_keys(fleet: FakeReboots) -> list[str]:
    return [key for node in fleet.kube.of("Node").values() for key in node["metadata"]["annotations"]]


@pytest.mark.parametrize("nodes", [("w1", "w2"), ("m2", "m3")], ids=" ".join)
@pytest.mark.parametrize(
    ("field", "value", "command"),
    [("unschedulable", True, "uncordon {}"), ("taints", [{"key": "a", "effect": "NoSchedule"}], "{} a:NoSchedule-")],
)
def test_a_reboot_after_which_a_pod_cannot_return_is_refused(
    fleet_of: Fleet, nodes: tuple[str, ...], field: str, value: object, command: str
) -> None:
    fleet = fleet_of(masters=3)
    db, spec = Replicas(fleet, *nodes), fleet.kube.of("Node")[nodes[0]]["spec"]
    spec[field] = value
    code, data = change("reboot", *nodes, "--allow-pending")
    assert (code, fleet.kube.evicted) == (4, [])
    assert (data["message"], data["hint"]) == (naming("default/db-0"), naming(command.format(nodes[0])))
    del spec[field]
    assert "down while it is drained" in printed("reboot", *nodes, "--allow-pending", "--plan")
    assert (change("reboot", *nodes, "--allow-pending")[0], db.fewest, db.ready, annotation_keys(fleet)) == (
        0,
        1,
        2,
        [],
    )


def test_skip_unhealthy_leaves_out_a_node_whose_pod_cannot_return(fleet: FakeReboots) -> None:
    db = Replicas(fleet, "w1", "w2")
    fleet.kube.cordon(["w1"])
    code, data = change(*REBOOT, "--skip-unhealthy")
    assert (code, fleet.log, data["present"], db.ready) == (0, ["w2"], [], 2)


def test_the_plan_follows_a_pod_from_a_cordoned_node_to_the_next_node(fleet: FakeReboots) -> None:
    Replicas(fleet, "w1", tied=False)
    fleet.kube.cordon(["m1", "w1", "w3"])
    code, data = change("reboot", "w1", "w2", "--timeout", "10")
    assert (code, fleet.log, data["hint"]) == (4, [], naming("--allow-pending"))
    assert change(*REBOOT)[0] == 0


@pytest.mark.long
@pytest.mark.parametrize("then", [REBOOT, ("runs", "resume"), ("reboot", "w2", "--allow-pending")], ids=" ".join)
def test_a_stopped_reboot_does_not_continue_until_the_pod_is_back(fleet: FakeReboots, then: tuple[str, ...]) -> None:
    db = Replicas(fleet, "w1", "w2")
    db.broken = True
    code, data = change(*REBOOT)
    assert (code, change(*then)[0] in {4, 9}, fleet.log) == (9, True, ["w1"])
    assert data["later"] == {"w1": naming("default/db-0", "describe pod db-0")}
    db.broken = False
    assert (change(*REBOOT)[0], fleet.log, db.fewest, db.ready, annotation_keys(fleet)) == (0, ["w1", "w2"], 1, 2, [])


@pytest.mark.long
def test_a_cordon_after_the_plan_stops_the_reboot_and_the_hint_leads_out(fleet: FakeReboots) -> None:
    db = Replicas(fleet, "w2", "w3")
    fleet.heard = lambda event: fleet.kube.cordon(["w2"]) if event == "reboot w1" else None
    code, data = change(*REBOOT, "w3")
    assert (code, data["later"]) == (2, {"w2": naming("default/db-0", "uncordon w2")})
    code, data = change("runs", "resume")
    assert (code, data["hint"]) == (4, naming("uncordon w2"))
    fleet.kube.uncordon(["w2"])
    assert (change("runs", "resume")[0], fleet.log, db.fewest, db.ready) == (0, ["w1", "w2", "w3"], 1, 2)


@pytest.mark.parametrize("moment", ["request w1", "reboot w1"])
def test_a_killed_reboot_remembers_the_evicted_pod(fleet: FakeReboots, moment: str) -> None:
    db = Replicas(fleet, "w1", "w2")
    kill_at(fleet, moment, *REBOOT[1:])
    assert (change("runs", "resume")[0], db.fewest, db.ready) == (0, 1, 2)


def test_an_operator_can_accept_a_pod_that_stays_down(fleet: FakeReboots) -> None:
    Replicas(fleet, "w1").broken = True
    [(node, key)] = re.findall(r"annotate node (\S+) ([\w./-]+)-", change(*REBOOT)[1]["failed"]["w1"])
    fleet.kube.annotate([node], {key: None})
    assert (change(*REBOOT)[0], fleet.log) == (0, ["w2", "w1"])


def test_a_workload_that_was_short_before_does_not_block(fleet: FakeReboots) -> None:
    db = Replicas(fleet, "w1", "w2")
    fleet.kube.cordon(["w1"])
    fleet.kube.evict("default", "db-0", fleet.kube.of("Pod")["db-0"]["metadata"]["uid"])
    assert (change(*REBOOT)[0], fleet.log, db.ready) == (0, ["w1", "w2"], 1)


def test_nodes_with_tied_replicas_do_not_reboot_together(fleet_of: Fleet) -> None:
    db = Replicas(fleet_of(workers=4), "w2", "w3")
    code, data = change("reboot", "w1", "w2", "w3", "w4", "--max-unavailable", "3", "--allow-pending")
    batches = [step["hosts"] for step in data["plan"]["steps"] if step["step"] == "reboot_requested"]
    assert (code, batches, db.fewest) == (0, [["w1"], ["w2", "w4"], ["w3"]], 1)


@pytest.mark.parametrize("command", [("reboot", "w1"), ("remove-node",)], ids=" ".join)
def test_a_batch_does_not_evict_all_replicas_at_once(fleet: FakeReboots, command: tuple[str, ...]) -> None:
    db = Replicas(fleet, "w2", "w3", kind="ReplicaSet", tied=False)
    db.broken = True
    change(*command, "w2", "w3", "--max-unavailable", "2", "--timeout", "10")
    assert db.fewest == 1
    db.broken = False
    assert (change(*command, "w2", "w3", "--max-unavailable", "2")[0], db.fewest, db.ready) == (0, 1, 2)


@pytest.mark.parametrize("kind", ["StatefulSet", "ReplicaSet"])
@pytest.mark.parametrize(
    "command", [("remove-node", "w1", "w2"), ("reboot", "w1", "w2"), ("replace-node", "w1")], ids=" ".join
)
def test_no_drain_follows_one_whose_pod_is_down(fleet: FakeReboots, command: tuple[str, ...], kind: str) -> None:
    db = Replicas(fleet, "w1", "w2", kind=kind, tied=False)
    db.broken = True
    for _ in range(2):
        code, data = change(*command, "--timeout", "10")
        assert (code in {2, 9}, data["removed"], fleet.kube.evicted) == (True, [], ["db-0"])
    assert "default/db-0" in data["later"]["w1"]
    db.broken = False
    assert (change(*command)[0], db.fewest, db.ready) == (0, 1, 2)


@pytest.mark.parametrize("command", ["remove-node", "replace-node"])
def test_a_removal_names_the_pods_that_may_stay_pending(fleet: FakeReboots, command: str) -> None:
    Replicas(fleet, "w1", "w2")
    assert change(command, "w1", "--timeout", "10")[0] == 4
    code, data = change(command, "w1", "--allow-pending")
    assert (code, data["later"]["w1"]) == (0, naming("default/db-0", "describe pod db-0"))
    assert "default/db-1" in printed(command, "w2", "--allow-pending", "--yes").partition("later:")[2]


@pytest.mark.parametrize("command", ["remove-node", "replace-node", "reboot"])
def test_the_plan_names_a_pod_whose_template_sets_its_node(fleet: FakeReboots, command: str) -> None:
    db = Replicas(fleet, "w1", kind="ReplicaSet", tied=False)
    db.controller["spec"]["template"] = {"spec": {"nodeName": "w1"}}
    code, data = change(command, "w1", "--plan")
    assert (code, data.get("message")) == (4, naming("default/db-0", "nodeName"))
    assert "nodeName: w1" in printed(command, "w1", "--plan", "--allow-pending")


@pytest.mark.parametrize(("options", "code"), [((), 2), (("--allow-pending",), 0)])
def test_a_pod_that_a_spread_constraint_deferred_must_start_after_the_removal(
    fleet: FakeReboots, options: tuple[str, ...], code: int
) -> None:
    db = Replicas(fleet, "w1", "w2", "w3", kind="ReplicaSet", tied=False)
    selector = {"matchLabels": {"app": "db"}}
    rule = {"whenUnsatisfiable": "DoNotSchedule", "topologyKey": HOSTNAME, "labelSelector": selector}
    for number in range(3):
        replica = fleet.kube.of("Pod")[f"db-{number}"]
        replica["metadata"]["labels"]["app"] = "db"
        replica["spec"]["topologySpreadConstraints"] = [rule]
    db.broken = True
    unschedulable = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    fleet.kube.pod_statuses["db-0x"] = {"phase": "Pending", "conditions": [unschedulable]}
    exit_code, data = change("remove-node", "w1", "--timeout", "10", *options)
    assert (exit_code, data["removed"], data["later"]) == (code, ["w1"], {"w1": naming("pods stay down", "db")})


def test_force_does_not_allow_the_loss_of_data(fleet: FakeReboots) -> None:
    fleet.kube.add_pod("cache", "w1", "ReplicaSet/cache", volumes=[{"name": "files", "emptyDir": {}}])
    code, data = change("remove-node", "w1", "--force")
    assert (code, fleet.kube.evicted, data.get("hint")) == (4, [], naming("--allow-emptydir-loss"))


def test_remove_node_prints_the_command_for_a_node_that_is_not_in_the_inventory(fleet: FakeReboots) -> None:
    fleet.kube.add_node("w9", address="127.0.0.9")
    assert change("remove-node", "w9")[1]["hint"] == naming("scaler add-node 127.0.0.9 --name w9")


@pytest.fixture
def marked(fleet: FakeReboots) -> FakeReboots:
    fleet.kube.label(["w1"], {"team": "a", "ticket": "7"})
    fleet.kube.of("Node")["w1"]["spec"]["taints"] = [BROKEN, {"key": "gpu", "effect": "NoSchedule"}]
    fleet.kube.add_pod("train", "w1", "ReplicaSet/train", tolerations=[{"key": "gpu", "operator": "Exists"}])
    return fleet


def inherited(fleet: FakeReboots) -> set[str]:
    node = fleet.kube.of("Node")["w6"]
    return {taint["key"] for taint in node["spec"]["taints"]} | {"team", "ticket"} & {*node["metadata"]["labels"]}


def test_the_plan_lists_what_a_node_inherits_and_warns_of_a_taint_without_a_use(marked: FakeReboots) -> None:
    marks = "w6: labels team=a, ticket=7 w6: taints hardware=broken:NoExecute, gpu:NoSchedule"
    assert marks in printed("replace-node", "w1", "--plan")
    assert re.findall(r"--no-inherit (\w+)", str(change("replace-node", "w1")[1]["plan"]["warnings"])) == ["hardware"]
    kept_marks.keep(marked.kube, {"w7": Marks.model_validate({"taints": [BROKEN]})}, [marked.plane.host("w7")])
    assert "w7: taints hardware=broken:NoExecute" in printed("add-node", "w7", "--plan")


def test_a_replacement_that_no_pod_can_use_is_refused(marked: FakeReboots) -> None:
    marked.kube.cordon(["m1", "w2", "w3"])
    code, data = change("replace-node", "w1")
    assert (code, data.get("message")) == (4, naming("default/train", "w6", "hardware"))
    plan = ("replace-node", "w1", "--plan", "--no-inherit", "hardware")
    assert printed(*plan) == naming("no node is left", "w6 is tainted")
    assert "no node is left" not in printed(*plan, "--no-inherit", "gpu")


def test_labels_and_taints_stay_left_out_in_a_resumed_replacement(marked: FakeReboots) -> None:
    def kill(body: dict[str, Any]) -> str:
        if body["kind"] == "Node":
            raise KilledError
        return ""

    marked.kube.policy = kill
    with pytest.raises(KilledError):
        invoke_cli("replace-node", "w1", "--no-inherit", "hardware", "--no-inherit", "ticket=7", "--yes")
    marked.kube.policy = lambda _: ""
    marked.clock.sleep(1)
    assert (change("runs", "resume")[0], inherited(marked)) == (0, {"team", "gpu"})


def test_a_repair_leaves_out_a_taint_without_a_use(marked: FakeReboots) -> None:
    marked.set_ready("w1", "False")
    marked.sick.add("w1")
    marked.clock.sleep(3600)
    assert (change("repair")[0], inherited(marked)) == (0, {"team", "ticket", "gpu"})
