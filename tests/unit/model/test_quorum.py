from __future__ import annotations

import itertools

import pytest

from scaler.model.quorum import MemberChange, MemberHealth, order_removals, quorum, refusal, tolerance, why_even
from tests.messages import naming


def states(largest: int) -> list[tuple[MemberHealth, ...]]:
    """Return every cluster of up to ``largest`` voters, each healthy or not, with no learner, ours or a foreign one."""
    found = []
    for size in range(1, largest + 1):
        for healths in itertools.product((True, False), repeat=size):
            voters = tuple(MemberHealth(f"m{n}", healthy=health) for n, health in enumerate(healths))
            learners = [
                (),
                (MemberHealth("l", voter=False, ours=True),),
                (MemberHealth("x", voter=False, healthy=False),),
            ]
            found += [(*voters, *learner) for learner in learners]
    return found


def requests(members: tuple[MemberHealth, ...]) -> list[MemberChange]:
    names = [m.name for m in members]
    return [
        MemberChange("add", "new"),
        *(MemberChange("remove", name) for name in names),
        *(MemberChange("replace", name) for name in names),
    ]


CASES = [(members, request) for members in states(7) for request in requests(members)]


def healthy(members: list[MemberHealth]) -> int:
    return sum(m.healthy for m in members)


def has_quorum(voters: list[MemberHealth]) -> bool:
    return bool(voters) and healthy(voters) >= quorum(len(voters))


def test_no_allowed_change_loses_quorum() -> None:
    for members, request in CASES:
        if refusal(members, request):
            continue
        voters = [m for m in members if m.voter]
        after = [m for m in voters if request.verb == "add" or m.name != request.name]
        assert has_quorum(voters), (members, request)
        assert has_quorum(after), (members, request)
        if request.verb != "remove":
            assert has_quorum([*after, MemberHealth("new")]), (members, request)


def test_an_add_is_allowed_only_with_healthy_members_and_no_foreign_learner() -> None:
    for members, request in CASES:
        if request.verb == "add":
            fit = all(m.healthy for m in members if m.voter) and all(m.voter or m.ours for m in members)
            assert (refusal(members, request) == "") is fit, members


def test_a_lost_member_may_be_removed_if_the_others_are_healthy_and_a_quorum() -> None:
    for members, request in CASES:
        voters = [m for m in members if m.voter]
        dead = [m.name for m in voters if not m.healthy]
        if dead == [request.name] and request.verb in {"remove", "replace"} and has_quorum(voters):
            foreign = any(not m.voter and not m.ours for m in members)
            assert (refusal(members, request) == "") is not foreign, (members, request)


def test_a_healthy_member_is_never_removed_before_a_lost_one() -> None:
    for members, request in CASES:
        others = [m for m in members if m.voter and m.name != request.name]
        well = any(m.name == request.name and m.healthy for m in members)
        if request.verb == "remove" and well and any(not m.healthy for m in others):
            assert refusal(members, request), (members, request)


def test_a_lost_member_may_be_removed_while_another_is_down_if_quorum_holds() -> None:
    for members, request in CASES:
        voters = [m for m in members if m.voter]
        after = [m for m in voters if m.name != request.name]
        sick = any(m.name == request.name and not m.healthy for m in voters)
        if request.verb == "remove" and sick and all(m.voter or m.ours for m in members):
            fit = has_quorum(voters) and has_quorum(after)
            assert (refusal(members, request) == "") is fit, (members, request)


def test_of_several_the_broken_one_leaves_first() -> None:
    five = [
        MemberHealth("a"),
        MemberHealth("b"),
        MemberHealth("c"),
        MemberHealth("d", healthy=False),
        MemberHealth("e", healthy=False),
    ]
    assert order_removals(five, ["a", "e", "d"]) == (("e", "d", "a"), "")


def test_several_do_not_leave_where_one_of_them_may_not() -> None:
    _, reason = order_removals(
        [MemberHealth("a"), MemberHealth("b"), MemberHealth("c", healthy=False)], ["a", "b", "c"]
    )
    assert reason == naming("b", "last")
    five = [
        MemberHealth("a"),
        MemberHealth("b"),
        MemberHealth("c"),
        MemberHealth("d"),
        MemberHealth("e", healthy=False),
    ]
    assert order_removals(five, ["a"])[1] == naming("e", "down", "first")


def test_the_last_voting_member_stays() -> None:
    assert refusal([MemberHealth("m1")], MemberChange("remove", "m1")) == naming("m1", "last")


def test_every_refusal_of_a_lost_quorum_has_its_arithmetic() -> None:
    reason = refusal([MemberHealth("a"), MemberHealth("b", healthy=False)], MemberChange("add", "c"))
    assert reason == naming("1 of 2", "quorum", 2, "no quorum")


def test_an_add_with_a_member_down_is_refused_with_the_arithmetic() -> None:
    reason = refusal([MemberHealth("a"), MemberHealth("b"), MemberHealth("c", healthy=False)], MemberChange("add", "d"))
    assert reason == naming("2 of 3", "quorum", 2, "c", 4, "quorum 3", 1)


@pytest.mark.parametrize(
    ("voters", "needed", "may_fail"), [(1, 1, 0), (2, 2, 0), (3, 2, 1), (4, 3, 1), (5, 3, 2), (6, 4, 2), (7, 4, 3)]
)
def test_quorum_and_tolerance(voters: int, needed: int, may_fail: int) -> None:
    assert (quorum(voters), tolerance(voters)) == (needed, may_fail)


def test_only_an_even_number_gets_a_warning_with_the_arithmetic() -> None:
    assert why_even(4) == naming(4, 3)
    assert why_even(3) == ""
