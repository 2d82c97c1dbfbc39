from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest

from scaler.model.state import STARTUP_TAINT
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS as STEP
from scaler.smoke_tests import facts
from tests.fakes.context import Fakes, hosts
from tests.fakes.kube import all_well
from tests.messages import naming, texts

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.kube import JsonObject

OLD = ("old1", "old2", "old3")
ALL = (*OLD, "n1", "n2")
SYSTEM = "kube-system"


@pytest.fixture
def fakes(tmp_path: Path) -> Fakes:
    fakes = Fakes(tmp_path, hosts("n1", "n2"))
    for name in ALL:
        fakes.kube.add_node(name, unschedulable=name not in OLD)
    fakes.kube.add_dns()
    return fakes


def join(fakes: Fakes) -> dict[str, str]:
    return dict(STEP.apply(fakes.context, fakes.hosts))


def cut(fakes: Fakes, traffic: str, *nodes: str) -> None:
    """Fail each check whose line matches ``traffic``, from or to one of ``nodes``."""

    def answer(node: str, line: str) -> str:
        lost = re.search(traffic, line) and {node, *re.findall(r"the pod on (\w+)", line)} & set(nodes)
        return all_well(node, line).replace("\t0\t", "\t1\tno answer" if lost else "\t0\t")

    fakes.kube.pod_answers = lambda node, script: "".join(answer(node, line) for line in script.splitlines())


def add_cache(fakes: Fakes, *nodes: str, ready: int = 3, **spec: Any) -> dict[str, JsonObject]:
    container = {"name": "cache", "image": "cache:1", "ports": [{"containerPort": 53}]}
    template = {"spec": {"hostNetwork": True, "containers": [container], **spec}}
    status = {"numberReady": ready, "desiredNumberScheduled": len(ALL)}
    fakes.kube.add("DaemonSet", "resolver", SYSTEM, spec={"template": template}, status=status)
    return {n: fakes.kube.add_pod(f"resolver-{n}", n, owner="DaemonSet/resolver", namespace=SYSTEM) for n in nodes}


def crash(pod: JsonObject) -> None:
    waiting = {"name": "cache", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    pod["status"] = {"phase": "Failed", "containerStatuses": [waiting]}


def test_a_node_whose_pods_resolve_nothing_fails(fakes: Fakes) -> None:
    cut(fakes, "nslookup", "n2", "old1")
    assert join(fakes) == {"n2": "dns-answers: no answer"}


@pytest.mark.parametrize("broken", [ALL, ALL[1:]], ids=["everywhere", "but on the node of the DNS pod"])
def test_dns_that_fails_on_old_nodes_too_is_a_warning(fakes: Fakes, broken: tuple[str, ...]) -> None:
    cut(fakes, "nslookup", *broken)
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [naming("DNS", "no answer", "scaler verify n1")])


def test_dns_without_a_ready_pod_is_a_warning(fakes: Fakes) -> None:
    fakes.kube.add("Endpoints", "kube-dns", SYSTEM)
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [naming("kube-system/kube-dns")])


def test_a_cluster_without_dns_grows_with_a_warning(fakes: Fakes) -> None:
    del fakes.kube.objects["Service", SYSTEM, "kube-dns"]
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [naming("no DNS Service")])


@pytest.mark.parametrize("broken", [("n2",), (), ALL], ids=["link-local", "at the Service's address", "DNS is down"])
def test_a_cache_that_does_not_start_fails_its_node_and_is_named(fakes: Fakes, broken: tuple[str, ...]) -> None:
    crash(add_cache(fakes, "n1", "n2")["n2"])
    cut(fakes, "nslookup", *broken)
    assert join(fakes) == {"n2": naming("resolver-n2", "CrashLoopBackOff")}


def test_a_ready_cache_that_does_not_answer_is_named(fakes: Fakes) -> None:
    add_cache(fakes, "n1", "n2")
    cut(fakes, "nslookup", "n2")
    assert join(fakes) == {"n2": naming("no answer", "kube-system/resolver-n2")}


