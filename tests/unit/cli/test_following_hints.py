"""Whatever happened to a host, an operator who follows the hints of refusals arrives at a plan."""

from __future__ import annotations

import itertools
import json
import re
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients.kube import resources
from scaler.clients.ssh import LoginError, SshResult
from scaler.control_plane.remove import planning as remove_master
from scaler.control_plane.replace import planning as replace_master
from scaler.errors import UNREACHABLE_HINT, ScalerError, UnreachableError
from scaler.model.drain import Drain
from scaler.model.inventory import Connection
from scaler.nodes.join import new_hosts
from scaler.workers.add import planning as add_node
from scaler.workers.remove import planning as remove_node
from tests.fakes.control_plane import FakeControlPlane
from tests.unit.cli.commands import opened, run_json
from tests.unit.cli.masters import power_off

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

NEW, UNUSED = "10.0.0.201", "10.0.0.202"
COMMANDS = {"remove-node": "w1", "remove-master": "m3", "replace-master": "m3", "add-node": "w1"}
RUNNING = ("unchanged", "sshd stopped", "moved", "moved and listed", "new machine ID")
LOST = ("off", "reinstalled", "address of another node", "address of a stranger")
NODES = ("Ready", "NotReady", "absent", "being deleted")


class Operator:
    """Knows what has happened to one host, and does what a hint says about that case."""

    def __init__(self, plane: FakeControlPlane, name: str, host: str, node: str) -> None:
        self.plane, self.name, self.case = plane, name, host
        self.command, self.dead = "", False
        self.listed = plane.host(name)
        self.old = self.listed.address
        self.address = "" if host in LOST else NEW if host.startswith("moved") else self.old
        self.nodes = plane.fakes.kube.objects
        self._run = plane.fakes.ssh.run
        plane.fakes.ssh.run = self.ssh  # type: ignore[method-assign]
        plane.host = lambda each: self.listed if each == name else FakeControlPlane.host(each)  # type: ignore[method-assign, assignment]
        bundle = "worker" if name.startswith("w") else "master"
        plane.machines[name].files[f"/var/lib/scaler/{bundle}.json"] = self.receipt(name)
        if host in LOST or (host.startswith("moved") and bundle == "master"):
            power_off(plane, name)
            plane.fakes.ssh.machines[name].unreachable = False
        if host == "moved and listed":
            self.write(NEW)
        self.set_ready("True" if node in {"Ready", "being deleted"} else "Unknown")
        if node == "being deleted":
            self.nodes["Node", "", name]["metadata"]["finalizers"] = ["example.test/node"]
        if node in {"absent", "being deleted"}:
            plane.fakes.kube.delete(resources.NODES, [name])

    @staticmethod
    def receipt(node: str) -> str:
        return json.dumps({"claim": {"cluster": "prod", "node": node}})

    def set_ready(self, status: str) -> None:
        if node := self.nodes.get(("Node", "", self.name)):
            node["status"]["conditions"][0]["status"] = status

    def write(self, address: str, node_ip: str | None = None) -> None:
        self.listed = self.listed.model_copy(update={"connection": Connection(address=address), "node_ip": node_ip})

    def ssh(self, host: Host, argv: Sequence[str], **more: Any) -> SshResult:
        """Answer as the machine does that has the address of ``host`` now."""
        at = host.connection.address
        if host.name != self.name or (at == self.address and self.case != "sshd stopped"):
            new_id = host.name == self.name and self.case == "new machine ID" and "/etc/machine-id" in argv
            return SshResult(0, "new\n", "") if new_id else self._run(host, argv, **more)
        if at != self.old or self.case not in LOST[1:]:
            raise UnreachableError(f"{host.name}: SSH does not answer: no answer", hint=UNREACHABLE_HINT)
        if self.case == "address of a stranger":
            raise LoginError(f"{host.name}: the key is not accepted", hint="put the public key there")
        if "/etc/machine-id" in argv:
            return SshResult(0, "new\n" if self.case == "reinstalled" else "machine-w2\n", "")
        if argv[0] in {"cat", "ls"}:
            return (
                SshResult(1, "", "no such file") if self.case == "reinstalled" else SshResult(0, self.receipt("w2"), "")
            )
        # The fake workers do not answer the scripts that read a host without a receipt.
        empty = {"components.read": {"units": [], "machine": {}}, "credentials.read": {"files": {}}}
        if self.name.startswith("w") and argv[-1] in empty:
            return SshResult(0, json.dumps(empty[argv[-1]]), "")
        return self._run(host, argv, **more)

    def follow(self, hint: str) -> None:  # noqa: C901 - one case for each advice
        """Do what ``hint`` says about this host's case."""
        node_ip = next(iter(re.findall(r"node_ip to ([\d.]*\d)", hint)), None)
        if "scaler kubectl -- patch node" in hint:
            del self.nodes["Node", "", self.name]
        elif "leave --dead out" in hint:
            self.dead = False
        elif hint.startswith("set node_ip"):
            self.write(self.listed.connection.address, node_ip)
        elif self.case == "moved" and "set ansible_host" in hint:
            self.write(NEW, node_ip)
        elif self.case == "sshd stopped" and re.search("repair (it|SSH)", hint):
            self.case = "unchanged"
            self.set_ready("True")
        elif self.case == "new machine ID" and "systemctl restart kubelet" in hint:
            self.nodes["Node", "", self.name]["status"]["nodeInfo"]["machineID"] = "new"
        elif self.case == "address of a stranger" and "an unused one" in hint:
            self.write(UNUSED, node_ip)
        elif self.case in LOST and "use --dead" in hint:
            if "until the cluster has noticed" in hint:
                self.set_ready("Unknown")
            self.dead = True
        elif other := re.search(f"scaler (remove-[a-z]+) {self.name}", hint):
            self.command = other[1]


