"""Two hosts on standby become masters of the shared cluster, and leave again."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.lab.judge import assert_cluster_works
from tests.lab.masters import equal, voters
from tests.lab.writing import SELDOM, writing

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.gate]


def test_two_masters_join_and_leave_and_no_write_is_lost(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    with writing(cluster.where, "masters", pace=SELDOM) as writer:
        added = cluster.does("add-master", "n3", "n4")
        assert (added["added"], equal({"data": added}), voters(cluster)) == (["n3", "n4"], True, {"m1", "n3", "n4"})
        assert_cluster_works(cluster)
        removed = cluster.does("remove-master", "n3", "n4")
    assert (sorted(removed["removed"]), voters(cluster)) == (["n3", "n4"], {"m1"})
    assert (writer.figures["failures"], writer.figures["lost"]) == ([], []), writer.figures
    assert writer.figures["written"] > writer.figures["seconds"], writer.figures
    assert_cluster_works(cluster)
