"""Which servers of a host's kubeconfigs move, and that nothing else in these files changes."""

from __future__ import annotations

import json
import random
import socket
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.host.change import endpoint as script
from scaler.host.read.endpoint import read_files
from scaler.maintenance.endpoint.facts import HostKubeconfigs
from scaler.model.plans.endpoint_change import EndpointChange
from tests.fakes import context

if TYPE_CHECKING:
    from pathlib import Path

CHANGE = EndpointChange(old="api.example.com:6443", new="10.0.0.99:8443")
NEW = f"https://{CHANGE.new}"
WORKER, MASTER = context.host("w1", 41), context.host("m1", 1)


@pytest.fixture(autouse=True)
def names(monkeypatch: pytest.MonkeyPatch) -> None:
    known = {"api.example.com": "10.0.0.1", "lb.local": "127.0.0.1"}
    monkeypatch.setattr(socket, "getaddrinfo", lambda name, _: [(0, 0, 0, "", (known.get(name, name), 0))])


def kubeconfig(*servers: str) -> dict[str, object]:
    return {"clusters": [{"name": str(n), "cluster": {"server": each}} for n, each in enumerate(servers)]}


def move(directory: Path, text: str, *, service: str = "kubelet", master: bool = False, **settings: object) -> str:
    path, records = directory / "kubeconfig", str(directory / "records")
    path.write_bytes(text.encode())
    services = {service: {"unit": f"{service}.service", "started": 1}}
    found = HostKubeconfigs.model_validate(read_files({service: [str(path)]}, records) | {"services": services})
    edits = [
        each.model_dump()
        for each in found.edits(context.cluster(directory, **settings), MASTER if master else WORKER, CHANGE)
    ]
    # A command whose answer is lost runs twice.
    for _ in range(2):
        script.edit("run", edits, records)
    moved = path.read_bytes().decode()
    assert read_files({}, records)["pending"] == [service] * (moved != text)
    script.revert(["run"], "server", records)
    script.clear_pending(records)
    assert (path.read_bytes().decode(), (directory / "records").exists()) == (text, False)
    return moved


@pytest.mark.parametrize(
    ("server", "on_worker", "on_master"),
    [
        ("https://API.example.com:6443", True, True),
        ("https://10.0.0.1:6443", True, False),
        ("https://10.0.0.7", True, True),
        ("https://127.0.0.1:6443", False, False),
        ("https://lb.local:6443", False, False),
        ("https://[10.96.0.1]:443", False, False),
        ("http://10.0.0.7:8080", False, False),
        ("https://10.0.0.7/k8s/clusters/c1", False, False),
    ],
)
def test_a_server_moves_if_it_depends_on_another_host(
    tmp_path: Path, server: str, *, on_worker: bool, on_master: bool
) -> None:
    for master, moves in ((False, on_worker), (True, on_master)):
        moved = move(tmp_path, yaml.safe_dump(kubeconfig(server)), master=master)
        assert yaml.safe_load(moved) == kubeconfig(NEW if moves else server)


@pytest.mark.parametrize(
    ("server", "settings", "on_worker", "on_master"),
    [
        ("https://127.0.0.1:6443", {"api_server_port": 5443}, True, True),
        ("https://127.0.0.1:6443", {}, True, False),
        ("https://10.96.0.3:6443", {}, True, True),
        ("https://10.96.0.1:443", {}, False, False),
        ("https://127.0.0.1:6443", {"api_server_port": 5443, "loadbalancer": "existing-local"}, False, False),
    ],
)
def test_the_clients_of_a_local_load_balancer_move_unless_scaler_updates_it(
    tmp_path: Path, server: str, settings: dict[str, Any], *, on_worker: bool, on_master: bool
) -> None:
    adopted: dict[str, Any] = {"masters_from_reference": True, "loadbalancer": "existing", **settings}
    for master, moves in ((False, on_worker), (True, on_master)):
        moved = move(tmp_path, yaml.safe_dump(kubeconfig(server)), master=master, **adopted)
        assert yaml.safe_load(moved) == kubeconfig(NEW if moves else server)


def test_the_webhooks_of_an_api_server_stay(tmp_path: Path) -> None:
    text = yaml.safe_dump(kubeconfig("https://10.0.0.7:6443"))
    assert move(tmp_path, text, service="kube-apiserver", master=True) == text


@pytest.mark.long
def test_only_the_server_of_this_cluster_changes_however_the_file_is_written(tmp_path: Path) -> None:
    choose, old = random.Random(7), "https://10.0.0.1:6443"  # noqa: S311 - test data
    for _ in range(60):
        others = choose.sample([f"{old}0", "https://10.0.0.11:6443", "https://10.0.0.1"], choose.randrange(3))
        end = choose.choice(["", "/"])
        before, after = (kubeconfig(*others, each + end) for each in (old, NEW))
        text = yaml.safe_dump(
            before,
            default_flow_style=choose.random() < 0.3,
            default_style=choose.choice([None, '"', "'"]),
            width=choose.choice([20, 80]),
        )
        text = choose.choice([text, text.replace("\n", " # größer\n"), json.dumps(before)])
        text = choose.choice(["", "\ufeff"]) + text.replace("\n", choose.choice(["\n", "\r\n"]))
        moved = move(tmp_path, text)
        assert (yaml.safe_load(moved), moved.replace(NEW, old)) == (after, text)
