"""Load balancers of three masters are added and removed while a client writes; the tests build on each other."""

from __future__ import annotations

import json
import os
import sys
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from scaler.lab.tools import wait_until
from scaler.model import edited_files
from scaler.network.load_balancers.on_hosts import KEEPALIVED_CONFIGURATION
from scaler.session.session import read_cluster
from tests.lab.conftest import create_hosts, keep_labs
from tests.lab.masters import holds_vip
from tests.lab.writing import FULL, writing

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster
    from tests.lab.writing import Written

pytestmark = [pytest.mark.lab, pytest.mark.alone]

NAME = os.environ.get("SCALER_TEST_LAB", "") + "lbs"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three masters behind lb1, whose Keepalived uses multicast; n1 and n2 are on standby."""
    lab.down(NAME)
    try:
        up = ("--vip", "--loadbalancers", "1", "--masters", "3", "--workers", "2")
        created = create_hosts(NAME, tmp_path_factory.mktemp("state"), *up)
        variables = created.variables.read_text()
        created.variables.write_text(f"{variables}\nkeepalived_peers: []\n")
        run(created, "init")
        created.variables.write_text(variables)
        run(created, "add-master m2 m3")
        yield created
    finally:
        if not keep_labs():
            lab.down(NAME)


def run(cluster: Cluster, command: str, code: int = 0) -> str:
    done = cluster.scaler(*command.split(), "--cluster", NAME, "--yes")
    sys.stdout.write(f"$ scaler {command}\n{done.out}{done.err}")
    assert done.status == code
    return done.out + done.err


def kill_at(cluster: Cluster, command: str, text: str) -> str:
    """Kill ``command`` at its first event with ``text`` that is not the plan; return the name of the run."""
    with cluster.start(*command.split(), "--cluster", NAME, "--yes", "--output", "jsonl") as process:
        assert process.stdout
        line = next(line for line in process.stdout if text in line and '"steps"' not in line)
        process.kill()
    return str(json.loads(line)["run"])


def peers(cluster: Cluster, name: str) -> set[str]:
    return set(edited_files.peers(cluster.hosts[name].exec(["cat", KEEPALIVED_CONFIGURATION]).out))


def assert_balancers(cluster: Cluster, *names: str, holder: str) -> None:
    assert {host.name for host in read_cluster(NAME).loadbalancers} == set(names)
    assert [name for name, host in cluster.hosts.items() if host.running and holds_vip(cluster, name)] == [holder]
    for name in names:
        assert peers(cluster, name) >= {str(cluster.hosts[other].address) for other in names if other != name}


def assert_no_loss(written: Written) -> None:
    assert written.clean, written.figures


def test_the_holder_of_the_vip_is_replaced_without_a_lost_write(cluster: Cluster) -> None:
    assert not peers(cluster, "lb1")
    # As after the installation of Debian's package.
    cluster.hosts["n1"].exec(["systemctl", "enable", "--now", "haproxy"])
    with writing(cluster.where, "add-lb", pace=FULL) as adding:
        run(cluster, "add-loadbalancer n1 n2")
    assert_balancers(cluster, "lb1", "n1", "n2", holder="lb1")
    with writing(cluster.where, "remove-lb", pace=FULL) as removing:
        run(cluster, "remove-loadbalancer lb1")
    assert_balancers(cluster, "n1", "n2", holder="n1")
    assert not cluster.processes("lb1")
    cluster.hosts["lb1"].exec(["test", "-d", "/run/haproxy"])
    assert_no_loss(adding)
    assert_no_loss(removing)


def test_killed_runs_are_rolled_back_and_resumed(cluster: Cluster) -> None:
    with writing(cluster.where, "killed-lb", pace=FULL) as written:
        run(cluster, "runs rollback " + kill_at(cluster, "add-loadbalancer lb1", "lb1: setting up"))
        assert not cluster.processes("lb1")
        run(cluster, "runs resume " + kill_at(cluster, "remove-loadbalancer n1", "balancers_reset"))
    assert_balancers(cluster, "n2", holder="n2")
    assert_no_loss(written)


def test_a_holder_without_ssh_and_ping_keeps_the_vip(cluster: Cluster) -> None:
    rule = ["INPUT", "-p", "icmp", "-j", "DROP"]
    cluster.hosts["n2"].exec(["iptables", "-I", *rule])
    cluster.hosts["n2"].exec(["systemctl", "stop", "ssh"])
    assert "is in use by the host with the MAC address" in run(cluster, "add-loadbalancer lb1", 4)


def test_the_only_load_balancer_is_lost_and_returns_after_its_replacement(cluster: Cluster) -> None:
    cluster.hosts["n2"].kill()
    assert "scaler add-loadbalancer n2" in run(cluster, "add-loadbalancer lb1")
    cluster.hosts["n2"].power_on()
    run(cluster, "add-loadbalancer n2")
    assert_balancers(cluster, "lb1", "n2", holder="lb1")


def test_a_lost_holder_is_removed(cluster: Cluster) -> None:
    run(cluster, "remove-loadbalancer lb1 --dead", 4)
    cluster.hosts["lb1"].kill()
    wait_until(lambda: holds_vip(cluster, "n2"), "n2 has the VIP", timeout=30)
    run(cluster, "remove-loadbalancer lb1 --dead")
    assert_balancers(cluster, "n2", holder="n2")
    assert cluster.scaler("status", "--cluster", NAME).status == 0
