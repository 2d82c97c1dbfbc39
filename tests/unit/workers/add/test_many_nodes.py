"""How many Nodes each part reads from the API, and in which form, in a cluster of several pages."""

from __future__ import annotations

import threading
from collections import Counter
from typing import TYPE_CHECKING, Any

import pytest

from scaler import status
from scaler.clients.kube import client, nodes
from scaler.clients.parallel import run_each
from scaler.drain.steps.check_pod_start import CHECK_POD_START
from scaler.errors import PreflightError
from scaler.model.inventory import Connection, Host
from scaler.model.network import REFLECTOR_LABEL
from scaler.network.cni import calico, flannel, routed
from scaler.network.cni.calico.objects import ADDRESS
from scaler.session import addresses
from scaler.status import api as status_api
from scaler.status import pools
from scaler.workers.add import planning as add
from tests.fakes import context, kube_server
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.leaving import leaving
from tests.fakes.networks import ObjectsApi, clients, node
from tests.fakes.session import facts, session
from tests.unit import calico as manifests
from tests.unit.examples import N1, settings
from tests.unit.network.cni.objects import flannels

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.kube import FakeKube

PAGE, OTHERS = 10, [f"other-{number}" for number in range(100, 135)]
NEW = context.host("n1", 11)


@pytest.fixture(autouse=True)
def listed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """Count the Nodes in the pages of lists: whole, metadata or rows."""
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(client, "PAGE_SIZE", PAGE)
    counts, serve = Counter[str](), kube_server.page

    def page(items: Any, http: Any) -> Any:
        served = serve(items, http)
        if http.url.path == "/api/v1/nodes":
            counts.update("whole" if "spec" in each else "metadata" for each in served.get("items", ()))
            counts.update("rows" for _ in served.get("rows", ()))
        return served

    monkeypatch.setattr(kube_server, "page", page)
    return counts


def fill(kube: FakeKube) -> int:
    for name in OTHERS:
        kube.add_node(name)
    return len(kube.of("Node"))


def test_add_node_reads_each_node_once_and_finds_a_clone_on_the_last_page(tmp_path: Path, listed: Counter[str]) -> None:
    live = session(tmp_path, [NEW], standby=(NEW,))
    count = fill(live.fakes.kube)
    add.prepare(live, [NEW], keep_going=False, progress=lambda _: None)
    assert listed == {"whole": count}
    live.fakes.kube.add_node("twin", machine_id=facts(NEW)["machine_id"])
    with pytest.raises(PreflightError, match="twin"):
        add.prepare(live, [NEW], keep_going=False, progress=lambda _: None)


def test_status_reads_each_node_once_and_has_all(tmp_path: Path, listed: Counter[str]) -> None:
    plane = FakeControlPlane(tmp_path, masters=1, workers=1)
    count = fill(plane.fakes.kube)
    assert len(status.collect(plane.session()).nodes or ()) == count
    assert listed == {"whole": count}


def test_status_waits_for_the_nodes_longer_than_for_its_other_reads(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    others_ended = threading.Event()

    def read_each(names: Any, work: Any, **how: Any) -> Any:
        results = run_each(names, work, **how)
        if "system" in names:
            others_ended.set()
        return results

    monkeypatch.setattr(status_api, "run_each", read_each)
    monkeypatch.setattr(status_api, "nodes", lambda kube: others_ended.wait(60) and nodes(kube))
    assert status.collect(FakeControlPlane(tmp_path, masters=1, workers=1).session()).nodes


def test_addresses_and_pools_need_only_rows(tmp_path: Path, listed: Counter[str]) -> None:
    named = Host(name="w1", connection=Connection(address="w1.example.test"))
    live = session(tmp_path, [], workers=(named,))
    fill(live.fakes.kube)
    live.fakes.kube.add_node("w1", address="10.0.0.77", unschedulable=True)
    assert addresses.from_nodes(live.cluster, live.kube).workers[0].address == "10.0.0.77"
    assert [machine.ready for pool in pools.inspect(live) for machine in pool.machines] == [True]
    assert listed.keys() == {"rows"}


def test_the_check_before_a_drain_stops_at_a_node_that_takes_pods(tmp_path: Path, listed: Counter[str]) -> None:
    fakes = leaving(tmp_path, "n1")
    fill(fakes.kube)
    assert CHECK_POD_START.apply(fakes.context, fakes.hosts) == {}
    assert listed == {"whole": PAGE}


@pytest.mark.parametrize(("network", "expected"), [("192.0.2", {}), ("198.51.100", {"whole": PAGE})])
def test_flannel_reads_other_nodes_only_until_an_unusual_address_is_explained(
    listed: Counter[str], network: str, expected: dict[str, int]
) -> None:
    api, prefix = flannels({"Type": "vxlan"}), "flannel.alpha.coreos.com"
    for number, name in enumerate(["n1", *OTHERS], 31):
        published = {f"{prefix}/public-ip": f"{network}.{number}", f"{prefix}/backend-type": "vxlan"}
        api.listed.append(node(name, number, annotations=published))
    api.run_pod("kube-flannel-ds", "n1")
    assert flannel.DRIVER.lacking(clients(api), [N1]) == {}
    assert listed == expected


def test_calico_reads_only_metadata_and_none_while_its_pod_starts(listed: Counter[str]) -> None:
    members = [node(name, n, annotations={ADDRESS: f"192.0.2.{n}/24"}) for n, name in enumerate(["n1", *OTHERS], 31)]
    api = ObjectsApi([manifests.daemonset(), manifests.config(), manifests.pool(), *members])
    assert calico.DRIVER.lacking(clients(api), [N1]).keys() == {"n1"}
    assert not listed
    api.run_pod("calico-node", "n1")
    assert calico.DRIVER.lacking(clients(api), [N1]) == {}
    assert listed == {"metadata": len(members)}


def test_route_reflectors_are_selected_by_the_server(listed: Counter[str]) -> None:
    api = ObjectsApi([*(node(name, 1) for name in OTHERS), node("rr", 2, labels={REFLECTOR_LABEL: "true"})])
    assert routed.DRIVER.read(clients(api, settings=settings(cni_routing="bgp-reflector"))).reflectors == ("rr",)
    assert listed == {"metadata": 1}
