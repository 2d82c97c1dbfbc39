"""The readers of etcd's log and database, on whole, torn and damaged files."""

from __future__ import annotations

import random
import struct
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.etcd import snapshot_files
from scaler.errors import IntegrityError
from scaler.host.change.etcd.data_files import commit_all, raise_revision
from scaler.host.read.etcd.database import summarize
from scaler.host.read.etcd.log import known_to_raft, read_log
from scaler.model.etcd_data import DataSummary
from tests.fakes import etcd_files
from tests.fakes.etcd_files import PAGE, message, write_log

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

CA = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"
LEASE = b"k8s\0" + message(None, message(None, message(b"m1", 15, None, message(1_800_000_000))))
WRITES = [
    *etcd_files.cluster_keys("uid-1", CA, ["shop", "deleted"], {"w1": "uid-2"}),
    ("/registry/leases/kube-node-lease/w1", LEASE),
    ("/registry/namespaces/deleted", None),
]
DATABASE = etcd_files.database(WRITES, 70, {0xA: ("m1", "https://10.0.0.1:2380")})
ENTRIES = [(2, 1), (2, 2), (2, 3), (3, 3), (3, 4)]
FRAMES = etcd_files.log(0xC1, 0xA, ENTRIES, committed=1)


def mutations(content: bytes, places: Sequence[int], count: int) -> Iterator[bytes]:
    """Yield ``content`` with other bytes at a few of ``places``, and sometimes cut off."""
    chance = random.Random(1)  # noqa: S311 - the same cases each time
    for _ in range(count):
        changed = bytearray(content)
        for at in chance.sample(places, chance.randint(1, 3)):
            changed[at] = chance.choice([0, 1, 2, 0x7F, 0xFF, changed[at] ^ 1 << chance.randrange(8)])
        yield bytes(changed[: chance.choice(places)] if chance.random() < 0.1 else changed)


def test_a_database_shows_its_cluster_without_deleted_objects(tmp_path: Path) -> None:
    (path := tmp_path / "db").write_bytes(DATABASE)
    found = DataSummary.model_validate(summarize(str(path)))
    assert (found.revision, found.uid, found.namespaces, found.nodes) == (70, "uid-1", ("kube-system", "shop"), ("w1",))
    assert ([each.strip() for each in found.cas], found.written and found.written.timestamp()) == ([CA], 1_800_000_000)
    assert [(each.id, each.name, each.learner) for each in found.members] == [(0xA, "m1", False)]
    raise_revision(str(path), 10**14)
    assert DataSummary.model_validate(summarize(str(path))) == found.model_copy(update={"revision": 10**14})


@pytest.mark.long
def test_a_damaged_database_is_read_or_refused(tmp_path: Path) -> None:
    path = tmp_path / "db"
    used = [at for at in range(len(DATABASE)) if any(DATABASE[max(0, at - 7) : at + 1])]
    for content in mutations(DATABASE, used, 1500):
        path.write_bytes(content)
        with suppress(ValueError):
            summarize(str(path))
        with suppress(IntegrityError):
            snapshot_files.verify(path)


def test_a_page_that_is_its_own_child_is_refused(tmp_path: Path) -> None:
    branch = struct.pack("<QHHI", 3, 1, 1, 0) + struct.pack("<IIQ", 0, 0, 3)
    (path := tmp_path / "db").write_bytes(DATABASE[: 3 * PAGE] + branch.ljust(PAGE, b"\0"))
    with pytest.raises(ValueError, match="damaged"):
        summarize(str(path))


@pytest.mark.parametrize("rest", [0, 4096])
def test_a_torn_log_ends_at_its_last_whole_entry_which_can_be_committed(tmp_path: Path, rest: int) -> None:
    """After a power cut, a file ends early, or has the zeros with which it was allocated."""
    whole = b"".join(FRAMES)
    for size in range(len(b"".join(FRAMES[:5])), len(whole) + 1):
        content = whole[:size] + bytes(rest)
        frames = max(n for n in range(len(FRAMES) + 1) if content.startswith(b"".join(FRAMES[:n])))
        write_log(tmp_path, content)
        log = read_log(str(tmp_path))
        assert (log.cluster_id, log.member_id, (log.term, log.last_index)) == (0xC1, 0xA, ENTRIES[frames - 5]), size
        commit_all(log)
        after = read_log(str(tmp_path))
        assert (after[:4], after.state) == (log[:4], {1: log.term, 2: 0xA, 3: log.last_index})


def test_damage_before_the_last_record_is_not_taken_for_the_end_of_the_log(tmp_path: Path) -> None:
    content = bytearray(b"".join(FRAMES))
    content[len(b"".join(FRAMES[:5])) + 12] ^= 1
    write_log(tmp_path, bytes(content))
    with pytest.raises(ValueError, match="damaged"):
        read_log(str(tmp_path))


def test_a_damaged_log_is_read_or_refused(tmp_path: Path) -> None:
    whole = b"".join(FRAMES)
    for content in mutations(whole, range(len(whole)), 600):
        write_log(tmp_path, content)
        with suppress(ValueError):
            log = read_log(str(tmp_path))
            assert (log.term, log.last_index) in {(0, 0), *ENTRIES}
            commit_all(log)


def test_a_damaged_raft_snapshot_adds_no_member_and_leaves_one(tmp_path: Path) -> None:
    whole = message(1, message(b"data", message(message(0xA, 0xB), 9, 2)))
    path, listed = tmp_path / f"{2:016x}-{9:016x}.snap", {0xA, 0xB, 0xC}
    write_log(tmp_path, b"".join(FRAMES))
    path.write_bytes(whole)
    assert known_to_raft(listed, str(tmp_path), str(tmp_path)) == {0xA, 0xB}
    for content in mutations(whole, range(len(whole)), 600):
        path.write_bytes(content)
        assert set() < known_to_raft(listed, str(tmp_path), str(tmp_path)) <= listed
