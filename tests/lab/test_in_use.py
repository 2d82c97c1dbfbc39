"""No change of a cluster in use fails a write, a login, a lookup or a proxy request, or admits a pod unmutated.

Each test first brings the cluster to the size that it needs. SCALER_TEST_ROUNDS=3 repeats the flows on the same lab.
"""

from __future__ import annotations

import os
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from tests.lab.conftest import keep_labs
from tests.lab.in_use import ADOPTED, AFTER_SECONDS, SPARE_WORKER, VARIANTS, ClusterInUse, cluster_in_use
from tests.lab.judge import assert_cluster_works
from tests.lab.site.api import names

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from tests.lab.site.api.traffic import ApiTraffic

pytestmark = [pytest.mark.lab, pytest.mark.rotating("cluster")]

ROUNDS = int(os.environ.get("SCALER_TEST_ROUNDS", "1"))
JOINS = ("add-node", "add-master")


@pytest.fixture(scope="module", params=VARIANTS)
def cluster(request: pytest.FixtureRequest) -> Iterator[ClusterInUse]:
    with cluster_in_use(request.param, keep=keep_labs()) as found:
        yield found


@contextmanager
def undisturbed(cluster: ClusterInUse, title: str) -> Iterator[ApiTraffic]:
    with cluster.site().undisturbed(f"{cluster.variant}: {title}") as traffic:
        yield traffic
        time.sleep(AFTER_SECONDS)


def change(cluster: ClusterInUse, *argv: str) -> None:
    with undisturbed(cluster, " ".join(argv)):
        cluster.does(*argv)


def join_of_spare(cluster: ClusterInUse, command: str) -> tuple[str, list[str]]:
    """Return a host on standby, and the arguments that add it."""
    cluster.have()
    if command == "add-node":
        return SPARE_WORKER, [command, SPARE_WORKER]
    name = cluster.spare_masters()[0]
    return name, [command, name, "--allow-even"]


def refusal(cluster: ClusterInUse, *argv: str) -> str:
    code, result = cluster.result(*argv, "--plan")
    assert code == 4, result["error"] or "the plan passes"
    return str(result["error"]["message"])


def test_no_client_fails_at_rest(cluster: ClusterInUse) -> None:
    with undisturbed(cluster, "at rest"):
        time.sleep(AFTER_SECONDS)


@pytest.mark.parametrize("command", JOINS)
def test_refuses_a_host_without_the_lines_of_etc_hosts(cluster: ClusterInUse, command: str) -> None:
    if cluster.variant in ADOPTED:
        pytest.skip("a host of an adopted cluster gets the /etc/hosts of a running one")
    name, argv = join_of_spare(cluster, command)
    with cluster.site().hosts.without_lines(name):
        message = refusal(cluster, *argv)
    assert name in message
    assert (names.REGISTRY_NAME if command == "add-node" else names.ISSUER_NAME) in message


@pytest.mark.parametrize("command", JOINS)
def test_refuses_a_host_whose_name_server_lacks_the_sites_names(cluster: ClusterInUse, command: str) -> None:
    name, argv = join_of_spare(cluster, command)
    with cluster.site().hosts.with_other_name_server(name, on="n2"):
        message = refusal(cluster, *argv)
    assert name in message
    assert (names.MIRROR_NAME if command == "add-node" else names.POLICY_NAME) in message


def add_masters(cluster: ClusterInUse) -> None:
    cluster.have(masters=1)
    change(cluster, "add-master", *cluster.spare_masters()[:2])
    assert len(cluster.group("masters")) == 3


def reboot_masters(cluster: ClusterInUse) -> None:
    cluster.have(masters=3)
    change(cluster, "reboot", *cluster.group("masters"))


def replace_master(cluster: ClusterInUse) -> None:
    cluster.have(masters=3)
    old, *others = cluster.group("masters")
    (new,) = cluster.spare_masters()
    change(cluster, "replace-master", old, new)
    assert cluster.group("masters") == sorted([*others, new])


def add_worker(cluster: ClusterInUse) -> None:
    cluster.have()
    with undisturbed(cluster, f"add-node {SPARE_WORKER}") as traffic:
        cluster.does("add-node", SPARE_WORKER)
        # Each API server must also reach the pods of the new node.
        with cluster.site().backend_on(SPARE_WORKER):
            time.sleep(2 * AFTER_SECONDS)
    assert any(SPARE_WORKER in counts.nodes for counts in traffic.values())


def remove_worker(cluster: ClusterInUse) -> None:
    if SPARE_WORKER not in cluster.group("workers"):
        cluster.does("add-node", SPARE_WORKER)
    with cluster.site().backend_on(SPARE_WORKER):
        change(cluster, "remove-node", SPARE_WORKER)


def remove_masters(cluster: ClusterInUse) -> None:
    cluster.have(masters=3)
    *leaving, last = cluster.group("masters")
    change(cluster, "remove-master", *leaving)
    assert cluster.group("masters") == [last]


FLOWS = (add_masters, reboot_masters, replace_master, add_worker, remove_worker, remove_masters)


@pytest.mark.parametrize(
    "flow", [pytest.param(flow, id=f"{flow.__name__}-{number}") for number in range(1, ROUNDS + 1) for flow in FLOWS]
)
def test_no_client_fails(cluster: ClusterInUse, flow: Callable[[ClusterInUse], None]) -> None:
    flow(cluster)


@pytest.mark.parametrize("command", JOINS)
def test_prepare_adds_the_lines_of_etc_hosts(cluster: ClusterInUse, command: str) -> None:
    name, argv = join_of_spare(cluster, command)
    hosts = cluster.site().hosts
    with hosts.without_lines(name):
        change(cluster, *argv, "--prepare")
        assert hosts.resolves(name, names.REGISTRY_NAME if command == "add-node" else names.ISSUER_NAME)


def test_applications_work(cluster: ClusterInUse) -> None:
    assert_cluster_works(cluster)
