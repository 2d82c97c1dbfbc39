"""A cluster is adopted, grown and shrunk from a machine that reaches only port 22 of a bastion.

The tests run in the order of this file.
"""

from __future__ import annotations

import json
import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.process import run
from scaler.lab.layouts import LabLayout
from tests.lab.adopted import failure, members
from tests.lab.bastion import ADDRESS, USER, Bastion, bastion_on
from tests.lab.conftest import SCALER
from tests.lab.foreign import Foreign, started
from tests.lab.judge import assert_cluster_works
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    shape = ["--workers=2", "--network=calico-vxlan"]
    with started(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), shape, ["--masters=2", "--workers=3"]) as found:
        yield found


@pytest.fixture(scope="module")
def bastion(site: Foreign) -> Iterator[Bastion]:
    with bastion_on(site.hosts["n3"], site.home) as found:
        yield found


@pytest.fixture(scope="module")
def cluster(site: Foreign, bastion: Bastion) -> Foreign:
    outside = site._replace(wrapper=bastion.prefix)
    code, result = outside.adopt("prod", f"--jump={USER}@{ADDRESS}", f"--jump-key={bastion.key}", "--with-keys")
    assert code == 0, result
    outside.put_on_standby("m2", "n2")
    outside.spread_dns()
    return outside


def change_with_cuts(cluster: Foreign, bastion: Bastion, cuts: dict[str, Callable[[], None]], *argv: str) -> None:
    """Make a change that must succeed; each of ``cuts`` happens as the step with its name begins."""
    command = [*bastion.prefix, SCALER, *argv, "--cluster=prod", "--yes", "--output=jsonl"]
    listening = set()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=os.environ | cluster.environment) as process:
        assert process.stdout is not None
        for line in process.stdout:
            event = json.loads(line)
            if event.get("kind") == "step-intent" and event["step"] in cuts:
                listening |= bastion.listening_addresses()
                cuts.pop(event["step"])()
    assert process.returncode == 0, event["error"]
    assert not cuts
    assert listening <= {"127.0.0.1"}


def test_the_namespace_reaches_only_the_bastion(site: Foreign, bastion: Bastion) -> None:
    def reaches(address: object, port: int) -> bool:
        connect = ["timeout", "2", "bash", "-c", f": > /dev/tcp/{address}/{port}"]
        return run([*bastion.prefix, *connect], check=False).status == 0

    assert reaches(ADDRESS, 22)
    assert not reaches(site.hosts["m1"].address, 22)
    assert not reaches(site.hosts["m1"].address, 6443)


def test_status_and_kubectl_work(cluster: Foreign) -> None:
    assert members(cluster) == (["m1"], "m1")
    assert cluster.start_pod_and_resolve("n1")


def test_a_bastion_that_forbids_forwarding_is_named(cluster: Foreign, bastion: Bastion) -> None:
    bastion.authorize("no-port-forwarding")
    try:
        assert failure(cluster, 7, "add-node", "n2", "--yes") == naming(ADDRESS, "AllowTcpForwarding")
    finally:
        bastion.authorize()


def test_a_worker_joins_although_the_tunnel_is_cut_twice(cluster: Foreign, bastion: Bastion) -> None:
    cuts = {"model_installed": bastion.close_connections, "join_verified": bastion.silence_connections}
    change_with_cuts(cluster, bastion, cuts, "add-node", "n2")
    assert cluster.kubectl("get", "nodes", "--output=name").split() == ["node/m1", "node/n1", "node/n2"]
    cluster.spread_dns()


def test_a_master_joins(cluster: Foreign) -> None:
    assert cluster.does("add-master", "m2", "--allow-even", "--yes")["added"] == ["m2"]
    assert members(cluster)[0] == ["m1", "m2"]
    assert_cluster_works(cluster)


def test_a_worker_leaves_although_the_tunnel_is_cut(cluster: Foreign, bastion: Bastion) -> None:
    change_with_cuts(cluster, bastion, {"nodes_drained": bastion.close_connections}, "remove-node", "n2")
    assert cluster.kubectl("get", "nodes", "--output=name").split() == ["node/m1", "node/m2", "node/n1"]
    assert_cluster_works(cluster)
