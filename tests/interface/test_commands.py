"""No command or option comes or goes unnoticed. After an intended change, run this with SCALER_UPDATE_GOLDEN=1."""

from __future__ import annotations

import os
from pathlib import Path

from tests.unit.cli.command_tree import COMMANDS

SNAPSHOT = Path(__file__).with_name("commands.txt")


def test_the_commands_and_their_options_are_those_of_the_snapshot() -> None:
    lines = []
    for path, command in sorted(COMMANDS.items()):
        names = [name for each in command.params for name in (*each.opts, *each.secondary_opts)]
        options = sorted(name for name in names if name.startswith("-"))
        lines.append(" ".join(["scaler", *path.split(), *options]))
    if os.environ.get("SCALER_UPDATE_GOLDEN"):
        SNAPSHOT.write_text("\n".join(lines) + "\n")
    assert lines == SNAPSHOT.read_text().splitlines()
