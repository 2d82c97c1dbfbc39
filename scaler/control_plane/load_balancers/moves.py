"""Protect other changes from an incomplete move of the endpoint, whose load balancers the inventory still lacks."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.ssh import Ssh, https, on_each
from scaler.control_plane.load_balancers.steps.backends import ca_of, read_backends
from scaler.control_plane.load_balancers.steps.members import RESET_BALANCERS
from scaler.engine import history
from scaler.errors import GuardError, ScalerError
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Cluster, Host


def could_block(plan: Plan) -> bool:
    """Return whether an incomplete move of the endpoint could block ``plan``, because it uses the load balancers."""
    # Two kinds of plan are never blocked: a move may complete the earlier one, and a repair of the API cannot wait.
    is_itself_a_move = bool(plan.new_endpoint)
    runs_while_api_is_down = plan.without_api
    if is_itself_a_move or runs_while_api_is_down:
        return False
    # A step with one of these tags uses the load balancers.
    hosts_per_balancer_step = plan.batches(
        Tag.SETS_BACKENDS,
        Tag.DISABLES_BACKEND,
        Tag.RESTARTS_API_SERVERS,
        Tag.MOVES_VIP,
        Tag.ADDS_BALANCER,
        RESET_BALANCERS,
    )
    return bool(hosts_per_balancer_step)


def must_not_block(context: StepContext, ssh: Ssh, exempt_names: Collection[str]) -> None:
    """Raise GuardError if an incomplete move of the API endpoint blocks the plan.

    That is so if the move's run is unfinished, or if the certificate of a future backend lacks the endpoint's name.
    The certificates of the hosts in ``exempt_names`` are not checked.
    """
    # A plan that removes a dead host is allowed, since that host may be the reason why the move cannot finish.
    if not context.plan.dead:
        _must_have_no_unfinished_move(context.cluster)
    if context.cluster.loadbalancers:
        _must_have_name_in_certificates(context, ssh, exempt_names)


def unfinished_error(known: history.History, run: Run, endpoint: str) -> GuardError:
    """Return the refusal of a change while ``run`` has not finished its move to ``endpoint``."""
    return GuardError(f"run {run.name} has not finished the move to {endpoint}", hint=known.next_step(run))


def left_out_hosts(cluster: Cluster, runs: Sequence[Run]) -> tuple[str, ...]:
    """Return the hosts that the last finished move among ``runs`` has left out; they may use a former endpoint."""
    if cluster.settings.balancer_on_each_node:
        return ()
    for run in reversed(runs):
        if run.status == "done" and isinstance(run.plan, Plan) and run.plan.new_endpoint and not run.plan.rolls_back:
            return run.plan.hosts_on_former_endpoint
    return ()


def _must_have_no_unfinished_move(cluster: Cluster) -> None:
    """Raise GuardError if a run has begun to replace the cluster's API endpoint, and has not finished."""
    run_history = history.History(history.runs(cluster.name))
    for run in reversed(run_history.unfinished()):
        if isinstance(run.plan, Plan) and run.plan.replaces_endpoint:
            raise unfinished_error(run_history, run, run.plan.new_endpoint)


def _must_have_name_in_certificates(context: StepContext, ssh: Ssh, exempt_names: Collection[str]) -> None:
    """Raise GuardError if a master would become a backend although its certificate lacks the endpoint's name."""
    settings = context.cluster.settings
    leaving = [host.name for host in context.plan.leaving]
    names_to_skip = {*exempt_names, *leaving}
    masters = [master for master in context.masters if master.name not in names_to_skip]
    results = on_each(masters, partial(_lacks_endpoint_name, context, ssh))
    for master in masters:
        lacks_name_or_error = results[master.name]
        # A master that cannot be probed does not block the plan.
        if isinstance(lacks_name_or_error, ScalerError):
            continue
        # If the master is a backend already, the plan makes nothing worse.
        if lacks_name_or_error and not _is_backend(context, master):
            raise GuardError(
                f"{master.name} cannot be a backend: the certificate of its API server lacks {settings.api_host}",
                hint=f"add the name first: scaler set-endpoint --address {settings.api_endpoint}",
            )


def _lacks_endpoint_name(context: StepContext, ssh: Ssh, master: Host) -> bool:
    """Return whether the API server of ``master`` passes TLS verification by its address, but not as the endpoint."""
    settings = context.cluster.settings
    by_address = https.Request(address=master.address, port=settings.api_server_port, ca=ca_of(context))
    by_name = by_address.model_copy(update={"name": settings.api_host})
    address_response, name_response = https.send(ssh, master, [by_address, by_name])
    # A request that fails TLS verification gets no HTTP status.
    answers_by_address = bool(address_response.status)
    answers_by_name = bool(name_response.status)
    return answers_by_address and not answers_by_name


def _is_backend(context: StepContext, master: Host) -> bool:
    """Return whether each host of the group loadbalancers that answers has ``master`` as a backend."""
    balancers = {host.name for host in context.cluster.loadbalancers}
    skipped_hosts = context.cluster.hosts().keys() - balancers
    for backends in read_backends(context, skipped_hosts).values():
        addresses = {backend.address for backend in backends}
        if master.address not in addresses:
            return False
    return True
