"""Bring binaries and images to new hosts, so that each file leaves this machine at most once.

The first host gets the files from a running worker, from the inventory's mirror, or from this machine. Each host that
has them then serves the next ones. Whatever a host cannot get that way, this machine sends.
"""

from __future__ import annotations

import json
import threading
from contextlib import ExitStack, closing
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import Field

from scaler.clients.ansible import payload
from scaler.clients.local.places import cache_dir
from scaler.clients.meter import Meter
from scaler.clients.parallel import Threads
from scaler.clients.ssh import host_script, on_each
from scaler.errors import ScalerError, StepError
from scaler.host.digests import digest_of
from scaler.model.base import Value
from scaler.model.endpoints import join_host_port
from scaler.model.findings import Finding
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.local.store import Binary, Store
    from scaler.clients.ssh import StreamingSsh
    from scaler.model.inventory import Host, Settings

# How many hosts download from one host at a time.
FAN_OUT = 4
# How many programs this machine copies from a host at a time.
_FETCHES = 2
_BLOCK = 1 << 18


class HostFile(NamedTuple):
    """A binary or an image for a host: its SHA-256, its ``path`` on this machine, and other places that may have it.

    ``fetch`` copies a file to ``path`` that is not there yet.
    """

    digest: str
    path: Path
    dest: str = ""
    url: str = ""
    fetch: Callable[[], None] = lambda: None

    @property
    def size(self) -> int:
        """Return its size; 0 if it is not on this machine."""
        return self.path.stat().st_size if self.path.is_file() else 0


def from_store(store: Store, binaries: Iterable[Binary]) -> tuple[HostFile, ...]:
    """Return the files of ``binaries``, with their addresses on the inventory's mirror."""
    return tuple(
        HostFile(store.digest(each), store.root / each.path, url=store.url_for_hosts(each)) for each in binaries
    )


class _Response(Value):
    error: str = ""
    sizes: dict[str, int] = Field(default={})
    zstd: bool = False
    bytes: int | None = None


class _Agent:
    """The script ``transfer.agent`` on ``host``; ``sizes`` has the verified files there, by name."""

    def __init__(self, ssh: StreamingSsh, host: Host, files: Sequence[HostFile], *, flush: bool) -> None:
        wanted = [{"digest": file.digest, "size": file.size, "dest": file.dest} for file in files]
        request = {"files": wanted, "directory": payload.SENT_AHEAD, "cache": payload.CACHE, "flush": flush}
        self.host, self._files = host, {file.digest: file for file in files}
        self.stream = host_script.start(ssh, host, "transfer.agent.run", request)
        self.sizes: Mapping[str, int] = {}

    @property
    def missing(self) -> list[HostFile]:
        """Return the files that the host has in no form."""
        there = {name.partition(".")[0] for name in self.sizes}
        return [file for digest, file in self._files.items() if digest not in there]

    def request(self, do: str, **arguments: object) -> None:
        """Send a request."""
        self.stream.write(json.dumps({"do": do, **arguments}).encode() + b"\n")

    def response(self, count: Callable[[int], None] = lambda _: None) -> _Response:
        """Return the response to the last request; ``count`` gets the bytes that arrive until then."""
        try:
            while (response := _Response.model_validate_json(self.stream.read_line())).bytes is not None:
                count(response.bytes)
        except ValueError as e:
            raise StepError(f"{self.host.name}: unexpected output from the transfer") from e
        self.sizes = response.sizes
        return response


