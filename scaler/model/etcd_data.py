"""Describe etcd's data as its files show it, and a restore of that data."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path
from typing import Literal

from pydantic import Field

from scaler.model.base import Value
from scaler.model.etcd import Alarm, Member
from scaler.model.names import NodeName


class Encryption(Value):
    """A provider and key with which objects are stored, and the first encrypted bytes of one, in hexadecimal.

    ``resource`` is secrets or configmaps, and empty for all others.
    """

    resource: str
    provider: str
    key: str
    sample: str


class DataSummary(Value):
    """The content of a database or a snapshot.

    ``uid`` is that of the namespace kube-system: a restore keeps it, and an emptied etcd has another one, or none.
    ``cas`` are the cluster's CAs in PEM. ``written`` is the last renewal of a Lease, which happens every few seconds.
    """

    revision: int
    members: tuple[Member, ...] = ()
    uid: str = ""
    cas: tuple[str, ...] = ()
    written: datetime | None = None
    namespaces: tuple[str, ...] = ()
    # By name; a UID is empty if the Node is encrypted.
    node_uids: dict[str, str] = Field(default={})
    alarms: tuple[Alarm, ...] = ()
    size_bytes: int = 0
    # These two are known only from a file; the version only since etcd 3.6.
    encryptions: tuple[Encryption, ...] = ()
    storage_version: str = ""

    def is_corrupt(self, member_id: int) -> bool:
        """Return whether the alarm CORRUPT names this member, or none, since etcd could not tell which one differs."""
        return any(alarm.called == "CORRUPT" and alarm.member in {member_id, 0} for alarm in self.alarms)

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of the Nodes."""
        return tuple(sorted(self.node_uids))


class LogEnd(Value):
    """The IDs in a member's write-ahead log, and its last entry."""

    cluster_id: int
    member_id: int
    term: int
    last_index: int

    @property
    def position(self) -> tuple[int, int]:
        """The key by which raft decides which of two logs is newer."""
        return self.term, self.last_index


class Restore(Value):
    """How a control plane is restored: by starting its members, from the data on ``source``, or from ``snapshot``.

    ``revision`` and ``written`` describe that data. ``members`` and ``masters`` are the hosts that serve afterwards;
    the ``rebuilt`` ones among them are installed first. ``fenced`` has the names of the lost hosts by address.
    """

    way: Literal["start", "survivor", "snapshot"]
    began: datetime
    source: NodeName
    snapshot: Path | None = None
    sha256: str = ""
    revision: int = 0
    written: datetime | None = None
    members: tuple[NodeName, ...]
    masters: tuple[NodeName, ...]
    rebuilt: tuple[NodeName, ...] = ()
    fenced: dict[str, str] = Field(default={})
    # The hosts that get etcdutl from the store.
    needs_tool: tuple[NodeName, ...] = ()

    @property
    def serving(self) -> list[str]:
        """The names of the masters and the members, each name once."""
        return list(dict.fromkeys((*self.masters, *self.members)))

    @property
    def suffix(self) -> str:
        """The end of the names of the directories with the old data."""
        return f".before-{self.began:%Y%m%d-%H%M%S}"


class RestoreRecord(Value):
    """The last restore of a member's data, as stored beside that data."""

    version: Literal[1] = 1
    restore: Restore
    phase: Literal["staged", "swapping", "swapped", "finished"] = "staged"
    # Where the member's log ended when the restore stopped it; kept until its data is swapped.
    stopped_at: LogEnd | None = None


class DataDisk(Value):
    """A directory that ``holds`` a part of a restore; ``fault`` is why nothing can be written there."""

    holds: Literal["copies", "database", "log"]
    path: str
    free_bytes: int = 0
    fault: str = ""


class MemberFiles(Value):
    """The files of a member: ``data`` and ``log`` are None if it has none, or if they cannot be read for ``damage``.

    ``tool`` is the path of etcdutl, if the host has it. The database ``is_written`` if it changed while it was read.
    """

    disks: tuple[DataDisk, ...] = ()
    size_bytes: int = 0
    tool: str = ""
    record: RestoreRecord | None = None
    data: DataSummary | None = None
    log: LogEnd | None = None
    damage: str = ""
    runs: bool = False
    has_leader: bool = False
    is_written: bool = False

    @property
    def awaits_swap(self) -> bool:
        """Whether restored data is staged beside the member's own."""
        return self.record is not None and self.record.phase in {"staged", "swapping"}

    @property
    def has_run_since_stop(self) -> bool:
        """Whether a member that awaits the swap may have writes that its restore does not know of."""
        if self.record is None or self.log is None or self.log == self.record.stopped_at:
            return False
        if self.record.phase == "staged":
            return True
        # The log of an interrupted swap may be the restored one.
        return self.record.stopped_at is not None and self.record.stopped_at.cluster_id == self.log.cluster_id

    def has_record_of(self, restore: Restore) -> bool:
        """Return whether ``restore`` was the last one that staged data here."""
        return self.record is not None and self.record.restore.began == restore.began
