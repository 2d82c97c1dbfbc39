"""An API endpoint that depends on one host is reported, with the command that ends that."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler import status as use_case
from scaler.cli.output.console import text
from scaler.cli.output.status_view import view
from scaler.jobs import health
from scaler.model.inventory import Connection, Host
from scaler.model.plans.endpoint import find_single_point
from scaler.status.health import problems
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.messages import naming
from tests.unit import examples
from tests.unit.cli.endpoints import Site
from tests.unit.status.collecting import add_dns, collect, power_off

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster

ADDRESSES = {"m1": "192.0.2.11", "m2": "192.0.2.12", "lb1": "192.0.2.21", "lb2": "192.0.2.22"}
VIP = "192.0.2.10"
SET_VIP = "scaler set-endpoint --vip ADDRESS"


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


def hosts(names: str) -> tuple[Host, ...]:
    return tuple(Host(name=name, connection=Connection(address=ADDRESSES[name])) for name in names.split())


def cluster_at(name: str, masters: str = "m1 m2", balancers: str = "", **variables: Any) -> Cluster:
    settings = examples.settings(api_endpoint=f"{ADDRESSES.get(name, name)}:8443", **variables)
    return examples.cluster().model_copy(
        update={"settings": settings, "masters": hosts(masters), "loadbalancers": hosts(balancers)}
    )


@pytest.mark.parametrize(
    ("cluster", "host", "command"),
    [
        (cluster_at("m2"), "m2", SET_VIP),
        (cluster_at("m1", balancers="m1"), "m1", SET_VIP),
        (cluster_at("m1", "m1"), "m1", f"{SET_VIP}; then add two masters: scaler add-master HOST HOST"),
        (cluster_at("m1", loadbalancer="external", loadbalancer_command=["lb"]), "m1", "--address HOST:PORT"),
        (cluster_at("lb1", balancers="lb1"), "lb1", f"{SET_VIP} --loadbalancers lb1,HOST"),
        (cluster_at("lb1", balancers="lb1", loadbalancer="nginx"), "lb1", "--loadbalancers NEW_HOST,NEW_HOST"),
        (cluster_at("lb2", balancers="lb1 lb2"), "lb2", f"{SET_VIP} --loadbalancers lb1,lb2"),
        (cluster_at(VIP, balancers="lb1", vip=VIP), "lb1", "scaler add-loadbalancer HOST"),
        (cluster_at(VIP, balancers="m1", vip=VIP), "m1", "scaler add-loadbalancer m2"),
        (cluster_at(VIP, "m1", "m1", vip=VIP, masters_are_loadbalancers=True), "m1", "scaler add-master HOST HOST"),
    ],
)
def test_names_the_host_and_the_command(cluster: Cluster, host: str, command: str) -> None:
    found = find_single_point(cluster)
    assert found
    assert (found.host, found.next[-len(command) :]) == (host, command)


@pytest.mark.parametrize(
    "cluster",
    [cluster_at(VIP, balancers="lb1 lb2", vip=VIP), cluster_at("192.0.2.99"), cluster_at("m1", loadbalancer="local")],
)
def test_a_shared_vip_and_load_balancers_of_the_site_or_on_each_node_are_not_reported(cluster: Cluster) -> None:
    assert find_single_point(cluster) is None


@pytest.mark.parametrize(("names", "host"), [("m1", "m1"), ("m1 m2", None), ("m1 lb1", None), ("", None)])
def test_a_name_depends_on_a_host_only_with_all_its_addresses(names: str, host: str | None) -> None:
    found = find_single_point(cluster_at("api.example.net"), {each.address for each in hosts(names)})
    assert (found and found.host) == host


@pytest.mark.parametrize("hold_vip", [True, False])
def test_new_masters_count_if_they_become_load_balancers(*, hold_vip: bool) -> None:
    cluster = cluster_at(VIP, "m1", "m1", vip=VIP, masters_are_loadbalancers=hold_vip)
    assert (find_single_point(cluster, new_masters=hosts("m2")) is None) is hold_vip


@pytest.mark.parametrize("name", ["10.0.0.1", "api.example.net"])
def test_status_reports_it_and_the_cluster_is_healthy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setattr("scaler.clients.dns.lookup", {"api.example.net": ["10.0.0.1"]}.__getitem__)
    plane = FakeControlPlane(tmp_path, masters=3, balancers=0, api_endpoint=f"{name}:6443")
    add_dns(plane)
    seen = collect(plane)
    assert (problems(seen), use_case.error(seen, ())) == ((), None)
    assert text(view(seen, ())) == naming(SET_VIP)
    data = seen.model_dump(mode="json")
    assert data["single_point_of_failure"] == {"host": "m1", "message": naming(name, "m1"), "next": naming(SET_VIP)}
    assert health.of_status(data)


@pytest.mark.parametrize("lost", [True, False])
def test_status_reads_another_master_when_the_master_of_the_endpoint_fails(tmp_path: Path, *, lost: bool) -> None:
    plane = Site(tmp_path, workers=2, loadbalancer="haproxy")
    plane._stop(plane.machines["m1"], APISERVER)
    if lost:
        power_off(plane, "m1")
    seen = collect(plane)
    assert (seen.api, seen.answered_by, len(seen.nodes or ())) == (False, "m2", 5)
    (problem,) = [each for each in problems(seen) if "set-endpoint" in each.fix]
    assert (problem.message, problem.kind) == (naming("10.0.0.1:6443"), "unmet")
    assert text(view(seen, problems(seen))) == naming("queried m2")
    assert problem.fix == naming("m1", "scaler set-endpoint --address 10.0.0.2:6443")


def test_no_other_endpoint_is_suggested_when_the_only_master_is_down(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, masters=1, balancers=0, api_endpoint="10.0.0.1:6443")
    power_off(plane, "m1")
    seen = collect(plane)
    assert "set-endpoint" not in text(view(seen, problems(seen)))
