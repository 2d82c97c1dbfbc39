"""What status advises."""

from __future__ import annotations

from typing import TYPE_CHECKING
from unittest import mock

import pytest

from scaler.clients.kube import resources
from scaler.clients.kube.transport import UntrustedServerError
from scaler.clients.trust import CertificateFault
from scaler.model.status import RunSnapshot
from scaler.status import collect
from scaler.status.health import problems
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.kubelets import serving_spec
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.status import Status

JOINING, LEAVING = "scaler.dev/joining-in-run", "scaler.dev/leaving-in-run"


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


def with_cordoned(plane: FakeControlPlane, name: str, annotations: dict[str, str]) -> Status:
    node = plane.fakes.kube.objects["Node", "", name]
    node.setdefault("spec", {})["unschedulable"] = True
    node["metadata"]["annotations"] = annotations
    return collect(plane.session())


def advice(status: Status, about: str = "is cordoned") -> str:
    [found] = [problem.fix for problem in problems(status) if about in problem.message]
    return found


@pytest.mark.parametrize(
    ("masters", "name", "command"),
    [(1, "m1", "scaler init"), (3, "m2", "scaler add-master m2"), (1, "w1", "scaler add-node w1")],
)
def test_a_node_that_has_not_passed_its_smoke_tests_stays_cordoned(
    tmp_path: Path, masters: int, name: str, command: str
) -> None:
    status = with_cordoned(FakeControlPlane(tmp_path, masters=masters), name, {JOINING: "r1"})
    assert advice(status) == naming("cordoned", "smoke tests", "r1", command)
    assert advice(status).endswith(command)


@pytest.mark.parametrize(("running", "then"), [(False, "scaler runs resume r1"), (True, "wait until it ends")])
def test_a_node_of_an_unfinished_run_stays_cordoned(tmp_path: Path, then: str, *, running: bool) -> None:
    run = RunSnapshot(run="r1", hosts=("w1",), running=running, next="scaler runs resume r1")
    status = with_cordoned(FakeControlPlane(tmp_path), "w1", {LEAVING: "r1"}).model_copy(update={"runs": (run,)})
    assert advice(status) == naming("cordoned", "r1", then)
    assert advice(status).endswith(then)


@pytest.mark.parametrize(
    ("annotations", "start"), [({}, "if it needs no more maintenance"), ({LEAVING: "r1"}, "run r1 cordoned it")]
)
def test_another_node_may_be_uncordoned(tmp_path: Path, annotations: dict[str, str], start: str) -> None:
    found = advice(with_cordoned(FakeControlPlane(tmp_path), "w1", annotations))
    assert found.startswith(start)
    assert found.endswith(": scaler kubectl -- uncordon w1")


@pytest.mark.parametrize("masters", [1, 3])
def test_init_is_suggested_for_dns_only_where_it_can_run(tmp_path: Path, masters: int) -> None:
    found = advice(collect(FakeControlPlane(tmp_path, masters=masters).session()), "DNS: no Service")
    assert found.endswith("set coredns_image in the inventory, then run: scaler init") is (masters == 1)


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "w5", masters=3)


def all_advice(plane: FakeControlPlane) -> str:
    return "\n".join(f"{each.message}: {each.fix}" for each in problems(collect(plane.session())))


def test_a_node_that_is_being_deleted_gets_its_finalizers_named_and_stays_cordoned(plane: FakeControlPlane) -> None:
    plane.fakes.kube.of("Node")["w1"]["metadata"] |= {
        "finalizers": ["example.test/node"],
        "deletionTimestamp": "2026-03-01T00:00:00Z",
    }
    with_cordoned(plane, "w1", {LEAVING: "r1"})
    found = all_advice(plane)
    assert "uncordon" not in found
    assert "example.test/node" in found
    assert "scaler kubectl -- patch node w1" in found


