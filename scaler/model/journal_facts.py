"""The facts that steps write to a run's journal, for the operator and for later runs.

A journal does not name the type of a fact: its keys decide. So no two types have the same keys.
A field whose default is None is optional, and is written only if it has a value.
"""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Annotated, Any

from pydantic import Field, field_serializer

from scaler.model.base import AliasedValue, Value
from scaler.model.names import NodeName
from scaler.model.pools import Operation

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

HexMemberId = Annotated[str, Field(pattern=r"^[0-9a-f]{1,16}$")]
TokenId = Annotated[str, Field(pattern=r"^[a-z0-9]{6}$")]


class Fact(AliasedValue):
    """The data of an event of the kind ``step-fact``."""

    def to_json(self) -> dict[str, Any]:
        """Return the fact as a journal has it."""
        absent = set()
        for name, field in type(self).model_fields.items():
            if field.default is None and getattr(self, name) is None:
                absent.add(name)
        return self.model_dump(mode="json", exclude=absent)


class Intent(Fact):
    """An action is about to start, and may have happened if the run ends here. The text is only for people."""

    intent: str


# Members of etcd


class AddLearnerIntent(Intent):
    """A learner is about to be added; it has no ID yet."""

    intent: str = "member add --learner"
    peer_url: str


class MemberAdded(Fact):
    """A member that scaler added has this ID."""

    member: HexMemberId
    peer_url: str | None = None


class PromoteIntent(Intent):
    """A learner that scaler added is about to be promoted."""

    intent: str = "member promote"
    member: HexMemberId


class RemoveLearnerIntent(Intent):
    """A rollback is about to remove a learner."""

    intent: str = "member remove"
    removed: HexMemberId


class RemoveMemberIntent(Intent):
    """The member of a leaving host is about to be removed."""

    intent: str = "member remove"
    id: HexMemberId
    peer_url: str


class MoveLeaderIntent(Intent):
    """The leadership is about to be moved."""

    intent: str = "move leader"
    leader: HexMemberId = Field(serialization_alias="from", validation_alias="from")
    to: HexMemberId


class LeaderChanged(Fact):
    """etcd has elected a leader during the run."""

    leader: HexMemberId
    term: int


class QuorumChanged(Fact):
    """The host ``voter`` has become a voting member, or the member of the host ``removed`` has left."""

    voter: str | None = None
    removed: str | None = None
    voters: int
    quorum: int


# The data and the clients of etcd


class SnapshotTaken(Fact):
    """A snapshot was saved at this path."""

    snapshot: str
    revision: int
    hash: int


class CompactIntent(Intent):
    """The history before this revision is about to be deleted."""

    intent: str = "compact"
    revision: int


class DataVerified(Fact):
    """etcd has started on a copy of the data to restore, at this revision."""

    revision: int


class DeleteMasterLeaseIntent(Intent):
    """The lease of a stopped API server is about to be deleted from etcd."""

    intent: str = "delete masterlease"
    key: str


class EtcdEndpointsChanged(Fact):
    """A client of etcd gets a new list of endpoints."""

    etcd_endpoints: list[str]
    etcd_endpoints_before: list[str]


# Hosts


class BootstrapTokens(Fact):
    """The IDs of the bootstrap tokens that the run creates, by host; never their secrets."""

    tokens: dict[str, TokenId]


class PowerOnIntent(Intent):
    """A host that is off is about to be switched on."""

    intent: str = "power on"
    powered_on: str


class RebootIntent(Intent):
    """A host is about to leave the boot with this ID."""

    intent: str = "reboot"
    host: str
    boot_id: str


class RestartIntent(Intent):
    """The API server of a host is about to restart."""

    intent: str = "restart"
    host: str


class HostsMoved(Fact):
    """These hosts may use the new API endpoint from now on."""

    moved_hosts: list[str]


class HookRan(Fact):
    """A hook has run for a host; ``status`` is its exit code, if it has one."""

    hook: str
    action: str
    host: str
    status: int | None


# Node pools


class OperationStarted(Fact):
    """A cloud has accepted a request; a resumed run polls the operation."""

    operation: Operation

    @field_serializer("operation")
    def _without_defaults(self, operation: Operation) -> dict[str, Any]:
        return operation.model_dump(mode="json", exclude_defaults=True)


class NodesReported(Fact):
    """The UIDs of the Nodes that a resumed run must not report as added, by name."""

    there: dict[str, str]


class RebalancingChanged(Fact):
    """The groups in which the run has suspended zone rebalancing, and those in which it has resumed it."""

    suspended_rebalancing: list[str]
    resumed_rebalancing: list[str]

    def apply_to(self, suspended_before: set[str]) -> set[str]:
        """Return all groups in which rebalancing is suspended after this fact."""
        still_suspended = suspended_before - set(self.resumed_rebalancing)
        return still_suspended | set(self.suspended_rebalancing)


class DrainedNode(Value):
    """A Node as it was before its drain."""

    name: NodeName
    uid: str = ""
    pool: str | None = None
    address: str = ""
    labels: dict[str, str] = Field(default={})

    @property
    def for_hooks(self) -> dict[str, object]:
        """The ``host`` of a hook's input."""
        zone = self.labels.get("topology.kubernetes.io/zone")
        return {**self.model_dump(exclude={"uid"}), "failure_domain": zone, "group": "workers", "dead": False}


class DrainBegun(Fact):
    """The drain of a cloud's node has begun, so the node is owed the hooks that end a drain."""

    drain_begun: DrainedNode


class DrainEnded(Fact):
    """The last hooks of this node's drain have run."""

    drain_ended: str


def facts_of_type[F: Fact](fact_type: type[F], facts: Iterable[Fact]) -> list[F]:
    """Return the ``facts`` of one type, in their order."""
    return [fact for fact in facts if isinstance(fact, fact_type)]


def parse_fact(data: Mapping[str, Any]) -> Fact | None:
    """Return the fact that a journal has as ``data``; None if no type has its keys.

    Raises ValidationError if a value is malformed.
    """
    fact_type = _type_with_keys(frozenset(data))
    return fact_type.model_validate(data) if fact_type else None


def fact_types(base: type[Fact] = Fact) -> Iterator[type[Fact]]:
    """Yield all types of facts."""
    for fact_type in base.__subclasses__():
        yield fact_type
        yield from fact_types(fact_type)


@cache
def _type_with_keys(keys: frozenset[str]) -> type[Fact] | None:
    """Return the type that is written with ``keys``."""
    for fact_type in fact_types():
        is_optional_by_key = {}
        for name, field in fact_type.model_fields.items():
            is_optional_by_key[field.serialization_alias or name] = field.default is None
        required_keys = {key for key, is_optional in is_optional_by_key.items() if not is_optional}
        if required_keys <= keys <= is_optional_by_key.keys():
            return fact_type
    return None
