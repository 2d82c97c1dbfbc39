"""A cluster of kubeasz with its ex-lb loses the first master. Each test continues with what the one before it left."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.inventory import reading, writing
from scaler.lab.layouts import LabLayout
from tests.lab.foreign import Foreign, started
from tests.lab.judge import assert_cluster_works
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    """Three masters, of which m1 is still the endpoint; the worker n1, the empty host n2, and lb1."""
    shape = ["--workers=2", "--vip", "--loadbalancers=1"]
    with started(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), shape, ["--masters=3"]) as found:
        code, result = found.adopt("prod", "--with-keys", f"--installer-inventory={found.copy_kubeasz_inventory()}")
        assert code == 0, result
        found.move_registry("n1")
        found.does("adopt", "--refresh", "--reference=n1")
        found.put_on_standby("m2", "m3", "n2")
        found.does("add-master", "m2", "m3", "--yes")
        yield found


def balancers(cluster: Foreign) -> list[str]:
    return [host.name for host in reading.read(cluster.home / "prod").loadbalancers]


def test_a_worker_joins_right_after_the_first_master_has_failed(cluster: Foreign) -> None:
    cluster.hosts["m1"].kill()
    result = cluster.does("add-node", "n2", "--yes")
    assert result["added"] == ["n2"]
    assert naming(cluster.hosts["m1"].address, cluster.hosts["m2"].address) in result["warnings"]


def test_an_ex_lb_on_standby_is_no_spare_and_refresh_takes_it_back(cluster: Foreign) -> None:
    assert balancers(cluster) == ["lb1"]
    listed = reading.read(cluster.home / "prod")
    writing.leave(listed, listed.loadbalancers, (), ["loadbalancers"])
    code, result = cluster.json("scale", "--workers=3", "--plan", "--cluster=prod")
    assert code == 4, result
    assert result["error"]["message"] == naming("lb1", "l4lb.service")
    cluster.does("adopt", "--refresh", f"--loadbalancer={cluster.hosts['lb1'].address}")
    assert balancers(cluster) == ["lb1"]


def test_the_ex_lb_gets_backends_after_set_endpoint(cluster: Foreign) -> None:
    address = f"--address={cluster.hosts['m2'].address}:6443"
    code, result = cluster.json("set-endpoint", address, "--yes", "--cluster=prod")
    assert (code, result["error"]["message"]) == (2, naming("m1", "left out"))
    assert balancers(cluster) == ["lb1"]
    cluster.does("remove-master", "m1", "--dead", "--allow-even", "--yes")
    assert f"{cluster.hosts['m1'].address}:6443" not in cluster.shell("lb1", "cat /etc/l4lb/conf/l4lb.conf")
    # Both DNS pods started on n1, then the only worker. scaler does not move those of an adopted cluster.
    cluster.spread_dns()
    assert_cluster_works(cluster)
