"""A playbook that is run by hand decrypts the user's files."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.golden.played import play
from tests.vault import encrypt

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.ansible
def test_decrypts_a_file_that_was_saved_on_windows_or_refuses_it(tmp_path: Path) -> None:
    (tmp_path / "key").write_text("key")
    (tmp_path / "source").write_text(encrypt("plain\n"), encoding="utf-8-sig", newline="\r\n")
    file = {"src": str(tmp_path / "source"), "dest": str(tmp_path / "placed")}
    task = {"files": [file], "receipt": str(tmp_path / "receipt.json")}
    result = play(tmp_path, task, "--check", "--diff", f"--vault-password-file={tmp_path}/key")
    assert [diff["after"] for diff in result["diff"]] == ["plain\n"]
    assert "source is encrypted with Ansible Vault" in play(tmp_path, task, "--check")["msg"]
