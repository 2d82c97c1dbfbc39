"""Run a change for any command: lock, connect, plan, confirm, run, report."""

from __future__ import annotations

import os
import pwd
import sys
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, TypeVar, cast

import typer

from scaler.cli.output import hints
from scaler.cli.output.report import Output
from scaler.errors import AbortedError, InputError, ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from scaler.app.installer import Tracker
    from scaler.app.runs.commit import Committer
    from scaler.app.session import Session
    from scaler.cli.output.report import Report
    from scaler.cloud.session import CloudSession
    from scaler.drivers.installer.update import Update
    from scaler.engine.events import Observer
    from scaler.engine.run import Outcome
    from scaler.engine.runner import Runner
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import AnyPlan, Plan
    from scaler.plan.pool_plan import PoolPlan

T = TypeVar("T")
# How many times in a row another run may change the cluster between planning and running.
_ATTEMPTS = 5


def read_inventory(report: Report, cluster: str) -> Cluster:
    """Read the inventory of a self-managed cluster."""
    from scaler.app.session import read_cluster

    report.say(f"reading the inventory of {cluster}")
    return read_cluster(cluster)


@contextmanager
def on_hosts(report: Report, known: Cluster, doing: str, *, of_a_run: bool = False) -> Iterator[Session]:
    """Hold the lock of a self-managed cluster, and connect to it.

    ``doing`` is the command that is shown to others while the cluster is locked; with ``of_a_run``, it resumes an
    earlier run, rolls it back or gives it up.
    """
    from scaler.app.runs.checkout import explaining_refusals
    from scaler.app.session import changing

    with changing(known, _with_plan(report, doing)) as session, explaining_refusals(session):
        session.prepare = report.prepare
        if not of_a_run:
            warn_of_unfinished(report, known.name)
        warn_of_other(report, session)
        for warning in session.warnings:
            report.warn(warning)
        yield session


def _with_plan(report: Report, doing: str) -> str:
    return f"{doing} --plan" if report.plan_only else doing


def change_hosts(report: Report, cluster: str, doing: str, prepare: Callable[[Session], Plan]) -> None:
    """Plan a change of a self-managed cluster with ``prepare``, and carry it out."""

    def change() -> None:
        with on_hosts(report, read_inventory(report, cluster), doing) as session:
            carry_out(report, session, prepare(session))

    repeat_if_stale(report, change)


def change_pools(report: Report, known: CloudCluster, doing: str, prepare: Callable[[CloudSession], PoolPlan]) -> None:
    """Plan a change of a managed cluster with ``prepare``, and carry it out."""
    from scaler.cli.output import outcome, pool_outcome

    def change() -> None:
        with in_cloud(report, known, doing) as session:
            wanted = prepare(session)
            run = perform(report, session, wanted)
            error = None if report.plan_only else pool_outcome.error_of(wanted, run)
            report.result(pool_outcome.data(wanted, run), partial(outcome.show, run, verbose=report.verbose), error)

    repeat_if_stale(report, change)


@contextmanager
def in_cloud(report: Report, known: CloudCluster, doing: str, *, of_a_run: bool = False) -> Iterator[CloudSession]:
    """Hold the lock of a managed cluster, and connect to it; see ``on_hosts``."""
    from scaler.cloud.session import CloudSession
    from scaler.engine.lock import locked

    with locked(known.name, _with_plan(report, doing)):
        session = CloudSession(known)
        # The last run may have left the rebalancing of zones suspended, although it is finished.
        session.begin_planning(newest=1)
        if not of_a_run:
            warn_of_unfinished(report, known.name)
        warn_of_other(report, session)
        yield session


def require_managed(cluster: str) -> CloudCluster:
    """Return the managed cluster of that name; raises InputError where it is a self-managed one."""
    from scaler.app.inventories import read_managed
    from scaler.app.session import read_cluster

    if found := read_managed(cluster):
        return found
    known = read_cluster(cluster)
    raise InputError(
        f"cluster {known.name} is of kind binary: its pools are defined in its inventory",
        hint=f"write 'pools' in {known.directory}/group_vars/all.yml; set the size of one: "
        "scaler scale --pool POOL --to SIZE",
    )


def warn_of_unfinished(report: Report, cluster: str) -> None:
    """Warn of an incomplete earlier run; no reason to refuse, since every command reads the cluster's state."""
    from scaler.engine.history import unfinished_warning

    if incomplete := unfinished_warning(cluster):
        report.say(f"warning: {incomplete}")


def warn_of_unshared(report: Report, session: Runner) -> None:
    """Warn, once, if the journals in the cluster could not be read."""
    if session.shared and session.shared.warning and session.shared.warning not in report.warnings:
        report.warn(session.shared.warning)


def warn_of_other(report: Report, session: Runner) -> None:
    """Warn if other machines' runs are unknown, or one of them changes the cluster: the plan may be outdated."""
    if session.has_api:
        warn_of_unshared(report, session)
    if session.other:
        report.warn(f"another run is changing cluster {session.name}: {session.other.describe(session.clock.now())}")


def repeat_if_stale(report: Report, change: Callable[[], T]) -> T:
    """Call ``change``, and again if another run changed the cluster between its planning and its run."""
    from scaler.engine.lease import StalePlanError
    from scaler.gateways.clock import SystemClock, retry

    def report_retry(_: int) -> float:
        report.say("another run changed the cluster meanwhile: planning again")
        return 0

    return retry(
        SystemClock(), change, when=lambda e: isinstance(e, StalePlanError), attempts=_ATTEMPTS, pause=report_retry
    )


