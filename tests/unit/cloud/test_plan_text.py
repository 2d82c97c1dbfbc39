"""The title of a pool's plan, and what the lines of its steps name."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.unit.cloud.replace.pools import AUTOSCALED, with_pods

if TYPE_CHECKING:
    from tests.fakes.managed import Managed

LOWER_LIMITS = ("scale", "--pool", "web", "--min", "1", "--max", "1")


@pytest.mark.parametrize("argv", [LOWER_LIMITS, ("remove-node", "web-1", "--autoscaler", "pin")])
def test_a_removal_has_the_title_of_its_command(managed: Managed, argv: tuple[str, ...]) -> None:
    with_pods(managed, **AUTOSCALED)
    assert f"Plan: {argv[0]} on cluster prod" in managed.text(*argv, "--plan")
    assert managed.scaler(*argv, "--plan")["data"]["plan"]["change"] == "remove-node"


def test_the_steps_for_the_limits_name_no_nodes(managed: Managed, capsys: pytest.CaptureFixture[str]) -> None:
    with_pods(managed, **AUTOSCALED)
    steps = managed.text(*LOWER_LIMITS, "--verbose", "--yes")
    progress = capsys.readouterr().err
    for title in ("Prepare autoscaling limits", "Set autoscaling limits"):
        assert f"{title}\n" in steps
        assert f"✓ {title} (" in progress


def test_the_growth_of_a_replacement_does_not_name_the_old_nodes(managed: Managed) -> None:
    steps = with_pods(managed).text("pool", "replace", "web", "new", "--plan", "--verbose")
    assert steps.count("Add nodes\n") == 3
