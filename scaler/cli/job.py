"""``scaler job``: show the scheduled jobs of a cluster, run one, and install units so that systemd runs them."""

from __future__ import annotations

from contextlib import suppress
from enum import StrEnum
from itertools import islice
from pathlib import Path
from typing import Annotated
lazy from collections.abc import Sequence

import typer

from scaler.cli import names
from scaler.cli.help_page import Heading
from scaler.cli.options import ClusterFlags, Commit, PlanOnly, Verbose, command_group
from scaler.cli.output.report import reporting
from scaler.errors import InputError, ScalerError, UnreachableError
from scaler.model.findings import Finding, FindingKind
lazy from scaler.access.service_user import ServiceUser, find_user
lazy from scaler.cli.output import jobs_view, week_view
lazy from scaler.cli.output.report import Report
lazy from scaler.clients import clock as clocks
lazy from scaler.clients.local import units
lazy from scaler.clients.local.scaler_process import Commands
lazy from scaler.clients.local.units import SystemdManager
lazy from scaler.jobs import cronjob, due, readiness, service, week
lazy from scaler.jobs import history as job_history
lazy from scaler.jobs.cronjob import CronJobOptions
lazy from scaler.jobs.readiness import result
lazy from scaler.jobs.readiness.result import JobCheck, error_of, findings_of
lazy from scaler.jobs.running import preview
lazy from scaler.jobs.service import ClusterJobs
lazy from scaler.jobs.timers import calendars, compare, installed, probe
lazy from scaler.jobs.timers import install as job_install
lazy from scaler.session import session as sessions
lazy from scaler.session.inventories import directory_of

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the job in jobs.yaml.", autocompletion=names.jobs)]
OneOrAll = Annotated[
    str, typer.Argument(metavar="[NAME]", help="Name of the job; all by default.", autocompletion=names.jobs)
]
Own = Annotated[bool, typer.Option("--user", help="Use your own systemd, as systemctl --user does; takes no name.")]
Directory = Annotated[
    Path | None, typer.Option(help="The directory of the units, for images and packages; systemd is not called.")
]
MovedFrom = Annotated[
    Path | None, typer.Option(metavar="DIR", help="Also manage the units from this former directory of the inventory.")
]
_NEXT_TIMES = 2
_CRONJOB = "With --print cronjob"
Image = Annotated[
    str, typer.Option(metavar="NAME", help="Your build of scaler's container image.", rich_help_panel=_CRONJOB)
]
Namespace = Annotated[
    str,
    typer.Option(
        metavar="NAME",
        help="An existing namespace; by default scaler-jobs-CLUSTER is created.",
        rich_help_panel=_CRONJOB,
    ),
]
Repository = Annotated[
    str,
    typer.Option(
        metavar="URL",
        help="Where pods pull and push the inventory; by default its git remote.",
        rich_help_panel=_CRONJOB,
    ),
]
Remote = Annotated[
    bool,
    typer.Option(
        "--remote", help="The pods run in another cluster; --print rbac gives them access.", rich_help_panel=_CRONJOB
    ),
]
HostNetwork = Annotated[
    bool | None,
    typer.Option(
        "--host-network/--no-host-network",
        help="The pods use their node's address; by default if they run in a cluster with cni routed.",
        rich_help_panel=_CRONJOB,
    ),
]
_INSTALL = """Examples:

sudo "$(command -v scaler)" job install --cluster prod --as ops --plan

scaler job install --cluster prod --print cronjob --image registry.example.com/scaler:1"""


class Printed(StrEnum):
    """Formats of --print."""

    crontab = "crontab"
    cronjob = "cronjob"
    rbac = "rbac"


commands = command_group("job", "Schedule and run the jobs of a cluster.")


@commands.command("list", epilog="Example: scaler job list --cluster prod")
def list_jobs(*, directory: Directory = None, flags: ClusterFlags) -> None:
    """List the jobs in the inventory's jobs.yaml.

    Show when each is due next, how it ended last, and whether its timer is missing or outdated.
    Nothing is contacted.
    """
    with reporting("job list", flags.output) as report:
        known, now = service.read(flags.cluster), clocks.SystemClock().now()
        due = calendars.next_times_of(known, known.enabled, now, 1)
        timers = compare.states(known, now, directory)
        rows = [
            {**jobs_view.row(known, named, due.get(named.name, ())), "timer": timers.get(named.name)}
            for named in known.jobs.named()
        ]
        report.warn(*compare.findings(timers))
        report.result({"cluster": known.cluster, "jobs": rows}, lambda: jobs_view.show_list(known, rows))


