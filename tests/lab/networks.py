"""Options and checks of the pods' network."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

# All that a network makes on a host: in the kernel, and as files.
LEFT = """
ip -brief link | cut -d ' ' -f 1 | cut -d @ -f 1 | sort
ip -4 route show table all
for kind in legacy nft; do iptables-$kind-save 2>/dev/null | grep ^-A; ip6tables-$kind-save 2>/dev/null | grep ^-A; done
ipset list -name
nft list tables | grep -vE ' (filter|nat|mangle|raw)$'
find /etc /opt /usr/local /run /var/lib /var/log -xdev | grep -E 'cali|flannel|/cni|nodeagent' | sort
"""
PODS = "fd00:10:244::/56"
PAIRS = ("--set", f"pod_cidr=10.244.0.0/16,{PODS}", "--set", "service_cidr=10.96.0.0/16,fd00:10:96::/112")


def verified(cluster: Cluster, *names: str) -> dict[str, str]:
    """Verify the network of nodes; return the outcome of each check on the last one."""
    checks = "join,network,dns,policy,services"
    done = cluster.scaler("verify", *names, "--checks", checks, "--cluster", cluster.where.name, "--output", "json")
    assert done.status == 0, done.out
    return {each["check"]: each["outcome"] for each in json.loads(done.out)["data"]["nodes"][-1]["checks"]}
