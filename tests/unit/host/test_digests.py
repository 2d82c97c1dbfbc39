"""A large file is read once, and again after any change."""

from __future__ import annotations

import hashlib
import os
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from scaler.host import digests
from scaler.host.digests import BLOCK, digest_of

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.quick


@pytest.fixture
def reads(monkeypatch: pytest.MonkeyPatch) -> list[None]:
    """Count how often a file is hashed."""
    counted: list[None] = []

    def new() -> object:
        counted.append(None)
        return hashlib.new("sha256")

    monkeypatch.setattr(digests, "hashlib", SimpleNamespace(sha256=new))
    return counted


def test_a_large_file_is_read_again_only_after_a_change(
    tmp_path: Path, reads: list[None], monkeypatch: pytest.MonkeyPatch
) -> None:
    file, known = tmp_path / "kubelet", tmp_path / "known.json"
    file.write_bytes(b"a" * BLOCK)
    good = digest_of(file, known)
    assert good == hashlib.new("sha256", b"a" * BLOCK).hexdigest()
    assert not known.exists(), "it may change again within the same tick"

    monkeypatch.setattr(digests, "_SETTLED_SECONDS", -1.0)
    assert [digest_of(file, known) for _ in range(3)] == [good] * 3
    assert len(reads) == 2

    # The same size and time of modification, but another byte.
    before = file.stat()
    while file.stat().st_ctime_ns == before.st_ctime_ns:
        file.write_bytes(b"b" + b"a" * (BLOCK - 1))
        os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert digest_of(file, known) == hashlib.new("sha256", file.read_bytes()).hexdigest() != good


def test_damaged_notes_and_missing_files_do_no_harm(tmp_path: Path) -> None:
    file, known = tmp_path / "kubelet", tmp_path / "known.json"
    file.write_bytes(b"a" * BLOCK)
    known.write_bytes(b"\x00" * 100)
    assert digest_of(file, known) == hashlib.sha256(b"a" * BLOCK).hexdigest()
    assert digest_of(file, tmp_path / "none" / "known.json") == digest_of(file, known)
    assert digest_of(tmp_path / "nothing", known) is None
