"""Hosts with two addresses, or with rules and a containerd of the site, join after the steps that the plan names."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from scaler.pki.names import names_in
from tests.lab.conftest import Cluster, create_hosts, keep_labs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.lab
NAME = os.environ.get("SCALER_TEST_LAB", "used")
RULES = """
iptables -t nat -N CNI-HOSTPORT-DNAT
iptables -t nat -A CNI-HOSTPORT-DNAT -p tcp --dport 8088 -j DNAT --to-destination 10.42.0.9:80
iptables -A INPUT -p tcp --dport 22 -j ACCEPT
nft add rule ip filter INPUT ct state related,established counter accept
nft 'table inet site {
    chain input { type filter hook input priority 0; policy drop;
        ct state established,related accept; iif lo accept; tcp dport 22 accept; ip protocol icmp accept; }
    chain forward { type filter hook forward priority 0; policy drop; ct state established,related accept; }
}'
"""


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster whose masters, also the one on standby, connect from a second address."""
    directory: Path = tmp_path_factory.mktemp(NAME)
    lab.down(NAME)
    cluster = create_hosts(NAME, directory, "--masters", "2", "--workers", "1")
    for name in ("m1", "m2"):
        source = source_of(cluster, name)
        script = f"""set -- $(ip route show match {source} scope link)
            ip address add {source}/32 dev $3; ip route replace $1 dev $3 src {source}"""
        cluster.hosts[name].exec(["sh", "-ec", script])
    does(cluster, "init")
    yield cluster
    if not keep_labs():
        lab.down(NAME)


def source_of(cluster: Cluster, name: str) -> str:
    return f"{str(cluster.hosts[name].address).rpartition('.')[0]}.20{name[-1]}"


def does(cluster: Cluster, *argv: str) -> None:
    done = cluster.scaler(*argv, "--yes", "--cluster", NAME)
    assert done.status == 0, done.out + done.err


def test_a_worker_joins_after_the_commands_of_its_refusal(hosts: Cluster) -> None:
    hosts.hosts["n1"].exec(["sh", "-ec", RULES])
    done = hosts.scaler("add-node", "n1", "--plan", "--cluster", NAME, "--output", "json")
    findings = [each for each in json.loads(done.out)["findings"] if each["kind"] == "unmet"]
    causes = {"stale-nat-rules", "port-closed", "forwarding-dropped", "nftables-incompatible"}
    assert (done.status, {each["cause"] for each in findings}) == (4, causes)
    for finding in findings:
        hosts.hosts["n1"].exec(["sh", "-ec", finding["fix"]])
    does(hosts, "add-node", "n1")
    does(hosts, "remove-node", "n1")
    does(hosts, "add-node", "n1", "--plan")


def test_members_that_connect_from_a_second_address_accept_each_other(hosts: Cluster) -> None:
    does(hosts, "add-master", "m2", "--allow-even")
    does(hosts, "certs", "renew", "--all", "m2")
    does(hosts, "apply", "--plan")
    for name, other in (("m1", "m2"), ("m2", "m1")):
        names = names_in(hosts.hosts[name].exec(["cat", "/etc/etcd/pki/peer.crt"]).out.encode())
        assert source_of(hosts, name) in names
        assert source_of(hosts, other) not in names
