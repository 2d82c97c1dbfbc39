"""Each API server reaches pods on a cluster whose masters are no Nodes, while masters and workers come and go."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab import images
from scaler.lab.layouts import LabLayout
from scaler.lab.network import SERVICE_NETWORK
from scaler.lab.tools import wait_until
from tests.lab.foreign import NAME, Foreign, adopted
from tests.lab.in_use import route_from_master

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab]

MASTERS = ("m1", "m2", "m3")
STARTED = "systemctl show --value --property={}TimestampMonotonic {}"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    shape = ["--workers", "3", "--loadbalancer", "haproxy"]
    with adopted(LabLayout.hard_way, tmp_path_factory.mktemp("home"), shape, ["--masters", "3"]) as found:
        found.put_on_standby("m2", "m3", "n3")
        assert found.json("adopt", "--refresh", "--with-keys", "--name", "prod")[0] == 0
        route_from_master(found)
        found.shell("m1", "systemctl daemon-reload; systemctl restart kube-apiserver")
        found.shell("m1", f"ip route add {SERVICE_NETWORK} via {found.hosts['n2'].address}")
        wait_until(lambda: found.scaler("kubectl", "-c", "prod", "--", "get", "nodes").status == 0, "API", timeout=60)
        yield found


def serve_on(cluster: Foreign, node: str) -> None:
    spec = json.dumps({"spec": {"nodeName": node, "terminationGracePeriodSeconds": 0}})
    server = ("sh", "-c", "hostname > /tmp/name; httpd -f -h /tmp")
    cluster.kubectl("run", node, f"--image={images.BUSYBOX_TAG}", f"--overrides={spec}", "--", *server)
    cluster.kubectl("wait", "--for=condition=Ready", f"pod/{node}", "--timeout=180s")


def assert_reach(cluster: Foreign, node: str, *masters: str) -> None:
    for name in masters:
        server = f"--server=https://{cluster.hosts[name].address}:6443"
        assert cluster.kubectl(server, "get", f"--raw=/api/v1/namespaces/default/pods/{node}/proxy/name") == f"{node}\n"


def test_new_masters_reach_pods(cluster: Foreign) -> None:
    serve_on(cluster, "n1")
    cluster.does("add-master", "m2", "m3", "--yes")
    assert_reach(cluster, "n1", *MASTERS)


def test_all_masters_reach_a_new_worker(cluster: Foreign) -> None:
    cluster.does("add-node", "n3", "--yes")
    serve_on(cluster, "n3")
    assert_reach(cluster, "n3", *MASTERS)


def test_no_route_via_a_removed_worker_remains(cluster: Foreign) -> None:
    cluster.does("remove-node", "n2", "--yes")
    for name in MASTERS:
        routes = cluster.shell(name, "ip route; cat /etc/systemd/system/*routes.service").split()
        assert str(cluster.hosts["n2"].address) not in routes
        assert str(SERVICE_NETWORK) in routes


def test_the_routes_return_before_the_api_server(cluster: Foreign) -> None:
    assert cluster.scaler("lab", "do", "reboot", "m2", "--name", NAME).status == 0
    server = f"--server=https://{cluster.hosts['m2'].address}:6443"
    ready = ("kubectl", "-c", "prod", "--", server, "get", "--raw=/readyz")
    wait_until(lambda: cluster.scaler(*ready).status == 0, "m2 is ready", timeout=120)
    for node in ("n1", "n3"):
        assert_reach(cluster, node, "m2")
    routes = cluster.shell("m2", STARTED.format("ActiveEnter", "scaler-pod-routes"))
    assert 0 < int(routes) <= int(cluster.shell("m2", STARTED.format("InactiveExit", "kube-apiserver")))


def test_add_master_repairs_lost_routes(cluster: Foreign) -> None:
    cluster.shell("m3", f"ip route flush via {cluster.hosts['n3'].address}")
    cluster.does("add-master", "m3", "--yes")
    assert_reach(cluster, "n3", "m3")


def test_a_removed_master_keeps_no_route(cluster: Foreign) -> None:
    cluster.does("remove-master", "m3", "--allow-even", "--yes")
    assert str(cluster.hosts["n1"].address) not in cluster.shell("m3", "ip route").split()
    assert [path for path in cluster.files()["m3"] if "routes" in path and "scaler" in path] == []
