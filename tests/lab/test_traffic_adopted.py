"""The nginx of an adopted cluster has neither health checks nor retries, and no change of workers fails a request."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.lab.layouts import LabLayout
from tests.lab.foreign import adopted
from tests.lab.judge import assert_cluster_works
from tests.lab.site import Site, running_site
from tests.lab.site.balancers import NGINX

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.foreign import Foreign

pytestmark = pytest.mark.lab

# Each command with the workers after it. They run in this order.
FLOWS = {
    "add-node n2": ["n1", "n2"],
    "reboot n1 n2": ["n1", "n2"],
    "replace-node n1 n3": ["n2", "n3"],
    "remove-node n2": ["n3"],
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    shape = ["--workers=2", "--loadbalancers=1", "--vip"]
    with adopted(LabLayout.opt_kubernetes, tmp_path_factory.mktemp("home"), shape, ["--workers=3"]) as found:
        found.put_on_standby("n2", "n3")
        yield found


@pytest.fixture(scope="module")
def site(cluster: Foreign) -> Iterator[Site]:
    with running_site(cluster, NGINX) as running:
        yield running


@pytest.mark.parametrize("command", FLOWS)
def test_no_request_fails(cluster: Foreign, site: Site, command: str) -> None:
    with site.undisturbed(f"{command}, behind nginx"):
        cluster.does(*command.split(), "--yes")
        site.wait_for_ingress(*FLOWS[command])


@pytest.mark.usefixtures("site")
def test_no_worker_stays_out_of_service(cluster: Foreign) -> None:
    # This layout gives its master no role, which the judge expects.
    cluster.kubectl("label", "node", "m1", "node-role.kubernetes.io/control-plane=")
    assert_cluster_works(cluster)
