"""The half of the bundle that runs on a host, here on files of this machine's own temporary directory."""

from __future__ import annotations

import base64
import fcntl
import getpass
import grp
import gzip
import hashlib
import json
import os
import signal
import sys
import tarfile
import time
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible.payload import pack
from scaler.clients.local.places import CACHE_VARIABLE
from scaler.host import zstd
from tests.golden.modules import BOOT_ID, call

if TYPE_CHECKING:
    from pathlib import Path
    from types import ModuleType

pytestmark = pytest.mark.system

OPERATION = "20260301-020000-abcd-1-worker-present"
# As a program that refuses a file whose text has "nonsense" in it.
CHECK = ["/bin/sh", "-c", '! grep nonsense "$0" >&2']


def entry(dest: Path, text: str, **more: Any) -> dict[str, Any]:
    content = text.encode()
    return {
        "dest": str(dest),
        "mode": "0644",
        "owner": "root",
        "group": "root",
        "secret": False,
        "units": [],
        "content": base64.b64encode(content).decode(),
        "sha256": hashlib.sha256(content).hexdigest(),
        **more,
    }


@pytest.fixture
def run_checked(tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str]) -> Any:
    """Return a function that runs the module in check mode and returns what it tells Ansible."""

    def run(*files: dict[str, Any]) -> dict[str, Any]:
        receipt = str(tmp_path / "receipt.json")
        args = {"files": list(files), "receipt": receipt, "operation": OPERATION}
        call(module, args, check_mode=True)
        answer: dict[str, Any] = json.loads(capsys.readouterr().out)
        return answer

    return run


def everything(path: Path) -> dict[str, str]:
    return {str(p.relative_to(path)): p.read_text() for p in path.rglob("*") if p.is_file()}


def test_check_mode_validates_a_file_and_leaves_nothing(tmp_path: Path, run_checked: Any) -> None:
    (tmp_path / "x.conf").write_text("old")
    answer = run_checked(entry(tmp_path / "x.conf", "new", check=CHECK))
    assert answer["changed"] is True
    assert answer["changed_files"] == [str(tmp_path / "x.conf")]
    assert everything(tmp_path) == {"x.conf": "old"}


@pytest.mark.parametrize("place", ["x.conf", "no/such/directory/x.conf"])
def test_check_mode_fails_where_the_program_refuses(tmp_path: Path, run_checked: Any, place: str) -> None:
    answer = run_checked(entry(tmp_path / place, "nonsense", check=CHECK))
    assert answer["failed"] is True
    assert answer["msg"] == f"{tmp_path / place} is refused by /bin/sh, the old one stays: nonsense"
    assert everything(tmp_path) == {}
    assert not (tmp_path / "no").exists()


def test_an_unchanged_file_is_not_validated(tmp_path: Path, run_checked: Any) -> None:
    (tmp_path / "x.conf").write_text("nonsense")
    (tmp_path / "x.conf").chmod(0o644)
    owner = {"owner": (tmp_path / "x.conf").owner(), "group": (tmp_path / "x.conf").group()}
    assert run_checked(entry(tmp_path / "x.conf", "nonsense", check=CHECK, **owner))["changed"] is False


def test_a_program_that_is_missing_is_reported(tmp_path: Path, run_checked: Any) -> None:
    answer = run_checked(entry(tmp_path / "x.conf", "new", check=["/no/such/program"]))
    assert answer["msg"].startswith(f"{tmp_path / 'x.conf'} cannot be checked, the old one stays: ")
    assert "/no/such/program" in answer["msg"]


def done(module: ModuleType, tmp_path: Path, *files: dict[str, Any], operation: str = OPERATION) -> None:
    """Run the module for real."""
    args = {"files": list(files), "receipt": str(tmp_path / "receipt.json"), "operation": operation}
    call(module, args)


def mine(dest: Path, text: str, **more: Any) -> dict[str, Any]:
    """Return a file's entry that whoever runs the tests may write."""
    return entry(dest, text, owner=getpass.getuser(), group=grp.getgrgid(os.getgid()).gr_name, **more)


