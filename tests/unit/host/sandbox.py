"""Run operations through the real loader, on a temporary directory and with stand-ins for the host's programs."""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import host_script
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from pathlib import Path

HOST = host("n1", 1)


class Sandbox:
    """PATH has only stand-ins and harmless programs. The absolute paths ``moved`` are below ``root``."""

    def __init__(self, root: Path, *moved: str) -> None:
        self.root = root
        self.replaced = {f'"{path}"': f'"{root}{path}"' for path in moved}
        for path in moved:
            (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        (root / "bin").mkdir()
        (root / "calls").touch()
        for name in ("sh", "sleep", "grep", "timeout", "unshare", "mount"):
            (root / "bin" / name).symlink_to(str(shutil.which(name)))

    def write(self, name: str, text: str = "") -> Path:
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def stand_in(self, name: str, cases: str = "") -> None:
        """Create a program that records its arguments, and matches them with the shell's ``cases``."""
        script = f'#!/bin/sh\necho "$*" >> {self.root}/calls\ncase "$*" in {cases} esac\n'
        self.write(f"bin/{name}", script).chmod(0o755)

    def calls(self) -> list[str]:
        """Return the arguments of the stand-ins since the last call, without systemctl's queries."""
        lines = (self.root / "calls").read_text().splitlines()
        self.write("calls")
        return [line for line in lines if not line.startswith(("show", "is-"))]

    @property
    def ssh(self) -> ThisMachine:
        return ThisMachine(None, self.replaced, f"import os; os.environ['PATH'] = '{self.root}/bin'")

    def change(self, operation: str, **request: object) -> Any:
        return json.loads(host_script.must_change(self.ssh, HOST, operation, request, failed="failed").out)

    def read(self, operation: str, **request: object) -> Any:
        return json.loads(host_script.run(self.ssh, HOST, operation, request).out)
