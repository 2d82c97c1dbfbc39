"""Directories that were on a host before scaler came are there when it has left, as they were."""

from __future__ import annotations

import base64
import getpass
import grp
import hashlib
import os
import stat
import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from tests.golden.privileges import UNPRIVILEGED

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

as_root = pytest.mark.skipif(UNPRIVILEGED, reason="owners are changed and file systems mounted by root only")


def file(dest: Path, text: str = "new") -> dict[str, Any]:
    """Return a file's entry that whoever runs the tests may write."""
    return {
        "dest": str(dest),
        "mode": "0644",
        "owner": getpass.getuser(),
        "group": grp.getgrgid(os.getgid()).gr_name,
        "secret": False,
        "units": [],
        "content": base64.b64encode(text.encode()).decode(),
        "sha256": hashlib.sha256(text.encode()).hexdigest(),
    }


def tree(path: Path) -> dict[str, Any]:
    """Return everything below ``path``: type, mode and owner, and the target or the content."""
    found = {}
    for each in sorted(path.rglob("*")):
        state = each.lstat()
        what = str(each.readlink()) if each.is_symlink() else each.read_text() if each.is_file() else ""
        found[str(each.relative_to(path))] = (oct(state.st_mode), state.st_uid, state.st_gid, what)
    return found


@pytest.fixture
def host(tmp_path: Path) -> Path:
    """Return the directory that stands for a host's file system."""
    (tmp_path / "host").mkdir()
    return tmp_path / "host"


def come_and_go(asked: Any, host: Path, *more: Path) -> dict[str, Any]:
    """Place files, do as a kubelet does, and remove all again; return the last result."""
    kubelet = host / "kubelet"
    wipe = [str(path) for path in (kubelet, *more)]
    placed = asked(file(kubelet / "config.yaml"), file(host / "new" / "deep" / "x"), state="present", wipe=wipe)
    assert placed.get("changed"), placed
    (kubelet / "pods" / "a").mkdir(parents=True)
    (kubelet / "pods" / "a" / "token").write_text("secret")
    for path in more:
        path.mkdir(exist_ok=True)
        (path / "added").write_text("added")
    left: dict[str, Any] = asked(state="absent", wipe=wipe, pods=False)
    return left


@pytest.mark.parametrize("holds", [(), ("lost+found", "own/file")])
def test_a_link_to_another_disk_stays_with_its_target_and_the_next_join_works(
    host: Path, asked: Any, holds: tuple[str, ...]
) -> None:
    (host / "disk" / "kubelet").mkdir(parents=True, mode=0o710)
    for name in holds:
        (host / "disk" / "kubelet" / name).parent.mkdir(exist_ok=True)
        (host / "disk" / "kubelet" / name).write_text("kept")
    (host / "kubelet").symlink_to("disk/kubelet")
    before = tree(host)
    for _ in range(2):
        assert come_and_go(asked, host)["changed"] is True
        assert tree(host) == before


def test_an_existing_directory_keeps_its_mode_and_one_of_scalers_is_removed(host: Path, asked: Any) -> None:
    for name in ("kubelet", "log"):
        (host / name).mkdir()
        (host / name).chmod(0o2750)
    before = tree(host)
    come_and_go(asked, host, host / "log", host / "cni")
    assert tree(host) == before


@as_root
def test_an_owner_that_a_unit_changed_is_restored(host: Path, asked: Any) -> None:
    (host / "kubelet").mkdir()
    (host / "etcd").mkdir(mode=0o755)
    before = tree(host)
    wipe = [str(host / "etcd")]
    asked(file(host / "x"), state="present", wipe=wipe)
    os.chown(host / "etcd", 997, 997)
    (host / "etcd").chmod(0o700)
    asked(state="absent", wipe=wipe, pods=False)
    assert tree(host) == before


@pytest.fixture
def mounted(host: Path) -> Iterator[Path]:
    """Mount a file system at the directory of the kubelet, with one more in it."""
    places = [host / "kubelet", host / "kubelet" / "pods"]
    for place in places:
        place.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", place], check=True)
    yield host
    for place in reversed(places):
        subprocess.run(["umount", "-l", place], check=False)


