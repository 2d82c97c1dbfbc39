"""etcd's leader leaves while a writer writes; test_masters_leave looks at all that a leaving master does."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING

import pytest

from tests.lab.masters import Masters, equal, lead, voters
from tests.lab.writing import writing

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.alone]


@pytest.mark.parametrize("count", [pytest.param(3, marks=pytest.mark.long), 2])
def test_it_leaves_and_every_write_is_answered_within_a_second(fronted: Cluster, count: int) -> None:
    Masters(fronted).at(count)
    leader = f"m{count}"
    lead(fronted, leader)
    with writing(fronted.where, f"leaves-{secrets.token_hex(3)}") as written:
        code, envelope = fronted.change("remove-master", leader, "--allow-even")
    assert (code, envelope["data"]["removed"]) == (0, [leader]), envelope
    assert written.clean, written.figures
    rest = {f"m{number}" for number in range(1, count)}
    assert voters(fronted) == rest
    assert equal(envelope), envelope["data"]["measures"]["sets"]
    assert set(fronted.nodes()) == rest
    assert fronted.processes(leader) == {}
