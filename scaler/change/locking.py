"""Lock a cluster on this machine and open its session for planning; repeat that if the plan becomes stale."""

from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
lazy from collections.abc import Iterator

from scaler.applied import checkout
from scaler.cloud import session as cloud_session
from scaler.engine import lock
from scaler.engine.lease import StalePlanError
from scaler.model.findings import Finding
from scaler.nodes import node_variables
from scaler.session import session as sessions
lazy from scaler.change.change import Change, ChangeReport
lazy from scaler.engine.run_summary import Run
lazy from scaler.engine.runner import Runner
lazy from scaler.model.clouds import CloudCluster
lazy from scaler.model.inventory import Cluster

# How many times in a row another run may change the cluster between planning and running.
_ATTEMPTS = 5


@dataclass
class PlanAttempt:
    """A block that plans and runs; a StalePlanError only ends the block, unless the attempt ``is_last``."""

    is_last: bool
    is_stale: bool = False

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> bool:
        self.is_stale = isinstance(error, StalePlanError) and not self.is_last
        return self.is_stale


def attempts(report: ChangeReport) -> Iterator[PlanAttempt]:
    """Yield an attempt, and another one if a run has changed the cluster between its planning and its run."""
    for number in range(1, _ATTEMPTS + 1):
        attempt = PlanAttempt(is_last=number == _ATTEMPTS)
        yield attempt
        if not attempt.is_stale:
            return
        report.say("another run changed the cluster meanwhile: planning again")


@contextmanager
def self_managed(change: Change, cluster: Cluster, doing: str) -> Iterator[sessions.Session]:
    """Lock a self-managed cluster, and provide its session for planning; other users see ``doing`` in the lock."""
    with (
        _lock(change, cluster.name, doing),
        sessions.changing(cluster) as session,
        # If the change is refused and the inventory is out of date, this adds that likely cause to the error.
        checkout.explaining_refusals(session, applies_edits=change.applies_edits),
    ):
        _pass_on_prepare(change, session)
        change.report.warn(*session.warnings)
        node_variables.take_from_nodes(session)
        yield session


@contextmanager
def new_cluster(change: Change, cluster: Cluster, doing: str) -> Iterator[sessions.Session]:
    """Lock a cluster that has no API yet, and provide its session for planning."""
    with _lock(change, cluster.name, doing), sessions.opened(cluster) as session:
        _pass_on_prepare(change, session)
        session.require_known_hosts()
        yield session


@contextmanager
def managed(change: Change, cluster: CloudCluster, doing: str) -> Iterator[cloud_session.CloudSession]:
    """Lock a managed cluster, and provide its session for planning."""
    with _lock(change, cluster.name, doing):
        session = cloud_session.CloudSession(cluster)
        # The last run may have left the rebalancing of zones suspended, although it is finished.
        session.begin_planning(newest=1)
        yield session


def _lock(change: Change, cluster: str, doing: str) -> AbstractContextManager[None]:
    """Return a context manager that holds the cluster's lock on this machine.

    It raises an error if another command holds the lock. --plan gets that error too, but takes no lock itself.
    """
    if change.options.plan_only and lock.inspect(cluster) is None:
        return nullcontext()
    return lock.locked(cluster, doing)


def _pass_on_prepare(change: Change, session: sessions.Session) -> None:
    if change.options.prepare:
        session.allow_preparation()
        session.allow_moving_aside()


def warn_of_other_machines(change: Change, session: Runner) -> None:
    """Warn if the runs of other machines cannot be read, or if another run is changing the cluster now."""
    # Machines that run scaler share the journals of their runs through the Kubernetes API.
    if session.has_api:
        _warn_of_shared_journals(change.report, session)
    # Without --plan, the Lease decides whether the change may run.
    if change.options.plan_only and (other_run := session.other_run):
        description = other_run.describe(session.clock.now())
        message = f"another run is changing cluster {session.name}: {description}"
        change.report.warn(Finding.action("other-run", message, fix="plan again when it has ended"))


def read_runs(report: ChangeReport, session: Runner) -> list[Run]:
    """Return the runs of all machines, and warn if some may be missing."""
    runs = session.all_runs()
    _warn_of_shared_journals(report, session)
    return runs


def _warn_of_shared_journals(report: ChangeReport, session: Runner) -> None:
    if shared_journals := session.shared_journals:
        report.warn(*shared_journals.findings)
