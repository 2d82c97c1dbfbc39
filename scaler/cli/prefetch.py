"""``scaler prefetch``."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.options import Cluster, Format, PlanOnly, Yes
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import attempts, on_hosts, perform, read
from scaler.errors import PartialError

_EPILOG = """Examples:

scaler prefetch --cluster prod

scaler prefetch --pool web --cluster prod --plan

scaler prefetch n2 n3 --cluster prod --yes"""


def prefetch(
    cluster: Cluster,
    hosts: Annotated[
        list[str],
        typer.Argument(
            metavar="HOST...",
            help="Names in the inventory; all hosts on standby by default.",
            autocompletion=names.hosts,
        ),
    ] = [],  # noqa: B006 - never changed
    pool: Annotated[str, typer.Option(help="Only hosts of this pool.", autocompletion=names.pools)] = "",
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Copy binaries and images to hosts on standby.

    They join within seconds later.

    Exit code 0: all hosts have them. 2: some do. 4: no host could be reached.
    """
    with reporting("prefetch", output) as report:
        from scaler.app.workers import prefetch as use_case
        from scaler.cli.output import outcome as ending

        for attempt in attempts(report):
            with attempt:
                known = read(report, cluster)
                chosen = use_case.choose(known, hosts, pool or None)
                with on_hosts(report, known, " ".join(["prefetch", *hosts])) as session:
                    ready = use_case.prepare(session, chosen, progress=report.say)
                    run = perform(report, session, ready.plan, plan=plan, yes=yes)
                    error = None if plan else ending.error(run, ready.refused)
                    if error is not None and ready.plan.present:
                        # Some hosts have everything already.
                        error = PartialError(error.message, hint=error.hint)
                    report.result(ending.data(ready.plan, run, ready.refused), partial(ending.show, run), error)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("prefetch", epilog=_EPILOG)(prefetch)
