"""The workers of a pool join, reboot, are replaced and leave under the site's traffic, in the order of this file."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.lab.judge import assert_cluster_works
from tests.lab.pools import pooled
from tests.lab.reboots import boots, cordoned, count_boots
from tests.lab.site import Site, running_site

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def site(cluster: Cluster) -> Iterator[Site]:
    with pooled(cluster) as pool:
        pool.begins_with("n1", brought=("n2", "n3"))
        # Another lab may run beside this one.
        with running_site(cluster, rate=5) as running:
            yield running


def test_machines_join_from_their_cache(cluster: Cluster, site: Site) -> None:
    with site.undisturbed("scale from 1 to 3 workers"):
        data = cluster.does("scale", "--pool", "web", "--to", "3")
        site.wait_for_ingress("n1", "n2", "n3")
    # First from the rack that has nobody, then by name.
    assert data["added"] == ["n3", "n2"]
    assert [data["measures"][each] for each in ("payload_bytes", "downloaded_bytes")] == [0, 0]
    assert cluster.nodes()["n2"]["metadata"]["labels"].items() >= {"scaler.dev/pool": "web", "disk": "ssd"}.items()


def test_a_worker_runs_a_command_and_reboots_if_its_system_asks(cluster: Cluster, site: Site) -> None:
    host = cluster.hosts["n1"]
    count_boots(cluster, "n1")
    host.exec(["touch", "/run/reboot-required"])
    with site.undisturbed("reboot n1"):
        data = cluster.does("reboot", "--all", "--if-required", "--run", 'echo "it\'s $(id -u)"')
        site.wait_for_ingress("n1")
    assert (data["rebooted"], boots(cluster, "n1"), cordoned(cluster)) == (["n1"], 1, [])
    assert host.exec(["sh", "-c", "cat /var/log/scaler-reboot.log; rm /var/log/scaler-reboot.log"]).out == "it's 0\n"
    assert cluster.does("reboot", "--all", "--if-required")["changed"] is False


def test_a_worker_is_replaced(cluster: Cluster, site: Site) -> None:
    with site.undisturbed("replace-node n3"):
        assert cluster.does("replace-node", "n3")["added"] == ["n4"]
        site.wait_for_ingress("n4")
    assert (set(cluster.nodes()), cluster.processes("n3")) == ({"m1", "n1", "n2", "n4"}, {})


def test_machines_leave(cluster: Cluster, site: Site) -> None:
    with site.undisturbed("scale from 3 workers to 1"):
        data = cluster.does("scale", "--pool", "web", "--to", "1")
    assert (len(data["removed"]), len(cluster.nodes()), data["later"]) == (2, 2, {})
    assert_cluster_works(cluster)
