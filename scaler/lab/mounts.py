"""Read mounts, and find the processes that keep those of a directory in use."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

_PROC = Path("/proc")


def read_mounts(process: Path = _PROC / "self") -> Iterator[tuple[Path, str]]:
    """Yield each mount point that a process sees, with its source."""
    for line in (process / "mountinfo").read_text(errors="surrogateescape").splitlines():
        point = re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), line.split()[4])
        yield Path(point), line.partition(" - ")[2].split(" ")[1]


def holders(directory: Path, loops: Collection[str]) -> list[str]:
    """Describe the processes that use ``directory`` or its ``loops``, and the other mount namespaces that have them."""
    devices = {f"/dev/{name}" for name in loops}
    namespaces = {(_PROC / "self/ns/mnt").readlink()}
    users = []
    # By mount point: one process of each namespace.
    mounters: dict[Path, list[str]] = {}
    for process in sorted(_PROC.glob("[0-9]*"), key=lambda path: int(path.name)):
        # A process may end while it is read.
        with suppress(OSError):
            title = f"process {process.name} ({(process / 'comm').read_text(errors='replace').strip()})"
            used = [path for path in _open_paths(process) if path.is_relative_to(directory) or str(path) in devices]
            if used:
                users.append(f"{title} uses {used[0]}")
            namespace = (process / "ns/mnt").readlink()
            if namespace in namespaces:
                continue
            namespaces.add(namespace)
            for point, source in read_mounts(process):
                if point.is_relative_to(directory) or source in devices:
                    mounters.setdefault(point, []).append(title)
                    break
    return users + [_describe_mounters(point, titles) for point, titles in mounters.items()]


def _describe_mounters(point: Path, titles: Sequence[str]) -> str:
    first, *others = titles
    more = f", and so have processes in {len(others)} more" if others else ""
    return f"{first} has {point} mounted in another mount namespace{more}"


def _open_paths(process: Path) -> Iterator[Path]:
    for link in (process / "cwd", process / "root", process / "exe", *(process / "fd").iterdir()):
        with suppress(OSError):
            yield link.readlink()
