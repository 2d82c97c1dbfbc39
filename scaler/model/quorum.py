"""Decide which changes of etcd members are safe for quorum, and explain a refusal with the numbers.

A change is allowed only if the healthy voting members are a quorum of the voting members at every moment of the change
and after it. New members are added as learners, which never count: etcd's own check does not cover the step from one
member to two.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection

# How many log entries a voting member may lag behind: one or two writes of every active client.
MAX_LAG = 1000


class MemberHealth(NamedTuple):
    """The state of a member at one moment; ``ours`` means that a run of scaler added it."""

    name: str
    voter: bool = True
    healthy: bool = True
    ours: bool = False


class MemberChange(NamedTuple):
    """A change of one member: ``name`` is the member to add, or the member to remove or replace."""

    verb: Literal["add", "remove", "replace"]
    name: str


def quorum(voters: int) -> int:
    """Return how many of ``voters`` must be healthy for a write."""
    return voters // 2 + 1


def tolerance(voters: int) -> int:
    """Return how many of ``voters`` may fail while writes still succeed."""
    return voters - quorum(voters)


def refusal(members: Collection[MemberHealth], request: MemberChange) -> str:
    """Return why ``request`` is unsafe among ``members``, with the arithmetic; empty where it is safe."""
    voters = [m for m in members if m.voter]
    healthy = [m for m in voters if m.healthy]
    if why := why_lost(members) or why_foreign(members):
        return why
    if request.verb == "add":
        return _refuse_add(voters, healthy)
    if request.name not in {m.name for m in voters}:
        return f"{request.name} is not a voting member"
    after = [m for m in voters if m.name != request.name]
    if request.verb == "replace":
        return _refuse_replacement(request.name, healthy, after)
    return _refuse_removal(request.name, healthy, after)


def why_lost(members: Collection[MemberHealth]) -> str:
    """Return a message, with the numbers, if quorum is lost; empty if the healthy voting members are a quorum."""
    voters = [m for m in members if m.voter]
    healthy = [m for m in voters if m.healthy]
    if voters and len(healthy) >= quorum(len(voters)):
        return ""
    return f"{_describe_health(healthy, voters)}: no quorum, nothing can be changed"


def why_foreign(members: Collection[MemberHealth]) -> str:
    """Return a message about learners that no run of scaler added; empty if there are none."""
    names = [m.name for m in members if not m.voter and not m.ours]
    if not names:
        return ""
    return f"etcd has a learner that scaler did not add: {', '.join(names)}; it allows only one at a time"


def order_removals(members: Collection[MemberHealth], names: Collection[str]) -> tuple[tuple[str, ...], str]:
    """Return ``names`` in order of removal, unhealthy members first, and the first refusal (empty if all are safe)."""
    left = list(members)
    broken = {m.name for m in members if not m.healthy}
    order = sorted(names, key=lambda name: name not in broken)
    for name in order:
        if why := refusal(left, MemberChange("remove", name)):
            return tuple(order), why
        left = [m for m in left if m.name != name]
    return tuple(order), ""


def why_even(final: int) -> str:
    """Return why ``final`` is a poor number of voting members; empty if it is odd."""
    return "" if final % 2 else f"{final} voting members tolerate no more failures than {final - 1}"


def even_option(final: int) -> str:
    """Return the end of a command line that leaves ``final`` voting members: the option that an even number needs."""
    return " --allow-even" if why_even(final) else ""


def _refuse_add(voters: list[MemberHealth], healthy: list[MemberHealth]) -> str:
    if len(healthy) == len(voters):
        return ""
    down = ", ".join(m.name for m in voters if not m.healthy)
    new = len(voters) + 1
    return (
        f"{_describe_health(healthy, voters)} ({down} is not): with one more it would be {new} voting members, "
        f"quorum {quorum(new)}, and {new - len(healthy) - 1} already down"
    )


def _refuse_removal(name: str, healthy: list[MemberHealth], after: list[MemberHealth]) -> str:
    if not after:
        return f"{name} is the last voting member"
    remaining = [m for m in after if m.healthy]
    if len(remaining) < quorum(len(after)):
        return f"without {name}, {_describe_health(remaining, after)}: no quorum"
    broken = [m.name for m in after if not m.healthy]
    if broken and any(m.name == name for m in healthy):
        return f"{', '.join(broken)} is down: remove it first"
    return ""


def _refuse_replacement(name: str, healthy: list[MemberHealth], after: list[MemberHealth]) -> str:
    if any(m.name == name for m in healthy):
        return f"{name} is healthy; a replacement is for a member that is permanently lost"
    return _refuse_removal(name, healthy, after)


def _describe_health(healthy: list[MemberHealth], voters: list[MemberHealth]) -> str:
    return f"{len(healthy)} of {len(voters)} voting members are healthy, quorum is {quorum(len(voters))}"
