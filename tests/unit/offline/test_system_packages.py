"""The system packages that inventory check lists for a site without internet."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.access import trust
from scaler.offline import packages
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.session import facts
from tests.messages import naming
from tests.unit.cli.commands import opened
from tests.unit.examples import LB1, cluster, host, settings
from tests.unit.install.reference.workers import model_of, worker

if TYPE_CHECKING:
    from pathlib import Path


def test_each_host_gets_the_names_of_its_distribution(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = opened(FakeControlPlane(tmp_path, "m4", etcd=1, workers=3, vip=True), monkeypatch, tmp_path)
    monkeypatch.setattr(trust, "unknown", lambda _: ())
    inventory = plane.session().cluster
    changes: dict[str, dict[str, Any]] = {
        "m1": {"programs": ["iptables"]},
        "e1": {"programs": []},
        "lb1": {"programs": [], "balancers": {"haproxy": "2.6", "keepalived": ""}},
        "lb2": {"balancers": {"haproxy": "2.6", "keepalived": "2.2"}},
        "w1": {"os_id": "rocky", "programs": [], "modules": {"br_netfilter": "absent"}},
        "m4": {"containerd": "", "files": []},
    }
    for name, member in inventory.hosts().items():
        plane.fakes.ssh.machines[name].facts = facts(member, **changes.get(name, {}))
    plane.fakes.ssh.machines["w3"].probe_says = "garbage"
    entries = packages.find_missing(inventory)
    assert {entry.host: entry.command for entry in entries if not entry.not_asked} == {
        "m1": "apt-get install --yes conntrack",
        "lb1": "apt-get install --yes keepalived",
        "w1": "dnf install --assumeyes conntrack-tools iptables kernel-modules-extra-6.1.0",
        "m4": "apt-get install --yes containerd containernetworking-plugins runc",
    }
    assert [entry.host for entry in entries if entry.not_asked] == ["w3"]
    assert "--prepare" not in str(packages.describe(entries))


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({"kube_proxy_mode": "ipvs"}, {"iptables", "ipset"}),
        ({"kube_proxy_mode": "nftables", "kubernetes_version": "1.34.1", "etcd_version": "3.6.4"}, {"nftables"}),
        ({"cni_routing": "bgp-mesh"}, {"bird2"}),
    ],
)
def test_a_host_that_cannot_be_asked_needs_all_of_its_role(variables: dict[str, str], expected: set[str]) -> None:
    balancer = LB1.model_copy(update={"variables": {"operating_system": "rhel"}})
    inventory = cluster(settings=settings(**variables), loadbalancers=(balancer,), etcd=(host("e1", 41),))
    entries = {entry.host: entry for entry in packages.find_missing(inventory)}
    assert expected <= set(entries["n1"].packages)
    assert entries["lb1"].command == "dnf install --assumeyes haproxy python3"
    assert entries["e1"].packages == ("python3",)
    assert naming("n1, n2", "scaler trust", *sorted(expected)) in [
        line for line, _ in packages.describe(entries.values())
    ]


def test_an_adopted_cluster_needs_the_packages_of_its_model(monkeypatch: pytest.MonkeyPatch) -> None:
    model = model_of(worker(1)).model_copy(update={"packages": {"/usr/bin/dockerd": "docker.io"}})
    monkeypatch.setattr(packages, "_worker_model", lambda _: model)
    assert packages.find_missing(cluster())[-1].packages == ("conntrack", "docker.io", "iptables", "python3")
