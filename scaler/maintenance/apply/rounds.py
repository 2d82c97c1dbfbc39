"""Plan and check all rounds as one plan, and hand them out to run until one fails."""

from __future__ import annotations

import hashlib
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple
lazy from pathlib import Path

from scaler.applied import record
from scaler.applied.groups import cluster_after, names_by_group, with_groups
from scaler.applied.review import InventoryReview
from scaler.change.change import Proposal
from scaler.clients.local.files import sha256
from scaler.control_plane.steps.move_endpoint import with_endpoint
from scaler.control_plane.steps.restart_api_servers import POSTPONED_RESTART
from scaler.engine import history
from scaler.errors import GuardError, PartialError
from scaler.inventory import node_inputs, sources
from scaler.maintenance.apply.inventory import read_differences
from scaler.maintenance.apply.planning import RoundPlanner
from scaler.maintenance.confirmed_rounds import PLAN_AGAIN, must_be_as_confirmed
from scaler.maintenance.settings.planning import left_out
from scaler.maintenance.settings.view import still_unhealthy
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster
from scaler.model.plans.plan import CombinedPlan
from scaler.model.plans.step import Tag
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.change.change import Change, CombinedResult
    from scaler.change.commit import Committer
    from scaler.engine.run import Outcome
    from scaler.maintenance.apply.planning import ApplyOptions, PlannedRound
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import CombinedPlan, Plan
    from scaler.session.session import Session


class CheckedRounds(NamedTuple):
    """A combined ``plan`` with its findings; ``clusters`` has the cluster before each round, and after the last one."""

    planner: RoundPlanner
    plan: CombinedPlan
    clusters: list[Cluster]
    fingerprint: str
    committer: Committer | None

    @property
    def proposal(self) -> Proposal:
        """Return the plan as it is confirmed, together with the files that new nodes get."""
        return Proposal(self.plan, has_run=False, needs_confirmation=not self.plan.empty, actions=self.fingerprint)


