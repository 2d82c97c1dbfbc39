"""A disk is released from other mount namespaces, or else reported with the process that holds it."""

from __future__ import annotations

import os
import subprocess
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.errors import LabError
from scaler.lab import base, disk, lab, tools
from scaler.lab.layout import Lab
from scaler.lab.mounts import read_mounts
from tests.fakes.clock import FakeClock
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab, pytest.mark.skipif(os.geteuid() != 0, reason="only root mounts")]


class HastyClock(FakeClock):
    def sleep(self, seconds: float) -> None:
        super().sleep(1000 * seconds)


def mount_disk(root: Path, directory: Path) -> disk.Disk:
    own = disk.Disk(directory, size=8 << 20, base=root)
    own.mount.mkdir(parents=True)
    disk.share(root)
    tools.do(["mkfs.ext4", "-q", str(own.image), "8M"])
    tools.do(["mount", "-o", "loop", str(own.image), str(own.mount)])
    return own


@pytest.fixture
def mounted(tmp_path: Path) -> Iterator[disk.Disk]:
    own = mount_disk(tmp_path, tmp_path / "a host")
    yield own
    own.detach()
    disk.unmount_below(tmp_path)


@contextmanager
def running(*prefix: str, cwd: Path | None = None) -> Iterator[int]:
    """Run a process during the block; yield its ID."""
    argv = [*prefix, "sh", "-c", "echo; read line"]
    with subprocess.Popen(argv, cwd=cwd, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stdout.readline()
        yield process.pid


@contextmanager
def holding(*prefix: str, cwd: Path | None = None) -> Iterator[int]:
    """Run a process during the block, in which timeouts expire at once; yield its ID."""
    with running(*prefix, cwd=cwd) as pid, pytest.MonkeyPatch.context() as patched:
        patched.setattr(tools, "SystemClock", HastyClock)
        yield pid


def test_a_busy_mount_is_reported_with_its_user(mounted: disk.Disk) -> None:
    with holding(cwd=mounted.mount) as pid, pytest.raises(LabError) as failure:
        mounted.detach()
    assert failure.value.message == naming(f"{mounted.mount} is still mounted")
    assert failure.value.message == naming(f"process {pid} (sh) uses")
    assert failure.value.hint == naming("stop", "again")


def test_a_disk_in_another_mount_namespace_is_reported_with_a_process_there(mounted: disk.Disk, tmp_path: Path) -> None:
    (elsewhere := tmp_path / "elsewhere").mkdir()
    bind = ("sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"', str(mounted.mount), str(elsewhere))
    with holding("unshare", "--mount", *bind) as pid, pytest.raises(LabError) as failure:
        mounted.detach()
    assert failure.value.message == naming("still in use")
    assert failure.value.message == naming(f"process {pid} (sh)", elsewhere, "mount namespace")


def test_the_build_of_an_image_holds_no_disk(mounted: disk.Disk) -> None:
    with holding(*base.ISOLATED) as pid:
        disk.unmount_below(mounted.directory)
        assert mounted.mount not in dict(read_mounts(Path(f"/proc/{pid}")))


def test_a_lab_is_removed_while_a_private_mount_namespace_has_its_disk() -> None:
    held = Lab("held")
    try:
        mount_disk(held.root, held.host_dir("m1"))
        with running("unshare", "--mount"):
            lab.down(held.name)
            assert not held.root.exists()
            assert not disk.loops_on(held.root)
    finally:
        lab.down(held.name)
