"""The processes that hold a disk are read from /proc, which is a directory of the test here."""

from pathlib import Path

lazy import pytest

from scaler.lab import mounts
from tests.messages import naming


def test_the_mount_namespaces_that_have_one_mount_share_a_line(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mounts, "_PROC", tmp_path)
    for pid in ("self", *map(str, range(100, 300))):
        process = tmp_path / pid
        (process / "fd").mkdir(parents=True)
        (process / "ns").mkdir()
        (process / "ns/mnt").symlink_to(f"mnt:[{pid}]")
        (process / "comm").write_text("sh\n")
        (process / "mountinfo").write_text("1 0 7:0 / /lab/m1 rw - ext4 /dev/loop0 rw\n")
    (line,) = mounts.holders(Path("/lab"), ["loop0"])
    assert line == naming("process 100 (sh)", "/lab/m1", "199 more")
