"""The edit of fstab that keeps swap off; the commands beside it run in tests/lab/test_machines.py."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hypothesis import given
from hypothesis import strategies as st

from scaler.host.change import prepare

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

KEPT = b"# caf\xe9 none swap\r\n/dev/swap /swap ext4 defaults 0 1\r\n\r\n"


def test_only_swap_is_commented_out_and_only_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "real").write_bytes(KEPT + b" UUID=1\tnone\tswap\r\n/file swap swap sw 0 0")
    (tmp_path / "fstab").symlink_to("real")
    monkeypatch.setattr(prepare, "FSTAB", str(tmp_path / "fstab"))
    monkeypatch.setattr(prepare, "run", lambda _: {})
    assert [prepare.apply(packages=[], swap_off=True) for _ in range(2)] == [{}, {}]
    disabled = b"# disabled by scaler:  UUID=1\tnone\tswap\r\n# disabled by scaler: /file swap swap sw 0 0"
    assert (tmp_path / "real").read_bytes() == KEPT + disabled


def test_fstab_stays_if_swapoff_fails(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "fstab").write_text("/file none swap\n")
    (tmp_path / "swapoff").write_text("#!/bin/sh\necho Cannot allocate memory >&2; exit 2")
    (tmp_path / "swapoff").chmod(0o755)
    monkeypatch.setattr(prepare, "FSTAB", str(tmp_path / "fstab"))
    monkeypatch.setattr(prepare, "SYSTEM_PATH", str(tmp_path))
    assert prepare.apply(packages=[], swap_off=True) == {"command": "swapoff --all", "output": "Cannot allocate memory"}
    assert (tmp_path / "fstab").read_text() == "/file none swap\n"


@given(st.lists(st.sampled_from([b" swap", b" ", b"\t", b"\n", b"\r\n", b"#", b"/a none", b"\xff"])).map(b"".join))
def test_a_line_is_swap_if_its_third_field_is(fstab: bytes) -> None:
    lines = fstab.split(b"\n")
    marked = [b"!" * (line.split()[2:3] == [b"swap"] and not line.lstrip().startswith(b"#")) + line for line in lines]
    assert prepare.SWAP_LINE.sub(b"!", fstab) == b"\n".join(marked)
