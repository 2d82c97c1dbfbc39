"""A host with the files of another installer, on which the real operations that read and move them run."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.host.common import RECORDS
from scaler.host.read.probe import has_data
from tests.fakes.ssh import ThisMachine, request_of, returned
from tests.unit.host.sandbox import HOST, Sandbox

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host
    from tests.fakes.ssh import FakeSsh

UNIT = "/etc/systemd/system/kubelet.service"


class IdleHost(Sandbox):
    """Operations see only the processes ``pids``, and run after the Python code ``first``."""

    def __init__(self, root: Path) -> None:
        super().__init__(root, RECORDS)
        self.stand_in("systemctl", "is-*) exit 1;;")
        self.pids: list[int] = []
        self.first = ""

    @property
    def ssh(self) -> ThisMachine:
        path = f"import os; os.environ['PATH'] = '{self.root}/bin'"
        return ThisMachine(self.pids, self.replaced, f"{path}\n{self.first}")

    def tree(self) -> dict[str, object]:
        """Return the content, mode and time of each file in /etc."""
        files = [path for path in (self.root / "etc").rglob("*") if path.is_file()]
        return {str(path): (path.read_text(), path.stat().st_mode, path.stat().st_mtime) for path in files}


class ForeignHost(IdleHost):
    """The machine ``name`` of a fake cluster, with a kubelet's unit; ``facts`` amend the result of its probe."""

    def __init__(self, root: Path, ssh: FakeSsh, name: str) -> None:
        root.mkdir()
        super().__init__(root)
        self.write(UNIT[1:], "[Service]")
        self.write("etc/kubernetes/ssl/ca.pem", "CA")
        self.facts: dict[str, object] = {}
        self.listeners: list[dict[str, object]] = []
        self.moves: list[dict[str, object]] = []
        self._ssh, self._name, self._is_probing = ssh, name, False
        ssh.programs.insert(0, self._run)

    def _run(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        is_mine = host.name == self._name and not self._is_probing
        match argv[-1] if is_mine else None:
            case "probe.read":
                return self._probe(host, argv, stdin)
            case "node.earlier.read" | "node.aside.move" | "node.aside.restore" | "node.aside.record_removal":
                return self._run_operation(argv[-1], stdin)
            case "components.read":
                files = [{"path": UNIT, "text": "[Service]\nExecStart=/opt/bin/kubelet\n"}]
                units = [{"component": "kubelet", "files": files}] if (self.root / UNIT[1:]).exists() else []
                return returned(units=units, machine={})
            case "credentials.read":
                return returned(files={})
            case "balancer.listening":
                return returned(listeners=self.listeners)
        return None

    def _probe(self, host: Host, argv: list[str], stdin: str) -> SshResult:
        self._is_probing = True
        facts = json.loads(self._ssh.run(host, argv, stdin=stdin).out)
        self._is_probing = False
        facts["leftovers"] = [path for path in request_of(stdin)["leftovers"] if has_data(f"{self.root}{path}")]
        return returned(**facts | self.facts)

    def _run_operation(self, operation: str, stdin: str) -> SshResult:
        request = request_of(stdin)
        if operation == "node.aside.move":
            self.moves.append(dict(request))
        if "paths" in request:
            request["paths"] = [f"{self.root}{path}" for path in request["paths"]]
        run = host_script.run if operation == "node.earlier.read" else host_script.run_change
        return run(self.ssh, HOST, operation, request)
