"""``init`` and ``apply`` build the whole cluster that an inventory lists."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from tests.lab.conftest import create_hosts
from tests.lab.inventory_edits import move_host
from tests.lab.judge import assert_cluster_works
from tests.lab.masters import voters
from tests.lab.reboots import MASTERS

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.lab

NAME = os.environ.get("SCALER_TEST_LAB", "") + "built"


def test_init_and_apply_build_three_masters_behind_a_vip(tmp_path: Path) -> None:
    lab.down(NAME)
    try:
        cluster = create_hosts(NAME, tmp_path, "--vip", "--loadbalancers=2", "--masters=3", "--workers=2")
        for name in MASTERS:
            move_host(cluster, name, "masters", "etcd")
        move_host(cluster, "n1", "workers")
        cluster.does("init")
        move_host(cluster, "n2", "loadbalancers")

        assert cluster.does("apply")["added"] == ["n2", "m2", "m3", "n1"]

        assert (voters(cluster), set(cluster.nodes())) == ({*MASTERS}, {*MASTERS, "n1"})
        assert not cluster.does("apply")["changed"]
        assert_cluster_works(cluster)
    finally:
        lab.down(NAME)