def counting(tmp_path: Path, gate: Path) -> list[str]:
    """Return a program that notes each time it looks at a file, and ends only once ``gate`` is there."""
    script = f"echo once >> {tmp_path}/count; while [ ! -e {gate} ]; do sleep 0.05; done"
    return ["/bin/sh", "-c", script]


def count(tmp_path: Path) -> int:
    return len((tmp_path / "count").read_text().splitlines()) if (tmp_path / "count").exists() else 0


def until(holds: Any) -> None:
    deadline = time.monotonic() + 20
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def asker(module: ModuleType, tmp_path: Path, *files: dict[str, Any]) -> int:
    """Run the module in a process of its own, as sshd does; return its number."""
    child = os.fork()
    if child == 0:
        try:
            done(module, tmp_path, *files)
        finally:
            os._exit(0)
    return child


def operation_ended(module: ModuleType) -> bool:
    lock = os.open(module.RUNNING, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    else:
        return True
    finally:
        os.close(lock)


def test_a_result_stays_private_until_it_is_known_to_have_arrived(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str]
) -> None:
    done(module, tmp_path, mine(tmp_path / "x.conf", "new"))
    answer = json.loads(capsys.readouterr().out)
    assert (answer["changed"], answer["changed_files"]) == (True, [str(tmp_path / "x.conf")])
    (left,) = module.RUNNING.iterdir()
    assert left.name == f"{OPERATION}.json"
    assert left.stat().st_mode & 0o777 == 0o600
    assert module.RUNNING.stat().st_mode & 0o777 == 0o700


def test_no_content_of_a_file_is_in_a_result(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str]
) -> None:
    secret = "a key of the cluster"
    done(module, tmp_path, mine(tmp_path / "x.conf", secret))
    assert base64.b64encode(secret.encode()).decode() not in capsys.readouterr().out


def test_a_change_continues_when_its_caller_is_killed_and_its_result_is_collected(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str]
) -> None:
    file = mine(tmp_path / "x.conf", "new", check=counting(tmp_path, tmp_path / "gate"))
    first = asker(module, tmp_path, file)
    until(lambda: count(tmp_path) == 1)
    os.kill(first, signal.SIGKILL)
    os.waitpid(first, 0)
    assert not (tmp_path / "x.conf").exists()
    (tmp_path / "gate").touch()
    done(module, tmp_path, file)
    answer = json.loads(capsys.readouterr().out)
    assert (answer["changed"], answer["changed_files"]) == (True, [str(tmp_path / "x.conf")])
    assert (tmp_path / "x.conf").read_text() == "new"
    assert count(tmp_path) == 1


def test_a_failure_is_collected_as_well(tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str]) -> None:
    file = mine(tmp_path / "x.conf", "nonsense", check=CHECK)
    done(module, tmp_path, file)
    first = json.loads(capsys.readouterr().out)
    done(module, tmp_path, mine(tmp_path / "x.conf", "not looked at"))
    assert json.loads(capsys.readouterr().out) == first
    assert (first["failed"], "is refused by /bin/sh" in first["msg"]) == (True, True)


def test_another_operation_waits_for_the_one_that_runs_and_looks_for_itself(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str]
) -> None:
    file = mine(tmp_path / "x.conf", "new", check=counting(tmp_path, tmp_path / "gate"))
    first = asker(module, tmp_path, file)
    until(lambda: count(tmp_path) == 1)
    assert not operation_ended(module)
    os.kill(first, signal.SIGKILL)
    os.waitpid(first, 0)
    assert not operation_ended(module)
    (tmp_path / "gate").touch()
    done(module, tmp_path, file, operation="another")
    assert json.loads(capsys.readouterr().out)["changed"] is False
    assert [path.name for path in module.RUNNING.iterdir()] == ["another.json"]
    assert count(tmp_path) == 1


