"""This machine reaches a master at whichever of its two addresses answers."""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import Kube
from scaler.clients.routes import Routes
from scaler.model.inventory import Connection, Host
from tests.unit.examples import KUBECONFIG

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.dns import Dns

OWN, OTHER = "127.0.0.11", "127.0.1.11"


def master(name: str = "m1", own: str = OWN, jump: str | None = None) -> Host:
    # Inventories accept no loopback address for the cluster.
    return Host(name=name, connection=Connection(address="m1.example", jump=jump)).at(own)


@pytest.fixture
def routes(dns: Dns) -> Routes:
    dns["m1.example"] = [OTHER]
    found = Routes()
    found.add([master()])
    return found


@pytest.mark.parametrize(("listens", "chosen"), [(OWN, OWN), (OTHER, "m1.example")])
def test_the_address_that_answers_is_chosen_once_the_server_runs(routes: Routes, listens: str, chosen: str) -> None:
    with socket.socket() as server:
        server.bind((listens, 0))
        port = server.getsockname()[1]
        assert routes.to(OWN, port) == OWN
        server.listen()
        assert routes.to(OWN, port) == chosen


@pytest.mark.parametrize("hosts", [[master(jump="hop.example:22")], [master(), master("m2", "127.0.0.12")]])
def test_an_address_that_does_not_lead_to_the_host_itself_is_not_tried(hosts: list[Host]) -> None:
    routes = Routes()
    routes.add(hosts)
    assert not routes


def test_the_client_verifies_the_address_in_the_cluster_at_the_other_one(routes: Routes, tmp_path: Path) -> None:
    kubeconfig = tmp_path / "admin.kubeconfig"
    with socket.create_server((OTHER, 0)) as server:
        port = server.getsockname()[1]
        kubeconfig.write_text(KUBECONFIG.replace("192.0.2.10:6443", f"{OWN}:{port}"))
        kube = Kube.connect(kubeconfig, routes=routes)
        for client in (kube, kube.at(f"{OWN}:{port}")):
            url, name = client.connection.locate(client.server)
            assert (str(url), name) == (f"https://m1.example:{port}", OWN)
