"""What decides when a fake API server starts, and who reaches it: its test, its hold, and its node's detour."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from tests.fakes.ssh import request_of, returned

if TYPE_CHECKING:
    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host
    from tests.fakes.control_plane import FakeControlPlane

APISERVER = "kube-apiserver.service"
_STOP_RELAY = ("api_start.begin_test", "api_start.end_test", "api_start.release", "node.detour.end")


@dataclass
class ApiStarts:
    """``hidden`` API servers are no endpoints, and ``held`` ones wait for so many seconds after a boot.

    ``detours`` has the server that a master's node uses instead of its own. On the hosts in ``relays``, systemd
    listens at the API server's port for that.
    """

    plane: FakeControlPlane
    hidden: set[str] = field(default_factory=set)
    held: dict[str, int] = field(default_factory=dict)
    detours: dict[str, str] = field(default_factory=dict)
    relays: set[str] = field(default_factory=set)

    def release(self, name: str) -> None:
        self.held.pop(name, None)
        self.plane._start_units(self.plane.machines[name], [APISERVER])

    def answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        name, machine = host.name, self.plane.machines[host.name]
        if argv[-1] in _STOP_RELAY and name in self.relays:
            self.relays.remove(name)
            self.plane._inspect(machine)
        match argv:
            case [_, "-", "api_start.begin_test"]:
                self.plane._stop_units(machine, [APISERVER])
                self.hidden.add(name)
            case [_, "-", "api_start.end_test"] if name in self.hidden:
                self.plane._stop_units(machine, [APISERVER])
                self.hidden.remove(name)
            case [_, "-", "api_start.hold"]:
                self.held[name] = request_of(stdin)["seconds"]
            case [_, "-", "api_start.release"] if name in self.held:
                self.release(name)
            case [_, "-", "node.detour.begin"]:
                self.detours[name] = request_of(stdin)["other_server"]
                if request_of(stdin)["loopback"] and APISERVER not in machine.units:
                    self.relays.add(name)
                    self.plane._inspect(machine)
            case [_, "-", "node.detour.end"]:
                self.detours.pop(name, None)
            case [_, "-", "api_start.end_test" | "api_start.release"]:
                pass
            case _:
                return None
        return returned()
