"""Read the end of an etcd member's write-ahead log.

A log file is a row of frames: eight bytes of length, a protobuf record, and padding to a multiple of eight bytes.
Each record has the CRC-32C of the data of all records up to it.
"""

import contextlib
import glob
import os
from typing import Any, Dict, Iterator, List, NamedTuple, Set, Tuple

_METADATA, _ENTRY, STATE, _SNAPSHOT = 1, 2, 3, 5
_CONFIGURATION_CHANGE = 1
# A power cut can tear the records of the last write. etcd itself verifies the earlier ones when it starts.
_VERIFIED_RECORDS = 64
PADDED = 1 << 63
# Parts of the last write can follow a torn frame; etcd accepts requests of up to 10 MiB.
_SECTOR, _LARGEST_WRITE = 512, 10 << 20


class Record(NamedTuple):
    """One record; ``end`` is the offset of the next frame."""

    kind: int
    crc: int
    data: bytes
    end: int


class Log(NamedTuple):
    """The IDs in a log, the term and index of its last entry, its last raft state, and the place where it ends."""

    cluster_id: int
    member_id: int
    term: int
    last_index: int
    state: Dict[int, Any]
    path: str
    last: Record


def _varint(data: bytes, at: int) -> Tuple[int, int]:
    value = 0
    for number, byte in enumerate(data[at : at + 10]):
        value |= (byte & 0x7F) << 7 * number
        if byte < 0x80:
            return value, at + number + 1
    raise ValueError("a number is incomplete")


def fields(message: bytes) -> Dict[int, Any]:
    """Return the integers and byte strings of a protobuf message by field number; raises ValueError."""
    return dict(_each_field(message))


def _each_field(message: bytes) -> Iterator[Tuple[int, Any]]:
    at = 0
    while at < len(message):
        tag, at = _varint(message, at)
        value, at = _varint(message, at)
        if tag & 7 == 0:
            yield tag >> 3, value
        elif tag & 7 == 2 and at + value <= len(message):
            yield tag >> 3, message[at : at + value]
            at += value
        else:
            raise ValueError("a field is incomplete or has an unknown type")


def _crc_of_byte(value: int) -> int:
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


_CRC_TABLE = [_crc_of_byte(byte) for byte in range(256)]


def crc32c(data: bytes, before: int = 0) -> int:
    """Continue the CRC-32C ``before`` with ``data``."""
    crc = before ^ 0xFFFFFFFF
    for byte in data:
        crc = _CRC_TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def _frame_end(content: bytes, at: int) -> Tuple[int, int]:
    """Return the offsets at which the record of the frame at ``at`` ends, and its padding."""
    word = int.from_bytes(content[at : at + 8], "little")
    end = at + 8 + (word & (1 << 56) - 1)
    return end, end + (word >> 56 & 7 if word & PADDED else 0)


def _is_torn(content: bytes, at: int) -> bool:
    """Return whether the frame at ``at`` was not written completely: it is the last, or has a sector of zeros."""
    end = _frame_end(content, at)[1]
    if end > len(content) or end == at + 8:
        return not content[at + _LARGEST_WRITE :].strip(b"\0")
    borders = [at + 8, *range((at + 8) // _SECTOR * _SECTOR + _SECTOR, end, _SECTOR), end]
    return not content[end:].strip(b"\0") or any(not any(content[a:b]) for a, b in zip(borders, borders[1:]))


def _records(path: str) -> List[Record]:
    """Return the records of a file, up to one that a power cut has torn; raises ValueError for other damage."""
    with open(path, "rb") as file:
        content = file.read()
    found: List[Record] = []
    with contextlib.suppress(KeyError, TypeError, ValueError):
        while True:
            at = found[-1].end if found else 0
            end, padded = _frame_end(content, at)
            record = fields(content[at + 8 : end]) if padded <= len(content) else {}
            found.append(Record(record[1] + 0, record.get(2, 0) + 0, b"" + record.get(3, b""), padded))
    last = range(max(1, len(found) - _VERIFIED_RECORDS), len(found))
    found = found[: next((n for n in last if crc32c(found[n].data, found[n - 1].crc) != found[n].crc), len(found))]
    if found and not _is_torn(content, found[-1].end):
        raise ValueError("%s is damaged at byte %d" % (path, found[-1].end))
    return found


def _sorted_files(directory: str, pattern: str) -> List[str]:
    return sorted(glob.glob(os.path.join(glob.escape(directory), pattern)))


def read_log(directory: str) -> Log:
    """Read the last two files of the log in ``directory``, since the last one may have no entry; raises ValueError."""
    paths = _sorted_files(directory, "*.wal")[-2:]
    ids: Dict[int, Any] = {}
    state: Dict[int, Any] = {}
    records: List[Record] = []
    term = index = 0
    for path in paths:
        records = _records(path)
        for record in records:
            values = fields(record.data)
            numbers = {key: value for key, value in values.items() if isinstance(value, int)}
            if record.kind == _METADATA:
                ids = numbers
            elif record.kind == STATE:
                state = numbers
            elif record.kind == _ENTRY:
                # A new leader replaces entries by writing others with the same index.
                term, index = numbers.get(2, 0), numbers.get(3, 0)
            elif record.kind == _SNAPSHOT and numbers.get(1, 0) > index:
                term, index = numbers.get(2, 0), numbers[1]
    if not ids or not records:
        raise ValueError("%s has no readable log" % directory)
    return Log(ids.get(2, 0), ids.get(1, 0), term, index, state, paths[-1], records[-1])


def known_to_raft(ids: Set[int], snap_directory: str, wal_directory: str) -> Set[int]:
    """Return those of the member ``ids`` that raft's configuration has had; all of them if that cannot be read.

    A restore with etcd 3.4 leaves the former members in the database, where they stay through upgrades.
    """
    unknown = set(ids)
    try:
        for member_id in _configured_ids(snap_directory, wal_directory):
            unknown.discard(member_id)
            if not unknown:
                break
    except (KeyError, OSError, TypeError, ValueError):
        return ids
    return ids - unknown or ids


def _configured_ids(snap_directory: str, wal_directory: str) -> Iterator[int]:
    """Yield the members of raft's last snapshot, then those that the log names."""
    for path in _sorted_files(snap_directory, "*.snap")[-1:]:
        with open(path, "rb") as file:
            snapshot = fields(file.read())[2]
        metadata = fields(snapshot)[2]
        yield from _ids_in(fields(metadata)[1])
    for path in reversed(_sorted_files(wal_directory, "*.wal")):
        for record in _records(path):
            values = fields(record.data)
            if record.kind == _SNAPSHOT:
                yield from _ids_in(values.get(3, b""))
            elif record.kind == _ENTRY and values.get(1) == _CONFIGURATION_CHANGE:
                yield fields(values[4])[3]


def _ids_in(configuration: bytes) -> List[int]:
    """Return the voting members and the learners."""
    return [value for number, value in _each_field(configuration) if number in (1, 2)]
