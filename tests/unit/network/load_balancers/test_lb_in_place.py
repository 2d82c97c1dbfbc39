"""The driver for other people's load balancers, with its operations on files of this machine."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients.ssh import SshResult
from scaler.network import load_balancers
from tests.fakes import context
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

pytestmark = pytest.mark.system

M1, M2, W1 = host("m1", 1), host("m2", 2), host("w1", 41)
KUBE_LB = b"# \xe8\x8a\x82 \xff\r\nupstream backend {\r\n\tserver 10.0.0.1:6443   max_fails=2;\r\n}\r\n"


class Node:
    """A node whose load balancer has one file, and notes each reload."""

    def __init__(self, directory: Path) -> None:
        self.file, self.reloads = directory / "kube-lb.conf", directory / "reloads"
        self.file.write_bytes(KUBE_LB)
        self.file.chmod(0o640)
        self.reload = f"echo >> {self.reloads}"
        self.edit_after_reading = b""
        cluster = context.cluster(directory, loadbalancer="existing-local", masters=(M1, M2), workers=(W1,))
        self.clients = load_balancers.BalancerClients(cluster, cast("Any", self), cast("Any", None), context.CA)
        self.driver, self.balancer = load_balancers.driver_for("existing-local"), load_balancers.Balancer("w1", W1)

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        if argv[-1] != "balancer.read":
            return ThisMachine().run(host, argv, stdin=stdin, timeout=timeout)
        files = {str(self.file): self.file.read_bytes().decode("latin-1")}
        self.file.write_bytes(self.file.read_bytes() + self.edit_after_reading)
        program = {"unit": "kube-lb.service", "files": files, "check": [], "reload": self.reload}
        program["addresses"] = {"m1.prod.example": [M1.address], "m1.staging.example": ["10.9.0.1"]}
        return SshResult(0, json.dumps({"running": [program]}), "")

    def set_backends(self, *masters: Host) -> dict[str, str]:
        return self.driver.set_backends(self.clients, [self.balancer], masters)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    monkeypatch.setattr("scaler.network.load_balancers.in_place.SAVED", str(tmp_path / "saved"), raising=False)
    return Node(tmp_path)


def test_a_master_is_added_drained_and_removed_without_a_trace(node: Node) -> None:
    assert node.set_backends(M1, M2) == {}
    assert node.file.read_bytes() == KUBE_LB.replace(b"}", b"\tserver 10.0.0.2:6443   max_fails=2;\r\n}")
    node.driver.set_aside(node.clients, node.balancer, [M1, M2], M1)
    assert b"# set aside by scaler: \tserver 10.0.0.1" in node.file.read_bytes()
    assert node.set_backends(M1) == {}
    assert (node.file.read_bytes(), node.file.stat().st_mode & 0o777) == (KUBE_LB, 0o640)
    assert node.reloads.read_text() == "\n" * 3
    assert list(node.file.parent.glob(".kube-lb*")) == []
    assert not (node.file.parent / "saved").exists()


def test_a_masters_own_line_returns_when_its_removal_is_rolled_back(node: Node) -> None:
    text = KUBE_LB.replace(b"\tserver", b" server 10.0.0.2:6443 backup; # far away\r\n\tserver")
    node.file.write_bytes(text)
    assert (node.set_backends(M1), node.file.read_bytes()) == ({}, KUBE_LB)
    assert (node.set_backends(M1, M2), node.file.read_bytes()) == ({}, text)


def test_a_validation_changes_nothing(node: Node) -> None:
    assert node.driver.validate(node.clients, [node.balancer], [M1, M2]) == {}
    assert (node.file.read_bytes(), node.reloads.exists()) == (KUBE_LB, False)


def test_the_old_file_returns_if_the_reload_fails(node: Node) -> None:
    node.reload = "echo no new workers; exit 1"
    assert "no new workers" in node.set_backends(M1, M2)["w1"]
    assert node.file.read_bytes() == KUBE_LB


def test_an_edit_between_reading_and_writing_is_not_overwritten(node: Node) -> None:
    node.edit_after_reading = b"# mine\n"
    assert "somebody else has just changed it" in node.set_backends(M1, M2)["w1"]
    assert node.file.read_bytes() == KUBE_LB + b"# mine\n"


def test_a_master_is_found_by_the_dns_name_that_the_load_balancer_resolves(node: Node) -> None:
    other = b"upstream staging {\n\tserver m1.staging.example:6443;\n}\n"
    text = KUBE_LB.replace(b"10.0.0.1:", b"m1.prod.example:")
    node.file.write_bytes(text + other)
    assert node.set_backends(M1, M2) == {}
    assert node.file.read_bytes() == text.replace(b"}", b"\tserver 10.0.0.2:6443   max_fails=2;\r\n}") + other
