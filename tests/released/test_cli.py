"""Every command and option of each release is still there."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.released.shape import RELEASES
from tests.unit.cli.command_tree import ROOT

# The changelog has the upgrade step for each.
REMOVED = {"--delete-emptydir-data", "--respect-annotations"}
COMMANDS = [
    pytest.param(name, options, id=f"{path.parent.name} {name}")
    for path in sorted(RELEASES.glob("*/cli.json"))
    for name, options in json.loads(path.read_text()).items()
]


@pytest.mark.parametrize(("name", "options"), COMMANDS)
def test_a_command_has_all_its_options(name: str, options: list[str]) -> None:
    command: Any = ROOT
    for word in name.split():
        command = command.commands[word]
    offered = {option for each in command.params for option in (*each.opts, *each.secondary_opts)}
    assert set(options) - REMOVED <= offered
