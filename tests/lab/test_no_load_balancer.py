"""A cluster with an empty group loadbalancers gets a master on a hardened host, and gives it back."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.session.session import read_cluster
from tests.lab.conftest import running_cluster

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.lab

NAME = "direct"
LISTS = "/etc/kubernetes/kube-apiserver.env"
HARDENED = "printf 'umask 027\\necho Welcome\\n' > /root/.bashrc; mkdir -p /var/lib/etcd/lost+found"


def test_a_master_joins_and_leaves(tmp_path: Path) -> None:
    with running_cluster(NAME, tmp_path, up=("--masters", "2", "--workers", "0", "--loadbalancers", "0")) as cluster:
        assert read_cluster(NAME).loadbalancers == ()
        cluster.hosts["m2"].exec(["sh", "-ec", HARDENED])
        code, result = cluster.change("add-master", "m2", "--allow-even")
        # The restart of the first API server is left to the operator.
        assert (code, list(cluster.nodes()), [*result["data"]["later"]]) == (2, ["m1", "m2"], ["m1"]), result["error"]
        code, result = cluster.change("remove-master", "m2")
        assert (code, list(cluster.nodes())) == (0, ["m1"]), result["error"]
        assert cluster.hosts["m2"].exec(["ls", "-A", "/var/lib/etcd"]).out.split() == ["lost+found"]
        assert cluster.hosts["m2"].address.exploded not in cluster.hosts["m1"].exec(["cat", LISTS]).out
