"""A cluster that scaler built is adopted without its inventory, and grows."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from tests.lab.adopted import members
from tests.lab.conftest import keep_labs, running_cluster
from tests.lab.foreign import NAME, Foreign
from tests.lab.judge import assert_cluster_works

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.lab

ETCD = "ps -o user= -C etcd; stat -c '%n %U:%G %a' /var/lib/etcd /var/lib/etcd/data /etc/etcd/* /etc/etcd/pki/*"


def test_it_gets_masters_and_a_worker(tmp_path: Path) -> None:
    up = ("--masters", "3", "--workers", "2", "--loadbalancers", "1")
    with running_cluster(NAME, tmp_path / "built", keep=keep_labs(), up=up) as built:
        built.does("add-node", "n1")
        # The layout only selects what a test expects of another installer.
        cluster, original = Foreign(LabLayout.kubeadm, built.hosts, tmp_path), Lab(NAME).inventory
        options = (f"--kubeconfig={original}/admin.kubeconfig", f"--loadbalancer={built.hosts['lb1'].address}")
        code, result = cluster.adopt("prod", "--with-keys", *options)
        # Only the key of the cluster's own CA is on its masters.
        assert code == 2, result
        for name in ("etcd-ca.key", "front-proxy-ca.key"):
            shutil.copy(original / "pki" / name, tmp_path / "prod/pki")
        cluster.put_on_standby("m2", "m3", "n2")
        assert cluster.does("add-master", "m2", "m3", "--yes")["added"] == ["m2", "m3"]
        assert members(cluster)[0] == ["m1", "m2", "m3"]
        assert cluster.shell("m2", ETCD) == cluster.shell("m1", ETCD)
        assert cluster.does("add-node", "n2", "--yes")["added"] == ["n2"]
        assert_cluster_works(cluster)
