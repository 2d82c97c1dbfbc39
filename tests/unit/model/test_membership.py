from __future__ import annotations

import pytest

from scaler.model.etcd_versions import known_issues, parse, refusal
from scaler.model.membership import MembershipRow, MembershipTable

VOTERS = MembershipRow(title="etcd's voters", hosts=("e1", "e2"), of_etcd=True)
MASTERS = MembershipRow(title="masters", hosts=("m1", "m2"))


def table(*rows: MembershipRow, learners: int = 0) -> MembershipTable:
    return MembershipTable(rows=(VOTERS, MASTERS, *rows), learners=learners)


def test_etcd_members_and_masters_are_each_compared_with_their_own_kind() -> None:
    same = (
        MembershipRow(title="list", hosts=("e2", "e1"), of_etcd=True),
        MembershipRow(title="backends", hosts=("m2", "m1")),
    )
    assert table(*same).differences() == []


def test_missing_and_surplus_hosts_are_two_sentences() -> None:
    differences = table(MembershipRow(title="backends of lb1", hosts=("m2", "m3", "m4"))).differences()
    assert differences == [
        "m1: in masters, but not in backends of lb1",
        "m3, m4: in backends of lb1, but not in masters",
    ]


def test_a_learner_is_a_difference_of_its_own() -> None:
    assert table(learners=1).differences() == ["etcd has 1 learner"]


def test_every_host_of_any_set_is_named_once_in_the_order_of_its_first_naming() -> None:
    assert table(MembershipRow(title="backends", hosts=("m3", "m1"))).hosts == ("e1", "e2", "m1", "m2", "m3")


def test_a_table_without_rows_has_no_differences() -> None:
    assert MembershipTable(rows=()).differences() == []


@pytest.mark.parametrize(("version", "fit"), [("3.3.27", False), ("2.3.8", False), ("3.4.0", True), ("3.10.2", True)])
def test_members_are_added_only_with_learners(version: str, fit: bool) -> None:  # noqa: FBT001
    assert (refusal(version) == "") is fit


@pytest.mark.parametrize("version", ["3.5.1", "3.5.9", "3.5.19"])
def test_a_version_that_loses_promotions_is_reported_with_the_upgrade_path(version: str) -> None:
    (trap,) = known_issues(version)
    assert "voting members come back as learners; upgrade to 3.5.26 or newer before 3.6" in trap


@pytest.mark.parametrize("version", ["3.5.20", "3.5.23", "3.6.0", "3.6.3"])
def test_a_version_that_may_carry_an_unpersisted_promotion_is_reported(version: str) -> None:
    assert "newer patches fix it" in known_issues(version)[0]


@pytest.mark.parametrize("version", ["3.4.23", "3.5.0", "3.5.24", "3.5.26", "3.6.4", "3.7.0"])
def test_other_versions_have_no_trap(version: str) -> None:
    assert known_issues(version) == ()


def test_versions_are_compared_as_numbers() -> None:
    assert parse("3.10.1") > parse("3.9.20")
