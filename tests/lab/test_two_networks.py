"""Hosts that are reached by DNS names on a network for SSH, and have other addresses in the cluster."""

from __future__ import annotations

import json
import os
import re
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.lab import lab
from tests.lab.conftest import Cluster, create_hosts, keep_labs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.lab
NAME = os.environ.get("SCALER_TEST_LAB", "twonets")
DOMAIN = "mgmt.lab.test"
MOUNTS = 'mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && exec "$@"'


@pytest.fixture(autouse=True)
def _own_lab() -> Iterator[None]:
    lab.down(NAME)
    yield
    if not keep_labs():
        lab.down(NAME)


def named_hosts(directory: Path, *up: str) -> Cluster:
    """Start the hosts; scaler gets a resolver that knows only their names on the network for SSH."""
    cluster = create_hosts(NAME, directory, "--ssh-network", *up)
    lines = [f"{host.ssh_address} {name}.{DOMAIN}\n" for name, host in cluster.hosts.items()]
    (directory / "hosts").write_text("".join(["127.0.0.1 localhost\n", *lines]))
    (directory / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
    # A private namespace would keep the disks of other labs mounted.
    cluster.wrapper = ("unshare", "--mount", "--propagation", "slave", "sh", "-c", MOUNTS, str(directory))
    return cluster


def does(cluster: Cluster, *argv: str) -> Any:
    done = cluster.scaler(*argv, "--output", "json")
    assert done.status == 0, done.out + done.err
    return json.loads(done.out)["data"]


def internal_ips(cluster: Cluster) -> dict[str, str]:
    return {name: node["status"]["addresses"][0]["address"] for name, node in cluster.nodes().items()}


def test_a_worker_and_a_master_join_and_leave(tmp_path: Path) -> None:
    cluster, worker = named_hosts(tmp_path, "--masters", "2", "--workers", "2"), f"n1.{DOMAIN}"
    hosts, option = cluster.hosts, ("--cluster", NAME)
    own = {name: str(host.address) for name, host in hosts.items()}
    text = re.sub(r"(\w+): \{ansible_host: [\d.]+", rf"\1: {{ansible_host: \1.{DOMAIN}", cluster.inventory.read_text())
    text = re.sub(r"n1: \{.*", f"{worker.upper()}.: {{ip: {own['n1']}}}", text)
    cluster.inventory.write_text(re.sub(r"n2: \{.*", f"lost: {{ansible_host: lost.{DOMAIN}}}", text))
    names = ["m1", "m2", "lb1", worker, f"n2.{DOMAIN}"]
    keys = does(cluster, "trust", *names, *option)["hosts"]
    does(cluster, "trust", *names, *(f"--fingerprint={key['fingerprint']}" for key in keys), *option)
    does(cluster, "init", "--yes", *option)
    # From here on, this machine has no route to the API servers on the cluster's network.
    here = f"{own['m1'].rpartition('.')[0]}.1"
    for name in ("m1", "m2"):
        hosts[name].exec(["iptables", "-I", "INPUT", "-s", here, "-p", "tcp", "--dport", "6443", "-j", "DROP"])
    # A tunnel would hide it if scaler did not try the addresses for SSH.
    cluster.environment["SCALER_API_TUNNEL"] = "never"

    does(cluster, "add-node", worker.upper(), "--yes", *option)
    key = f"--key={cluster.where.client_key}"
    does(cluster, "add-node", f"n2.{DOMAIN}", "--name", "n2", "--node-ip", own["n2"], key, "--yes", *option)
    does(cluster, "add-master", "m2", "--allow-even", "--yes", *option)
    assert internal_ips(cluster) == {"m1": own["m1"], "m2": own["m2"], worker: own["n1"], "n2": own["n2"]}
    for name in ("m1", "m2", "lb1"):
        files = hosts[name].exec(["sh", "-c", "cat /etc/etcd/*.yaml /etc/haproxy/*.cfg /etc/kubernetes/*.*; true"]).out
        assert own["m2"] in files
        assert not any(each in files for host in hosts.values() for each in (str(host.ssh_address), DOMAIN))
    assert [master["ready"] for master in does(cluster, "status", *option)["masters"]] == [True, True]

    del cluster.environment["SCALER_API_TUNNEL"]
    # Without its ip, DNS has only the address for SSH.
    cluster.inventory.write_text(cluster.inventory.read_text().replace(f"{{ip: {own['n1']}}}", "{}"))
    done = cluster.scaler("remove-node", worker, "n2", "--yes", *option)
    assert done.status == 0, done.err
    assert f"the node keeps its address {own['n1']}" in done.out
    does(cluster, "remove-master", "m2", "--yes", *option)
    assert list(cluster.nodes()) == ["m1"]
    standby = yaml.safe_load(cluster.inventory.read_text())["all"]["children"]["standby"]["hosts"]
    assert (standby["n2"]["ansible_host"], standby["n2"]["node_ip"]) == (f"n2.{DOMAIN}", own["n2"])
    assert f"{worker.upper()}." in standby


def test_a_cluster_is_adopted_and_gets_a_worker(tmp_path: Path) -> None:
    cluster = named_hosts(tmp_path, "--layout", "kubeasz", "--workers", "3")
    cluster.environment["SCALER_INVENTORIES"] = str(tmp_path)
    hosts, option, key = cluster.hosts, ("--cluster", "prod"), f"--key={cluster.where.client_key}"
    given = f"--ssh-address=n2={hosts['n2'].ssh_address}"
    does(cluster, "adopt", f"M1.{DOMAIN}.", "--name", "prod", given, key, f"--known-hosts={cluster.where.known_hosts}")
    groups = yaml.safe_load((tmp_path / "prod" / "hosts.yml").read_text())["all"]["children"]
    targets = {"m1": f"m1.{DOMAIN}", "n1": f"n1.{DOMAIN}", "n2": str(hosts["n2"].ssh_address)}
    assert groups["masters"]["hosts"] | groups["workers"]["hosts"] == {
        name: {"ansible_host": target, "node_ip": str(hosts[name].address)} for name, target in targets.items()
    }
    does(cluster, "adopt", "--refresh", "--name", "prod")
    new = f"n3.{DOMAIN}"
    (host_key,) = does(cluster, "trust", new, *option)["hosts"]
    does(cluster, "trust", new, "--fingerprint", host_key["fingerprint"], *option)
    does(cluster, "add-node", new, "--name", "n3", "--node-ip", str(hosts["n3"].address), key, "--yes", *option)
    does(cluster, "status", *option)
    does(cluster, "remove-node", "n3", "--yes", *option)