@commands.command(epilog="Example: scaler job show night-down --cluster prod")
def show(*, name: Name, flags: ClusterFlags) -> None:
    """Show a job: its command, guards and next times.

    Nothing is contacted.
    """
    with reporting("job show", flags.output) as report:
        known, now = service.read(flags.cluster, [name]), clocks.SystemClock().now()
        report.warn(*known.findings)
        data = jobs_view.details(known, known.find(name), now)
        report.result(data, lambda: jobs_view.show(data))


@commands.command(epilog="Example: scaler job run night-down --cluster prod --plan")
def run(
    *,
    name: Name,
    scheduled: Annotated[
        bool, typer.Option("--scheduled", help="For timers: skip a job that is disabled, superseded, or repeated.")
    ] = False,
    plan: PlanOnly = False,
    commit: Commit = False,
    verbose: Verbose = False,
    flags: ClusterFlags,
) -> None:
    """Run a job now, as its timer does.

    Check window and guards, resume an unfinished run, run the action, and send notifications. With --plan, show
    window, guards and plan, also outside the window, and do the checks of job check; nothing is changed or sent.

    Exit code 0: done. 5: a guard refused. 30: the cluster was not free in time. 31: not now. Others: the action's own.
    """
    with reporting("job run", flags.output, verbose=verbose) as report:
        clock = clocks.SystemClock()
        if plan:
            known = service.read(flags.cluster, [name])
            named = known.find(name)
            found = preview.of(known, named, clock.now(), Commands(name))
            report.is_plan_only = True
            report.warn(*known.findings, *found.findings, *findings_of(found.checks, FindingKind.action))
            data = jobs_view.preview_data(known, named, found)
            report.result(data, lambda: jobs_view.show_preview(known, named, found, verbose=verbose), found.error)
            return
        with jobs_view.spinner(report, name):
            record = service.start(
                flags.cluster, name, clock, Commands(name), report.say, scheduled=scheduled, commit=commit
            )
        report.warn(*record.findings)
        report.result(jobs_view.data(record), lambda: jobs_view.show_record(record), service.error(record))


@commands.command(epilog="Example: scaler job check --cluster prod")
def check(
    *,
    chosen: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NAME]...", help="Names of jobs; all enabled ones by default.", autocompletion=names.jobs
        ),
    ] = None,
    directory: Directory = None,
    no_timers: Annotated[bool, typer.Option("--no-timers", help="Check as yourself, even if timers exist.")] = False,
    offline: Annotated[bool, typer.Option("--offline", help="Check as yourself, and contact nothing.")] = False,
    flags: ClusterFlags,
) -> None:
    """Check that the jobs can run at their times.

    Check each size of the schedule against limits, autoscalers and guards. Try files, programs and credentials as the
    installed timer does, or else as yourself. Nothing is changed.

    Exit code 0: no job is known to fail. 4: one would fail. 7: the cluster does not answer.
    """
    with reporting("job check", flags.output) as report:
        known, now = service.read(flags.cluster, chosen or ()), clocks.SystemClock().now()
        report.warn(*known.findings)
        jobs = [known.find(name) for name in chosen] if chosen else known.enabled
        if offline:
            checks = readiness.check_offline(known, jobs, now)
        else:
            checks, others = ([], jobs) if no_timers else probe.of_timers(known, jobs, now, directory)
            checks += readiness.check(known, others, now) if others else []
        report.warn(*result.findings_of(checks, FindingKind.action))
        error = result.error_of(checks)
        if not error and any(each.cause == result.CONNECTION for each in checks):
            error = UnreachableError(f"cluster {known.cluster} does not answer", hint="see scaler status")
        report.result({"checks": list(map(result.to_json, checks))}, lambda: jobs_view.show_checks(checks), error)


@commands.command(epilog="Example: scaler job notify --cluster prod")
def notify(*, name: OneOrAll = "", flags: ClusterFlags) -> None:
    """Send a test notification to the targets of the jobs.

    No job runs, and nothing is recorded.

    Exit code 0: all targets accepted it. 1: one did not. 3: there is no target.
    """
    with reporting("job notify", flags.output) as report:
        known = service.read(flags.cluster)
        errors = service.send_test(known, name, clocks.SystemClock())
        failed = sum(map(bool, errors.values()))
        error = ScalerError(
            f"{failed} of {len(errors)} targets were not notified", hint=f"check notify in {known.path}"
        )
        report.result({"notified": errors}, lambda: jobs_view.show_notified(errors), error if failed else None)