def test_a_cache_that_is_still_starting_is_awaited(fakes: Fakes) -> None:
    add_cache(fakes, "n1", "n2")
    fakes.kube.pod_starts = lambda node: node != "n2" or fakes.clock.monotonic() > 100
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [])


def test_a_cache_that_starts_on_no_node_is_a_warning(fakes: Fakes) -> None:
    for pod in add_cache(fakes, "n1", "n2", ready=0).values():
        crash(pod)
    cut(fakes, "nslookup", *ALL)
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [naming("resolver-n1")])


def test_a_cache_that_only_scalers_taint_keeps_off_fails_no_node(fakes: Fakes) -> None:
    add_cache(fakes)
    for name, keys in {"n1": [STARTUP_TAINT], "n2": [STARTUP_TAINT, "gpu"]}.items():
        fakes.kube.of("Node")[name]["spec"]["taints"] = [{"key": key, "effect": "NoSchedule"} for key in keys]
    cut(fakes, "nslookup", "n1", "n2")
    assert join(fakes) == {"n2": naming("kube-system/resolver", "gpu")}
    assert texts(fakes.context.findings) == [naming("n1", STARTUP_TAINT)]


def test_a_cache_for_other_nodes_is_not_required(fakes: Fakes) -> None:
    add_cache(fakes, nodeSelector={"cache": "on"})
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [])


def test_verify_finds_the_dns_service_behind_a_link_local_cache(fakes: Fakes) -> None:
    assert facts.read(fakes.kube, namespace="", domain="", dns_ip="169.254.20.10", outside=()).dns == "kube-dns"


def dual_stack(fakes: Fakes, *without: str) -> None:
    fakes.kube.dual_stack = True
    fakes.kube.pod_has_ipv6 = lambda node: node not in without


@pytest.mark.parametrize("without", [("n2",), ("n2", "old1")])
def test_a_pod_without_an_ipv6_address_fails_its_node(fakes: Fakes, without: tuple[str, ...]) -> None:
    dual_stack(fakes, *without)
    assert join(fakes) == {"n2": naming("dual-stack-address", "n2")}


@pytest.mark.parametrize(
    ("traffic", "failed"),
    [
        ("fd00:", "dual-stack-reached, dual-stack-reaches, dual-stack-service"),
        ("on n2 at fd00:", "dual-stack-reached"),
        ("fd00:96:", "dual-stack-service"),
    ],
)
@pytest.mark.parametrize("also", [(), ("old1",)])
def test_a_node_with_broken_ipv6_fails(fakes: Fakes, traffic: str, failed: str, also: tuple[str, ...]) -> None:
    dual_stack(fakes)
    cut(fakes, traffic, "n2", *also)
    assert join(fakes) == {"n2": f"{failed}: no answer"}


@pytest.mark.parametrize("traffic", ["fd00:", "fd00:244:", "fd00:96:"])
def test_ipv6_that_fails_on_old_nodes_too_is_a_warning(fakes: Fakes, traffic: str) -> None:
    dual_stack(fakes)
    cut(fakes, traffic, *ALL)
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [naming("IP family", "no answer")])


@pytest.mark.parametrize(("broken", "failed"), [(("n1", "n2"), {"n1", "n2"}), (ALL, set())])
def test_a_single_old_node_shows_by_the_service_that_its_ipv6_works(
    fakes: Fakes, broken: tuple[str, ...], failed: set[str]
) -> None:
    for name in OLD[1:]:
        del fakes.kube.objects["Node", "", name]
    dual_stack(fakes)
    cut(fakes, "fd00:", *broken)
    assert set(join(fakes)) == failed


def test_dual_stack_services_with_an_ipv4_network_are_a_warning(fakes: Fakes) -> None:
    dual_stack(fakes, *ALL)
    cut(fakes, "fd00:", *ALL)
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [naming("IP family")])


def test_an_old_node_without_any_network_fails_no_new_node(fakes: Fakes) -> None:
    dual_stack(fakes)
    cut(fakes, "nslookup|nc -w", "old1")
    assert (join(fakes), texts(fakes.context.findings)) == ({}, [naming("old1")])
