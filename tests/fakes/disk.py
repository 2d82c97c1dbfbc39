"""A disk that keeps only what this process has flushed."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest


class Disk:
    """All that is below ``root`` at first counts as flushed."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self._root = root
        self._flushed: dict[int, object] = {}
        for path in self._paths():
            self._flush(path)
        monkeypatch.setattr(os, "fsync", lambda descriptor: self._flush(Path(f"/proc/self/fd/{descriptor}")))

    def unflushed(self) -> list[Path]:
        """Return the files and directories that a power cut could change."""
        return [path for path in self._paths() if self._flushed.get(path.stat().st_ino) != _content(path)]

    def _paths(self) -> list[Path]:
        return [self._root, *self._root.rglob("*")]

    def _flush(self, path: Path) -> None:
        self._flushed[path.stat().st_ino] = _content(path)


def _content(path: Path) -> object:
    content = {entry.name: entry.lstat().st_ino for entry in path.iterdir()} if path.is_dir() else path.read_bytes()
    return content or None
