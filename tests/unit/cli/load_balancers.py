"""Lose the load balancers of a fake cluster, and bring them back."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import SshResult
from tests.fakes.control_plane import KEEPALIVED, FakeControlPlane
from tests.fakes.ssh import request_of, returned
from tests.unit.cli.commands import invoke_cli
from tests.unit.cli.masters import power_off
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.inventory import Host


def nginx(plane: FakeControlPlane, host: Host, argv: list[str], stdin: str) -> SshResult | None:  # noqa: PLR0911 - one case a command
    """Answer for the unit and the file of an nginx, also one that scaler edits in place."""
    if (balancer := plane.balancers.get(host.name)) is None:
        return None
    match argv:
        case ["systemctl", "show", _, "nginx.service"] if not balancer.runs:
            return SshResult(0, "Id=nginx.service\nActiveState=inactive\nSubState=dead\n", "")
        case [_, "-", "balancer.read"]:
            lines = "".join(f"server {address}:6443;\n" for address in balancer.servers.values())
            text = f"upstream api {{\n{lines}}}\nserver {{ listen {balancer.port}; proxy_pass api; }}\n"
            program = {"unit": "nginx.service", "files": {"/etc/lb.conf": text}, "check": [], "reload": "reload"}
            return SshResult(0, json.dumps({"running": [program] * balancer.runs}), "")
        case [_, "-", "configuration.validate" | "configuration.replace" as operation]:
            numbers = re.findall(r"(?m)^server 10.0.0.(\d)", request_of(stdin)["text"])
            servers = {f"m{number}": f"10.0.0.{number}" for number in numbers}
            return returned(error=balancer.put(servers, check=operation == "configuration.validate"))
        case [_, "-", "configuration.save"]:
            return returned()
        case [_, "-", "paths.read_text"] if request_of(stdin)["path"].endswith(".before-removal"):
            return returned(text="")
    return None


def stop(plane: FakeControlPlane, name: str) -> None:
    plane.balancers[name].runs = False
    plane.holder = next((other for other, each in plane.balancers.items() if each.runs), name)


def lose(plane: FakeControlPlane, name: str) -> None:
    power_off(plane, name)
    if name in plane.balancers:
        stop(plane, name)


def bring_back(plane: FakeControlPlane, name: str) -> None:
    plane.fakes.ssh.machines[name].unreachable = False
    plane.machines[name].units.add(KEEPALIVED)
    plane.balancers[name].runs, plane.holder = True, name


def run(command: str, code: int = 0) -> dict[str, Any]:
    result = json.loads(invoke_cli(*command.split(), "--yes", "--output", "json").stdout)
    assert result["exit_code"] == code, result.get("error")
    return dict(result["error" if code else "data"])


def at(plane: FakeControlPlane, event: str, act: Callable[[], None]) -> None:
    def listen(heard: str) -> None:
        if heard.startswith(event):
            plane.heard.clear()
            act()

    plane.heard.append(listen)


def interrupt(plane: FakeControlPlane, event: str, command: str) -> None:
    def kill() -> None:
        raise KilledError

    at(plane, event, kill)
    with pytest.raises(KilledError):
        run(command)
    plane.fakes.clock.sleep(1)


def served(plane: FakeControlPlane, name: str) -> set[str]:
    return set(plane.balancers[name].servers) - plane.balancers[name].drained
