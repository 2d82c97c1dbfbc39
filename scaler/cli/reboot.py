"""``scaler reboot`` and ``scaler repair``."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.flag_groups import Without
from scaler.cli.help_page import Heading
from scaler.cli.options import BasicDrainFlags, ChangeFlags
from scaler.cli.run_change import changing
from scaler.errors import InputError
lazy from scaler.jobs import limits
lazy from scaler.maintenance.reboot import checks, planning
lazy from scaler.maintenance.reboot.repair import RepairOptions, limit, next_plan
lazy from scaler.model.durations import of_option
lazy from scaler.model.plans.plan import Reboots
lazy from scaler.model.redaction.commands import words_of
lazy from scaler.model.redaction.known import SECRETS
lazy from scaler.workers.scale.rounds import WorkerRounds

_REBOOT = """Examples:

scaler reboot n2 n3 --cluster prod

scaler reboot --all --if-required --cluster prod --plan

scaler reboot --pool web --max-unavailable 3 --run 'apt-get update && apt-get -y upgrade' --cluster prod"""
_REPAIR = """Examples:

scaler repair --cluster prod --plan

scaler repair --pool web --after 15m --max-unhealthy 2 --cluster prod --yes"""
_Pool = Annotated[str, typer.Option(help="Only the workers of this pool.", autocompletion=names.pools)]
_BootTimeout = Annotated[str, Heading.MORE.option(metavar="DURATION", help="How long a host may take to boot.")]


def reboot(
    *,
    hosts: Annotated[
        list[str], typer.Argument(metavar="HOST...", help="Names in the inventory.", autocompletion=names.hosts)
    ] = [],  # noqa: B006 - never changed
    pool: _Pool = "",
    everything: Annotated[bool, typer.Option("--all", help="All hosts that are not on standby.")] = False,
    if_required: Annotated[
        bool, typer.Option("--if-required", help="Only hosts whose system asks for a reboot.")
    ] = False,
    skip_unhealthy: Annotated[
        bool,
        Heading.MORE.option("--skip-unhealthy", help="Leave out hosts that cannot reboot now, instead of refusing."),
    ] = False,
    run: Annotated[
        str,
        Heading.MORE.option(
            metavar="COMMAND", help="Shell line to run as root after the drain; it must be repeatable."
        ),
    ] = "",
    run_timeout: Annotated[str, Heading.MORE.option(metavar="DURATION", help="Timeout for --run on one host.")] = "30m",
    boot_timeout: _BootTimeout = "15m",
    max_unavailable: Annotated[
        int, Heading.DRAINS.option(min=1, help="Workers to reboot at a time, after the first.")
    ] = 1,
    drain_flags: BasicDrainFlags,
    flags: Annotated[ChangeFlags, Without("prepare", "commit")],
) -> None:
    """Reboot hosts in turn, while the API stays available.

    scaler drains, reboots, tests and uncordons one worker first, then the others, then masters and etcd members one at
    a time. The first failure stops the rest. Within a day, the same command continues, and reboots no host twice;
    later, use scaler runs resume.

    Drain options:
    The plan names each workload that will have no Ready pod; --no-outage refuses that.

    Exit code 0: all hosts are rebooted, or were left out by an option. 2: a host failed, or was left out, like the only
    master. 4: a host is unhealthy, or a pod needs a drain option. 5: the API or etcd's quorum would be lost. 9: the
    first host failed.
    """
    with changing("reboot", flags) as command:
        if bool(hosts) + bool(pool) + everything != 1:
            raise InputError("specify either hosts, or --pool, or --all", hint="scaler reboot --all --plan")
        SECRETS.learn_command(words_of(run))
        how = Reboots(
            command=run,
            command_timeout=of_option("--run-timeout", run_timeout),
            boot_timeout=of_option("--boot-timeout", boot_timeout),
            max_unavailable=max_unavailable,
        )
        drain = drain_flags.to_drain()
        request = checks.RebootRequest(tuple(hosts), pool or None, how, drain, if_required, skip_unhealthy)
        doing = f"reboot {' '.join(hosts) or pool or '--all'}"
        for attempt in command.attempts():
            with attempt, command.locked(doing) as session:
                plan = planning.prepare(session, request, progress=command.report.say)
                command.carry_out(session, plan)


def repair(
    *,
    pool: _Pool = "",
    after: Annotated[str, typer.Option(metavar="DURATION", help="How long a worker must have been NotReady.")] = "10m",
    max_unhealthy: Annotated[
        str, typer.Option(metavar="N|N%", help="Repair nothing if more workers than this are NotReady.")
    ] = "20%",
    boot_timeout: _BootTimeout = "15m",
    drain_flags: BasicDrainFlags,
    flags: ChangeFlags,
) -> None:
    """Reboot or replace workers that are NotReady.

    scaler reboots each worker once, and replaces it from standby if it does not recover, or fails again within a day.
    The plan names every host that may be changed. Cordoned nodes, hosts of unfinished runs and nodes with the
    annotation scaler.dev/no-repair are skipped. A host that does not answer needs power settings.

    Details:
    With --pool, --max-unhealthy counts only the workers of that pool. A percentage allows at least one worker. The
    drain options apply when a worker is replaced.

    Exit code 0: nothing is left to repair now. 2: only some workers are repaired, or an unfinished run holds one. 4: a
    worker needs an operator. 5: too many workers are NotReady. 9: a replacement failed.
    """
    with changing("repair", flags) as command:
        limit(max_unhealthy, 0)
        drain = drain_flags.to_drain()
        how = RepairOptions(
            pool or None, of_option("--after", after), max_unhealthy, of_option("--boot-timeout", boot_timeout), drain
        )
        command.change.later_options = how._asdict()
        rounds = WorkerRounds(command.report.say, command.report.warn)
        while rounds.begin_next():
            for attempt in command.attempts():
                with rounds, attempt, command.locked("repair") as session:
                    plan = next_plan(
                        session, rounds.plans, how=how, must_allow=limits.must_allow, progress=command.report.say
                    )
                    rounds.must_be_new(plan)
                    run = command.perform(session, plan)
                    rounds.add(plan, run)
        command.report_rounds(rounds)


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("reboot", epilog=_REBOOT, no_args_is_help=True)(reboot)
    app.command("repair", epilog=_REPAIR)(repair)
