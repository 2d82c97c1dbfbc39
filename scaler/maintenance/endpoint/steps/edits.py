"""Edit a host's files for the new endpoint, with a record on the host from which a rollback reverts the edits."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.errors import InputError
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.maintenance.endpoint.facts import EditKind, TextEdit
    from scaler.model.inventory import Host
    from scaler.model.plans.endpoint_change import EndpointChange
    from scaler.model.plans.plan import Plan


def change_in(plan: Plan) -> EndpointChange:
    """Return the change of the endpoint in ``plan``; an edited journal may lack it."""
    if plan.endpoint is None:
        raise InputError("the plan has no endpoint", hint="run the original command again")
    return plan.endpoint


def is_final(context: StepContext) -> bool:
    """Return whether clients that no rollback moves back may use the new endpoint."""
    change = change_in(context.plan)
    return change.confirmed or change.new == context.cluster.settings.api_endpoint


def apply(context: StepContext, host: Host, edits: Sequence[TextEdit]) -> None:
    """Make the ``edits`` on ``host``."""
    _call(context, host, "endpoint.edit", run=context.run, edits=[each.model_dump() for each in edits])


def revert(context: StepContext, host: Host, kind: EditKind) -> None:
    """Revert the edits of one ``kind`` by this run, and by the runs that it resumes."""
    _call(context, host, "endpoint.revert", runs=context.runs, kind=kind)


def clear_pending(context: StepContext, host: Host) -> None:
    """Record that the services of ``host`` use their present files."""
    _call(context, host, "endpoint.clear_pending")


def delete_record(context: StepContext, host: Host) -> None:
    """Delete the record of the edits."""
    _call(context, host, "endpoint.forget")


def _call(context: StepContext, host: Host, function: str, **request: object) -> None:
    host_script.change(context.ssh, host, function, request, Value, failed="its files could not be changed")
