"""A worker joins from a machine that reaches only port 22 of a bastion."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from tests.lab.bastion import bastion_on
from tests.lab.judge import assert_cluster_works

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def test_a_worker_joins_through_a_bastion(cluster: Cluster, tmp_path: Path) -> None:
    cluster.pristine()
    with bastion_on(cluster.hosts["n4"], tmp_path) as bastion, bastion.in_inventory():
        outside = replace(cluster, wrapper=bastion.prefix)
        assert outside.does("add-node", "n1")["added"] == ["n1"]
        listed = outside.scaler("kubectl", "--cluster", cluster.where.name, "--", "get", "nodes", "--output=name")
    assert listed.out.split() == ["node/m1", "node/n1"], listed.err
    assert_cluster_works(cluster)
