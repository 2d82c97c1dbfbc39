"""A master that booted during the outage gets its network before its API server starts."""

from __future__ import annotations

import pytest

from tests.fakes.late_network import LateNetwork
from tests.unit.maintenance.restore.commands import assert_serves, run, save


@pytest.mark.parametrize("name", ["m1", "m3"])
@pytest.mark.parametrize("recovers", [True, False])
def test_its_api_server_waits_for_the_network_but_the_restore_does_not_depend_on_it(build, name, recovers):
    cluster = build()
    cluster.kube.add_pod("web", "w1")
    network = LateNetwork(cluster, name, recovers=recovers)
    run("restore", "--snapshot", save(cluster), code=0 if recovers else 2)
    assert (network.at_starts, cluster.starts.detours) == ([recovers], {})
    assert_serves(cluster, ["m1", "m2", "m3"])