@as_root
def test_a_mount_point_stays_mounted_and_is_emptied(mounted: Path, asked: Any) -> None:
    (mounted / "kubelet" / "lost+found").mkdir()
    before = tree(mounted)
    wipe = [str(mounted / "kubelet")]
    asked(file(mounted / "kubelet" / "x"), state="present", wipe=wipe)
    volume = mounted / "kubelet" / "pods" / "a"
    volume.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", volume], check=True)
    (volume / "data").write_text("a volume's")
    assert asked(state="absent", wipe=wipe, pods=False)["changed"] is True
    assert tree(mounted) == before
    assert (mounted / "kubelet").is_mount()
    assert (mounted / "kubelet" / "pods").is_mount()


def test_a_link_that_came_later_stays_too(host: Path, asked: Any) -> None:
    wipe = [str(host / "kubelet")]
    asked(file(host / "kubelet" / "x"), state="present", wipe=wipe)
    (host / "kubelet").rename(host / "moved")
    (host / "kubelet").symlink_to("moved")
    asked(state="absent", wipe=wipe, pods=False)
    assert [path.name for path in host.iterdir() if path.is_dir()] == ["kubelet", "moved"]
    assert list((host / "moved").iterdir()) == []


@pytest.mark.parametrize("place", ["kubelet", "cni"])
def test_a_link_to_nothing_is_named_and_nothing_changes(host: Path, asked: Any, place: str) -> None:
    (host / place).symlink_to("disk")
    before = tree(host)
    wipe = [str(host / "kubelet"), str(host / "cni")]
    state = asked(file(host / "kubelet" / "x"), state="present", wipe=wipe)
    assert state["failed"] is True
    assert f"{host / place} is a link to disk, which does not exist" in state["msg"]
    assert tree(host) == before


def test_new_directories_have_the_same_mode_whatever_the_umask_is(host: Path, asked: Any) -> None:
    old = os.umask(0o027)
    try:
        asked(file(host / "etc" / "etcd" / "x"), state="present")
    finally:
        os.umask(old)
    assert {stat.S_IMODE(path.stat().st_mode) for path in (host / "etc", host / "etc" / "etcd")} == {0o755}


def test_a_file_that_was_replaced_is_the_same_link_or_has_its_owner_again(host: Path, asked: Any) -> None:
    (host / "target").write_text("old")
    (host / "link").symlink_to("target")
    (host / "dangling").symlink_to("nothing")
    for name, mode in (("one", 0o600), ("two", 0o644)):
        (host / name).write_text("old")
        (host / name).chmod(mode)
        if os.geteuid() == 0:
            os.chown(host / name, 1000 + mode, 1000)
    before = tree(host)
    assert asked(*(file(host / name) for name in ("link", "dangling", "one", "two")), state="present")["changed"]
    assert (host / "link").read_text() == "new"
    asked(state="absent", pods=False)
    assert tree(host) == before


@as_root
def test_directories_get_their_owners_and_an_existing_one_gets_its_own_back(host: Path, asked: Any) -> None:
    for name in ("mounted", "shared"):
        (host / name).mkdir(mode=0o755)
    before = tree(host)
    of_user = {"owner": "daemon", "group": "daemon", "mode": "0750"}
    of_root = {"owner": "root", "group": "root", "mode": "0711"}
    owners = {f"{host}/mounted": of_user, f"{host}/new": of_user, f"{host}/shared": of_root, f"{host}/new/a": of_root}
    for text in ("first", "second"):
        assert asked(file(host / "new/a/x", text), state="present", owners=owners)["changed"]
    found = {name: (each.owner(), stat.S_IMODE(each.stat().st_mode)) for name in owners for each in [host / name]}
    assert list(found.values()) == [("daemon", 0o750), ("daemon", 0o750), ("root", 0o755), ("root", 0o711)]
    asked(state="absent", pods=False)
    assert tree(host) == before
