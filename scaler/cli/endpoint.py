"""``scaler set-endpoint``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from scaler.cli import names
from scaler.cli.options import Cluster, Commit, Expect, Format, PlanOnly, Verbose, Yes
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import change_of

if TYPE_CHECKING:
    from scaler.app.session import Session

_EXAMPLES = """Examples:

scaler set-endpoint --vip 192.0.2.10 --cluster prod --plan

scaler set-endpoint --vip 192.0.2.10 --loadbalancers lb1,lb2 --cluster prod

scaler set-endpoint --address api.example.com:6443 --cluster prod"""


def set_endpoint(
    cluster: Cluster,
    vip: Annotated[
        str,
        typer.Option(metavar="ADDRESS", help="A free address for Keepalived, on the masters or on --loadbalancers."),
    ] = "",
    loadbalancers: Annotated[
        list[str] | None,
        typer.Option(
            metavar="HOSTS",
            help="The hosts for load balancers, separated by commas; several need --vip.",
            autocompletion=names.hosts,
        ),
    ] = None,
    address: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="A load balancer of your site that forwards TCP to the masters.")
    ] = "",
    prepare: Annotated[bool, typer.Option("--prepare", help="Install missing packages on the load balancers.")] = False,
    allow_runtime_restart: Annotated[
        bool,
        typer.Option("--allow-runtime-restart", help="Continue if a container runtime restarts too; pods can stop."),
    ] = False,
    plan: PlanOnly = False,
    expect: Expect = None,
    yes: Yes = False,
    commit: Commit = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Move the cluster to a VIP or a load balancer.

    Add the new name to the API servers' certificates, set up the load balancers, and move one node, then the others in
    batches. The old endpoint keeps working, workloads keep running, and tokens stay valid.

    A host that is off is named, and blocks nothing. Run the same command again to move it.
    """
    with reporting("set-endpoint", output, plan=plan, expect=expect, yes=yes, verbose=verbose, commit=commit) as report:
        from scaler.cli.output import outcome
        from scaler.maintenance.endpoint import planning as move
        from scaler.maintenance.endpoint import target

        options, report.prepare = target.parse(vip, loadbalancers or (), address), prepare

        def act(session: Session) -> None:
            wanted = move.prepare(session, options, allow_runtime_restart=allow_runtime_restart, progress=report.say)
            run = change_of(report).perform(session, wanted)

            def show() -> None:
                outcome.show(run, verbose=verbose)
                if wanted.empty:
                    typer.echo(f"{session.cluster.settings.api_endpoint} is the endpoint already: nothing to do")

            report.result(outcome.data(wanted, run, {}), show, outcome.error(run, {}))

        change_of(report).on_hosts(cluster, "set-endpoint", act)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("set-endpoint", epilog=_EXAMPLES, no_args_is_help=True)(set_endpoint)
