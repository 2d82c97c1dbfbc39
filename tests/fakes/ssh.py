from __future__ import annotations

import ast
import hashlib
import json
import subprocess
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any
lazy from concurrent.futures import Future

from scaler.clients.ssh import SshResult
from scaler.errors import UNREACHABLE_HINT, IntegrityError, ScalerError, UnreachableError
from scaler.model.endpoints import is_ip
from tests.pythons import HOST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.ssh.stream import Stream
    from scaler.model.inventory import Host

# The address of every name that a machine resolves.
RESOLVED = "10.0.9.9"


def request_of(stdin: str) -> dict[str, Any]:
    """Return the request of a script, whose command is ``[python, "-", "MODULE.FUNCTION"]``."""
    literal = stdin.partition("\n")[0].removeprefix("REQUEST = ")
    return dict(json.loads(ast.literal_eval(literal)))


def returned(**result: object) -> SshResult:
    """Return the response of an operation that has ended with ``result``."""
    return SshResult(0, json.dumps(result), "")


@dataclass
class FakeMachine:
    """One machine: the result of its probe, its files, and whether it answers."""

    facts: dict[str, Any]
    unreachable: bool = False
    clock_offset: float = 0.0
    probe_status: int = 0
    probe_says: str | None = None
    files: dict[str, str] = field(default_factory=dict)
    running: set[str] = field(default_factory=lambda: {"kubelet.service", "kube-proxy.service"})
    stubborn: str = ""
    failed_reload: str = ""
    log: str = "kubelet: a line of its log"
    # Units that crash, with their logs.
    crashing: dict[str, str] = field(default_factory=dict)
    # Bytes that its etcd has sent to storage.
    stored: int = 0
    # The size of its etcd's database, and the start timeout that replaces systemd's 90 s.
    database_bytes: int = 1000
    extended_start: int = 0
    proxy_mode: str = "iptables"
    proxy_scheduler: str = ""
    restarted: Callable[[], SshResult] = lambda: returned(client=True, serving=False)
    # The pod CIDRs of its bridge, and the server in its kubelet's kubeconfig.
    bridge: list[str] = field(default_factory=list)
    kubelet_server: str = ""
    # Why a connection to a name or address fails; all others succeed.
    unreached: dict[str, str] = field(default_factory=dict)
    # The result of destinations.read_api_server.
    api_server: dict[str, Any] = field(default_factory=dict)

    def connect(self, targets: Iterable[tuple[str, int]]) -> list[dict[str, Any]]:
        return [
            {
                "host": host,
                "port": port,
                "addresses": [host if is_ip(host) else RESOLVED],
                "error": self.unreached.get(host, ""),
            }
            for host, port in targets
        ]

    def installed_node(self) -> SshResult:
        claim = json.loads(self.files.get("/var/lib/scaler/worker.json", "{}")).get("claim", {})
        return SshResult(0, json.dumps({"claim": claim, "server": self.kubelet_server, "on_bridges": self.bridge}), "")

    def listed(self, path: str) -> SshResult:
        names = [each.removeprefix(f"{path}/") for each in self.files if each.startswith(f"{path}/")]
        return SshResult(0 if names else 2, "".join(f"{name}\n" for name in names), "")

    def runs(self) -> SshResult:
        """Return what runs, as far as a join needs it."""
        components: dict[str, list[str]] = {"kube-proxy": []} if "kube-proxy.service" in self.running else {}
        data = {"components": components, "certificates": {}, "proxy_mode": self.proxy_mode if components else ""}
        return SshResult(0, json.dumps({**data, "proxy_scheduler": self.proxy_scheduler}), "")

    def stop(self, units: Sequence[str]) -> SshResult:
        """Stop units, unless it is ``stubborn``, which is then the error."""
        if self.stubborn:
            return SshResult(1, "", self.stubborn)
        self.running -= set(units)
        return returned()