@pytest.mark.long
def test_an_operation_that_waits_too_long_for_another_reports_it(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "WAIT_SECONDS", 1)
    module.RUNNING.mkdir()
    lock = os.open(module.RUNNING, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    done(module, tmp_path, mine(tmp_path / "x.conf", "new"))
    os.close(lock)
    assert "another operation of scaler runs on this host" in json.loads(capsys.readouterr().out)["msg"]
    assert not (tmp_path / "x.conf").exists()


def test_an_internal_error_is_reported_as_a_failure(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module.Bundle, "stage", lambda *_: 1 // 0)
    done(module, tmp_path, mine(tmp_path / "x.conf", "new"))
    answer = json.loads(capsys.readouterr().out)
    assert answer["failed"] is True
    assert "ZeroDivisionError" in answer["msg"]


def test_a_change_that_was_killed_is_no_result(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module.Bundle, "stage", lambda *_: os.kill(os.getpid(), signal.SIGKILL))
    done(module, tmp_path, mine(tmp_path / "x.conf", "new"))
    assert json.loads(capsys.readouterr().out)["msg"] == "the change of this host was killed before its end"


def test_a_change_that_is_killed_with_its_unit_has_its_result(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module.Operation, "end_the_unit", lambda *_: os.kill(os.getpid(), signal.SIGKILL))
    done(module, tmp_path, mine(tmp_path / "x.conf", "new"))
    assert json.loads(capsys.readouterr().out)["changed"] is True


@pytest.mark.parametrize("name", ["", "../x", "a b", "x" * 201])
def test_a_name_that_is_no_file_name_is_refused(
    tmp_path: Path, module: ModuleType, capsys: pytest.CaptureFixture[str], name: str
) -> None:
    done(module, tmp_path, mine(tmp_path / "x.conf", "new"), operation=name)
    assert "is no name of an operation" in json.loads(capsys.readouterr().out)["msg"]


def test_wiping_empties_a_directory_and_follows_no_link_in_it(tmp_path: Path, module: Any) -> None:
    (tmp_path / "outside").mkdir()
    (tmp_path / "outside" / "kept").write_text("kept")
    inside = tmp_path / "kubelet" / "pods" / "x"
    inside.mkdir(parents=True)
    (inside / "file").write_text("gone")
    (inside / "link").symlink_to(tmp_path / "outside")
    assert module.wipe(tmp_path / "kubelet") == []
    assert not (tmp_path / "kubelet").exists()
    assert everything(tmp_path) == {"outside/kept": "kept"}


def test_where_something_stays_mounted_nothing_is_removed(
    tmp_path: Path, module: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "kubelet").mkdir()
    (tmp_path / "kubelet" / "file").write_text("kept")
    stuck = str(tmp_path / "kubelet" / "volume")
    monkeypatch.setattr(module, "mounts_below", lambda _: [stuck])
    assert module.wipe(tmp_path / "kubelet") == [stuck]
    assert everything(tmp_path) == {"kubelet/file": "kept"}


def test_another_file_system_is_not_entered(tmp_path: Path, module: Any) -> None:
    (tmp_path / "volume").mkdir()
    (tmp_path / "volume" / "file").write_text("kept")
    module.empty(tmp_path, tmp_path.stat().st_dev + 1)
    assert everything(tmp_path) == {"volume/file": "kept"}


def test_a_mount_points_name_is_read_whole(module: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    mounts = tmp_path / "mountinfo"
    mounts.write_text(
        f"36 35 98:0 / {tmp_path}/a\\040b rw - ext4 /dev/x rw\n37 35 98:0 / /elsewhere rw - ext4 /dev/x rw\n"
    )
    monkeypatch.setattr("scaler_pods.MOUNTS", mounts)
    assert module.mounts_below(tmp_path) == [f"{tmp_path}/a b"]


def test_a_host_that_is_anothers_is_not_cleaned(
    tmp_path: Path, module: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    receipt = tmp_path / "receipt.json"
    kept = {"files": {}, "units": [], "directories": [], "claim": {"cluster": "other", "node": "x"}}
    receipt.write_text(json.dumps(kept))
    claim = {"cluster": "prod", "node": "n1"}
    args = {"state": "absent", "receipt": str(receipt), "claim": claim, "pods": False, "operation": OPERATION}
    call(module, args)
    result = json.loads(capsys.readouterr().out)
    assert result["failed"]
    assert result["msg"] == "this host is node x of cluster other; nothing was changed"
    assert receipt.exists()


def binary(dest: Path, text: str) -> dict[str, Any]:
    described = entry(dest, text)
    del described["content"]
    return described


def packed(tmp_path: Path, *texts: str) -> str:
    """Return an archive as it is sent to a host."""
    path = tmp_path / "payload.tar"
    with tarfile.open(path, "w") as archive:
        for text in texts:
            member = tmp_path / "member"
            member.write_bytes(gzip.compress(text.encode()))
            archive.add(member, arcname=f"{sha256(text)}.gz")
    return str(path)


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


@pytest.fixture
def cache(tmp_path: Path, module: ModuleType, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the host's cache, which root fills; here everything belongs to whoever runs the tests."""
    monkeypatch.setattr(module, "CACHE", tmp_path / "cache")
    monkeypatch.setattr(module, "owner_of", lambda _: (os.getuid(), os.getgid()))
    return tmp_path / "cache"


def test_what_the_cache_lacks_is_requested_and_kept_by_its_digest(tmp_path: Path, cache: Path, asked: Any) -> None:
    files = [binary(tmp_path / "bin" / "kubelet", "k"), binary(tmp_path / "bin" / "proxy", "p")]
    first = asked(*files)
    assert (first["changed"], set(first["missing"])) == (False, {sha256("k"), sha256("p")})
    assert not cache.exists()
    sent = asked(*files, payload=packed(tmp_path, "k", "p"))
    assert sent["changed"] is True
    assert sent["payload_bytes"] > 0
    assert everything(cache) == {sha256("k"): "k", sha256("p"): "p"}
    assert not (tmp_path / "bin").exists()
    again = asked(*files)
    assert (again["changed"], again["missing"], again["payload_bytes"]) == (False, [], 0)


def test_an_installed_binary_is_kept_and_not_requested(tmp_path: Path, cache: Path, asked: Any) -> None:
    (tmp_path / "kubelet").write_text("k")
    reply = asked(binary(tmp_path / "kubelet", "k"))
    assert (reply["changed"], reply["missing"], reply["payload_bytes"]) == (True, [], 0)
    assert everything(cache) == {sha256("k"): "k"}


def test_what_no_worker_has_any_more_does_not_stay(tmp_path: Path, cache: Path, asked: Any) -> None:
    cache.mkdir()
    for text in ("k", "old"):
        (cache / sha256(text)).write_text(text)
    (cache / ".half.x1y2").write_text("of a copy that was cut off")
    file = binary(tmp_path / "kubelet", "k")
    rehearsed = asked(file, check_mode=True)
    assert rehearsed["changed"] is True
    assert len(everything(cache)) == 3
    assert asked(file)["changed"] is True
    assert everything(cache) == {sha256("k"): "k"}
    assert asked(file, check_mode=True)["changed"] is False


def test_a_wrong_byte_on_the_way_leaves_the_cache_as_it_was(tmp_path: Path, cache: Path, asked: Any) -> None:
    path = packed(tmp_path, "x")
    with tarfile.open(path, "w") as archive:
        archive.add(tmp_path / "member", arcname=sha256("k"))
    reply = asked(binary(tmp_path / "kubelet", "k"), payload=path)
    assert reply["failed"] is True
    assert not cache.exists()


def test_a_bundle_takes_from_the_cache_what_is_right_there_and_asks_for_the_rest(
    tmp_path: Path, cache: Path, asked: Any
) -> None:
    cache.mkdir()
    (cache / sha256("k")).write_text("k")
    (cache / sha256("p")).write_text("spoilt")
    files = [binary(tmp_path / "kubelet", "k"), binary(tmp_path / "proxy", "p")]
    first = asked(*files, state="present")
    assert (first["changed"], first["missing"]) == (False, [sha256("p")])
    sent = asked(*files, state="present", payload=packed(tmp_path, "p"))
    assert sent["changed"] is True
    assert ((tmp_path / "kubelet").read_text(), (tmp_path / "proxy").read_text()) == ("k", "p")


def sent_ahead(tmp_path: Path, *texts: str) -> Path:
    """Return a directory with ``texts``: the first as from a worker, the others compressed, as from the controller."""
    directory = tmp_path / "sent" / BOOT_ID
    directory.mkdir(parents=True)
    (directory / sha256(texts[0])).write_text(texts[0])
    for text in texts[1:]:
        (directory / f"{sha256(text)}.gz").write_bytes(gzip.compress(text.encode()))
    return directory.parent


@pytest.mark.usefixtures("cache")
def test_what_was_sent_ahead_is_not_requested_and_does_not_stay(tmp_path: Path, asked: Any) -> None:
    files = [binary(tmp_path / "kubelet", "k"), binary(tmp_path / "copy", "k"), binary(tmp_path / "proxy", "p")]
    sent = sent_ahead(tmp_path, "unused", "k")
    assert asked(*files, state="present", sent=str(sent))["missing"] == [sha256("p")]
    assert asked(*files, state="present", sent=str(sent), payload=packed(tmp_path, "p"))["changed"] is True
    assert [(tmp_path / name).read_text() for name in ("kubelet", "copy", "proxy")] == ["k", "k", "p"]
    assert not sent.exists()
    assert asked(*files, state="present", sent=str(sent_ahead(tmp_path, "k")))["changed"] is False
    assert not sent.exists()


@pytest.mark.usefixtures("cache")
def test_a_binary_that_the_host_has_with_another_mode_or_name_is_not_requested(tmp_path: Path, asked: Any) -> None:
    (tmp_path / "runc").write_text("r")
    (tmp_path / "runc").chmod(0o600)
    # As the action plugin sends a link: without a digest.
    link = binary(tmp_path / "link", "") | {"link": "runc", "content": ""}
    del link["sha256"]
    reply = asked(binary(tmp_path / "runc", "r"), binary(tmp_path / "copy", "r"), link, state="present")
    assert (reply["changed"], reply["missing"]) == (True, [])
    assert [(tmp_path / name).read_text() for name in ("runc", "copy")] == ["r", "r"]
    assert (tmp_path / "runc").stat().st_mode == (tmp_path / "copy").stat().st_mode


@pytest.mark.usefixtures("cache")
def test_an_archive_that_is_cut_off_changes_nothing(tmp_path: Path, asked: Any) -> None:
    packed(tmp_path, "k")
    archive = tmp_path / "payload.tar"
    archive.write_bytes(archive.read_bytes()[:1540])
    assert asked(binary(tmp_path / "kubelet", "k"), state="present", payload=str(archive))["failed"] is True
    assert not (tmp_path / "kubelet").exists()


@pytest.mark.usefixtures("cache")
@pytest.mark.parametrize("state", ["present", "cached"])
def test_what_was_sent_ahead_is_no_payload(tmp_path: Path, asked: Any, state: str) -> None:
    files = binary(tmp_path / "kubelet", "k"), binary(tmp_path / "proxy", "p")
    reply = asked(*files, state=state, sent=str(sent_ahead(tmp_path, "k", "p")))
    assert (reply["changed"], reply["missing"], reply["payload_bytes"]) == (True, [], 0)
    assert not (tmp_path / "sent").exists()


@pytest.mark.usefixtures("cache")
def test_a_file_from_before_a_reboot_is_requested_again(tmp_path: Path, asked: Any) -> None:
    sent = sent_ahead(tmp_path, "k")
    (sent / BOOT_ID).rename(sent / "another-boot")
    assert asked(binary(tmp_path / "kubelet", "k"), state="present", sent=str(sent))["missing"] == [sha256("k")]


@pytest.mark.usefixtures("cache")
def test_a_file_that_was_damaged_after_its_arrival_changes_nothing_and_does_not_stay(
    tmp_path: Path, asked: Any
) -> None:
    sent = sent_ahead(tmp_path, "k")
    (sent / BOOT_ID / sha256("k")).write_text("K")
    assert asked(binary(tmp_path / "bin" / "kubelet", "k"), state="present", sent=str(sent))["failed"] is True
    assert not (tmp_path / "bin").exists()
    assert not sent.exists()


@pytest.fixture
def by_zstd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[str, Path]:
    """Return the content of a binary of several frames, and the archive that the controller has sent."""
    if not zstd.library():
        pytest.skip("this machine has no libzstd")
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path / "controller"))
    text = "kubelet" * (zstd.FRAME // 3)
    (tmp_path / "source").write_text(text)
    return text, pack({sha256(text): tmp_path / "source"}, tmp_path, host_has_zstd=True)


@pytest.mark.usefixtures("cache")
@pytest.mark.parametrize("damaged", [False, True])
def test_zstandard_is_unpacked_and_verified(
    tmp_path: Path, asked: Any, by_zstd: tuple[str, Path], *, damaged: bool
) -> None:
    text, archive = by_zstd
    if damaged:
        archive.write_bytes(archive.read_bytes().replace(b"\x28\xb5\x2f\xfd", b"oops"))
    reply = asked(binary(tmp_path / "bin" / "kubelet", text), state="present", payload=str(archive))
    assert reply.get("failed", False) == damaged
    assert [sha256(path.read_text()) for path in tmp_path.glob("bin/*")] == ([] if damaged else [sha256(text)])


@pytest.mark.usefixtures("cache")
@pytest.mark.parametrize(("process", "flushed"), [("etcd", [1, 2, 3, 4, 5]), ("etcdctl", [4])])
def test_beside_etcd_a_binary_is_flushed_in_smaller_pieces(
    tmp_path: Path, asked: Any, monkeypatch: pytest.MonkeyPatch, process: str, flushed: list[int]
) -> None:
    text, installed, sizes = "x" * (5 << 20), tmp_path / "kubelet", list[int]()
    installed.write_text(text)
    (tmp_path / "proc" / "7").mkdir(parents=True)
    (tmp_path / "proc" / "7" / "comm").write_text(f"{process}\n")
    monkeypatch.setattr("scaler_bundle.PROCESSES", tmp_path / "proc")
    monkeypatch.setattr(os, "fdatasync", lambda descriptor: sizes.append(os.fstat(descriptor).st_size >> 20))
    assert asked(binary(installed, text))["changed"] is True
    assert sizes == flushed


@pytest.mark.usefixtures("cache")
def test_a_host_that_cannot_load_libzstd_requests_gzip(
    tmp_path: Path, asked: Any, by_zstd: tuple[str, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    text, archive = by_zstd
    monkeypatch.setattr("scaler.host.zstd.library", lambda: None)
    (tmp_path / "sent" / BOOT_ID).mkdir(parents=True)
    with tarfile.open(archive) as members:
        (member,) = members
        content = members.extractfile(member)
        assert content
        (tmp_path / "sent" / BOOT_ID / member.name).write_bytes(content.read())
    reply = asked(binary(tmp_path / "kubelet", text), state="present", sent=str(tmp_path / "sent"))
    assert (reply["missing"], reply["zstd"]) == ([sha256(text)], False)


@pytest.mark.parametrize("has_python3", [True, False])
def test_a_unit_runs_the_modules_interpreter_only_on_a_host_without_python3(
    tmp_path: Path, module: ModuleType, asked: Any, monkeypatch: pytest.MonkeyPatch, *, has_python3: bool
) -> None:
    python3 = tmp_path / "python3"
    if has_python3:
        python3.touch()
    monkeypatch.setattr(module, "PYTHON", str(python3))
    unit = mine(tmp_path / "x.service", f"ExecStart={python3} x", runs_python=True)
    assert asked(unit, state="present")["changed"] is True
    assert (tmp_path / "x.service").read_text() == f"ExecStart={python3 if has_python3 else sys.executable} x"
    assert asked(unit, state="present")["changed"] is False


def test_a_new_group_goes_with_the_bundle_and_a_unit_that_may_fail_stops_nothing(
    tmp_path: Path, asked: Any, module: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    groups = tmp_path / "groups"
    (groups / "root").mkdir(parents=True)
    systemctl = 'echo ActiveState=failed; [ "$1" != start ]'
    for name, line in {"groupadd": 'mkdir "$2"', "groupdel": 'rmdir "$1"', "systemctl": systemctl}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\ncd {groups}\n{line}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr(module, "KNOWN", tmp_path / "known")
    units = [{"name": "rules.service", "may_fail": True}]
    assert "failed" not in asked(mine(tmp_path / "x", ""), state="present", groups=["root", "no-such"], units=units)
    assert {each.name for each in groups.iterdir()} == {"root", "no-such"}
    asked(state="absent", pods=False)
    assert {each.name for each in groups.iterdir()} == {"root"}
