"""A fake cluster whose hosts on standby have a BMC."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients import power
from scaler.clients.kube import resources
from scaler.clients.ssh import LostError, SshResult
from scaler.inventory.sources import digest
from scaler.model.power import Power
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, Opened, session
from tests.servers import bmc

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host
    from tests.fakes.ssh import FakeMachine

NAMES = ("n1", "w1", "s1", "s2", "s3")


@dataclass
class Server(bmc.Box):
    """A box with the fake ``system`` that SSH reaches."""

    system: FakeMachine | None = None
    boots: bool = True

    def switch(self, *, on: bool) -> None:
        super().switch(on=on)
        assert self.system
        self.system.unreachable = not (self.running and self.boots)


@dataclass
class Site:
    live: FakeSession
    servers: dict[str, Server]
    shut_down: list[str] = field(default_factory=list)

    def read(self, _: str = "") -> Cluster:
        """Return the cluster with its groups as the file has them now."""
        cluster = self.live.cluster
        groups, known = yaml.safe_load(cluster.hosts_file.read_text())["all"]["children"], cluster.hosts()
        now = {name: tuple(known[host] for host in groups[name]["hosts"] or ()) for name in ("workers", "standby")}
        self.live.cluster = cluster.model_copy(update={**now, "hosts_digest": digest(cluster.hosts_file)})
        return self.live.cluster

    def systemctl(self, host: Host, argv: list[str], _: str) -> SshResult | None:
        if argv[-1] == "power.shut_down":
            self.shut_down.append(host.name)
            self.live.fakes.ssh.machines[host.name].unreachable = True
            self.servers[host.name].running = self.servers[host.name].ignores
            raise LostError(f"{host.name}: lost while running systemctl")
        return SshResult(0, "running\n", "") if argv == ["systemctl", "is-system-running"] else None

    def change(self, name: str, **settings: Any) -> None:
        host = self.live.cluster.hosts()[name]
        new = Power.model_validate(dict(host.power or ()) | settings)
        self.live.cluster = self.live.cluster.with_hosts([host.model_copy(update={"power": new})])

    def lose(self, name: str, *, running: bool) -> None:
        self.servers[name].running, self.live.fakes.ssh.machines[name].unreachable = running, True
        status = self.live.fakes.kube.of("Node")[name]["status"]
        status["conditions"][0]["status"], status["volumesInUse"] = "Unknown", ["kubernetes.io/csi/disk^1"]

    @property
    def on(self) -> set[str]:
        return {name for name, server in self.servers.items() if server.running}


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    """The workers n1 and w1; s1 to s3 are on standby, and off."""
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr("scaler.session.inventories.read_managed", lambda _: None)
    monkeypatch.setattr(power, "EVERY", 60)
    servers = {name: Server(running=name in NAMES[:2]) for name in NAMES}
    with bmc.redfish(tmp_path, servers) as variables:
        settings = {name: Power(**variables[name], standby_power="off", power_timeout=120) for name in NAMES}
        hosts = [each.model_copy(update={"power": settings[each.name]}) for each in context.hosts(*NAMES)]
        live = session(tmp_path, hosts, workers=hosts[:2], standby=hosts[2:])
        live.fakes.kube.delete(resources.NODES, ["w1"])
        inhabit(live.fakes, tmp_path, "n1", "w1")
        live.fakes.ssh.answered.clear()
        for name, server in servers.items():
            server.system = live.fakes.ssh.machines[name]
            server.system.unreachable = not server.running
        result = Site(live, servers)
        live.fakes.ssh.programs.append(result.systemctl)
        monkeypatch.setattr(sessions, "read_cluster", result.read)
        monkeypatch.setattr(sessions, "opened", lambda _: Opened(live))
        yield result
    assert not [path for path in (tmp_path / "state").rglob("*.jsonl") if "s3cret" in path.read_text()]


def scaler(line: str) -> tuple[int, dict[str, Any]]:
    result = CliRunner().invoke(app, [*line.split(), "--cluster", "prod", "--output", "json"])
    assert "s3cret" not in result.output
    envelope = json.loads(result.stdout)
    error = envelope.get("error", {})
    return result.exit_code, {**envelope["data"], "error": error.get("message"), "hint": error.get("hint")}


def killed(*_: object) -> None:
    raise KeyboardInterrupt


def steps(data: dict[str, Any]) -> list[str]:
    return [spec["step"] for spec in data["plan"]["steps"]]