@commands.command("next", epilog="Example: scaler job next --cluster prod --count 5")
def next_times(
    *,
    name: OneOrAll = "",
    count: Annotated[int, typer.Option(min=1, max=100, help="Number of runs to show for each job.")] = 3,
    flags: ClusterFlags,
) -> None:
    """Show when jobs run next; without a name, also draw the coming week.

    Times outside a job's window, or on its skip_dates, are left out. The week has the size of each pool over time, and
    the jobs that collide. Nothing is contacted.
    """
    with reporting("job next", flags.output) as report:
        known, now = service.read(flags.cluster, with_drivers=False), clocks.SystemClock().now()
        chosen = [known.find(name)] if name else known.enabled
        due = calendars.next_times_of(known, chosen, now, count)
        data = jobs_view.times_data(due)
        coming = None if name else week.of(known.jobs, now)
        if coming:
            data["week"] = coming.model_dump(mode="json")
            report.warn(*coming.findings)
        if coming and coming.pools:
            report.warn(readiness.offline_note(known.inventory))

        def show() -> None:
            jobs_view.show_next(chosen, due)
            if coming:
                week_view.show(coming)

        report.result(data, show)


@commands.command(epilog="Example: scaler job history night-down --cluster prod --count 5")
def history(
    *,
    name: OneOrAll = "",
    count: Annotated[int, typer.Option(min=1, help="Number of runs, the newest first.")] = 20,
    flags: ClusterFlags,
) -> None:
    """Show how runs of jobs ended, the newest first. Nothing is contacted."""
    with reporting("job history", flags.output) as report:
        known = sessions.read_any(flags.cluster).name
        names = job_history.jobs(known)
        if name and name not in names:
            service.read(flags.cluster).find(name)
        # This makes the secrets of the jobs' commands known, so that the output hides them.
        with suppress(InputError):
            service.read(flags.cluster, names)
        found = service.history(known, [name] if name else names)[:count]
        report.result(
            {"records": [jobs_view.data(each) for each in found]}, lambda: jobs_view.show_history(known, found)
        )


@commands.command(epilog=_INSTALL)
def install(
    *,
    user: Own = False,
    run_as: Annotated[
        str,
        typer.Option("--as", metavar="USER", help="The user that runs the jobs, by default you."),
    ] = "",
    directory: Directory = None,
    moved_from: MovedFrom = None,
    printed: Annotated[
        Printed | None, typer.Option("--print", help="Only print crontab lines, CronJobs, or the RBAC for CronJobs.")
    ] = None,
    image: Image = "",
    namespace: Namespace = "",
    repository: Repository = "",
    remote: Remote = False,
    host_network: HostNetwork = None,
    skip_checks: Annotated[
        bool, Heading.RISKS.option("--skip-checks", help="Do not check that the jobs can run.")
    ] = False,
    plan: PlanOnly = False,
    verbose: Verbose = False,
    flags: ClusterFlags,
) -> None:
    """Install the jobs as systemd timers, or print them as CronJobs.

    Run job check as the timers would. Then write hardened services and timers, remove those of deleted jobs, and start
    the timers. Installing them again changes nothing. With --print cronjob, print a manifest for kubectl apply instead.

    Exit code 0: the timers are installed. 3: jobs.yaml is wrong, you may not write there, or another inventory has
    units under the same cluster_name. 4: a job would fail.
    """
    with reporting("job install", flags.output, verbose=verbose) as report:
        known = service.read(flags.cluster)
        for_pods = any((image, namespace, repository, remote, host_network))
        if printed in {Printed.cronjob, Printed.rbac}:
            if user or directory or run_as:
                raise InputError("--user, --directory and --as USER are for systemd timers", hint="leave them out")
            _print_manifest(report, known, CronJobOptions(image, namespace, repository, remote, host_network), printed)
            return
        if for_pods:
            raise InputError(
                "--image, --namespace, --repository, --remote and --host-network are for CronJobs",
                hint="add --print cronjob",
            )
        service_user = find_user(run_as, own_manager=user)
        if printed:
            _print_crontab(report, known, service_user, skip_checks=skip_checks)
        else:
            _install_units(report, known, service_user, directory, moved_from, plan=plan, skip_checks=skip_checks)


