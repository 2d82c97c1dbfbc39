"""A worker of the shared cluster leaves under the site's traffic; test_traffic.py has the other changes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.lab.judge import assert_cluster_works
from tests.lab.site import running_site

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.gate]


def test_a_worker_leaves_and_no_request_fails(cluster: Cluster) -> None:
    cluster.have_workers("n1", "n2")
    with running_site(cluster, rate=5) as site:
        site.wait_for_ingress("n1", "n2")
        with site.undisturbed("remove-node n2"):
            data = cluster.does("remove-node", "n2")
        assert (data["removed"], set(cluster.nodes()), cluster.processes("n2")) == (["n2"], {"m1", "n1"}, {})
        assert_cluster_works(cluster)
