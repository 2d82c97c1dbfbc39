"""A host joins a cluster with Cilium, leaves it, and joins again."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.lab.conftest import keep_labs, running_cluster
from tests.lab.networks import LEFT, verified

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

# What Cilium changes on a host, besides what other networks change.
OF_CILIUM = """
ip rule
ip neighbour | grep extern_learn
tc qdisc
grep cilium /proc/mounts
find /etc /opt /run /var/lib /var/log /sys/fs/bpf -xdev | grep cilium | sort
sysctl net.ipv4
"""
# Cilium sets these where it can. The hosts share them with this machine.
SHARED = (Path("/proc/sys/kernel/unprivileged_bpf_disabled"), Path("/proc/sys/kernel/timer_migration"))


def state_of(cluster: Cluster, name: str) -> list[str]:
    return cluster.hosts[name].exec(["sh", "-c", LEFT + OF_CILIUM]).out.splitlines()


def cilium_nodes(cluster: Cluster) -> list[str]:
    return cluster.kubectl("get", "ciliumnodes", "-o", "jsonpath={.items[*].metadata.name}").split()


def test_a_host_that_left_is_as_it_was_and_joins_again(tmp_path: Path) -> None:
    machine = [path.read_text() for path in SHARED]
    up = ("--masters", "1", "--workers", "1", "--loadbalancers", "0", "--network", "cilium")
    with running_cluster("cilium", tmp_path, keep=keep_labs(), up=up) as cluster:
        # The default of many distributions. Cilium turns the filter off.
        cluster.hosts["n1"].exec(["sysctl", "net.ipv4.conf.all.rp_filter=2"])
        before = state_of(cluster, "n1")
        code, envelope = cluster.add("n1")
        assert (code, envelope["data"]["added"]) == (0, ["n1"]), envelope

        code, envelope = cluster.change("remove-node", "n1")
        assert code == 0, envelope
        assert cilium_nodes(cluster) == ["m1"]
        assert state_of(cluster, "n1") == before

        code, envelope = cluster.add("n1")
        assert (code, envelope["data"]["added"]) == (0, ["n1"]), envelope
        outcomes = verified(cluster, "m1", "n1")
        assert (outcomes["dns-service"], outcomes["network-policy"]) == ("passed", "passed")
        assert [path.read_text() for path in SHARED] == machine