def _install_units(
    report: Report,
    known: ClusterJobs,
    account: ServiceUser,
    directory: Path | None,
    moved_from: Path | None,
    *,
    plan: bool,
    skip_checks: bool,
) -> None:
    now = clocks.SystemClock().now()
    place, manager = _unit_directory(directory, user=account.own_manager)
    if manager:
        job_install.check_credentials(known, account)
    todo = job_install.changes(known, account, place, now, moved_from)
    due = calendars.next_times_of(known, known.enabled, now, _NEXT_TIMES)
    if not skip_checks:
        report.say(f"checking the jobs as user {account.user}")
        _must_pass(report, probe.of_new_units(known, todo, manager, now))
    if not plan:
        todo = job_install.apply(known, account, todo, manager)

    def show() -> None:
        jobs_view.show_units(todo, plan=plan)
        for line in jobs_view.next_lines(known.enabled, due):
            typer.echo(line)

    report.result(jobs_view.unit_data(todo, plan=plan) | jobs_view.times_data(due), show)


def _print_crontab(report: Report, known: ClusterJobs, account: ServiceUser, *, skip_checks: bool) -> None:
    lines = job_install.crontab(known, account)
    if not skip_checks:
        _must_pass(report, probe.of_crontab(known, account, clocks.SystemClock().now()))
    _say_next_times(report, known)
    report.file_result({"crontab": lines}, lines)


def _must_pass(report: Report, checks: Sequence[JobCheck]) -> None:
    """Report the findings of ``checks``; raises PreflightError if a job would fail."""
    report.warn(*findings_of(checks, FindingKind.action, FindingKind.note))
    if error := error_of(checks):
        error.hint = f"{error.hint}\nnothing was installed; to install the jobs anyway, add --skip-checks".lstrip()
        raise error


def _say_next_times(report: Report, known: ClusterJobs) -> None:
    """Print the next times beside a file on standard output; this needs no systemd."""
    now = clocks.SystemClock().now()
    times = {named.name: list(islice(due.times(named, now), _NEXT_TIMES)) for named in known.enabled}
    for line in jobs_view.next_lines(known.enabled, times):
        report.say(line)


def _print_manifest(report: Report, known: ClusterJobs, options: CronJobOptions, printed: Printed) -> None:
    build = cronjob.access if printed is Printed.rbac else cronjob.cronjobs
    manifest = build(known, sessions.read_any(known.given), options)

    report.warn(*manifest.findings)
    if printed is Printed.cronjob:
        _say_next_times(report, known)
        unknown = "not checked: the pods' image and credentials, and the sizes; for the sizes: scaler job check"
        report.warn(Finding.note("not-checked", unknown))
    for command in manifest.commands:
        message = "the pods need a Secret with the files that git does not have"
        report.warn(Finding.action("secret-missing", message, fix=f"apply this manifest, then run: {command}"))
    report.file_result({"objects": manifest.objects, "commands": manifest.commands, "warnings": []}, manifest.text)


@commands.command(epilog='Example: sudo "$(command -v scaler)" job uninstall --cluster prod')
def uninstall(
    *,
    user: Own = False,
    directory: Directory = None,
    moved_from: MovedFrom = None,
    plan: PlanOnly = False,
    flags: ClusterFlags,
) -> None:
    """Stop and remove the systemd timers of the jobs.

    Only files that install wrote for this inventory are removed.

    Exit code 0: the timers are removed. 3: you may not write there.
    """
    with reporting("job uninstall", flags.output) as report:
        known = sessions.read_any(flags.cluster).name
        place, manager = _unit_directory(directory, user=user)
        todo = job_install.removals(installed.own_files(known, directory_of(flags.cluster), place, moved_from))
        if not plan:
            todo = job_install.uninstall(todo, manager)
        report.result(jobs_view.unit_data(todo, plan=plan), lambda: jobs_view.show_units(todo, plan=plan))


def _unit_directory(directory: Path | None, *, user: bool) -> tuple[Path, SystemdManager | None]:
    """Return the directory of the units, and the systemd that runs them; None if they are only written."""
    if directory:
        return directory.absolute(), None
    return (units.own_directory() if user else units.SYSTEM), units.SystemdManager(user)
