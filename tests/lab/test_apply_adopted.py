"""``apply`` adds and removes a worker and a master of a cluster that kubeasz built."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.lab.layouts import LabLayout
from tests.lab.adopted import flags, members, other_lines
from tests.lab.foreign import Foreign, adopted

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = [pytest.mark.lab, pytest.mark.alone]


def node_names(cluster: Foreign) -> list[str]:
    return cluster.kubectl("get", "nodes", "--output=jsonpath={.items[*].metadata.name}").split()


def with_new_hosts(inventory: str) -> str:
    """Return the text of hosts.yml with m2 as a master, and n2 as a worker."""
    tree = yaml.safe_load(inventory)
    groups = tree["all"]["children"]
    groups["masters"]["hosts"]["m2"] = groups["standby"]["hosts"].pop("m2")
    groups["etcd"]["hosts"]["m2"] = None
    groups["workers"]["hosts"]["n2"] = groups["standby"]["hosts"].pop("n2")
    return yaml.safe_dump(tree, sort_keys=False)


def test_a_worker_and_a_master_come_and_go(tmp_path: Path) -> None:
    with adopted(LabLayout.kubeasz, tmp_path, ["--workers", "2"], ["--masters", "2"]) as cluster:
        cluster.put_on_standby("m2", "n2")
        kubeasz_file = cluster.copy_kubeasz_inventory()
        code, result = cluster.json(
            "adopt", "--refresh", "--with-keys", "--name", "prod", f"--installer-inventory={kubeasz_file}"
        )
        assert code == 0, result
        cluster.does("apply", "--check")
        hosts_file = tmp_path / "prod" / "hosts.yml"
        original = hosts_file.read_text()
        new_addresses = {str(cluster.hosts[name].address) for name in ("m2", "n2")}
        files_before = cluster.files()

        hosts_file.write_text(with_new_hosts(original))
        assert cluster.does("apply", "--allow-even", "--yes")["added"] == ["m2", "n2"]

        assert members(cluster)[0] == ["m1", "m2"]
        assert node_names(cluster) == ["m1", "m2", "n1", "n2"]
        assert flags(cluster, "m2") == flags(cluster, "m1")
        # The worker joined after the master, so its own load balancer must have that master too.
        assert f"{cluster.hosts['m2'].address}:6443" in cluster.shell("n2", "cat /etc/kube-lb/conf/kube-lb.conf")
        assert new_addresses <= set(kubeasz_file.read_text().split())
        assert hosts_file.read_text() == with_new_hosts(original)
        assert cluster.does("apply", "--prune", "--yes")["runs"] == []

        hosts_file.write_text(original)
        assert cluster.does("apply", "--prune", "--yes")["removed"] == ["n2", "m2"]

        assert members(cluster) == (["m1"], "m1")
        assert node_names(cluster) == ["m1", "n1"]
        assert new_addresses.isdisjoint(kubeasz_file.read_text().split())
        assert other_lines(files_before, cluster.files(), "m2", "n2") == []
        cluster.does("apply", "--check")
        cluster.start_pod_and_resolve("n1")
