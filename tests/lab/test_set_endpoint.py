"""A cluster with one master gets a VIP and two more masters, survives the loss of the first, and shrinks again.

Each cluster is built once; its tests run in the order of this file.
"""

from __future__ import annotations

import base64
import json
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.clients.local.process import ProcessError, run
from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from tests.lab import foreign
from tests.lab.conftest import SCALER, Cluster, create_hosts, keep_labs
from tests.lab.endpoints import AGENT, MASTERS, NAME, WITHOUT_BALANCER, WORKERS, MovingCluster, own_cluster
from tests.lab.judge import assert_cluster_works
from tests.lab.masters import differences, equal, lead, voters
from tests.lab.releases import extract, start
from tests.lab.writing import SELDOM, writing
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

# Beside a second cluster with three masters on two cores, Keepalived's checks time out and the VIP moves.
pytestmark = [pytest.mark.lab, pytest.mark.alone, pytest.mark.rotating("kind")]

RELEASE = "4fe46c8"
# The issuer of hard-way is the URL of m1. The master of opt-kubernetes is a Node. kubeasz has local load balancers.
OTHERS = (RELEASE, "hard-way", "opt-kubernetes", "kubeasz")


class Before(NamedTuple):
    """The state of the cluster with one master."""

    token: str
    issuer: str
    names: set[str]
    containers: dict[str, Any]


@contextmanager
def released_cluster(home: Path) -> Iterator[MovingCluster]:
    lab.down(NAME)
    try:
        cluster, release = create_hosts(NAME, home / "state", *WITHOUT_BALANCER), extract(RELEASE, home)
        for argv in (["init"], ["add-node", *WORKERS]):
            with start(cluster, release, *argv) as process:
                output, _ = process.communicate()
            assert process.returncode == 0, output
        yield MovingCluster(cluster.where, cluster.where.inventory, cluster.environment)
    finally:
        if not keep_labs():
            lab.down(NAME)


@contextmanager
def adopted_cluster(layout: LabLayout, home: Path) -> Iterator[MovingCluster]:
    options = ["--network=calico-vxlan"] if layout is LabLayout.kubeasz else []
    with foreign.adopted(layout, home, options, ["--masters", "3"]) as found:
        found.move_registry("n2")
        found.put_on_standby("m2", "m3", "n3")
        code, result = found.json("adopt", "--refresh", "--with-keys", "--reference=n1", "--name", "prod")
        assert code == 0, result
        yield MovingCluster(Lab(foreign.NAME), home / "prod", found.environment)


@pytest.fixture(scope="module", params=["own", *OTHERS])
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture(scope="module")
def cluster(kind: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingCluster]:
    home, build = tmp_path_factory.mktemp("home"), {"own": own_cluster, RELEASE: released_cluster}.get(kind)
    with build(home) if build else adopted_cluster(LabLayout(kind), home) as found:
        found.create_workloads()
        yield found


@pytest.fixture(scope="module")
def before(cluster: MovingCluster) -> Before:
    token = cluster.kubectl("create", "token", "default", "--duration=2h").strip()
    # The Calico of kubeasz is a client of etcd, so it restarts for new members.
    containers = {name: each for name, each in cluster.containers().items() if not name.startswith((AGENT, "calico"))}
    assert containers.keys() >= set(WORKERS)
    return Before(token, issuer_of(cluster, "m1"), cluster.served_names("m1"), containers)


def issuer_of(cluster: MovingCluster, master: str) -> str:
    token = cluster.kubectl(f"--server=https://{cluster.server(master)}", "create", "token", "default")
    return str(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["iss"])


def must_match_inventory(cluster: MovingCluster) -> None:
    """Compare an adopted cluster with its inventory."""
    if cluster.where.name == foreign.NAME:
        argv = [SCALER, "adopt", "--refresh", "--name=prod", "--output=json"]
        done = run(argv, check=False, timeout=300, env=cluster.environment)
        assert (done.status, json.loads(done.out)["data"].get("differences")) == (0, []), done.out


def test_status_and_the_plan_name_the_single_point_of_failure(cluster: MovingCluster, kind: str) -> None:
    note = cluster.does("status", "--wait=2m").get("single_point_of_failure")
    warnings = cluster.does("add-master", "m2", "m3", "--plan")["plan"]["warnings"]
    if kind == "kubeasz":
        assert (note, naming("set-endpoint") in warnings) == (None, False)
    else:
        assert (note["host"], note["next"]) == ("m1", naming("scaler set-endpoint --vip"))
        assert naming(cluster.server("m1"), "scaler set-endpoint --vip") in warnings


def test_a_vip_that_is_in_use_is_refused_before_any_change(cluster: MovingCluster) -> None:
    files, owner = cluster.files("m1", "n1"), cluster.hosts["n3"]
    address, silence = [f"{cluster.vip}/32", "dev", "host0"], ["INPUT", "-d", cluster.vip, "-j", "DROP"]
    owner.exec(["ip", "address", "add", *address])
    owner.exec(["iptables", "-I", *silence])
    try:
        result = cluster.envelope("set-endpoint", "--vip", cluster.vip, "--yes")
    finally:
        owner.exec(["iptables", "-D", *silence])
        owner.exec(["ip", "address", "del", *address])
    assert (result["exit_code"], result["error"]["message"]) == (4, naming(cluster.vip)), result
    assert differences(files, cluster.files("m1", "n1")) == []


