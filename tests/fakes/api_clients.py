"""What a fake machine reports about its connections to API servers and its kubeconfigs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.fakes.control_plane import FakeControlPlane, Machine


def _connections(plane: FakeControlPlane, machine: Machine) -> Iterator[tuple[str, str]]:
    """Yield the program and the remote address of each connection from ``machine`` to an API server."""
    for program, (_, server) in machine.kubeconfigs.items():
        address = server.removeprefix("https://").removesuffix(":6443")
        if plane.ready(address):
            yield program, address
    if balancer := plane.balancers.get(machine.host.name):
        program = "nginx" if plane.settings.loadbalancer == "nginx" else "haproxy"
        yield from ((program, address) for address in balancer.sends_to)


def report(plane: FakeControlPlane, machine: Machine, request: dict[str, Any]) -> dict[str, Any]:
    """Return the output of the script on ``machine``."""
    own = machine.host.address
    return {
        "api_port": 6443 if 6443 in machine.listens else None,
        "incoming": [
            (own, each.host.address)
            for each in plane.machines.values()
            if any(address == own for _, address in _connections(plane, each))
        ],
        "outgoing": [
            {"server": address, "program": {"name": program}}
            for program, address in _connections(plane, machine)
            if address in request["servers"]
        ],
        "addresses": [own],
        "kubeconfigs": [
            {"paths": [path], "servers": [server], "programs": [{"name": program}]}
            for program, (path, server) in machine.kubeconfigs.items()
        ],
    }
