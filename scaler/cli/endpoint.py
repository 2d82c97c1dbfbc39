"""``scaler set-endpoint``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Annotated

import typer

from scaler.cli.endpoint_flags import EndpointFlags
from scaler.cli.options import InventoryChangeFlags
from scaler.cli.run_change import changing
lazy from scaler.cli.output import outcome
lazy from scaler.engine.run import Outcome
lazy from scaler.maintenance.endpoint import planning
lazy from scaler.model.inventory import Cluster
lazy from scaler.model.plans.plan import Plan

_EXAMPLES = """Examples:

scaler set-endpoint --vip 192.0.2.10 --cluster prod --plan

scaler set-endpoint --vip 192.0.2.10 --loadbalancers lb1,lb2 --cluster prod

scaler set-endpoint --address api.example.com:6443 --cluster prod"""


def set_endpoint(
    *,
    endpoint_flags: EndpointFlags,
    prepare: Annotated[bool, typer.Option("--prepare", help="Install missing packages on the load balancers.")] = False,
    flags: InventoryChangeFlags,
) -> None:
    """Move the cluster to a VIP or a load balancer.

    scaler adds the new name to the API servers' certificates, sets up the load balancers, and moves one node, then the
    others in batches. The old endpoint keeps working, workloads keep running, and tokens stay valid. An API server that
    does not reload its certificate is restarted; if it is the only one, the API is down meanwhile.

    Details:
    New load balancers listen on port 6443. On masters they use 8443, or 16443 if local_api_port is 8443. Those of the
    former endpoint keep running until you remove them with remove-loadbalancer.

    Details:
    scaler needs the CA's key, in pki_dir or on a master, unless the certificates have the new name already. It does not
    change a component's --master flag. Finish or roll back a move before you change masters or load balancers.

    Exit code 0: all hosts use the new endpoint. 2: a host or an object was left out; the same command moves it later.
    4: the VIP is in use, or a host failed preflight. 5: the change is unsafe. 9: a step failed.
    """
    with changing("set-endpoint", replace(flags, prepare=prepare)) as command:
        options = endpoint_flags.to_options()
        for attempt in command.attempts():
            with attempt, command.locked("set-endpoint") as session:
                plan = planning.prepare(session, options, progress=command.report.say)
                run = command.perform(session, plan)
                show = partial(_show, session.cluster, plan, run, verbose=flags.verbose)
                command.report.result(outcome.data(plan, run, {}), show, outcome.error(run, {}))


def _show(cluster: Cluster, plan: Plan, run: Outcome | None, *, verbose: bool) -> None:
    outcome.show(run, verbose=verbose)
    if plan.empty and not plan.findings:
        typer.echo(f"{cluster.settings.api_endpoint} is the endpoint already: nothing to do")


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("set-endpoint", epilog=_EXAMPLES, no_args_is_help=True)(set_endpoint)
