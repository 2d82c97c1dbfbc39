"""etcd's leader leaves while a writer writes; test_masters_leave looks at all that a leaving master does."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING

import pytest

from tests.lab.judge import assert_cluster_works
from tests.lab.masters import Masters, equal, lead, voters
from tests.lab.writing import writing

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.alone]


def test_it_leaves_and_every_write_is_answered_within_a_second(fronted: Cluster) -> None:
    Masters(fronted).at(2)
    lead(fronted, "m2")
    with writing(fronted.where, f"leaves-{secrets.token_hex(3)}") as written:
        code, envelope = fronted.change("remove-master", "m2", "--allow-even")
    assert (code, envelope["data"]["removed"]) == (0, ["m2"]), envelope
    assert written.clean, written.figures
    assert voters(fronted) == {"m1"}
    assert equal(envelope), envelope["data"]["measures"]["sets"]
    assert set(fronted.nodes()) == {"m1"}
    assert fronted.processes("m2") == {}
    assert_cluster_works(fronted)
