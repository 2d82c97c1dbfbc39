"""``scaler init``."""

from __future__ import annotations

from typing import TYPE_CHECKING

import typer

from scaler.cli.options import Cluster, Format, PlanOnly, Verbose, Yes
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import present, show_plan, warn_of_unfinished

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.run import Outcome
    from scaler.model import inventory

_EPILOG = """Example: scaler init --cluster prod"""


def init(
    cluster: Cluster, plan: PlanOnly = False, yes: Yes = False, verbose: Verbose = False, output: Format = Output.text
) -> None:
    """Create a cluster's first master from an inventory.

    Its etcd and load balancers are created too. What exists already is kept, so run the command again after a failure.
    """
    with reporting("init", output, plan=plan, yes=yes, verbose=verbose) as report:
        from scaler.app import init as use_case
        from scaler.app.session import opened, read_cluster
        from scaler.cli.output import outcome as ending
        from scaler.cli.output.progress import Progress
        from scaler.engine.lock import locked

        known = read_cluster(cluster)
        with locked(known.name, "init"), opened(known) as session:
            session.needs_known_hosts()
            warn_of_unfinished(report, known.name)
            wanted = use_case.prepare(session, progress=report.say)
            present(report, wanted, lambda: show_plan(report, wanted, session), ask=not plan)
            run = None
            if not plan:
                if not yes:
                    # No Lease shows whether someone else built a cluster before the user confirmed the plan.
                    use_case.must_be_new(session, wanted, progress=report.say)
                run = session.run(wanted, [Progress(report)])
            error = ending.error(run, {})
            steps = _next_steps(known) if run and not error else []
            data = {**ending.data(wanted, run, {}), "kubeconfig": str(known.settings.admin_kubeconfig), "next": steps}
            report.result(data, lambda: _show(run, known.settings.admin_kubeconfig, steps), error)


def _next_steps(known: inventory.Cluster) -> list[str]:
    workers = " ".join(host.name for host in known.workers) or "HOST"
    return ["scaler status", f"scaler add-node {workers}"]


def _show(run: Outcome | None, kubeconfig: Path, steps: list[str]) -> None:
    from scaler.cli.output import outcome
    from scaler.cli.output.console import out, paragraph

    outcome.show(run)
    if steps:
        typer.echo(f"kubeconfig: {kubeconfig}")
        paragraph(out(), "next:  " + "\n       ".join(steps))


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("init", epilog=_EPILOG)(init)
