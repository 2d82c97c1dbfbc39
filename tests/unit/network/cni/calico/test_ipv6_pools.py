"""A node of a dual-stack Calico needs a pool of each address family."""

from __future__ import annotations

import pytest

from scaler.network.cni.calico import DRIVER
from tests.fakes.networks import ObjectsApi, clients
from tests.messages import naming
from tests.unit import calico as manifests
from tests.unit.examples import N1, facts

POOL = "fd00:2::/122"
TAKEN = {"kind": "BlockAffinity", "metadata": {"name": "w1-block"}, "spec": {"cidr": POOL}}


@pytest.mark.parametrize(("selector", "blocks", "refusals"), [("all()", 0, 0), ("rack == 'a'", 0, 1), ("all()", 1, 1)])
def test_refuses_a_node_that_gets_no_ipv6_block(selector: str, blocks: int, refusals: int) -> None:
    pools = manifests.pool(), manifests.pool(POOL, nodeSelector=selector, blockSize=None)
    known = clients(ObjectsApi([manifests.daemonset(IP6="autodetect"), manifests.config(), *pools, *[TAKEN] * blocks]))
    network = DRIVER.examine(known, DRIVER.read(known))
    assert network.cidrs == ("10.244.0.0/16", POOL)
    assert [each.message for each in DRIVER.violations(network, N1, facts(), ())] == [naming(POOL)] * refusals
