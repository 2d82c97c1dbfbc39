"""Workers whose address is not the one that the cluster knows."""

from __future__ import annotations

import json
import shlex
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


@pytest.fixture(autouse=True)
def _pristine(cluster: Cluster) -> Iterator[None]:
    cluster.pristine()
    keys = cluster.where.known_hosts.read_bytes()
    yield
    cluster.where.known_hosts.write_bytes(keys)
    cluster.pristine()


def problem(cluster: Cluster, about: str) -> dict[str, Any]:
    output = json.loads(cluster.scaler("status", "--cluster", cluster.where.name, "--output", "json").out)
    [found] = [each for each in output["data"]["problems"] if about in each["message"]]
    assert output["exit_code"] == 4
    return dict(found)


def follow(cluster: Cluster, hint: str, command: str, *more: str) -> None:
    """Run the ``command`` in ``hint`` as it is printed."""
    done = cluster.scaler(*shlex.split(hint[hint.index(f"scaler {command}") :].partition(" → ")[0])[1:], *more)
    assert done.status == 0, done.out + done.err


def test_a_worker_with_a_new_address_is_reported_removed_and_added_again(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    host, old = cluster.hosts["n1"], str(cluster.hosts["n1"].address)
    network = old.rpartition(".")[0]
    new = f"{network}.201"
    script = f"ip addr del {old}/24 dev host0; ip addr add {new}/24 dev host0; ip route replace default via {network}.1"
    host.exec(["sh", "-c", f"{script}; systemctl restart kubelet"])

    hints = {cluster.change("remove-node", "n1", *dead)[1]["error"]["hint"] for dead in ((), ("--dead",))}
    assert all("set ansible_host" in hint for hint in hints), hints
    cluster.inventory.write_text(cluster.inventory.read_text().replace(old, new))
    follow(cluster, cluster.change("remove-node", "n1")[1]["error"]["hint"].partition(";")[0], "trust")
    follow(cluster, problem(cluster, f"n1 has the address {old}, the inventory has {new}")["next"], "remove-node", "-y")
    code, output = cluster.add("n1")
    assert code == 0, output["error"]
    assert cluster.nodes()["n1"]["status"]["addresses"][0]["address"] == new

    cluster.kubectl("patch", "node", "n1", "--type=merge", "-p", '{"metadata":{"finalizers":["example.test/node"]}}')
    cluster.kubectl("cordon", "n1")
    cluster.kubectl("delete", "node", "n1", "--wait=false")
    follow(cluster, problem(cluster, "n1 is being deleted")["next"], "kubectl")
    assert "n1" not in cluster.nodes()
    cluster.reset_host("n1")


def test_another_node_ip_among_the_kubelets_flags_is_refused_in_the_plan(cluster: Cluster) -> None:
    address = str(cluster.hosts["n3"].address)
    flags = f"{address}, kubelet_extra_args: {{node-ip: {address.rpartition('.')[0]}.202}}"
    cluster.inventory.write_text(cluster.inventory.read_text().replace(address, flags))
    code, output = cluster.add("n3", "--plan")
    assert code == 4, output
    assert "delete it, and set node_ip for the host" in output["error"]["message"]


def test_a_host_given_by_its_address_gets_the_inventorys_key_and_is_trusted_as_advised(cluster: Cluster) -> None:
    address = str(cluster.hosts["n4"].address)
    for path in (cluster.inventory, cluster.where.known_hosts):
        path.write_text("".join(line for line in path.read_text().splitlines(keepends=True) if address not in line))
    argv = address, "--name", "worker-04", "--plan"
    follow(cluster, cluster.add(*argv)[1]["error"]["message"], "trust")
    code, output = cluster.add(*argv)
    assert code == 0, output["error"]
