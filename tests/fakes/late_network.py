"""A master whose host reaches no pod or Service until its node has used another API server."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.fakes.ssh import request_of, returned

if TYPE_CHECKING:
    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host
    from tests.fakes.control_plane import FakeControlPlane


class LateNetwork:
    """``at_starts`` has, for each start of the master's API server, whether its host had the network."""

    def __init__(self, plane: FakeControlPlane, name: str, *, recovers: bool = True) -> None:
        self.at_starts: list[bool] = []
        self._name = name
        self._recovers = recovers
        self._works = False
        plane.fakes.ssh.programs.insert(0, self._answer)
        plane.heard.append(self._record_start)

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        if host.name != self._name or self._works:
            return None
        if argv[-1] == "node.detour.begin":
            self._works = self._recovers
        if argv[-1] != "network.connections.probe":
            return None
        targets = request_of(stdin)["targets"]
        return returned(connections=[{"host": to, "port": port, "error": "No route to host"} for to, port in targets])

    def _record_start(self, event: str) -> None:
        if event.startswith(f"start {self._name} "):
            self.at_starts.append(self._works)
