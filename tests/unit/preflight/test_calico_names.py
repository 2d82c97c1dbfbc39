"""Cloned hosts under a Calico that names its nodes after their hosts."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.network.cni.calico import DRIVER
from scaler.preflight import NewHost, examine
from tests.fakes.etcd import FakeEtcd
from tests.fakes.networks import ObjectsApi, clients
from tests.messages import naming
from tests.unit import calico as manifests
from tests.unit.examples import N1, N2, cluster, facts, node, state

if TYPE_CHECKING:
    from scaler.model.facts import HostFacts
    from scaler.model.network import Network
    from scaler.preflight import HostFinding

W1, OWN_ETCD = "192.0.2.21", "https://192.0.2.11:2379"


def calico(name: str = "debian", of: str = "w1", at: str = W1, etcd: str = OWN_ETCD, **variables: str) -> Network:
    """Return Calico with one node, which is called ``name``; without ``etcd``, its datastore is the API."""
    spec = {"bgp": {"ipv4Address": f"{at}/24"}, "orchRefs": [{"orchestrator": "k8s", "nodeName": of}]}
    stored = {"ippools/default": manifests.pool(), f"nodes/{name}": manifests.custom_object("Node", name, spec)}
    members = FakeEtcd.of("m1")
    members.keys = {f"/calico/resources/v3/projectcalico.org/{key}": json.dumps(each) for key, each in stored.items()}
    variables |= {"ETCD_ENDPOINTS": etcd} if etcd else {}
    api = ObjectsApi([manifests.daemonset(**variables), manifests.config(), manifests.pool()])
    return DRIVER.read(clients(api, etcd=members))


def findings(network: Network, *of_hosts: HostFacts) -> list[HostFinding]:
    new, found = list(zip((N1, N2), of_hosts, strict=False)), []
    for host, own in new:
        others = tuple(each for each in new if each[0] != host)
        found += examine(NewHost(host, own, (0, 0.1), cluster(), state(node("w1", W1)), others, "", network=network))
    return [each for each in found if "Calico would" in each.message]


def test_the_clone_of_a_running_node_is_refused() -> None:
    (found,) = findings(calico(), facts(hostname="Debian"))
    assert (found.fails, found.message) == (True, naming("debian", "w1"))
    assert found.fix == "run on n1: hostnamectl set-hostname n1"
    assert findings(calico(), facts(hostname="n1")) == []


@pytest.mark.parametrize(("name", "refused", "keeps"), [("clone", "n2", "n1"), ("n2", "n1", "n2")])
def test_one_of_two_new_clones_is_refused(name: str, refused: str, keeps: str) -> None:
    (found,) = findings(calico(), facts(hostname=name), facts(hostname=name))
    assert (found.subject, found.fails, found.message) == (refused, True, naming(name, keeps))


def test_the_clone_that_an_interrupted_run_has_started_keeps_its_name() -> None:
    found = findings(calico(of="n2", at=N2.address), facts(hostname="debian"), facts(hostname="debian"))
    assert [each.subject for each in found] == ["n1"]


@pytest.mark.parametrize(("name", "more"), [("n1", ""), ("debian", " && hostnamectl set-hostname n1")])
def test_the_name_on_a_cloned_disk_counts_before_the_host_name(name: str, more: str) -> None:
    (found,) = findings(calico(), facts(hostname=name, calico_name="debian"))
    assert found.fix == f"run on n1: rm /var/lib/calico/nodename{more}"


def test_the_remedy_has_a_free_name() -> None:
    (found,) = findings(calico("n1"), facts(hostname="n1"))
    assert findings(calico("n1"), facts(hostname=found.fix.split()[-1])) == []


@pytest.mark.parametrize("record", [{"of": "n1"}, {"of": "former", "at": N1.address}])
def test_a_host_may_return_to_its_own_record(record: dict[str, str]) -> None:
    assert findings(calico(**record), facts(hostname="debian")) == []


@pytest.mark.parametrize("setup", [{"etcd": ""}, {"NODENAME": ""}])
def test_clones_pass_where_calico_takes_the_names_of_nodes(setup: dict[str, str]) -> None:
    assert findings(calico(**setup), facts(hostname="debian"), facts(hostname="debian")) == []


def test_names_in_a_separate_etcd_are_left_to_the_operator() -> None:
    first, second = findings(calico(etcd="https://192.0.2.9:2379"), facts(hostname="x"), facts(hostname="x"))
    assert (first.kind, first.fix, second.kind) == ("action", naming("calicoctl get nodes"), "unmet")