class FakeSsh:
    """Machines that answer the probe, ``true``, ``cat``, ``ls``, the journal, a kubelet's restart and its stop.

    ``programs`` get each command first, and return None for those of others.
    """

    def __init__(self, machines: dict[str, FakeMachine]) -> None:
        self.machines = machines
        self.programs: list[Callable[[Host, list[str], str], SshResult | None]] = []
        self.answered: set[str] = set()
        self.streams: list[tuple[str, str]] = []

    def run(  # noqa: C901, PLR0911, PLR0912, PLR0915 - one case a command
        self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60
    ) -> SshResult:
        del timeout
        machine = self.machines[host.name]
        if machine.unreachable:
            raise UnreachableError(f"{host.name}: SSH does not answer: no answer", hint=UNREACHABLE_HINT)
        self.answered.add(host.name)
        for program in self.programs:
            result = program(host, list(argv), stdin)
            if result is not None:
                return result
        match list(argv):
            case ["true"]:
                return SshResult(0, "", "")
            case [_, "-", "files.remove_directory"]:
                assert request_of(stdin)["path"] == "/var/cache/scaler-sent"
                machine.files.pop("/var/cache/scaler-sent/payload.tar", None)
                return returned()
            case ["cat", path]:
                there = path in machine.files
                return SshResult(
                    0 if there else 1, machine.files.get(path, ""), "" if there else f"cat: {path}: no such file"
                )
            case ["test", "-e", path]:
                exists = any(each == path or each.startswith(f"{path}/") for each in machine.files)
                return SshResult(int(not exists), "", "")
            case ["ls", "-A", path]:
                return machine.listed(path)
            case ["sh", "-c", script, "sh", _] if "getenforce" in script:
                return SshResult(1, "", "")
            case [_, "-", "units.read_active"]:
                return returned(units=[unit for unit in request_of(stdin)["units"] if unit in machine.running])
            case [_, "-", "units.stop"]:
                return machine.stop(request_of(stdin)["units"])
            case [_, "-", "units.start"]:
                machine.running |= set(request_of(stdin)["units"])
                return returned()
            case [_, "-", "node.earlier.read"]:
                return returned(running=[], written_at=1, removal=None)
            case [_, "-", "node.aside.restore"]:
                return returned(stay=[])
            case [_, "-", "node.joining.flush" | "node.aside.record_removal"]:
                return returned()
            case [_, "-", "node.pods.terminate"]:
                return returned(ended=list(request_of(stdin)["signals"]))
            case ["containerd", "--version"] | ["find", *_]:
                # No runtime, and no cache.
                return SshResult(1, "", "")
            case ["systemctl", "show", "--property=Id,ActiveState,SubState,NRestarts", *units]:
                states = {
                    True: "NRestarts=7\nActiveState=activating\nSubState=auto-restart",
                    False: "NRestarts=0\nActiveState=active\nSubState=running",
                }
                return SshResult(0, "\n".join(f"Id={unit}\n{states[unit in machine.crashing]}\n" for unit in units), "")
            case ["systemctl", "cat", unit]:
                return SshResult(0, machine.files.get(f"/etc/systemd/system/{unit}", ""), "")
            case ["journalctl", "-u", unit, *_] if unit in machine.crashing:
                return SshResult(0, f"{machine.crashing[unit]}\n", "")
            case ["journalctl", *_]:
                return SshResult(0, f"{machine.log}\n", "")
            case [_, "-", "units.read_stored"]:
                return returned(size_bytes=machine.stored)
            case [_, "-", "node.kubelet.end_bootstrap"]:
                return machine.restarted()
            case [_, "-", "etcd.start.read"]:
                start = {"seconds": machine.extended_start or 90, "extended": bool(machine.extended_start)}
                return SshResult(0, json.dumps({"size_bytes": machine.database_bytes, **start}), "")
            case [_, "-", "etcd.start.set_timeout"]:
                machine.extended_start = request_of(stdin)["seconds"]
                return SshResult(0, "{}", "")
            case [_, "-", "node.cloud_init.read"]:
                return returned(rewrites=False, template="")
            case [_, "-", "balancers.servers.read"]:
                return returned(running=[])
            case [_, "-", "balancer.read_failed_reload"]:
                return returned(unit=machine.failed_reload)
            case [_, "-", "certificates.read"]:
                return returned(time=0, files={})
            case [_, "-", "running.read"]:
                return machine.runs()
            case [_, "-", "node.rejoin.read"]:
                return machine.installed_node()
            case [_, "-", "node.rejoin.reset_pod_network"]:
                machine.bridge = [cidr for cidr in machine.bridge if cidr in request_of(stdin)["node_cidrs"]]
                return SshResult(0, '{"restarted": 0}', "")
            case [_, "-", "node.rejoin.move_kubelet"]:
                machine.kubelet_server = request_of(stdin)["server"]
                return SshResult(0, "{}", "")
            case [_, "-", "node.setup.read_running"]:
                return SshResult(0, json.dumps(machine.facts.get("setup", {})), "")
            case [_, "-", "network.connections.probe"]:
                return returned(connections=machine.connect(request_of(stdin)["targets"]))
            case [_, "-", "network.destinations.read_api_server"]:
                return returned(**machine.api_server)
            case [_, "-", "network.destinations.read_running" | "network.destinations.read_new"]:
                return returned(api_server=machine.api_server)
            case [_, "--version"]:
                return self._probe(machine) if machine.probe_status else SshResult(0, "Python 3.11.2\n", "")
            case [_, "-", "probe.read" | "system.read"]:
                return self._probe(machine)
        raise AssertionError(f"the fake machine has no such command: {argv}")

    def open(self, host: Host, argv: Sequence[str]) -> Stream:
        """Refuse, so that the playbook gets all files from this machine; ``Agents`` runs the real script."""
        self.streams.append((host.name, argv[-1]))
        raise UnreachableError(f"{host.name}: sshd refuses sessions")

    def fetch(self, host: Host, path: str, target: Path, _meter: object = None, *, sha256: str = "") -> None:
        text = self.machines[host.name].files[path]
        if sha256 not in {"", hashlib.sha256(text.encode()).hexdigest()}:
            raise IntegrityError(f"the file on {host.name} has a different SHA-256")
        target.write_text(text)

    def fetch_snapshot(self, host: Host, path: str, target: Path, _meter: object, saving: Future[str]) -> str:
        saving.result()
        self.fetch(host, path, target)
        return hashlib.sha256(target.read_bytes()).hexdigest()

    def read_blocks(self, host: Host, path: str) -> Generator[bytes]:
        """Yield the output of ``cat``, which is Latin-1."""
        result = self.run(host, ["cat", path])
        if result.status != 0:
            raise ScalerError(f"{host.name}: {path} cannot be read: {result.err}")
        yield result.out.encode("latin-1")

    def feed(self, host: Host, argv: Sequence[str], blocks: Iterable[bytes], *, timeout: float) -> SshResult:
        """Run a command with the blocks as Latin-1."""
        return self.run(host, argv, stdin=b"".join(blocks).decode("latin-1"), timeout=timeout)

    def _probe(self, machine: FakeMachine) -> SshResult:
        if machine.probe_status:
            return SshResult(machine.probe_status, "", "python3: not found")
        data = {**machine.facts, "time": time.time() + machine.clock_offset}
        return SshResult(0, json.dumps(data) if machine.probe_says is None else machine.probe_says, "")


class ThisMachine:
    """Runs the scripts for hosts on this machine, after the Python code ``first``, and with ``replaced`` texts.

    With ``pids``, they see only these processes. It keeps the ``arguments`` of all commands, and the last ``output``.
    """

    def __init__(
        self, pids: Sequence[int] | None = None, replaced: Mapping[str, str] | None = None, first: str = ""
    ) -> None:
        self.pids, self._replaced, self._first = pids, replaced or {}, first
        self.arguments: list[str] = []
        self.output = ""

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        self.arguments += argv
        for old, new in self._replaced.items():
            assert old in stdin
            stdin = stdin.replace(old, new)
        pids = [str(pid) for pid in self.pids or ()]
        only = f"import os; real = os.listdir; os.listdir = lambda at: {pids} if at == '/proc' else real(at)"
        program = "\n".join(["" if self.pids is None else only, self._first, stdin])
        words = [HOST_PYTHON if word == host.connection.python else word for word in argv]
        done = subprocess.run(words, input=program, capture_output=True, text=True, timeout=timeout, check=False)
        self.output = done.stdout + done.stderr
        return SshResult(done.returncode, done.stdout, done.stderr)
