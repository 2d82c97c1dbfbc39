"""``scaler apply``."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

import typer

from scaler.cli.help_page import Heading
from scaler.cli.options import AllowEven, BasicDrainFlags, ChangeFlags
from scaler.cli.run_change import ChangeCommand, changing
from scaler.errors import InputError, ScalerError
lazy from scaler.change.change import CombinedResult
lazy from scaler.cli.output import apply_view
lazy from scaler.jobs import limits
lazy from scaler.maintenance.apply.check import compare
lazy from scaler.maintenance.apply.inventory import must_have_cluster
lazy from scaler.maintenance.apply.planning import ApplyOptions, RoundPlanner
lazy from scaler.maintenance.apply.rounds import Applier, left_out_of
lazy from scaler.model.plans.plan import CombinedPlan
lazy from scaler.session.session import Session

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
        Heading.RISKS.option("--allow-outdated", help="Apply an inventory that is uncommitted, or may be out of date."),
    ] = False,
    drain_flags: BasicDrainFlags,
    flags: ChangeFlags,
) -> None:
    """Make the cluster match its inventory.

    Edit the inventory first: change variables, list new hosts in their groups, and move hosts that should leave to
    standby. One plan then shows all rounds: the settings of running hosts, the new hosts, and with --prune the
    removals. A Node that the inventory lacks is never removed. After a failure or an interruption, the same command
    continues.

    Scripts:
    --yes needs a clean checkout whose history has the inventory that was applied last, or without git the directory
    that applied it. --commit makes one commit after the last round, with your edits of the files that git tracks.

    Details:
    Each round is a run of its own, and the first failure stops the rest. The round for settings cannot be rolled back:
    revert the inventory, and apply it again.

    Details:
    Work that needs a host which is down is left out; if that is an addition, no removal begins. Only a worker can
    change its role directly, to master. Move any other host to standby and prune it first. A host on standby loses the
    variables of its former group, so set its login for the host or for all hosts.

    Exit code 0: the inventory is applied, or there was nothing to do. 2: some hosts have failed or were left out, for
    example because they are down or a file was changed by hand. 3: the inventory may be out of date; pull and commit,
    confirm at the prompt, or use --allow-outdated. 4: a check failed, and nothing was changed. 5: the change is unsafe.
    9: a step failed. 32: --check found a difference, or could not read a host.
    """
    with changing("apply", replace(flags, plan=flags.plan or check)) as command:
        if check and (flags.expect or flags.commit):
            raise InputError(
                "--check runs no plan, so it goes with neither --expect nor --commit", hint="scaler apply --check"
            )
        options = ApplyOptions(prune, allow_even, max_unavailable, drain_flags.to_drain())
        command.change.applies_edits = True
        command.change.options = command.change.options._replace(allow_outdated=allow_outdated)
        for attempt in command.attempts():
            cluster = command.read_cluster()
            must_have_cluster(cluster)
            with attempt, command.locked("apply", cluster) as session:
                if check:
                    _check(command, session)
                elif command.recover_api(session, "apply"):
                    _apply(command, session, options)


def _check(command: ChangeCommand, session: Session) -> None:
    result = compare(session, command.report)
    apply_view.report_differences(command.report, session.name, result.reasons, result.unread, result.next_step)


def _apply(command: ChangeCommand, session: Session, options: ApplyOptions) -> None:
    """Plan, confirm and run all rounds, and print the result; an error after a run becomes part of that."""
    applier = Applier(command.change, session, options)
    planner, plan = applier.plan()
    result = CombinedResult(plan, skipped=dict(plan.skipped))
    try:
        _carry_out(command, applier, planner, plan, result)
        while planner.is_partial and result.runs and not result.has_failed:
            planner, rest = applier.plan_rest(result)
            if rest.empty:
                break
            _carry_out(command, applier, planner, rest, result)
    except ScalerError as e:
        if not result.runs:
            raise
        result.error = e
    if not command.flags.plan:
        command.report.warn(*left_out_of(result))
    apply_view.report_result(command.report, result, session.cluster, plan_only=command.flags.plan)


def _carry_out(
    command: ChangeCommand, applier: Applier, planner: RoundPlanner, plan: CombinedPlan, result: CombinedResult
) -> None:
    """Check and confirm ``plan``, run its rounds, and commit the inventory."""
    change = command.change
    session = applier.session
    limits.must_allow(session, plan)
    checked = applier.check(planner, plan)
    proposal = change.propose(session, checked.proposal)
    if command.must_show(proposal):
        apply_view.show_plan(
            checked.plan, checked.clusters, verbose=command.flags.verbose, plan_only=command.flags.plan
        )
    if not command.confirm(session, proposal):
        return
    with applier.committing(checked, result):
        for due in applier.due_rounds(checked, result):
            limited = change.limit(due.plan)
            limits.must_allow(due.session, limited)
            outcome = change.run_round(due.session, limited, checked.committer, command.progress_printer())
            applier.add_run(due.plan, outcome, result)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("apply", epilog=_EXAMPLES)(apply)