def test_the_endpoint_moves_and_workers_change_only_their_server(
    cluster: MovingCluster, before: Before, kind: str
) -> None:
    old, new, files = cluster.server("m1"), f"{cluster.vip}:8443", cluster.files(*WORKERS)
    moved = cluster.does("set-endpoint", "--vip", cluster.vip, "--yes")
    assert naming("m1", "restart") in moved["plan"]["warnings"]
    assert "not in the inventory" not in moved["later"].get("clients", "")
    assert cluster.served_names("m1") == {*before.names, cluster.vip}
    if kind in {"hard-way", "opt-kubernetes", "kubeasz"}:
        # The certificate is the client certificate for kubelets too: its first use closes the connections to them.
        with suppress(ProcessError):
            cluster.kubectl("logs", "n1")
    assert cluster.named_endpoints() == [new] * 4
    after = cluster.files(*WORKERS)
    for name in WORKERS:
        planned = moved["plan"]["endpoint"]["kubeconfigs"].get(name, ())
        expected = files[name] | {path: files[name][path].replace(old, new) for path in planned}
        assert foreign.changed(expected, after[name]) == {}
        assert all("server" in line for lines in foreign.changed(files[name], after[name]).values() for line in lines)
        assert cluster.peers(name) == {"127.0.0.1:6443" if kind == "kubeasz" else new}
    assert not cluster.does("set-endpoint", "--vip", cluster.vip, "--yes")["changed"]
    must_match_inventory(cluster)


def test_two_masters_join_behind_the_vip_and_no_write_is_lost(cluster: MovingCluster, before: Before) -> None:
    etcd = cluster.pids("m1", "etcd")
    with writing(cluster.where, "grow", pace=SELDOM, inventory=cluster.inventory) as writer:
        added = cluster.does("add-master", "m2", "m3", "--yes")
    assert (writer.figures["failures"], writer.figures["lost"]) == ([], []), writer.figures
    assert writer.figures["written"] > writer.figures["seconds"], writer.figures
    assert (added["added"], equal({"data": added}), cluster.pids("m1", "etcd")) == (["m2", "m3"], True, etcd)
    status = cluster.does("status", "--wait=2m")
    assert status.get("single_point_of_failure") is None
    assert len([each for each in status["etcd"]["members"] if each["healthy"]]) == len(MASTERS)
    for name in MASTERS:
        assert cluster.served_names(name) >= {*before.names, cluster.vip}
        assert issuer_of(cluster, name) == before.issuer
    must_match_inventory(cluster)


def test_the_cluster_works_and_grows_after_the_first_master_loses_power(cluster: MovingCluster, before: Before) -> None:
    nodes = [name for name in ("m2", "m3", *WORKERS) if name in WORKERS or cluster.readiness(name)[0]]
    ready = {name: ("True", cluster.readiness(name)[1]) for name in nodes}
    assert cluster.holders(cluster.vip) == ["m1"]
    cluster.hosts["m1"].kill()
    cluster.must_renew_leases(*nodes)
    assert cluster.holders(cluster.vip) in (["m2"], ["m3"])
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": before.token}}
    for name in ("m2", "m3"):
        argv = (f"--server=https://{cluster.server(name)}", "create", "-f-", "-o=jsonpath={.status.user.username}")
        assert (
            cluster.kubectl(*argv, "--validate=false", stdin=json.dumps(review))
            == "system:serviceaccount:default:default"
        )
    cluster.wait_until_lost("m1")
    assert cluster.does("add-node", "n3", "--yes")["added"] == ["n3"]
    assert {name: cluster.readiness(name) for name in nodes} == ready


def test_the_lost_master_is_removed_and_no_pod_has_restarted(cluster: MovingCluster, before: Before, kind: str) -> None:
    assert cluster.does("remove-master", "m1", "--dead", "--allow-even", "--yes")["removed"] == ["m1"]
    status = cluster.does("status", "--wait=2m")
    assert [each["healthy"] for each in status["etcd"]["members"]] == [True, True]
    assert [cluster.readiness(name)[0] for name in ("m1", *WORKERS, "n3")] == ["", "True", "True", "True"]
    assert {name: each for name, each in cluster.containers().items() if name in before.containers} == before.containers
    must_match_inventory(cluster)
    # The release does not masquerade, and the judge does not know the roles of all layouts.
    if kind == "own":
        assert_cluster_works(cluster)


def test_the_leader_leaves_with_the_vip_and_every_write_is_answered_within_a_second(
    cluster: MovingCluster, kind: str
) -> None:
    if kind != "own":
        pytest.skip("test_adopt_masters.py removes the leader of other layouts")
    own = Cluster(cluster.where, Path(cluster.environment["SCALER_STATE_DIR"]), cluster.hosts)
    (leaves,) = cluster.holders(cluster.vip)
    (stays,) = {"m2", "m3"} - {leaves}
    lead(own, leaves)
    with writing(cluster.where, "leaves") as written:
        removed = cluster.does("remove-master", leaves, "--yes")
    assert written.clean, written.figures
    assert (removed["removed"], equal({"data": removed})) == ([leaves], True)
    assert (voters(own, on=stays), cluster.holders(cluster.vip)) == ({stays}, [stays])
    assert (set(own.nodes()), own.processes(leaves)) == ({stays, *WORKERS, "n3"}, {})
    assert_cluster_works(cluster)
