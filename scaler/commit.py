"""Find the git commit of this scaler, and record it in wheels and source archives.

Hatch loads this file alone as its build hook, so it imports nothing of scaler.
"""

from __future__ import annotations

import subprocess
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

_PACKAGE = Path(__file__).resolve().parent
_RECORDED = _PACKAGE / "COMMIT"


def find() -> str:
    """Return the commit that was built, or that of the clone; empty if it is unknown."""
    with suppress(OSError):
        return _RECORDED.read_text(encoding="utf-8").strip()
    # Without --git-dir, git would find a repository of the user that contains scaler.
    argv = ["git", f"--git-dir={_PACKAGE.parent / '.git'}", "rev-parse", "--short=12", "HEAD"]
    with suppress(OSError, subprocess.SubprocessError):
        return subprocess.run(argv, capture_output=True, text=True, check=True).stdout.strip()
    return ""


def get_build_hook() -> type:
    """Return the class of the build hook; Hatch calls this."""
    from hatchling.builders.hooks.plugin.interface import BuildHookInterface  # noqa: PLC0415 - only builds have it

    class RecordCommit(BuildHookInterface):  # type: ignore[type-arg]
        def initialize(self, version: str, build_data: dict[str, Any]) -> None:
            if version != "editable" and not _RECORDED.exists():
                self._temporary = TemporaryDirectory()
                file = Path(self._temporary.name, _RECORDED.name)
                file.write_text(f"{find()}\n", encoding="utf-8")
                build_data["force_include"][str(file)] = f"scaler/{file.name}"

    return RecordCommit
