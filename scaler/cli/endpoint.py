"""``scaler set-endpoint``."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Annotated

import typer

from scaler.cli import names
from scaler.cli.options import InventoryChangeFlags
from scaler.cli.run_change import changing

if TYPE_CHECKING:
    from scaler.app.session import Session

_EXAMPLES = """Examples:

scaler set-endpoint --vip 192.0.2.10 --cluster prod --plan

scaler set-endpoint --vip 192.0.2.10 --loadbalancers lb1,lb2 --cluster prod

scaler set-endpoint --address api.example.com:6443 --cluster prod"""


def set_endpoint(
    *,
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
    flags: InventoryChangeFlags,
) -> None:
    """Move the cluster to a VIP or a load balancer.

    Add the new name to the API servers' certificates, set up the load balancers, and move one node, then the others in
    batches. The old endpoint keeps working, workloads keep running, and tokens stay valid.

    Exit code 0: all hosts use the new endpoint. 2: a host or an object was left out; the same command moves it later.
    """
    with changing("set-endpoint", replace(flags, prepare=prepare)) as command:
        from scaler.cli.output import outcome
        from scaler.maintenance.endpoint import planning, target

        options = target.parse(vip, loadbalancers or (), address)

        def act(session: Session) -> None:
            wanted = planning.prepare(
                session, options, allow_runtime_restart=allow_runtime_restart, progress=command.report.say
            )
            run = command.change.perform(session, wanted)

            def show() -> None:
                outcome.show(run, verbose=flags.verbose)
                if wanted.empty and not wanted.findings:
                    typer.echo(f"{session.cluster.settings.api_endpoint} is the endpoint already: nothing to do")

            command.report.result(outcome.data(wanted, run, {}), show, outcome.error(run, {}))

        command.change.on_hosts(flags.cluster, "set-endpoint", act)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("set-endpoint", epilog=_EXAMPLES, no_args_is_help=True)(set_endpoint)
