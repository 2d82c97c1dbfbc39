"""An nginx in front of the workers, on the load balancers of a fake cluster."""

from __future__ import annotations

import hashlib
import re
from typing import TYPE_CHECKING

from tests.fakes.ssh import request_of, returned

if TYPE_CHECKING:
    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host
    from tests.fakes.whole_cluster import WholeCluster

PATH = "/etc/l4lb/conf/l4lb.conf"


class FakeIngress:
    """``texts`` has the file of each load balancer, and ``history`` what lb1 served after each reload."""

    def __init__(self, plane: WholeCluster, *names: str) -> None:
        self.plane = plane
        lines = "".join(f"  server {plane.host(name).address}:30080 max_fails=2;\n" for name in names)
        self.texts = dict.fromkeys(plane.balancers, f"upstream ingress {{\n{lines}}}\n")
        self.history: list[set[str]] = []
        self.failing_reloads: set[str] = set()
        # When the last connection to the workers ends, by the monotonic clock.
        self.connected_until = 0.0
        plane.fakes.ssh.programs.insert(0, self._answer)

    def served(self, balancer: str = "lb1") -> set[str]:
        addresses = re.findall(r"server (\S+):30080(?!.* down)", self.texts[balancer])
        return {name for name, machine in self.plane.machines.items() if machine.host.address in addresses}

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        match argv[-1]:
            case "balancers.servers.read" if host.name in self.texts:
                files = {PATH: self.texts[host.name]}
                program = {"unit": "l4lb.service", "files": files, "check": [], "reload": "reload"}
                return returned(running=[program], real_paths={path: path for path in request_of(stdin)["paths"]})
            case "balancers.servers.read_connections":
                is_connected = self.plane.clock.monotonic() < self.connected_until
                # Another section always has a short connection to the same port.
                short = (40000 + int(self.plane.clock.monotonic()) % 10000, 30080)
                return returned(ports=[short, (39999, 30080)] if is_connected else [short])
            case "configuration.validate" | "configuration.replace" if request_of(stdin)["path"] == PATH:
                return returned(error=self._load(host.name, request_of(stdin)))
        return None

    def _load(self, name: str, request: dict[str, str]) -> str:
        if "server" not in request["text"] or "typo" in request["text"]:
            return "invalid upstream"
        if "reload" not in request:
            return ""
        if name in self.failing_reloads:
            return "no new workers"
        assert request["old_sha256"] == hashlib.sha256(self.texts[name].encode()).hexdigest()
        self.texts[name] = request["text"]
        if name == "lb1":
            self.history.append(self.served())
        return ""
