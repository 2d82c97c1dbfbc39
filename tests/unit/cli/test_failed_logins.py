"""No command takes a host whose login fails for one that is down."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ssh import AccessError, LoginError
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host

CAUSE = "the login fails"


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WholeCluster:
    cluster = WholeCluster(tmp_path)
    opened(cluster, monkeypatch, tmp_path)
    return cluster


def refuse_logins(cluster: WholeCluster, name: str, kind: type[AccessError]) -> None:
    def refuse(host: Host, _argv: list[str], _stdin: str) -> None:
        if host.name == name:
            raise kind(f"{name}: {CAUSE}", hint="read sshd's log")

    cluster.fakes.ssh.programs.insert(0, refuse)


@pytest.mark.parametrize("kind", [AccessError, LoginError])
@pytest.mark.parametrize(
    ("name", "command"),
    [
        ("w2", "remove-node w2 --dead"),
        ("w2", "replace-node w2 --dead"),
        ("w2", "repair"),
        ("m2", "remove-master m2 --dead --allow-even"),
        ("lb2", "remove-loadbalancer lb2 --dead"),
        ("lb2", "add-loadbalancer w4"),
        ("lb2", "add-master m6 --allow-even"),
        ("lb2", "remove-master m2 --allow-even"),
        ("lb1", "replace-master m2 m6"),
        ("lb1", "reboot m2"),
        ("m3", "add-master m6 --allow-even"),
        ("m3", "remove-master m2 --allow-even"),
    ],
)
def test_a_change_is_refused_with_the_cause(
    cluster: WholeCluster, name: str, command: str, kind: type[AccessError]
) -> None:
    if name in cluster.kube.of("Node"):
        cluster.reboots.set_ready(name, "False")
        cluster.clock.sleep(3600)
    refuse_logins(cluster, name, kind)
    before = cluster.state()
    envelope = run_json(*command.split(), "--yes")
    assert envelope["exit_code"]
    assert CAUSE in json.dumps(envelope)
    assert "replace-node w2 --dead" not in json.dumps(envelope["error"])
    assert cluster.state() == before


@pytest.mark.parametrize("name", ["m2", "lb2"])
def test_status_names_the_cause_and_not_the_power(cluster: WholeCluster, name: str) -> None:
    refuse_logins(cluster, name, AccessError)
    output = json.dumps(run_json("status"))
    assert CAUSE in output
    assert "powered on" not in output
    assert "--dead" not in output