def refusal(plane: FakeControlPlane, command: str, name: str, *, dead: bool) -> ScalerError | None:
    """Plan a change; return why it is refused."""
    session, common = plane.session(), cast("dict[str, Any]", {"progress": lambda _: None})
    removal = {**common, "drain": Drain(), "dead": dead}
    try:
        if command == "remove-node":
            remove_node.prepare(session, [name], max_unavailable=1, **removal)
        elif command == "remove-master":
            remove_master.plan_masters(session, [name], allow_even=True, **removal)
        elif command == "replace-master":
            replace_master.prepare(session, name, plane.new[0], **removal)
        else:
            add_node.prepare(session, new_hosts.choose(session.cluster, [name]), keep_going=False, **common)
    except ScalerError as e:
        return e
    return None


def cases() -> list[tuple[str, bool, str, str]]:
    every = itertools.product(COMMANDS, (False, True), (*RUNNING, *LOST), NODES)
    # A worker without a Node is added like a new host, by preflight.
    return [case for case in every if case[0] != "add-node" or (not case[1] and case[3] in NODES[:2])]


@pytest.mark.parametrize("case", cases(), ids=lambda case: "-".join(map(str, case)))
@pytest.mark.sampled(every=6)
def test_the_hints_lead_to_a_plan(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, case: tuple[str, bool, str, str]
) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    command, dead, host, node = case
    plane = FakeControlPlane(tmp_path, "m4", masters=3, workers=2)
    operator = Operator(plane, COMMANDS[command], host, node)
    operator.command, operator.dead = command, dead
    seen: list[str] = []
    while error := refusal(plane, operator.command, operator.name, dead=operator.dead):
        line = f"{operator.command}{' --dead' * operator.dead}: {error.message}; next: {error.hint}"
        assert line not in seen, "\n".join([*seen, line])
        seen.append(line)
        operator.follow(error.hint)
    if host in RUNNING and node in {"Ready", "being deleted"}:
        assert not operator.dead


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    return opened(FakeControlPlane(tmp_path, masters=3, workers=2), monkeypatch, tmp_path)


@pytest.mark.parametrize("label", ["node-role.kubernetes.io/control-plane", "kubernetes.io/role"])
def test_a_worker_with_a_masters_label_is_not_passed_between_the_commands(plane: FakeControlPlane, label: str) -> None:
    Operator(plane, "w1", "unchanged", "Ready")
    labels = plane.fakes.kube.of("Node")["w1"]["metadata"]["labels"]
    labels[label] = "master"
    assert "scaler remove-node w1" in run_json("remove-master", "w1", "--plan")["error"]["hint"]
    assert run_json("remove-node", "w1", "--plan")["error"]["hint"].endswith(f"-- label node w1 {label}-")
    del labels[label]
    assert run_json("remove-node", "w1", "--plan")["exit_code"] == 0


def test_dead_is_not_suggested_for_an_unlisted_node_without_an_address(plane: FakeControlPlane) -> None:
    plane.fakes.kube.add_node("x1", ready=False)
    assert run_json("remove-node", "x1", "--dead", "--plan")["error"]["hint"].endswith("-- delete node x1")


def test_a_node_that_is_being_deleted_is_not_reported_as_a_worker(plane: FakeControlPlane) -> None:
    Operator(plane, "w1", "unchanged", "being deleted")
    error = run_json("add-node", "w1", "--plan").get("error")
    assert error
    assert "example.test/node" in error["hint"]
    assert "-- patch node w1" in error["hint"]
