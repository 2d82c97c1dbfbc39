"""A real containerd without its plugin for Kubernetes."""

from __future__ import annotations

import subprocess
from contextlib import contextmanager
from typing import TYPE_CHECKING

from scaler.lab.tools import within

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@contextmanager
def serving(program: Path, directory: Path) -> Iterator[Path]:
    """Run ``program`` with its state in ``directory``, and yield its socket."""
    socket = directory / "s"
    config = directory / "config.toml"
    config.write_text('disabled_plugins = ["cri", "opt"]')
    options = [f"--config={config}", f"--address={socket}", f"--root={directory}/root", f"--state={directory}/state"]
    with subprocess.Popen([program, *options]) as process:
        try:
            assert within(30, socket.exists)
            yield socket
        finally:
            process.kill()
