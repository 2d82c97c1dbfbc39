"""Stream a file of any size to a host, from this machine or from another host. It arrives whole or not at all."""

from __future__ import annotations

from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.meter import Meter
from scaler.clients.ssh import BLOCK_BYTES, LostError, host_script
from scaler.clients.timeouts import seconds_for
from scaler.errors import IntegrityError, StepError
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Callable, Generator
    from pathlib import Path

    from scaler.clients.ssh import BlockSsh
    from scaler.model.inventory import Host

_ATTEMPTS = 3


class _Receipt(Value):
    arrived: bool


class RemoteFile(NamedTuple):
    """A file on a host."""

    host: Host
    path: str


class _Source(NamedTuple):
    """The content to send; ``read`` starts at its first byte each time."""

    label: str
    size_bytes: int
    sha256: str
    read: Callable[[], Generator[bytes]]


def send(ssh: BlockSsh, path: Path, target: RemoteFile, sha256: str, progress: Callable[[str], None]) -> None:
    """Copy a file of this machine to ``target``; raises IntegrityError unless it arrives with ``sha256``."""
    try:
        size_bytes = path.stat().st_size
    except OSError as e:
        raise _unreadable(path, e) from e
    source = _Source(f"sending to {target.host.name}", size_bytes, sha256, partial(_read_local, path))
    _write(ssh, source, target, progress)


def copy(
    ssh: BlockSsh, origin: RemoteFile, target: RemoteFile, size_bytes: int, sha256: str, progress: Callable[[str], None]
) -> None:
    """Like ``send``, for a file of another host. It passes through this machine, but is not stored here."""
    label = f"copying from {origin.host.name} to {target.host.name}"
    source = _Source(label, size_bytes, sha256, partial(ssh.read_blocks, origin.host, origin.path))
    _write(ssh, source, target, progress)


def _read_local(path: Path) -> Generator[bytes]:
    try:
        with path.open("rb") as file:
            while block := file.read(BLOCK_BYTES):
                yield block
    except OSError as e:
        raise _unreadable(path, e) from e


def _unreadable(path: Path, error: OSError) -> StepError:
    return StepError(f"{path} cannot be read: {error.strerror}")


def _write(ssh: BlockSsh, source: _Source, target: RemoteFile, progress: Callable[[str], None]) -> None:
    """Write the file; start again after a lost connection."""
    for _ in range(_ATTEMPTS - 1):
        try:
            return _write_once(ssh, source, target, progress)
        except LostError as e:
            progress(f"{e.message}; starting the copy again")
    return _write_once(ssh, source, target, progress)


def _write_once(ssh: BlockSsh, source: _Source, target: RemoteFile, progress: Callable[[str], None]) -> None:
    meter = Meter(source.label, progress)
    meter.expect(source.size_bytes)
    host, request = target.host, {"path": target.path, "sha256": source.sha256}
    seconds = seconds_for(source.size_bytes)
    with closing(source.read()) as blocks:
        result = host_script.feed(ssh, host, "files.receive", request, meter.count(blocks), timeout=seconds)
    failed = f"{target.path} cannot be written"
    if result.status != 0:
        raise StepError(
            f"{host.name}: {failed}: {host_script.cause(result)}",
            hint="check the disk there, then run the same command again",
        )
    if not host_script.parse(host, result, _Receipt, failed=failed).arrived:
        raise IntegrityError(f"{host.name}: {target.path} did not arrive whole", hint="run the same command again")
