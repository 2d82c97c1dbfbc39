"""A command that the inventory rules out is refused with its reason."""

from __future__ import annotations

import pytest

from scaler.errors import PreflightError
from scaler.session.refused_commands import must_be_possible
from tests.unit.examples import cluster, settings


def test_only_the_commands_in_the_inventory_are_refused() -> None:
    known = cluster(settings=settings(refused_commands={"add-node": "no bootstrap tokens"}))
    must_be_possible(known, "remove-node")
    with pytest.raises(PreflightError, match=r"add-node .*: no bootstrap tokens"):
        must_be_possible(known, "add-node")
