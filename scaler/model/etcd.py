"""The JSON output of etcdctl. IDs are unsigned 64-bit numbers there, and hexadecimal on its command line."""

from __future__ import annotations

from pydantic import Base64Bytes, Field

from scaler.model.base import Value
from scaler.model.endpoints import join_host_port
from scaler.model.state import ApiObject
lazy from scaler.model.inventory import Host

NOSPACE = "NOSPACE"


class Member(ApiObject):
    """A member of the member list; its name is empty until it starts for the first time."""

    id: int = Field(alias="ID")
    name: str = ""
    peer_urls: tuple[str, ...] = Field(default=(), alias="peerURLs")
    client_urls: tuple[str, ...] = Field(default=(), alias="clientURLs")
    learner: bool = Field(default=False, alias="isLearner")

    @property
    def hex(self) -> str:
        """The ID in hexadecimal, as in etcdctl's arguments."""
        return f"{self.id:x}"

    @property
    def called(self) -> str:
        """The member's name, or its peer URLs while it has none."""
        return self.name or f"the member at {', '.join(self.peer_urls)}"


class MemberList(ApiObject):
    """The output of ``member list`` and ``member add``; ``member`` is the one that was added."""

    member: Member | None = None
    members: tuple[Member, ...] = ()


class Header(ApiObject):
    """The header of a response: the member that sent it, and its revision."""

    cluster_id: int = 0
    member_id: int = 0
    revision: int = 0
    raft_term: int = 0


class MemberStatus(ApiObject):
    """The status of one member; sizes in bytes. ``errors`` includes its alarms; ``quota`` is 0 before etcd 3.6."""

    header: Header = Header()
    version: str = ""
    db_size: int = Field(default=0, alias="dbSize")
    db_size_in_use: int = Field(default=0, alias="dbSizeInUse")
    leader: int = 0
    raft_index: int = Field(default=0, alias="raftIndex")
    applied: int = Field(default=0, alias="raftAppliedIndex")
    learner: bool = Field(default=False, alias="isLearner")
    errors: tuple[str, ...] = ()
    quota: int = Field(default=0, alias="dbSizeQuota")


class EndpointStatus(ApiObject):
    """One line of ``endpoint status``."""

    endpoint: str = Field(alias="Endpoint")
    status: MemberStatus = Field(alias="Status")


class EndpointHealth(ApiObject):
    """One line of ``endpoint health``."""

    endpoint: str
    health: bool
    error: str = ""

    @property
    def reads(self) -> bool:
        """Whether a linearizable read succeeded. After it, etcdctl 3.5 and later fail for an alarm of any member."""
        return self.health or self.error.startswith("Active Alarm(s):")


class HashKv(ApiObject):
    """The digest of a member's data at one revision."""

    header: Header = Header()
    hash: int = 0
    compact_revision: int = 0


class EndpointHash(ApiObject):
    """One line of ``endpoint hashkv``."""

    endpoint: str = Field(alias="Endpoint")
    hashed: HashKv = Field(alias="HashKV")


class Alarm(ApiObject):
    """An alarm a member has raised: 1 is NOSPACE, 2 is CORRUPT."""

    member: int = Field(default=0, alias="memberID")
    alarm: int = 0

    @property
    def called(self) -> str:
        """The alarm's name."""
        return {1: NOSPACE, 2: "CORRUPT"}.get(self.alarm, str(self.alarm))


class Alarms(ApiObject):
    """The output of ``alarm list``."""

    alarms: tuple[Alarm, ...] = ()


class SnapshotStatus(ApiObject):
    """The digest, revision and number of keys of a snapshot file; ``sha256`` is that of its copy on this machine."""

    hash: int
    revision: int
    total_key: int | None = Field(default=None, alias="totalKey")
    sha256: str = ""


class EtcdState(ApiObject):
    """A snapshot of an etcd cluster: its members, their status, and the IDs of those that answer linearizable reads."""

    members: tuple[Member, ...]
    status: dict[int, MemberStatus] = Field(default={})
    healthy: frozenset[int] = frozenset()
    why: dict[int, str] = Field(default={})
    alarms: tuple[Alarm, ...] = ()
    # The inventory's, in bytes, for members that report none; 0 is etcd's default.
    quota: int = 0

    @property
    def voting_members(self) -> tuple[Member, ...]:
        """The voting members, which count for quorum."""
        return tuple(m for m in self.members if not m.learner)

    @property
    def learners(self) -> tuple[Member, ...]:
        """The learners, which do not count for quorum."""
        return tuple(m for m in self.members if m.learner)

    @property
    def leader(self) -> Member | None:
        """The leader that all voting members with a status report, None if there is none or they disagree."""
        named = {self.status[m.id].leader for m in self.voting_members if m.id in self.status}
        return next((m for m in self.members if named == {m.id}), None)

    @property
    def is_full(self) -> bool:
        """Whether a member has raised the alarm NOSPACE, so that etcd takes no writes."""
        return any(alarm.called == NOSPACE for alarm in self.alarms)

    def at(self, peer_url: str) -> Member | None:
        """Return the member with exactly this peer URL."""
        return next((m for m in self.members if peer_url in m.peer_urls), None)


class Database(Value):
    """The database of one member; ``skipped`` is why it is not defragmented. The sizes are 0 if they are unknown."""

    member: str
    leader: bool = False
    version: str = ""
    size_bytes: int = 0
    unused_bytes: int = 0
    quota_bytes: int = 0
    skipped: str = ""

    @property
    def used_bytes(self) -> int:
        """The size that the database has after it is defragmented."""
        return self.size_bytes - self.unused_bytes

    @property
    def unused(self) -> float:
        """The part of the database that is unused, from 0 to 1."""
        return self.unused_bytes / self.size_bytes if self.size_bytes else 0.0

    @property
    def description(self) -> str:
        """The member's line in a plan."""
        quota = f" of {self.quota_bytes >> 20} MiB" if self.quota_bytes > 0 else ""
        sizes = f"{self.size_bytes >> 20} MiB{quota}, {self.unused:.0%} unused" if self.size_bytes else ""
        parts = filter(None, (sizes, self.skipped and f"skipped: {self.skipped}"))
        return f"{self.member}{' (leader)' * self.leader}: {'; '.join(parts)}"


class KeyValue(ApiObject):
    """A key and its value, base64 in etcdctl's JSON."""

    key: Base64Bytes
    value: Base64Bytes = b""
    mod_revision: int = 0


class Range(ApiObject):
    """The output of ``get --prefix``."""

    pairs: tuple[KeyValue, ...] = Field(default=(), alias="kvs")


def peer_url(host: Host) -> str:
    """Return the peer URL of the member on ``host``."""
    return f"https://{join_host_port(host.address, 2380)}"


def client_url(host: Host) -> str:
    """Return the client URL of the member on ``host``."""
    return f"https://{join_host_port(host.address, 2379)}"
