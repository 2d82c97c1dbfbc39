"""What a change of masters needs after etcd's members have changed is tried before that."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from scaler.control_plane.steps.start_control_plane import health_request
from tests.fakes.control_plane import FakeBalancer, FakeControlPlane
from tests.fakes.kube_server import Status
from tests.messages import naming
from tests.unit.cli.commands import opened
from tests.unit.cli.load_balancers import lose, nginx, run, served

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    Build = Callable[..., FakeControlPlane]

ADD, REMOVE, REPLACE = "add-master m4 --allow-even", "remove-master m3 --allow-even", "replace-master m3 m4"
# As with kubeasz: each node has its own load balancer, and only outside clients use lb1 and lb2.
KUBEASZ = {"loadbalancer": "existing-local", "api_endpoint": "10.0.0.1:6443", "local_balancer_on_masters": False}


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def create(**shape: Any) -> FakeControlPlane:
        plane = FakeControlPlane(tmp_path, "m4", masters=3, **shape)
        plane.fakes.ssh.programs.insert(0, partial(nginx, plane))
        if shape == KUBEASZ:
            plane.balancers["w1"] = FakeBalancer(plane.ready)
            plane.balancers["w1"].servers = dict(plane.balancers["lb1"].servers)
            for name, port in (("w1", 6443), ("lb1", 8443), ("lb2", 9443)):
                plane.balancers[name].port = port
        return opened(plane, monkeypatch, tmp_path)

    return create


def refusal(plane: FakeControlPlane, command: str) -> str:
    message = run(command, 4)["message"]
    assert (len(plane.etcd.all), plane.events, plane.machines["m4"].files) == (3, [], {})
    return str(message)


@pytest.mark.long
@pytest.mark.parametrize("command", [ADD, REMOVE, REPLACE])
def test_each_load_balancer_is_probed_at_its_own_port(build: Build, command: str) -> None:
    plane = build(**KUBEASZ)
    run(command)
    assert [served(plane, name) for name in ("w1", "lb1", "lb2")] == [set(plane.groups()["masters"])] * 3


@pytest.mark.parametrize("command", [ADD, REMOVE, REPLACE])
@pytest.mark.parametrize(("target", "port", "place"), [("lb2", 9443, "10.0.0.22:9443"), ("m2", 6443, "10.0.0.2")])
def test_a_load_balancer_that_does_not_serve_refuses_the_plan(
    build: Build, command: str, target: str, port: int, place: str
) -> None:
    plane = build(**KUBEASZ)
    plane.blocked.add(("lb2", target, port))
    assert refusal(plane, command) == naming("lb2", place, "timed out")


def test_scalers_own_load_balancers_are_probed_too(build: Build) -> None:
    plane = build()
    plane.blocked.add(("lb2", "lb2", 6443))
    assert refusal(plane, ADD) == naming("lb2", "timed out")


def test_each_load_balancer_validates_its_own_file(build: Build) -> None:
    plane = build(**KUBEASZ)
    plane.balancers["lb2"].refuses = "unknown directive"
    assert refusal(plane, ADD) == naming("lb2", "unknown directive")


@pytest.mark.parametrize("name", ["lb2", "w1"])
def test_a_master_that_a_load_balancer_cannot_reach_never_votes(build: Build, name: str) -> None:
    plane = build(**KUBEASZ)
    plane.blocked.add((name, "m4", 6443))
    assert run(ADD, 9)["message"] == naming(name, "m4", "timed out")
    assert (len(plane.etcd.all), plane.machines["m4"].files) == (3, {})


def test_a_worker_that_reaches_no_master_is_left_out(build: Build) -> None:
    plane = build(**KUBEASZ)
    plane.blocked |= {("w1", f"m{number}", 6443) for number in range(1, 5)}
    result = run(ADD)
    assert (result["added"], result["later"]["w1"]) == (["m4"], naming("scaler add-master m1"))
    assert f"w1: {result['later']['w1']}" in result["plan"]["warnings"]


def test_an_api_server_whose_restart_could_not_be_verified_refuses_the_plan(build: Build) -> None:
    plane = build()
    plane.fakes.kube.unreached = lambda server: "no route to host" if server == "10.0.0.2:6443" else ""
    assert refusal(plane, ADD) == naming("m2", "no route to host")


def test_a_controller_that_could_not_be_verified_refuses_the_plan(build: Build) -> None:
    plane = build()
    plane.blocked.add(("m1", "m1", 10259))
    assert refusal(plane, ADD) == naming("m1", "kube-scheduler", "127.0.0.1:10259")


def test_an_unhealthy_controller_refuses_no_new_master(build: Build) -> None:
    build().sick.add(("m1", "kube-scheduler.service"))
    assert run(ADD)["added"] == ["m4"]


def test_controllers_are_probed_where_their_flags_say() -> None:
    own = health_request("kube-controller-manager", {"bind-address": "10.0.0.2", "secure-port": "10252"})
    usual = health_request("kube-scheduler", {"bind-address": "::"})
    assert [(each.address, each.port) for each in (own, usual)] == [("10.0.0.2", 10252), ("127.0.0.1", 10259)]


@pytest.mark.parametrize(("command", "verb"), [(ADD, "create"), (REMOVE, "delete"), (REPLACE, "delete")])
def test_a_policy_against_the_change_of_a_node_refuses_the_plan(build: Build, command: str, verb: str) -> None:
    plane = build()
    plane.fakes.kube.refuse = lambda request: "nodes are frozen" if request[:2] == (verb, "Node") else None
    assert refusal(plane, command) == naming("Node", "nodes are frozen")


def test_a_full_pod_network_refuses_the_plan_unless_a_lost_master_makes_room(build: Build) -> None:
    plane = build(pod_cidr="10.244.200.0/22")
    plane.fakes.kube.of("Node")["w1"]["spec"].update(podCIDR="10.244.200.0/24", podCIDRs=["10.244.200.0/24"])
    assert refusal(plane, ADD) == naming("10.244.200.0/22")
    lose(plane, "m3")
    assert run(f"{REPLACE} --dead --plan")["plan"]["steps"]


def test_a_policy_does_not_keep_a_lost_member_in_etcd(build: Build) -> None:
    plane = build()
    lose(plane, "m3")
    plane.fakes.kube.refuse = lambda request: "nodes are frozen" if request[:2] == ("delete", "Node") else None
    assert naming("m3", "nodes are frozen") in run(f"{REMOVE} --dead --plan")["plan"]["warnings"]


def test_a_webhook_without_dry_runs_refuses_no_plan(build: Build) -> None:
    status = Status(400, "BadRequest", 'admission webhook "x.io" does not support dry run')
    build().fakes.kube.refuse = lambda request: status if request[:2] == ("delete", "Node") else None
    assert run(f"{REMOVE} --plan")["plan"]["steps"]
