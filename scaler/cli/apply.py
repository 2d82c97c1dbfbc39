"""``scaler apply``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from scaler.cli.options import AllowEven, BasicDrainFlags, ChangeFlags
from scaler.cli.run_change import ChangeCommand, changing
from scaler.errors import InputError

if TYPE_CHECKING:
    from scaler.app.session import Session
    from scaler.maintenance.apply.planning import ApplyOptions

_EXAMPLES = """Examples:

scaler apply --cluster prod --plan

scaler apply --cluster prod --prune --max-unavailable 3

scaler apply --cluster prod --check"""


def apply(
    *,
    prune: Annotated[
        bool, typer.Option("--prune", help="Also remove the hosts that were moved to standby, after all additions.")
    ] = False,
    check: Annotated[
        bool, typer.Option("--check", help="Only name the hosts that differ; exit with 32 if there are any.")
    ] = False,
    max_unavailable: Annotated[int, typer.Option(min=1, help="Workers to change or to drain at a time.")] = 1,
    allow_even: AllowEven = False,
    allow_outdated: Annotated[
        bool,
        typer.Option("--allow-outdated", help="Apply an inventory that is uncommitted, or may be out of date."),
    ] = False,
    drain_flags: BasicDrainFlags,
    flags: ChangeFlags,
) -> None:
    """Make the cluster match its inventory.

    Edit the inventory first: change variables, list new hosts in their groups, and move hosts that should leave to
    standby. One plan then shows all rounds: the settings of running hosts, then new load balancers, etcd members,
    masters and workers, then with --prune the removals. A Node that the inventory does not have is never removed. After
    a failure or an interruption, the same command continues.

    --yes needs a clean checkout whose history has the inventory that was applied last, or without git the directory
    that applied it. Otherwise the exit code is 3: pull and commit, confirm at the prompt, or use --allow-outdated.

    Exit code 0: done, or nothing to do. 2: some hosts have failed, or were left out, for example because they are down
    or a file was changed by hand. 4: a check failed, nothing was changed. 5: the change is unsafe. 9: a step failed.
    32: --check found a difference.
    """
    with changing("apply", replace(flags, plan=flags.plan or check)) as command:
        from scaler.maintenance.apply.inventory import must_have_cluster
        from scaler.maintenance.apply.planning import ApplyOptions

        if check and (flags.expect or flags.commit):
            raise InputError(
                "--check runs no plan, so it goes with neither --expect nor --commit", hint="scaler apply --check"
            )
        options = ApplyOptions(prune, allow_even, max_unavailable, drain_flags.to_drain())
        act = partial(_check, command) if check else partial(_apply, command, options)
        command.change.applies_edits = True
        command.change.options = command.change.options._replace(allow_outdated=allow_outdated)
        command.change.on_hosts(flags.cluster, "apply", act, must_have_cluster)


def _check(command: ChangeCommand, session: Session) -> None:
    from scaler.cli.output import apply_view
    from scaler.maintenance.apply.check import compare

    result = compare(session, command.report)
    apply_view.report_differences(command.report, session.name, result.reasons, result.unread, result.next_step)


def _apply(command: ChangeCommand, options: ApplyOptions, session: Session) -> None:
    from scaler.cli.output import apply_view
    from scaler.maintenance.apply.rounds import Applier

    if not command.recover_api(session, "apply"):
        return
    show = partial(apply_view.show_plan, verbose=command.flags.verbose, plan_only=command.flags.plan)
    result = Applier(command.change, session, options, show).apply()
    apply_view.report_result(command.report, result, session.cluster, plan_only=command.flags.plan)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("apply", epilog=_EXAMPLES)(apply)
