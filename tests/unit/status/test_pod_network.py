"""status notices an API server that cannot reach pods."""

from __future__ import annotations

import pytest

from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.webhooks import POD_IP, add_webhook
from tests.messages import naming
from tests.unit.status.collecting import add_dns, collect, messages

WEB_IP = "10.244.211.9"


@pytest.fixture
def plane(tmp_path):
    plane = FakeControlPlane(tmp_path, masters=3)
    add_dns(plane)
    kube = plane.fakes.kube
    kube.pod_statuses["web"] = {"phase": "Running", "podIP": WEB_IP}
    kube.add_pod("web", "w1", "ReplicaSet/web")["status"] = kube.pod_statuses["web"]
    # A pod refuses the connection to a port that it does not use.
    block(plane, WEB_IP, "m1", "m2", "m3", error="Connection refused")
    return plane


def block(plane, address, *names, error="No route to host"):
    for name in names:
        plane.fakes.ssh.machines[name].unreached[address] = error


def test_a_master_without_the_routes_of_the_others_is_a_problem(plane):
    assert messages(collect(plane)) == []
    block(plane, WEB_IP, "m2")
    assert messages(collect(plane)) == [naming("m2", WEB_IP, "No route to host")]


def test_masters_need_no_routes_until_they_call_a_pod(plane):
    block(plane, WEB_IP, "m1", "m2", "m3")
    assert messages(collect(plane)) == []
    add_webhook(plane.fakes.kube)
    block(plane, POD_IP, "m1", "m2", "m3")
    assert messages(collect(plane)) == [naming(name, "policy/gate-0") for name in ("m1", "m2", "m3")]


def test_api_servers_that_reach_pods_through_a_proxy_need_no_routes(plane):
    add_webhook(plane.fakes.kube)
    block(plane, POD_IP, "m1", "m2", "m3")
    plane.other_flags = {name: {"egress-selector-config-file": "/etc/egress.yaml"} for name in ("m1", "m2", "m3")}
    assert messages(collect(plane)) == []
