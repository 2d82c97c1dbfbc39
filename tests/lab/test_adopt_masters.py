"""Masters come and go on clusters that are set up as other installers do it, and no write is lost."""

from __future__ import annotations

import json
import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from tests.lab.adopted import flags, members, other_lines
from tests.lab.foreign import NAME, Foreign, adopted
from tests.lab.writing import FULL, writing

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab, pytest.mark.alone, pytest.mark.rotating("cluster")]

FRONTS = {
    LabLayout.kubeasz: [],
    LabLayout.cby: [],
    LabLayout.opt_kubernetes: ["--vip", "--loadbalancers", "0"],
    LabLayout.hard_way: ["--loadbalancer", "haproxy"],
}
LOCAL = {LabLayout.kubeasz: "127.0.0.1:6443", LabLayout.cby: "127.0.0.1:8443"}


@pytest.fixture(scope="module", params=FRONTS)
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    shape = ["--workers", "2", *FRONTS[request.param]]
    with adopted(request.param, tmp_path_factory.mktemp("home"), shape, ["--masters", "4"]) as found:
        found.put_on_standby("m2", "m3", "m4", "n2")
        code, result = found.json("adopt", "--refresh", "--with-keys", "--name", "prod")
        assert code == 0, result
        if request.param is LabLayout.opt_kubernetes:
            found.share_the_vip_with("m2", "m3", "m4")
        yield found


@contextmanager
def no_write_lost(cluster: Foreign, what: str) -> Iterator[None]:
    local, prefix = LOCAL.get(cluster.layout, ""), f"{cluster.layout}-{what}"
    on = cluster.hosts["n1"] if local else None
    with writing(Lab(NAME), prefix, on=on, endpoint=local, pace=FULL, inventory=cluster.home / "prod") as done:
        yield
    assert (done.figures["failures"], done.figures["lost"]) == ([], []), done.figures
    assert done.figures["written"] > 40 * done.figures["seconds"], done.figures


def test_one_master_becomes_three(cluster: Foreign) -> None:
    before = cluster.files()
    with no_write_lost(cluster, "grow"):
        assert cluster.does("add-master", "m2", "m3", "--yes")["added"] == ["m2", "m3"]
    assert members(cluster)[0] == ["m1", "m2", "m3"]
    assert other_lines(before, cluster.files(), "m2", "m3") == []
    assert flags(cluster, "m3") == flags(cluster, "m1")
    server = f"--server=https://{cluster.hosts['m3'].address}:6443"
    assert "CoreDNS" in cluster.kubectl(server, "-n", "kube-system", "logs", "deployment/coredns")
    nodes = json.loads(cluster.kubectl("get", "nodes", "-o", "json"))["items"]
    kinds = {(*n["metadata"]["labels"], n["spec"].get("unschedulable")) for n in nodes if n["metadata"]["name"] != "n1"}
    assert len(kinds) == (cluster.layout is not LabLayout.hard_way)


def test_a_lost_master_is_replaced(cluster: Foreign) -> None:
    before = cluster.files()
    cluster.hosts["m3"].kill()
    plan = ("replace-master", "m3", "m4", "--dead", "--yes")
    nodes = ("kubectl", "--cluster", "prod", "--", "get", "nodes")
    wait_until(
        lambda: bool(re.search(r"(?s)^(?!.*m3 +Ready).*n1 +Ready", cluster.scaler(*nodes).out)),
        "m3 is not Ready",
        timeout=150,
    )
    with no_write_lost(cluster, "replace"):
        cluster.does(*plan)
    assert members(cluster)[0] == ["m1", "m2", "m4"]
    assert other_lines(before, cluster.files(), "m4") == []


def test_the_leader_leaves_and_one_master_is_left(cluster: Foreign) -> None:
    before, leader = cluster.files(), members(cluster)[1]
    stays = "m4" if leader == "m2" else "m2"
    leaving = sorted({"m1", "m2", "m4"} - {stays}, key=lambda name: name != leader)
    with no_write_lost(cluster, "shrink"):
        removed = cluster.does("remove-master", *leaving, "--yes")
    assert members(cluster) == ([stays], stays)
    assert "etcd's data" not in removed["later"].get("m1", "")
    assert cluster.shell("m1", "find /var/lib /opt -xdev -name member") == ""
    assert other_lines(before, cluster.files(), *leaving) == []
    added = next(name for name in leaving if name != "m1")
    assert cluster.shell(added, "find /var/lib/etcd /etc /opt /var/lib -xdev -name member -o -name '*key.pem'") == ""


def test_the_original_master_returns(cluster: Foreign) -> None:
    steps = cluster.does("add-master", "m1", "--allow-even", "--yes")["plan"]["steps"]
    assert (steps[0]["step"], "m1" in members(cluster)[0]) == ("installations_moved_aside", True)
    cluster.does("remove-master", "m1", "--yes")


def test_a_new_worker_uses_the_masters_of_today(cluster: Foreign) -> None:
    if cluster.layout in LOCAL:
        assert cluster.does("add-node", "n2", "--yes")["added"] == ["n2"]
    code, result = cluster.json("adopt", "--refresh", "--name", "prod")
    assert (code, result["data"]["differences"]) == (0, [])
