"""Lose and remove the masters of a fake cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from tests.unit.cli.commands import run_json

if TYPE_CHECKING:
    from tests.fakes.control_plane import FakeControlPlane


def power_off(plane: FakeControlPlane, *names: str) -> None:
    """Power hosts off."""
    for name in names:
        machine = plane.machines[name]
        plane.fakes.ssh.machines[name].unreachable = True
        machine.units.clear()
        plane.etcd.stop(machine.host.address)
        plane._endpoints()
        if name in plane.fakes.kube.of("Node"):
            plane.fakes.kube.objects["Node", "", name]["status"]["conditions"][0]["status"] = "False"


def removed(*argv: str) -> dict[str, Any]:
    result = run_json(*argv, "--yes")
    assert result["exit_code"] == 0, result
    found: dict[str, Any] = result["data"]
    return found