def present(report: Report, wanted: object, show: Callable[[], None], *, ask: bool) -> None:
    """Show what is ``wanted``, and with ``ask`` prompt for confirmation, unless the user has confirmed it already."""
    if wanted == report.confirmed_plan:
        return
    if report.output is Output.text:
        show()
    if ask:
        _must_be_possible(wanted)
        confirm(report, yes=report.yes)
        report.confirmed_plan = wanted


def _must_be_possible(wanted: object) -> None:
    """Raise InputError if this user can plan the change, but not run it: without a journal, or without ssh."""
    from scaler.engine.journal import make_writable_dir, state_dir
    from scaler.plan.pool_plan import PoolPlan

    make_writable_dir(state_dir())
    try:
        pwd.getpwuid(os.getuid())
    except KeyError:
        if not isinstance(wanted, PoolPlan):
            raise InputError(
                f"ssh does not work for user {os.getuid()}, who has no entry in /etc/passwd",
                hint="add the entry, or run scaler as another user",
            ) from None


def confirm(report: Report, *, yes: bool) -> None:
    """Prompt for confirmation before anything is changed; without a terminal, only --yes confirms."""
    if yes:
        return
    if not sys.stdin.isatty() or report.output is not Output.text:
        raise InputError(
            "cannot prompt for confirmation: not a terminal (use --yes)", hint="see what would be done with --plan"
        )
    if not typer.confirm("Do this?"):
        raise AbortedError("aborted")


def carry_out(report: Report, session: Session, wanted: Plan, refused: Mapping[str, str] | None = None) -> None:
    """Perform the ``wanted`` plan, and report the outcome; ``refused`` are hosts that are not in it, and why."""
    from scaler.cli.output import outcome, renewal_notice

    run = perform(report, session, wanted)
    others = dict(refused or {})
    error = None if report.plan_only else outcome.error(run, others)
    end = renewal_notice.first_end(session.cluster, run)

    def show() -> None:
        outcome.show(run, verbose=report.verbose)
        if end:
            renewal_notice.show(session.cluster, end)

    report.result(outcome.data(wanted, run, others) | ({"renew_before": end.isoformat()} if end else {}), show, error)


def perform(report: Report, session: Runner, wanted: AnyPlan) -> Outcome | None:
    """Show the ``wanted`` plan, confirm and run it; None where it is empty, or only --plan was given."""
    from scaler.engine import pod_admission
    from scaler.jobs import limits

    limits.must_allow(session, wanted)
    wanted = wanted.model_copy(update={"allow_untested": report.allow_untested})
    runs, tracker, update = not report.plan_only and not wanted.empty, track_installer(session, wanted), None
    committer = check_inventory(report, session, wanted)
    try:
        session.check(wanted)
        update = tracker.planned() if tracker and not wanted.empty else None
    except InputError as e:
        if runs:
            raise
        report.warn(e.message)
    if report.plan_only and (warning := pod_admission.predict(session, wanted)):
        report.warn(warning)
    present(report, wanted, partial(show_plan, report, wanted, session, update), ask=runs)
    if report.plan_only:
        announce(report, update)
        return None
    with observe(report, tracker, committer) as observers:
        return session.run(wanted, observers) if runs else None


def check_inventory(report: Report, session: Runner, wanted: AnyPlan) -> Committer | None:
    """Refuse an inventory that is out of date, or that --commit cannot commit; return the observer for --commit."""
    from scaler.engine import same_cluster
    from scaler.plan.plan import Plan

    same_cluster.must_match(session.cluster, wanted)
    if not isinstance(wanted, Plan):
        return None
    from scaler.app.runs import checkout

    checkout.must_be_current(cast("Session", session), wanted)
    if not report.commit:
        return None
    from scaler.app.runs.commit import Committer

    committer = Committer(session.cluster, wanted)
    for warning in committer.warnings():
        report.warn(warning)
    return committer


def show_plan(report: Report, wanted: AnyPlan, session: Runner, update: Update | None = None) -> None:
    """Print a plan, and what it means for the installer that built the cluster."""
    from scaler.cli.output import plan_view

    plan_view.show(wanted, session.cluster, verbose=report.verbose)
    if update:
        typer.secho(f"warning: {update.name}: {hints.for_cluster(update.text)}", fg="yellow")


def announce(report: Report, update: Update | None) -> None:
    """Add what a plan means for the installer to the result for programs."""
    report.installer = update
    report.warnings += [f"{update.name}: {update.text}"] if update else []


def track_installer(session: Runner, wanted: AnyPlan) -> Tracker | None:
    """Return the observer for the installer that built the cluster; None if there is none."""
    from scaler.app.installer import Tracker
    from scaler.app.session import Session
    from scaler.drivers import installer
    from scaler.plan.plan import Plan

    if isinstance(session, Session) and isinstance(wanted, Plan) and (found := installer.tool_of(session.cluster)):
        return Tracker(session, wanted, found)
    return None


@contextmanager
def observe(report: Report, tracker: Tracker | None, committer: Committer | None = None) -> Iterator[list[Observer]]:
    """Yield the observers of a run; however it ends, the installer's inventory is updated, then committed."""
    from scaler.cli.output.progress import ProgressPrinter

    try:
        yield [*(each for each in (tracker, committer) if each), ProgressPrinter(report)]
    finally:
        report.installer = tracker.finish() if tracker else None
        try:
            report.committed = committer.commit() if committer else ""
        except ScalerError as e:
            report.commit_error = e
