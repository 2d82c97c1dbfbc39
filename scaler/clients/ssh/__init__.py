"""Run short commands on many hosts in parallel, with one SSH connection for each host and jump host.

Host keys come only from the inventory's known_hosts; an unknown or changed key is an error with its fingerprint.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, TypeGuard

from scaler.clients.clock import retry
from scaler.clients.parallel import run_each
from scaler.clients.ssh.errors import (
    AccessError,
    ForwardingProhibitedError,
    HostKeyError,
    JumpHostError,
    LoginError,
    LostError,
    SudoError,
    TargetUnreachableError,
)
from scaler.clients.ssh.hops import SSH_PORT
from scaler.clients.timeouts import Exact
from scaler.errors import ScalerError, UnreachableError
lazy from scaler.clients.ssh.commands import BLOCK_BYTES, ParamikoSsh, SshResult
lazy from scaler.clients.ssh.login import CONNECT_TIMEOUT, fingerprint, host_key
lazy from scaler.clients.ssh.transport import BUSY_TIMEOUT

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterable, Sequence
    from concurrent.futures import Future
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.clients.meter import Meter
    from scaler.clients.ssh.stream import Stream
    from scaler.model.inventory import Host

__all__ = [
    "BLOCK_BYTES",
    "BUSY_TIMEOUT",
    "CONNECT_TIMEOUT",
    "SSH_PORT",
    "AccessError",
    "BlockSsh",
    "ForwardingProhibitedError",
    "HostKeyError",
    "JumpHostError",
    "KnowingSsh",
    "LoginError",
    "LostError",
    "ParamikoSsh",
    "RetryingSsh",
    "Ssh",
    "SshFiles",
    "SshResult",
    "StreamingSsh",
    "SudoError",
    "TargetUnreachableError",
    "fingerprint",
    "host_key",
    "is_away",
    "is_unanswered",
    "on_each",
    "run_with_retries",
]


class Ssh(Protocol):
    """The interface to SSH for steps."""

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        """Run ``argv`` as root on ``host``."""


class StreamingSsh(Ssh, Protocol):
    """SSH that can also keep a command running."""

    def open(self, host: Host, argv: Sequence[str]) -> Stream:
        """Start ``argv`` as root on ``host``; raises UnreachableError if it does not start."""


class SshFiles(Ssh, Protocol):
    """SSH that can also copy files to this machine."""

    def fetch(self, host: Host, path: str, target: Path, meter: Meter | None = None, *, sha256: str = "") -> None:
        """Copy the file ``path`` of ``host`` to ``target`` on this machine (0600), atomically, if it has ``sha256``."""

    def fetch_snapshot(self, host: Host, path: str, target: Path, meter: Meter, saving: Future[str]) -> str:
        """Like ``fetch``, for a snapshot of etcd, which must match the digest at its end; return its SHA-256."""


class BlockSsh(Protocol):
    """SSH for data that does not fit in memory."""

    def read_blocks(self, host: Host, path: str) -> Generator[bytes]:
        """Yield the content of the file ``path`` of ``host``."""

    def feed(self, host: Host, argv: Sequence[str], blocks: Iterable[bytes], *, timeout: float) -> SshResult:
        """Run ``argv`` as root on ``host`` with ``blocks`` as its input; ``timeout`` applies after the last one."""


class KnowingSsh(StreamingSsh, SshFiles, BlockSsh, Protocol):
    """SSH with the names of the hosts that accepted a login."""

    answered: set[str]


class RetryingSsh:
    """SSH for commands that can run twice: they are retried for ``retry_seconds`` if a host has answered before.

    If it does not answer again in this time, later commands do not wait for it.
    """

    def __init__(self, ssh: KnowingSsh, clock: Clock, retry_seconds: float) -> None:
        self._ssh, self._clock, self._retry_seconds = ssh, clock, retry_seconds

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        """Run ``argv`` as root on ``host``; retry if the host does not answer or the result was lost."""
        retry_seconds = self._retry_seconds if host.name in self._ssh.answered else 0.0
        try:
            return run_with_retries(
                self._ssh, self._clock, host, argv, stdin=stdin, timeout=timeout, retry_seconds=retry_seconds
            )
        except UnreachableError:
            self._ssh.answered.discard(host.name)
            raise

    def open(self, host: Host, argv: Sequence[str]) -> Stream:
        """Start ``argv`` as root on ``host``, without a retry."""
        return self._ssh.open(host, argv)

    def fetch(self, host: Host, path: str, target: Path, meter: Meter | None = None, *, sha256: str = "") -> None:
        """Copy the file ``path`` of ``host`` to ``target`` on this machine, without a retry."""
        self._ssh.fetch(host, path, target, meter, sha256=sha256)

    def fetch_snapshot(self, host: Host, path: str, target: Path, meter: Meter, saving: Future[str]) -> str:
        """Copy a snapshot of etcd to this machine, without a retry; return its SHA-256."""
        return self._ssh.fetch_snapshot(host, path, target, meter, saving)

    def read_blocks(self, host: Host, path: str) -> Generator[bytes]:
        """Wait until ``host`` answers, and yield the content of its file ``path``, without a retry."""
        self.run(host, ["true"])
        return self._ssh.read_blocks(host, path)

    def feed(self, host: Host, argv: Sequence[str], blocks: Iterable[bytes], *, timeout: float) -> SshResult:
        """Wait until ``host`` answers, and run ``argv`` with ``blocks`` as its input, without a retry."""
        self.run(host, ["true"])
        return self._ssh.feed(host, argv, blocks, timeout=timeout)


def run_with_retries(
    ssh: Ssh, clock: Clock, host: Host, argv: Sequence[str], *, timeout: float, retry_seconds: float, stdin: str = ""
) -> SshResult:
    """Run ``argv`` on ``host``; retry while the host does not answer (a reboot), for ``retry_seconds``.

    Only for commands that can run twice. There is no retry if the host comes back with another key.
    """

    def run() -> SshResult:
        return ssh.run(host, argv, stdin=stdin, timeout=timeout)

    return retry(clock, run, when=is_away, seconds=Exact(retry_seconds))


def is_unanswered(result: object) -> TypeGuard[UnreachableError]:
    """Return whether ``result`` is the error of a host that may be down, and not that of a failed login."""
    return isinstance(result, UnreachableError) and not isinstance(result, AccessError)


def is_away(error: ScalerError) -> bool:
    """Return whether the host may answer later: not if its key is wrong, or if sudo or forwarding is refused."""
    return isinstance(error, UnreachableError) and not isinstance(
        error, HostKeyError | SudoError | ForwardingProhibitedError
    )


def on_each[T](hosts: Iterable[Host], work: Callable[[Host], T]) -> dict[str, T | ScalerError]:
    """Run ``work`` for all hosts in parallel; a ScalerError becomes the result of its host, the others continue."""
    by_name = {host.name: host for host in hosts}
    return run_each(by_name, lambda name: work(by_name[name]))
