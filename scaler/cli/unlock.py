"""``scaler unlock``."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler.cli.options import Cluster, Format
from scaler.cli.output.report import Output, reporting

_EPILOG = """Examples:

scaler unlock --cluster prod

scaler unlock --i-checked --cluster prod"""


def unlock(
    cluster: Cluster,
    i_checked: Annotated[
        bool,
        typer.Option(
            "--i-checked", help="Confirm that no command changes the cluster any more, and release the lease."
        ),
    ] = False,
    output: Format = Output.text,
) -> None:
    """Show who holds a cluster's locks. With --i-checked, release the lease of a run that died.

    A lease that is still renewed is never released. An expired one is watched for its whole duration first.
    """
    with reporting("unlock", output) as report:
        from scaler.app.runs import unlock as use_case
        from scaler.app.session import any_opened, read_any
        from scaler.engine.journal import state_dir
        from scaler.engine.lock import locked

        known = read_any(cluster)
        with any_opened(known) as session:
            found = use_case.inspect(session)
            removed = bool(i_checked and found.lease)
            if i_checked and found.lease:
                with locked(known.name, "unlock"):
                    use_case.remove(session, found.lease, report.say)
            now = session.clock.now()
            lock = found.lock.sentence if found.lock else f"none in {state_dir() / known.name}"
            lease = found.lease.describe(now) if found.lease else "none"
            lines = [f"lock on this machine: {lock}", f"lease in the cluster: {lease}"]
            lines += ["the lease was released"] if removed else []
            data = {
                "lock": found.lock.model_dump(mode="json") if found.lock else None,
                "lease": found.lease.model_dump(mode="json", exclude={"version"}) if found.lease else None,
                "removed": removed,
            }
            report.result(data, lambda: typer.echo("\n".join(lines)))


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("unlock", epilog=_EPILOG)(unlock)
