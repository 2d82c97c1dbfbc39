"""Remember the cluster that a command began with, for all its sessions and for the commands that it starts.

People and programs change a shared kubeconfig at any time. ``kubeconfig.document`` sets a pin, and applies it.
"""

from __future__ import annotations

import json
import os
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from pathlib import Path

VARIABLE = "SCALER_PINNED_CLUSTERS"


class PinnedCluster(NamedTuple):
    """A context of a kubeconfig, with its server and the digests of its CAs' keys, which a renewal keeps."""

    context: str
    server: str
    ca_keys: Sequence[str]

    def shares_ca(self, other: PinnedCluster) -> bool:
        """Return whether both have a CA in common, or neither has any."""
        return not (self.ca_keys or other.ca_keys) or not set(self.ca_keys).isdisjoint(other.ca_keys)


@dataclass
class Pin:
    """The cluster of one kubeconfig, and the last ``document`` that had it.

    ``servers`` has each HOST:PORT to which the server may move; None allows any server.
    """

    identity: PinnedCluster | None = None
    document: Any = None
    servers: set[str] | None = None

    def allow(self, servers: Iterable[str]) -> None:
        """Let the server move to one of ``servers``."""
        self.servers = {*(self.servers or ()), *servers}

    def is_same(self, old: PinnedCluster, new: PinnedCluster) -> bool:
        """Return whether both are one cluster. Clusters may share a CA, or the address of a tunnel."""
        may_move = self.servers is None or new.server.removeprefix("https://").rstrip("/") in self.servers
        return old.shares_ca(new) and (new.server == old.server or may_move)


# For the running command, the pins by the path of their kubeconfig.
_commands: list[dict[str, Pin]] = []


@contextmanager
def for_command() -> Iterator[None]:
    """Keep pins until the end of the block, beginning with those of the scaler that has started this process."""
    inherited = json.loads(os.environ.get(VARIABLE) or "{}")
    _commands.append({path: Pin(PinnedCluster(*each), servers=set()) for path, each in inherited.items()})
    try:
        yield
    finally:
        _commands.pop()


def keep(path: Path, servers: Iterable[str] = ()) -> None:
    """Let the command stay with the cluster that the kubeconfig has at its first read, at any of ``servers`` too."""
    if _commands:
        _commands[0].setdefault(str(path.absolute()), Pin()).allow(servers)


def release(path: Path) -> None:
    """Let the next read of the kubeconfig ``path`` choose the cluster again."""
    if pin := find(path):
        pin.identity = pin.document = None


def find(path: Path) -> Pin | None:
    """Return the command's pin for the kubeconfig ``path``."""
    return _commands[0].get(str(path.absolute())) if _commands else None


def identities() -> dict[str, PinnedCluster]:
    """Return the clusters that the command has read so far, by the path of their kubeconfig."""
    return {path: pin.identity for pins in _commands[:1] for path, pin in pins.items() if pin.identity}


def environment() -> dict[str, str]:
    """Return the variable that passes the pins on to another scaler; it has no credentials."""
    known = identities()
    return {VARIABLE: json.dumps(known)} if known else {}
