from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.errors import ScalerError
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS as STEP
from scaler.smoke_tests.peers import candidates, choose_peers
from tests.fakes.context import Fakes, hosts
from tests.fakes.kubelets import serving_spec
from tests.messages import naming, texts

if TYPE_CHECKING:
    from pathlib import Path

TLS = "error trying to reach service: remote error: tls: internal error"


@pytest.fixture
def fakes(tmp_path: Path) -> Fakes:
    cluster = Fakes(tmp_path, hosts("n9"))
    for name in ("m1", "old1", "old2", "old3", "old4"):
        cluster.kube.add_node(name, address="10.0.0.1" if name == "old1" else "")
    cluster.kube.add_node("n9", unschedulable=True)
    cluster.kube.add_dns()
    return cluster


def peers(fakes: Fakes) -> set[str]:
    return {each["spec"]["nodeName"] for each in fakes.kube.ever if each["kind"] == "Pod"} - {"n9"}


def test_a_node_whose_kubelet_does_not_answer_is_no_peer_and_is_named_with_the_next_step(fakes: Fakes) -> None:
    fakes.kube.kubelet_fails = lambda node: TLS if node == "old1" else ""
    fakes.kube.submit("csr-old1", **serving_spec("old1", "10.0.0.1"))
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert peers(fakes) == {"old2", "old3"}
    (warning,) = texts(fakes.context.findings)
    assert warning == naming("exec", "logs", "old1")
    assert "scaler kubectl -- certificate approve csr-old1" in warning


def test_the_approval_of_a_request_for_another_address_is_not_advised(fakes: Fakes) -> None:
    fakes.kube.kubelet_fails = lambda node: TLS if node == "old1" else ""
    fakes.kube.submit("csr-old1", **serving_spec("old1", "10.0.0.99"))
    STEP.apply(fakes.context, fakes.hosts)
    assert texts(fakes.context.findings)[0] == naming("journalctl -u kubelet", "old1")
    assert "approve" not in texts(fakes.context.findings)[0]


def test_another_node_is_found_where_the_first_three_do_not_answer(fakes: Fakes) -> None:
    fakes.kube.kubelet_fails = lambda node: TLS if node in {"old1", "old2", "old3"} else ""
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert peers(fakes) == {"old4", "m1"}


def test_where_no_other_node_answers_the_new_one_is_not_blamed(fakes: Fakes) -> None:
    fakes.kube.kubelet_fails = lambda node: "" if node == "n9" else TLS
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.context.untested == {"n9": naming("reaches-old-node")}


def test_a_kubeconfig_without_access_to_kubelets_excludes_no_peer(fakes: Fakes) -> None:
    fakes.kube.refuse = lambda request: "no access to nodes/proxy" if request.subresource == "proxy/healthz" else None
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert texts(fakes.context.findings) == []


@pytest.mark.parametrize("count", [1, 3, 5])
def test_the_next_peer_is_used_if_exec_fails_on_one(fakes: Fakes, count: int) -> None:
    answer = fakes.kube.pod_answers

    def broken(node: str, script: str) -> str:
        if node in ["old1", "old2", "old3", "old4", "m1"][:count]:
            raise ScalerError("container runtime is down")
        return answer(node, script)

    fakes.kube.pod_answers = broken
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert bool(fakes.context.untested) == (count == 5)


def test_a_node_under_pressure_is_the_last_choice(fakes: Fakes) -> None:
    fakes.kube.of("Node")["old1"]["status"]["conditions"].append({"type": "DiskPressure", "status": "True"})
    STEP.apply(fakes.context, fakes.hosts)
    assert peers(fakes) == {"old2", "old3", "old4"}


@pytest.mark.parametrize(
    ("others", "last", "lists"),
    [
        # The fake API server compares fields as text.
        ({"unschedulable": "true"}, {}, 2),
        ({"ready": False}, {}, 8),
        ({"ready": False}, {"unschedulable": "true"}, 8),
    ],
    ids=["cordoned", "not Ready", "only a cordoned node is Ready"],
)
def test_the_best_peer_is_found_behind_many_nodes_and_cordoned_nodes_are_not_read(
    tmp_path: Path, others: dict[str, Any], last: dict[str, Any], lists: int
) -> None:
    kube = Fakes(tmp_path, hosts("n9")).kube
    for number in range(1100):
        kube.add_node(f"a{number:04}", **others)
    kube.add_node("z", **last)
    existing = candidates(kube, ["n9"], [])
    assert sum(request.verb == "list" for request in kube.requests) <= lists
    assert choose_peers(kube, ["n9"], existing, [], {}).names[0] == "z"