class Transfer:
    """Bring the same ``files`` to hosts; ``sent`` counts the bytes from this machine, ``downloaded`` all others.

    The installation verifies each file again, and sends what has not arrived. ``beside_etcd`` is for hosts that run
    a member of etcd before that.
    """

    def __init__(
        self,
        ssh: StreamingSsh,
        settings: Settings,
        files: Sequence[HostFile],
        say: Callable[[str], None],
        *,
        beside_etcd: bool = False,
    ) -> None:
        self._ssh, self._settings, self._files, self._beside_etcd = ssh, settings, files, beside_etcd
        self.sent, self.downloaded = Meter("sending files", say), Meter("downloading files", say)
        # The SHA-256 of each file in the form in which it is transferred, by name.
        self._sha256 = {file.digest: file.digest for file in files}
        self._zstd = True
        self._agents, self._packing, self._outside = ExitStack(), threading.Lock(), threading.Lock()
        # An entry for each download that may begin: a new host, or None for the worker and the mirror.
        self._sources = SimpleQueue[_Agent | None]()
        self._clients: list[str] = []
        self._waiting: set[str] = set()
        self._faults: dict[tuple[str, str], list[str]] = {}

    def run(self, hosts: Sequence[Host], worker: Host | None) -> list[Finding]:
        """Bring the files to ``hosts``, from the running ``worker`` if it has them; return what failed on the way."""
        with self._agents:
            agents = {name: each for name, each in on_each(hosts, self._start).items() if isinstance(each, _Agent)}
            lacking = [host for host in hosts if host.name in agents and agents[host.name].missing]
            if self._settings.peer_transfer:
                self._clients, self._waiting = [host.address for host in lacking], {host.name for host in lacking}
                self._add_sources(next((agent for agent in agents.values() if not agent.missing), None))
                on_each(lacking, lambda host: self._supply(agents[host.name], worker))
            else:
                on_each(lacking, lambda host: self._send(agents[host.name]))
        if len(agents) < len(hosts) or any(agent.missing for agent in agents.values()):
            for file in self._files:
                file.fetch()
        return [_describe_fault(cause, remedy, names) for (cause, remedy), names in self._faults.items()]

    def _note_fault(self, cause: str, *hosts: Host, remedy: str = "") -> None:
        self._faults.setdefault((cause, remedy), []).extend(host.name for host in hosts)

    def _start(self, host: Host) -> _Agent:
        agent = _Agent(self._ssh, host, self._files, flush=self._beside_etcd)
        self._agents.callback(agent.stream.close)
        if not agent.response().zstd:
            self._zstd = False
        return agent

    def _supply(self, agent: _Agent, worker: Host | None) -> None:
        """Wait for a source, complete the files of ``agent``, and let it serve the hosts that still wait."""
        source, complete = self._sources.get(), None
        self._waiting.discard(agent.host.name)
        try:
            if source is None:
                self._from_outside(agent, worker)
            elif self._from_host(agent, source):
                self._sources.put(source)
            self._send(agent)
            complete = agent
        finally:
            self._add_sources(complete)

    def _add_sources(self, agent: _Agent | None) -> None:
        """Let FAN_OUT hosts download from ``agent``; without one, a single host begins."""
        source = agent
        if agent and self._waiting and not self._serve(agent, self._clients):
            source = None
        for _ in range(FAN_OUT if agent else 1):
            self._sources.put(source)

    def _from_outside(self, agent: _Agent, worker: Host | None) -> None:
        if worker:
            with self._outside:
                self._from_worker(agent, worker)
        files = [{"name": file.digest, "size": file.size, "url": file.url} for file in agent.missing if file.url]
        if error := self._download(agent, files):
            cause = f"the download from {self._settings.binaries} failed: {error}"
            self._note_fault(cause, agent.host, remedy="let the hosts reach this mirror")

    def _from_worker(self, agent: _Agent, worker: Host) -> None:
        try:
            source = self._start(worker)
        except ScalerError as e:
            self._note_fault(f"{worker.name} could not serve files ({e.message})", agent.host)
            return
        with closing(source.stream):
            if self._serve(source, [agent.host.address]):
                self._from_host(agent, source)

    def _serve(self, agent: _Agent, clients: Sequence[str]) -> bool:
        """Have ``agent`` serve its files; return whether it does."""
        port = self._settings.peer_transfer_port
        try:
            agent.request("serve", address=agent.host.address, port=port, clients=clients)
            error = agent.response().error
        except ScalerError as e:
            error = e.message
        if error:
            self._note_fault(f"{agent.host.name} could not serve files on port {port} ({error})")
        return not error

    def _from_host(self, agent: _Agent, source: _Agent) -> bool:
        """Have ``agent`` download what ``source`` has of its missing files; return whether that succeeded."""
        port, missing = self._settings.peer_transfer_port, {file.digest for file in agent.missing}
        url = f"http://{join_host_port(source.host.address, port)}"
        names = {name.partition(".")[0]: name for name in source.sizes if name in self._sha256}
        files = [{"name": n, "size": source.sizes[n], "url": f"{url}/{n}"} for d, n in names.items() if d in missing]
        if error := self._download(agent, files, agent.host.address):
            remedy = f"if a firewall is the cause, allow TCP port {port} between the hosts"
            self._note_fault(f"the download from {source.host.name} failed: {error}", agent.host, remedy=remedy)
        return not error

    def _download(self, agent: _Agent, files: Sequence[dict[str, Any]], address: str = "") -> str:
        if not files:
            return ""
        self.downloaded.expect(sum(file["size"] for file in files))
        agent.request("download", files=[f | {"sha256": self._sha256[f["name"]]} for f in files], address=address)
        return agent.response(self.downloaded.add).error

    def _send(self, agent: _Agent) -> None:
        """Send the missing files of ``agent`` from this machine, compressed."""
        if not (missing := agent.missing):
            return
        with self._packing:
            # Programs that have just come uncompressed over the same link are not worth a slow compression.
            quick = not all(file.size for file in missing)
            with Threads(_FETCHES) as pool:
                list(pool.map(lambda file: file.fetch(), missing))
            by_digest = {file.digest: file.path for file in missing}
            paths = payload.compress(by_digest, host_has_zstd=self._zstd, quick=quick)
            self._sha256 |= {path.name: digest_of(path, cache_dir() / "digests.json") or "" for path in paths}
        files = [{"name": path.name, "size": path.stat().st_size, "sha256": self._sha256[path.name]} for path in paths]
        self.sent.expect(sum(path.stat().st_size for path in paths))
        agent.request("receive", files=files)
        for path in paths:
            with path.open("rb") as content:
                while block := content.read(_BLOCK):
                    agent.stream.write(block)
                    self.sent.add(len(block))
        if error := agent.response().error:
            raise StepError(error)


def _describe_fault(cause: str, remedy: str, names: Sequence[str]) -> Finding:
    """Return a failed transfer between hosts; one with a ``remedy`` would fail again."""
    message = f"{cause}; scaler sent the binaries and images to {host_list(names or ['the hosts'])} itself"
    if not remedy:
        return Finding.note("transfer-failed", message)
    return Finding.action("transfer-blocked", message, fix=f"{remedy}, or set peer_transfer: false in the inventory")
