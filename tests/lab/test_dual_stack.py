"""A dual-stack cluster with scaler's own network is created, grows, refuses nodes without IPv6, and shrinks."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab.network import address6
from scaler.lab.tools import wait_until
from scaler.model.network import REFLECTOR_LABEL
from tests.lab.conftest import running_cluster
from tests.lab.networks import PAIRS, PODS

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.rotating("dual")]

SYSCTLS = ["sysctl", "-n", "net.ipv6.conf.all.forwarding", "net.ipv6.conf.host0.accept_ra"]


@pytest.fixture(params=["static", "bgp-reflector"])
def dual(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    up = ("--workers", "2", "--loadbalancers", "0", *PAIRS, "--set", f"cni_routing={request.param}")
    with running_cluster("dual", tmp_path_factory.mktemp("state"), up=up) as cluster:
        cluster.kubectl("label", "node", "m1", f"{REFLECTOR_LABEL}=true")
        yield cluster


def gateways(cluster: Cluster, host: str) -> dict[str, str]:
    routes = json.loads(cluster.hosts[host].exec(["ip", "-json", "-6", "route", "show", "root", PODS]).out)
    return {route["dst"]: route["gateway"] for route in routes if "gateway" in route}


def test_nodes_join_only_if_both_families_work_and_leave_no_routes(dual: Cluster) -> None:
    n1, n2 = dual.hosts["n1"], dual.hosts["n2"]
    own = {name: address6(str(host.address)) for name, host in dual.hosts.items()}

    n2.exec(["ip", "-6", "address", "flush", "dev", "host0", "scope", "global"])
    code, envelope = dual.add("n2")
    assert (code, "IPv6" in envelope["error"]["message"]) == (4, True), envelope
    # A host of the lab gets its address at each boot.
    n2.reboot()

    n1.exec(["ip", "address", "add", "fd00::5/128", "dev", "host0", "nodad"])
    n1.exec(["ip", "route", "add", "fd00:214::/64", "dev", "host0", "proto", "ra"])
    code, envelope = dual.add("n1")
    assert code == 0, envelope["error"]["message"]
    assert {"type": "InternalIP", "address": own["n1"]} in dual.nodes()["n1"]["status"]["addresses"]
    assert n1.exec(SYSCTLS).out.split() == ["1", "2"]

    drop = ["PREROUTING", "-t", "raw", "-i", "host0", "-j", "DROP"]
    n2.exec(["ip6tables", "-I", *drop])
    code, envelope = dual.add("n2")
    assert (code != 0, sorted(dual.nodes())) == (True, ["m1", "n1"]), envelope
    assert "dual-stack-reach" in envelope["error"]["message"]
    n2.exec(["ip6tables", "-D", *drop])

    code, envelope = dual.add("n2")
    assert code == 0, envelope["error"]["message"]
    cidrs = {name: node["spec"]["podCIDRs"][1] for name, node in dual.nodes().items()}
    assert gateways(dual, "n2") == {cidrs[name]: own[name] for name in ("m1", "n1")}
    verified = dual.scaler("verify", "--cluster", dual.where.name)
    assert verified.status == 0, verified.out

    code, envelope = dual.change("remove-node", "n1")
    assert code == 0, envelope["error"]["message"]
    assert (gateways(dual, "n1"), n1.exec(SYSCTLS).out.split()) == ({}, ["0", "1"])
    wait_until(lambda: gateways(dual, "n2") == {cidrs["m1"]: own["m1"]}, "the route to n1 is removed", timeout=30)
