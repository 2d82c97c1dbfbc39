"""``scaler defrag``."""

from __future__ import annotations

import typer

from scaler.cli.options import BasicChangeFlags
from scaler.cli.run_change import changing
lazy from scaler.maintenance.defrag import planning

_EXAMPLES = """Examples:

scaler defrag --cluster prod --plan

scaler defrag --cluster prod --yes"""


def defrag(flags: BasicChangeFlags) -> None:
    """Free space in etcd, also when it is full.

    scaler defragments one member at a time, the leader last. It takes the members with at least 100 MiB of which 45%
    are unused, and those near their quota. With the alarm NOSPACE, it compacts, defragments all members, and disarms
    the alarm.

    Exit code 0: etcd is defragmented, or no member needs it. 2: a member that may need it was skipped. 4: etcd's
    version is unsafe, or a disk is too small. 5: etcd has no quorum, would lose it, or has the alarm CORRUPT. 9: a step
    failed, or etcd is still full.
    """
    with changing("defrag", flags) as command:
        for attempt in command.attempts():
            with attempt, command.locked("defrag") as session:
                plan = planning.prepare(session, progress=command.report.say)
                command.carry_out(session, plan)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("defrag", epilog=_EXAMPLES)(defrag)
