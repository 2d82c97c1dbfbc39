"""``scaler restore``."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.options import InventoryChangeFlags
from scaler.cli.run_change import changing
lazy from scaler.maintenance.restore import planning
lazy from scaler.maintenance.restore.planning import RestoreRequest

_EXAMPLES = """Examples:

scaler restore --dead-hosts m2,m3 --cluster prod --plan

scaler restore --snapshot snapshot.db --dead-hosts m1,m2,m3 --standby m4 --cluster prod"""


def restore(
    *,
    snapshot: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Go back to this snapshot, whatever data the members have.")
    ] = None,
    dead: Annotated[
        list[str],
        typer.Option(
            "--dead-hosts",
            metavar="HOST,...",
            help="Masters and etcd members that are permanently lost.",
            autocompletion=names.hosts,
        ),
    ] = [],  # noqa: B006 - never changed
    standby: Annotated[
        list[str],
        typer.Option(
            metavar="HOST,...",
            help="If all masters or members are lost: the new host. Default: the first that passes preflight.",
            autocompletion=names.standby,
        ),
    ] = [],  # noqa: B006 - never changed
    flags: InventoryChangeFlags,
) -> None:
    """Restore a control plane that has lost quorum or its data.

    scaler starts the etcd members that have their data. If they are too few, it continues from the newest one. Data
    that a quorum serves is replaced only with --snapshot.

    Only SSH is needed. The data is tested before anything stops, old data is kept, and lost hosts are fenced and
    removed. After a failure or an interruption, run the same command again.

    Exit code 0: the API is back, and pods run. 2: a part is not repaired or not verified. 3: a host is unknown, or the
    snapshot is missing or of another cluster. 4: a host neither answers nor is named with --dead-hosts, or cannot take
    the data. 5: etcd has quorum, and no snapshot is named. 8: the snapshot is damaged. 9: a step failed.
    """
    with changing("restore", flags) as command:
        request = RestoreRequest(snapshot, list(filter(None, dead)), list(filter(None, standby)))
        for attempt in command.attempts():
            with attempt, command.locked("restore") as session:
                plan = planning.prepare(session, request, progress=command.report.say)
                command.carry_out(session, plan)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("restore", epilog=_EXAMPLES)(restore)
