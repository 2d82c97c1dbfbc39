"""Keepalived's check cannot pass, although the same script passes over SSH; the tests build on each other."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from scaler.lab.tools import wait_until
from tests.lab.conftest import create_hosts, keep_labs
from tests.lab.judge import assert_cluster_works
from tests.lab.masters import holds_vip

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

NAME = os.environ.get("SCALER_TEST_LAB", "") + "vrrp"
DROP_IN = r"""
mkdir -p /etc/systemd/system/keepalived.service.d
printf '[Service]\nPrivateTmp=yes\nEnvironment=%s\n' "$1" > /etc/systemd/system/keepalived.service.d/site.conf
systemctl daemon-reload
systemctl try-restart keepalived
"""
BROKEN = "PYTHONHOME=/nonexistent"
BAD_SYSCTL = "echo 'net.ipv4.ip_local_port_range = 1024 65536' > /etc/sysctl.d/10-site.conf"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    lab.down(NAME)
    try:
        yield create_hosts(NAME, tmp_path_factory.mktemp("state"), "--vip", "--loadbalancers", "1", "--workers", "2")
    finally:
        if not keep_labs():
            lab.down(NAME)


def set_environment(cluster: Cluster, name: str, variable: str) -> None:
    cluster.hosts[name].exec(["sh", "-ec", DROP_IN, "sh", variable])


@pytest.mark.parametrize(("name", "command"), [("lb1", "init"), ("n2", "add-loadbalancer n2")])
def test_an_installation_fails_until_the_check_passes(cluster: Cluster, name: str, command: str) -> None:
    set_environment(cluster, name, BROKEN)
    code, envelope = cluster.change(*command.split())
    assert code != 0
    assert "Keepalived's check fails" in json.dumps(envelope["error"])
    set_environment(cluster, name, "")
    code, envelope = cluster.change(*command.split())
    assert code == 0, envelope["error"]


def test_status_reports_the_check_and_leaves_keepalived_running(cluster: Cluster) -> None:
    set_environment(cluster, "n2", BROKEN)
    processes = ["pidof", "keepalived"]
    before = set(cluster.hosts["lb1"].exec(processes).out.split())
    report = cluster.scaler("status", "--cluster", NAME, "--output", "json").out
    assert [name for name in ("lb1", "n2") if f"{name}: Keepalived" in report] == ["n2"]
    # The parent and its VRRP process.
    assert len(before.intersection(cluster.hosts["lb1"].exec(processes).out.split())) == 2
    set_environment(cluster, "n2", "")


def test_the_vip_leaves_a_stopped_load_balancer_and_a_host_with_a_bad_sysctl_joins(cluster: Cluster) -> None:
    cluster.hosts["lb1"].exec(["systemctl", "stop", "haproxy"])
    wait_until(lambda: holds_vip(cluster, "n2"), "the VIP is on n2", timeout=20)
    cluster.hosts["lb1"].exec(["systemctl", "start", "haproxy"])
    wait_until(lambda: not holds_vip(cluster, "n2"), "the VIP is back on lb1", timeout=30)
    cluster.hosts["n1"].exec(["sh", "-ec", BAD_SYSCTL])
    code, envelope = cluster.add("n1")
    assert code == 0, envelope["error"]
    assert_cluster_works(cluster)