@pytest.mark.parametrize(("name", "command"), [("w1", "remove-node w1"), ("m2", "remove-master m2 --allow-even")])
def test_a_node_with_another_address_than_the_inventorys_is_a_problem(
    plane: FakeControlPlane, name: str, command: str
) -> None:
    plane.fakes.kube.of("Node")[name]["status"]["addresses"][0]["address"] = "10.0.0.99"
    found = [each for each in problems(collect(plane.session())) if each.kind == "unmet"]
    assert [each.message for each in found] == [naming(name, "10.0.0.99", plane.host(name).address)]
    assert found[0].fix.endswith(command)


def test_the_inventory_may_have_a_nodes_second_address(plane: FakeControlPlane) -> None:
    plane.fakes.kube.of("Node")["w1"]["status"]["addresses"].insert(0, {"type": "InternalIP", "address": "fd00::41"})
    assert "node w1" not in all_advice(plane)


@pytest.mark.parametrize(
    "spec",
    [
        serving_spec("w1", "10.0.0.99"),
        serving_spec("w1", "10.0.0.1"),
        serving_spec("m1", "10.0.0.41") | {"username": "system:node:w1"},
        serving_spec("w1", "10.0.0.41") | {"usages": ["client auth", "server auth"]},
        serving_spec("w1", "10.0.0.41") | {"request": "AAAA"},
    ],
)
def test_a_request_that_scaler_would_refuse_is_not_advised_for_approval(
    plane: FakeControlPlane, spec: dict[str, object]
) -> None:
    plane.fakes.kube.submit("csr-1", **spec)
    found = all_advice(plane)
    assert "approve" not in found
    assert "scaler kubectl -- delete csr csr-1" in found
    plane.fakes.kube.submit("csr-2", **serving_spec("w1", "10.0.0.41"))
    assert "scaler kubectl -- certificate approve csr-2" in all_advice(plane)


@pytest.mark.parametrize(
    ("name", "more", "ending"),
    [
        ("w4", {"address": "10.0.0.44"}, "scaler add-node 10.0.0.44 --name w4"),
        (
            "w5",
            {"address": "10.0.0.45"},
            "scaler add-node w5; or, if you moved it to standby to remove it: scaler apply --prune --plan",
        ),
        ("w6", {}, "scaler kubectl -- delete node w6"),
        ("m4", {"address": "10.0.0.4", "labels": {"kubernetes.io/role": "master"}}, "under 'masters' in the inventory"),
    ],
)
def test_the_advice_for_a_node_outside_of_the_inventory_is_not_refused(
    plane: FakeControlPlane, name: str, more: dict[str, object], ending: str
) -> None:
    plane.fakes.kube.add_node(name, **more)
    assert advice(collect(plane.session()), f"node {name} is not in the inventory").endswith(ending)


def test_add_node_is_not_advised_for_a_master_without_a_node(plane: FakeControlPlane) -> None:
    plane.fakes.kube.delete(resources.NODES, ["m2"])
    assert advice(collect(plane.session()), "no such Node").endswith("scaler remove-master m2 --allow-even")


def test_missing_backends_and_etcd_servers_get_the_complete_command(plane: FakeControlPlane) -> None:
    plane.balancers["lb2"].servers = {"m1": "10.0.0.1"}
    plane.machines["m1"].lists = ("https://10.0.0.1:2379",)
    status = collect(plane.session())
    assert advice(status, "not in backends of lb2") == "repair it: scaler add-master m2 m3"
    assert advice(status, "not in etcd list of m1") == "repair it: scaler add-master m1"


def test_a_refused_certificate_gets_its_own_remedy(tmp_path: Path) -> None:
    error = UntrustedServerError("m1:6443", CertificateFault("it has expired", "renew it; run: scaler certs renew"))
    session = FakeControlPlane(tmp_path, masters=1).session()
    with mock.patch.object(type(session.kube), "must_be_ready", side_effect=error):
        found = problems(collect(session))
    assert [each.fix for each in found if each.message.endswith("expired")] == ["renew it; run: scaler certs renew"] * 2
