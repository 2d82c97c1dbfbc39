"""pod-routes on a real kernel and without an API, in network namespaces: a pod, its node, and a host outside."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from scaler import assets
from scaler.clients.local.process import run
from scaler.lab.tools import within

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.lab

POD, NODE, OUTSIDE = (f"scaler-{name}-{os.getpid()}" for name in ("pod", "node", "outside"))
POD_ADDRESSES, NODE_ADDRESSES = ["10.244.1.2", "fd00:244:0:1::2"], ["10.213.9.1", "fd00:213::1"]
# The host outside has all these addresses.
DATABASE, EXEMPT = ["10.213.9.2", "fd00:213::2"], ["10.213.9.3", "fd00:213::3"]
OTHER_POD = ["10.244.2.2", "fd00:244:0:2::2"]
MASQUERADE = "--masquerade=10.244.0.0/16,fd00:244::/56"
NETWORK = f"""
address() {{ ip -n $1 address add $3/24 dev $2; ip -n $1 address add $4/64 dev $2 nodad; ip -n $1 link set $2 up; }}
for name in {POD} {NODE} {OUTSIDE}; do
    ip netns add $name
    ip netns exec $name sysctl -qw net.ipv6.conf.default.accept_dad=0
done
ip -n {NODE} link add pod0 type veth peer eth0 netns {POD}
ip -n {NODE} link add eth0 type veth peer eth0 netns {OUTSIDE}
ip netns exec {NODE} sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
address {POD} eth0 {" ".join(POD_ADDRESSES)}
address {NODE} pod0 10.244.1.1 fd00:244:0:1::1
address {NODE} eth0 {" ".join(NODE_ADDRESSES)}
address {OUTSIDE} eth0 {" ".join(DATABASE)}
address {OUTSIDE} eth0 {" ".join(EXEMPT)}
address {OUTSIDE} eth0 {" ".join(OTHER_POD)}
for gateway in 10.244.1.1 fd00:244:0:1::1; do ip -n {POD} route add default via $gateway; done
for gateway in {" ".join(NODE_ADDRESSES)}; do ip -n {OUTSIDE} route add default via $gateway; done
ip -n {NODE} route add 10.244.2.0/24 via {DATABASE[0]} proto 197
ip -n {NODE} route add fd00:244:0:2::/64 via {DATABASE[1]} proto 197
"""
SERVER = """
import socket
server = socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    connection, client = server.accept()
    connection.sendall(client[0].removeprefix("::ffff:").encode())
"""
CLIENT = """
import socket, sys
for address in sys.argv[1:]:
    print(socket.create_connection((address, 80), 3).recv(99).decode())
"""


@contextmanager
def running(*argv: str) -> Iterator[None]:
    with subprocess.Popen(["ip", "netns", "exec", *argv]) as process:
        try:
            yield
        finally:
            process.kill()


def on(*argv: str) -> str:
    return run(["ip", "netns", "exec", *argv], check=False).out


def is_seen_as(source: list[str], targets: list[str]) -> bool:
    return within(30, lambda: on(POD, sys.executable, "-Sc", CLIENT, *targets).split() == source, every=0.3)


@pytest.fixture(params=["nft", "iptables"])
def pod_routes(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[list[str]]:
    """The command of pod-routes on a node that has only one of the two packet filters."""
    iptables = ["iptables", "iptables-restore", "ip6tables", "ip6tables-restore"]
    for name in ("ip", *(["nft"] if request.param == "nft" else iptables)):
        (tmp_path / name).symlink_to(str(shutil.which(name)))
    try:
        run(["sh", "-ec", NETWORK])
        with running(OUTSIDE, sys.executable, "-Sc", SERVER):
            yield [NODE, "env", f"PATH={tmp_path}", sys.executable, str(assets.TEMPLATES / "routed/pod-routes.py")]
    finally:
        for name in (POD, NODE, OUTSIDE):
            run(["ip", "netns", "delete", name], check=False)


def test_only_traffic_that_leaves_gets_the_nodes_address_until_that_is_switched_off(pod_routes: list[str]) -> None:
    with running(*pod_routes, MASQUERADE, f"--masquerade-except={','.join(EXEMPT)}"):
        assert is_seen_as(NODE_ADDRESSES, DATABASE)
        assert is_seen_as(POD_ADDRESSES, OTHER_POD)
        assert is_seen_as(POD_ADDRESSES, EXEMPT)
    with running(*pod_routes, MASQUERADE):
        assert is_seen_as(NODE_ADDRESSES, EXEMPT)
    with running(*pod_routes):
        assert is_seen_as(POD_ADDRESSES, DATABASE)


def test_rules_and_routes_return_and_go_with_the_node(pod_routes: list[str]) -> None:
    with running(*pod_routes, MASQUERADE):
        assert is_seen_as(NODE_ADDRESSES, DATABASE)
        flush = "nft flush ruleset; ip route flush proto 197; ip -6 route flush proto 197; echo flushed"
        assert on(NODE, "sh", "-ec", flush) == "flushed\n"
        assert is_seen_as(NODE_ADDRESSES, DATABASE)
        assert is_seen_as(POD_ADDRESSES, OTHER_POD)
    on(*pod_routes, "--clean")
    assert "masquerade" not in on(NODE, "nft", "list", "ruleset").lower()
    assert on(NODE, "ip", "route", "show", "table", "all", "proto", "197") == ""