@dataclass
class Applier:
    """Applies the inventory of ``session``."""

    change: Change
    session: Session
    options: ApplyOptions
    # The run with whose inventory this one was compared.
    _reviewed_run: str = ""

    def plan(self) -> tuple[RoundPlanner, CombinedPlan]:
        """Plan all rounds; refuse an inventory that may be out of date, unless a person reviews it."""
        report = self.change.report
        options = self.change.options
        differences = read_differences(self.session, report)
        review = InventoryReview(self.session, prune=self.options.prune)
        self._reviewed_run = review.record.last_run
        if review.lacks_hosts and not options.is_reviewed:
            raise review.error(review.lines)
        planner = RoundPlanner(self.session, differences, self.options, report.say)
        plan = planner.plan_all()
        if not options.plan_only and review.accepts_as_applied(plan, is_reviewed=options.is_reviewed):
            record.add_matching(self.session, review.record)
            return planner, plan
        return planner, review.annotate(plan, is_reviewed=options.is_reviewed, commits=options.commit)

    def plan_rest(self, result: CombinedResult) -> tuple[RoundPlanner, CombinedPlan]:
        """Plan what could not be planned before the runs of ``result``; the plan may be empty."""
        self.session.begin_planning()
        planner, rest = self.plan()
        result.skipped = dict(rest.skipped)
        if rest.empty:
            self.change.report.warn(*rest.findings)
        else:
            self._must_be_able_to_continue(rest, result)
        return planner, rest

    def _must_be_able_to_continue(self, rest: CombinedPlan, result: CombinedResult) -> None:
        """Refuse a second plan that --expect has not covered, or that repeats a run."""
        if self.change.options.expect:
            raise PartialError(
                "the control plane is complete; the other changes were not in the reviewed plan",
                hint="review them with --plan",
            )
        if any(plan.steps == rest.rounds[0].steps for plan, _ in result.runs):
            raise PartialError("the last run had no lasting effect", hint="scaler status")

    def check(self, planner: RoundPlanner, plan: CombinedPlan) -> CheckedRounds:
        """Check the inventory, and each round of ``plan``."""
        change = self.change
        session = self.session
        # Each combined plan needs its own confirmation.
        change.first_plan = None
        _, committer = change.check_inventory(session, plan)
        clusters = [session.cluster]
        findings = list(plan.warnings)
        for planned in planner.rounds:
            findings += change.check_round(planned.session, planned.plan)
            session.planning.record_machine_ids(planned.session.planning.machine_ids)
            clusters.append(cluster_after(clusters[-1], planned.plan))
        plan = plan.model_copy(update={"warnings": tuple(findings)})
        return CheckedRounds(planner, plan, clusters, fingerprint_files(session.cluster, plan), committer)

    @contextmanager
    def committing(self, checked: CheckedRounds, result: CombinedResult) -> Iterator[None]:
        """Begin the confirmed rounds, and commit the inventory after the block that runs them."""
        change = self.change
        session = self.session
        plan = checked.plan
        committer = checked.committer
        change.begin_rounds(session, plan)
        try:
            yield
        finally:
            if committer and (result.runs or plan.empty):
                change.commit(committer)
                # A shallow clone needs the new commit in the record.
                if change.report.commit_id:
                    record.add_matching(session, reviewed=None)

    def due_rounds(self, checked: CheckedRounds, result: CombinedResult) -> Iterator[PlannedRound]:
        """Yield each round that has steps, planned for the cluster as it is now; ``add_run`` must follow it."""
        planner = checked.planner
        for number, confirmed in enumerate(planner.rounds, start=1):
            names = [host.name for host in confirmed.plan.hosts]
            if result.has_failed:
                result.skipped |= dict.fromkeys(names, "an earlier round failed")
                continue
            title = f"round {number} of {len(planner.rounds)}"
            self.change.report.say(f"{title}: {confirmed.plan.change} {shown(host_list(names))}")
            if fingerprint_files(self.session.cluster, checked.plan) != checked.fingerprint:
                raise GuardError("a file that new nodes get was changed after the plan", hint=PLAN_AGAIN)
            current = confirmed if number == 1 else self._plan_again(planner, confirmed, result)
            result.skipped = current.plan.skipped | result.skipped
            if current.plan.empty:
                self.change.report.warn(*current.plan.findings)
            else:
                yield current
            self._update_cluster(current)

    def add_run(self, plan: Plan, outcome: Outcome, result: CombinedResult) -> None:
        """Add the run of a round to ``result``."""
        self._retract_finished_restarts(plan, outcome)
        result.runs.append((plan, outcome))
        result.skipped |= still_unhealthy(plan, outcome)

    def _retract_finished_restarts(self, plan: Plan, outcome: Outcome) -> None:
        """Drop the restarts of API servers that an earlier round has postponed, and that this run has made."""
        if plan.has_step(Tag.RESTARTS_API_SERVERS) and not outcome.failed:
            restarts = {POSTPONED_RESTART.about(master.name) for master in self.session.cluster.masters}
            self.change.report.retract(restarts.difference(outcome.findings))

    def _plan_again(self, planner: RoundPlanner, confirmed: PlannedRound, result: CombinedResult) -> PlannedRound:
        """Plan a later round on the cluster that the earlier ones have left; refuse what was not confirmed."""
        session = self.session.for_next_plan(self.session.cluster)
        session.begin_planning()
        own_runs = [outcome.run for _, outcome in result.runs]
        last_run = record.read_last_run(session)
        if last_run and last_run not in (self._reviewed_run, *own_runs):
            raise GuardError(f"run {last_run} has applied another inventory meanwhile", hint=PLAN_AGAIN)
        plan = planner.plan_later_round(session, confirmed.request)
        current = confirmed._replace(plan=plan, session=session)
        must_be_as_confirmed(current, confirmed)
        return current

    def _update_cluster(self, finished: PlannedRound) -> None:
        """Give the session the cluster as the ``finished`` round has left it."""
        cluster = self.session.cluster
        for move in finished.plan.endpoint_moves:
            if move.setting == "api_endpoint" and cluster.listed:
                # The run has written the variable, maybe into the file of hosts.
                digest = sources.digest(cluster.hosts_file)
                listed = with_endpoint(cluster.listed, move.new).model_copy(update={"hosts_digest": digest})
                cluster = with_groups(listed, names_by_group(cluster))
        self.session.use(cluster_after(cluster, finished.plan))


def left_out_of(result: CombinedResult) -> list[Finding]:
    """Return the hosts that were left out, with the way out of each unfinished run that holds one."""
    reasons = dict(result.skipped)
    for plan, run in result.runs:
        for name in still_unhealthy(plan, run):
            # The run has reported it.
            reasons.pop(name, None)
    findings = left_out(reasons)
    for open_run in history.summaries(result.plan.cluster):
        if reasons.keys() & open_run.hosts:
            findings.append(
                Finding.unmet("held-by-unfinished-run", f"run {open_run.run} is unfinished", fix=open_run.next)
            )
    return findings


def fingerprint_files(cluster: Cluster, plan: CombinedPlan) -> str:
    """Return a hash of the user's files that new hosts get; the plan itself has only their variables."""
    digests: dict[Path, str] = {}
    lines = []
    for part in plan.rounds:
        for host in part.joining:
            for path, source in node_inputs.files_in_group(cluster, host, part.adds_to).items():
                if source not in digests:
                    digests[source] = _digest_of(source)
                lines.append(f"{host.name} {path} {digests[source]}")
    if not lines:
        return ""
    # The hash is slow, because the files may have passwords.
    return hashlib.scrypt("\n".join(sorted(lines)).encode(), salt=cluster.name.encode(), n=1 << 14, r=8, p=1).hex()


def _digest_of(file: Path) -> str:
    try:
        return sha256(file)
    except OSError:
        # The round that needs the file reports that.
        return ""
