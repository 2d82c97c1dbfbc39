"""The answers of needs-restarting."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.host.read import boot

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("script", "required"),
    [
        ("echo 'Reboot should not be necessary.'", False),
        ("[ $LC_ALL = C ] && echo 'Reboot is required to fully utilize these updates.'; exit 1", True),
        ("echo 'Error: rpmdb open failed' >&2; exit 1", None),
    ],
)
def test_a_broken_dnf_asks_for_no_reboot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str, *, required: bool | None
) -> None:
    program = tmp_path / "needs-restarting"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    with monkeypatch.context() as patched:
        patched.setenv("LC_ALL", "de_DE.UTF-8")
        patched.setattr(boot, "SYSTEM_PATH", str(tmp_path))
        patched.setattr("os.path.exists", lambda path: path == str(program))
        answer = boot.reboot_required()
    assert answer is required
