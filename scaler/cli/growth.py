"""Show, confirm and run the rounds of ``scaler add-master``."""

lazy from scaler.change.change import CombinedResult, Proposal
lazy from scaler.change.commit import Committer
lazy from scaler.cli.output import apply_view
lazy from scaler.cli.run_change import ChangeCommand
lazy from scaler.control_plane.steps.restart_api_servers import POSTPONED_RESTART
lazy from scaler.engine import history
lazy from scaler.errors import ScalerError
lazy from scaler.jobs import limits
lazy from scaler.maintenance.confirmed_rounds import must_be_as_confirmed
lazy from scaler.maintenance.growth.rounds import Growth, Planner, Request, Round, clusters_after
lazy from scaler.model.plans.plan import Plan
lazy from scaler.model.plans.step import Tag
lazy from scaler.session import session as sessions
lazy from scaler.session.session import Session


def carry_out(command: ChangeCommand, session: Session, growth: Growth) -> None:
    """Run the planned rounds of ``growth`` after one confirmation, and print the result."""
    change = command.change
    plan = growth.combined(session.cluster)
    limits.must_allow(session, plan)
    _, committer = change.check_inventory(session, plan)
    for planned in growth.rounds:
        plan = plan.with_warnings(*change.check_round(planned.session, planned.plan))
        session.planning.record_machine_ids(planned.session.planning.machine_ids)
    proposal = change.propose(session, Proposal(plan, has_run=False, needs_confirmation=not plan.empty))
    if command.must_show(proposal):
        clusters = list(clusters_after(session.cluster, plan.rounds))
        apply_view.show_plan(plan, clusters, verbose=command.flags.verbose, plan_only=command.flags.plan)
    result = CombinedResult(plan)
    if command.confirm(session, proposal):
        change.begin_rounds(session, plan)
        try:
            _run_rounds(command, growth, committer, result)
            # Also without a round: an earlier command may have been killed in its last step.
            if not any(outcome.failed for _, outcome in result.runs):
                growth.update_inventory(_next_session(command, session))
        except ScalerError as e:
            if not result.runs:
                raise
            result.error = _with_way_out(e, session, result)
        finally:
            if committer and (result.runs or not growth.rounds):
                change.commit(committer)
    apply_view.report_result(command.report, result, session.cluster, plan_only=command.flags.plan)


def resume(command: ChangeCommand, session: Session, resumed: Plan, plan_rest: Planner) -> None:
    """Run the rest of the run of the plan ``resumed``, and the rounds that were to follow it."""
    if resumed.allow_untested:
        command.change.options = command.change.options._replace(allow_untested=True)
    growth = Growth(Request((), resumed.allow_even, resumed.drain, resumed.final_endpoint), command.report.say)
    growth.plan_all(session, resumed, plan_rest)
    carry_out(command, session, growth)


def _run_rounds(command: ChangeCommand, growth: Growth, committer: Committer | None, result: CombinedResult) -> None:
    report = command.report
    for number, confirmed in enumerate(growth.rounds, start=1):
        report.say(f"round {number} of {len(growth.rounds)}: {confirmed.plan.change}")
        current = _plan_again(command, growth, confirmed) if result.runs else confirmed
        if current.plan.empty and not current.plan.resumes:
            continue
        plan = command.change.limit(current.plan)
        outcome = command.change.run_round(current.session, plan, committer, command.progress_printer())
        result.runs.append((plan, outcome))
        if outcome.failed:
            return
        if plan.has_step(Tag.RESTARTS_API_SERVERS):
            earlier = set(report.findings).difference(outcome.findings)
            # What earlier rounds have reported about the work that this one has done.
            left_for_later = (POSTPONED_RESTART.cause, "etcd-servers-incomplete")
            report.retract([each for each in earlier if each.cause in left_for_later])


def _plan_again(command: ChangeCommand, growth: Growth, confirmed: Round) -> Round:
    """Plan a later round on the cluster and the inventory that the earlier ones have left."""
    session = _next_session(command, confirmed.session)
    current = confirmed._replace(plan=growth.plan_again(confirmed.planner, session), session=session)
    must_be_as_confirmed(current, confirmed)
    return current


def _next_session(command: ChangeCommand, earlier: Session) -> Session:
    cluster = sessions.read_cluster(command.flags.cluster)
    session = earlier.for_next_plan(cluster)
    session.load(cluster)
    session.begin_planning()
    return session


def _with_way_out(error: ScalerError, session: Session, result: CombinedResult) -> ScalerError:
    """Return ``error`` with the commands that continue, if it has ended the command between two runs."""
    all_runs = history.runs(session.name)
    _, last_outcome = result.runs[-1]
    if all_runs[-1].name == last_outcome.run:
        next_step = history.History(all_runs).next_step(all_runs[-1]) or "run the same command again"
        # The earlier rounds have changed the cluster.
        own_hint = error.hint.removesuffix("nothing was changed").rstrip("; ")
        error.hint = "; then: ".join(filter(None, [own_hint, next_step]))
    return error
