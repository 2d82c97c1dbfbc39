"""``scaler replace-node``: add a node, then remove the old one."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.flag_groups import Without
from scaler.cli.options import ChangeFlags, Dead, DrainFlags, KeepAutoscaler, VerifyFirst
from scaler.cli.run_change import ChangeCommand, changing
from scaler.errors import InputError
lazy from scaler.cloud.replace import runs as replacements
lazy from scaler.cloud.replace.recipe import ReplaceOptions
lazy from scaler.session import inventories
lazy from scaler.workers.replace import planning as replace
lazy from scaler.workers.scale.rounds import SpareRounds, WorkerRounds

_EXAMPLES = """Examples:

scaler replace-node n2 --cluster prod --plan

scaler replace-node n2 n7 --dead --cluster prod"""


def replace_node(
    *,
    old: Annotated[str, typer.Argument(metavar="[OLD]", help="The node to replace.", autocompletion=names.hosts)] = "",
    new: Annotated[
        str,
        typer.Argument(
            metavar="[NEW]",
            help="The new host; by default one on standby with OLD's pool and failure domain.",
            autocompletion=names.standby,
        ),
    ] = "",
    outdated: Annotated[
        bool, typer.Option("--outdated", help="Replace the workers that are older than kubernetes_version.")
    ] = False,
    pool: Annotated[str, typer.Option(help="With --outdated: only this pool.", autocompletion=names.pools)] = "",
    dead: Dead = False,
    no_inherit: Annotated[
        list[str],
        typer.Option("--no-inherit", metavar="KEY", help="A label or taint that NEW does not inherit."),
    ] = [],  # noqa: B006 - never changed
    verify: VerifyFirst = False,
    autoscaler: KeepAutoscaler = None,
    drain_flags: Annotated[DrainFlags, Without("keep_cordon")],
    flags: ChangeFlags,
) -> None:
    """Replace a worker by another machine.

    The new node is Ready before the old one is drained, and gets its labels and taints. The old host returns to
    standby. --dead refers to OLD.

    Managed clusters:
    The cloud creates the new machine, and the pool keeps its size and its limits. OLD can also be the ID of a machine
    without a Node. NEW, --dead and --outdated are refused.

    Exit code 0: the node is replaced. 2: the new node joined but the old one stays, or only some nodes were replaced.
    3: OLD is not a worker. 4: a check failed, or no host on standby is suitable; nothing was changed. 5: the cloud's
    machine is terminated already, or is not a part of its pool's size. 9: a step failed. 13 to 21: the cloud returned
    an error.
    """
    with changing("replace-node", flags) as command:
        drain = drain_flags.to_drain()
        known = inventories.read_managed(flags.cluster)
        if bool(old) == outdated or (pool and old) or (dead and outdated):
            raise InputError("specify either OLD [NEW] [--dead], or --outdated [--pool POOL]", hint="see --help")
        if known is None:
            if autoscaler:
                raise InputError("--autoscaler is for managed clusters", hint="leave it out")
            # Accept a label or taint as the plan prints it, too.
            keys = tuple(word.partition("=")[0].partition(":")[0] for word in no_inherit)
            request = replace.WorkerReplacement(old, new, drain, dead, keys, all_taints=True)
            command.change.later_options = request._asdict()
            if outdated:
                _replace_outdated(command, pool or None, request)
            else:
                _replace_worker(command, request)
            return
        if new or dead or outdated:
            raise InputError(
                f"cluster {known.name} is of kind {known.settings.kind}: NEW, --dead and --outdated are not for it",
                hint="the cloud creates the new machine; for another version, use pool replace",
            )
        how = ReplaceOptions(drain, verify=verify, autoscaler=autoscaler or "")
        for attempt in command.attempts():
            with attempt, command.locked_managed(f"replace-node {old}", known) as session:
                plan = replacements.replace_node(session, old, how)
                command.carry_out_managed(session, plan)


def _replace_worker(command: ChangeCommand, request: replace.WorkerReplacement) -> None:
    """Replace a worker, and try the next host on standby if one fails to join; report all runs as one."""
    rounds = SpareRounds(command.report.say, command.report.warn)
    while rounds.begin_next():
        for attempt in command.attempts():
            with rounds, attempt, command.locked(f"replace-node {request.old}") as session:
                cluster = session.cluster
                plan = replace.next_attempt(session, rounds.plans, request=request, progress=command.report.say)
                run = command.perform(session, plan)
                rounds.add(plan, run)
    last_plan = rounds.plans[-1].model_copy(update={"candidates": rounds.plans[0].candidates})
    command.report_run(cluster, last_plan, rounds.outcome, {})


def _replace_outdated(command: ChangeCommand, pool: str | None, request: replace.WorkerReplacement) -> None:
    """Replace the outdated workers, one in each round."""
    rounds = WorkerRounds(command.report.say, command.report.warn)
    while rounds.begin_next():
        for attempt in command.attempts():
            with rounds, attempt, command.locked("replace-node --outdated") as session:
                plan = replace.next_outdated(
                    session, rounds.plans, pool=pool, request=request, progress=command.report.say
                )
                rounds.must_be_new(plan)
                run = command.perform(session, plan)
                rounds.add(plan, run)
    command.report_rounds(rounds)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("replace-node", epilog=_EXAMPLES, no_args_is_help=True)(replace_node)
