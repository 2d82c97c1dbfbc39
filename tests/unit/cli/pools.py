"""A fake cluster with pools, whose workers break and are replaced."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients import power
from scaler.errors import UnreachableError
from scaler.model.power import Power
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.reboots import FakeReboots
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host

BMC = Power(power="command", power_command=("bmc",))
# w1 to w3 are workers, the others are on standby.
PLACES = {"w1": ("web", "a"), "w2": ("web", "a"), "w3": ("web", "c"), "w4": ("web", "b"), "w5": ("db", "a")}
PLACES |= {"w6": ("web", "a"), "w7": ("web", "a")}


class Pools(FakeControlPlane):
    @staticmethod
    def host(name: str) -> Host:
        pool, domain = PLACES.get(name, (None, None))
        own = {"pool": pool, "failure_domain": domain, "power": BMC if name == "w2" else None}
        return FakeControlPlane.host(name).model_copy(update=own)


@pytest.fixture
def fleet(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeReboots:
    plane = Pools(tmp_path, "w4", "w5", "w6", "w7", workers=3, balancers=1, pools={"web": {}, "db": {}})
    fleet = FakeReboots(opened(plane, monkeypatch, tmp_path))
    plane.fakes.playbooks.programs["prefetch.yml"] = lambda *_: ""
    for name in ("w1", "w2", "w3"):
        plane.machines[name].files["/var/lib/scaler/worker.json"] = json.dumps({"claim": {"node": name}})

    def bmc(_: object, host: Host, request: str, _seconds: float) -> str:
        if "BMC" in fleet.results:
            raise UnreachableError("its BMC does not answer")
        if request == "off":
            fleet.off.add(host.name)
        if request == "on":
            fleet.off.discard(host.name)
            fleet.reboot(host.name)
        return "off" if host.name in fleet.off else "on"

    monkeypatch.setattr(power, "_request", bmc)
    return fleet


def change(*argv: str) -> tuple[int, dict[str, Any]]:
    ended = run_json(*argv, "--yes")
    return ended["exit_code"], {**ended["data"], **ended.get("error", {})}


def workers(fleet: FakeReboots) -> set[str]:
    assert set(fleet.plane.groups()["workers"]) == fleet.kube.of("Node").keys() - {"m1"}
    return set(fleet.plane.groups()["workers"])


def set_versions(fleet: FakeReboots, **versions: str) -> None:
    for name, version in versions.items():
        fleet.kube.of("Node")[name]["status"]["nodeInfo"]["kubeletVersion"] = version


def break_nodes(fleet: FakeReboots, *names: str, seconds: int = 601) -> None:
    for name in names:
        fleet.set_ready(name, "Unknown")
    fleet.clock.sleep(seconds)


def hang(fleet: FakeReboots, name: str) -> None:
    """Let the host run, and not answer."""
    fleet.reboot(name)
    fleet.stuck.add(name)
    fleet.log.clear()
    break_nodes(fleet, name)
