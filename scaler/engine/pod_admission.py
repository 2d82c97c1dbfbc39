"""Refuse a plan whose test pods the cluster does not admit, before its first step."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Protocol

from scaler.errors import PreflightError
from scaler.model.machine_pools import labels_and_taints
from scaler.model.state import Taint
from scaler.plan.plan import Plan
from scaler.plan.pool_plan import PoolPlan
from scaler.plan.recipes.remove_node import CHECK
from scaler.verify import admission
from scaler.verify.manifests import CORDON
from scaler.verify.namespace import NotAllowedError, RefusedError, ScratchNamespace

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.gateways.clock import Clock
    from scaler.gateways.kube import Kube
    from scaler.plan.plan import AnyPlan


class Connected(Protocol):
    """What this module needs of a session."""

    cluster: Any
    clock: Clock

    @property
    def kube(self) -> Kube:
        """Return the client of the API."""


def predict(session: Connected, plan: AnyPlan) -> str:
    """Try the test pods of a plan that is only shown, and create nothing; return a warning, or raise PreflightError."""
    if needed := _needed(session, plan):
        with _refusing(needed):
            return admission.predict(_namespace(session, "plan"), needed)
    return ""


def must_admit(session: Connected, plan: AnyPlan, run: str) -> str:
    """Try the test pods in a namespace like that of the ``run``; return a warning, or raise PreflightError."""
    needed = _needed(session, plan)
    if needed is None:
        return ""
    where, warning = _namespace(session, f"{run}-plan"), ""
    with _refusing(needed):
        where.open()
        try:
            admission.try_pods(where, needed)
        except RefusedError as e:
            # That is no policy: the check before the drain tries again, and fails if the webhook stays down.
            if needed.joining or not e.webhook_is_down:
                raise
        finally:
            warning = where.clean_up() if where.temporary else ""
    return warning


def _namespace(session: Connected, run: str) -> ScratchNamespace:
    return ScratchNamespace(session.kube, session.clock, run, session.cluster.settings.verify_pods)


@contextmanager
def _refusing(needed: admission.Needed) -> Iterator[None]:
    try:
        yield
    except RefusedError as e:
        # A drain continues without its check, and warns, if the kubeconfig may not create namespaces.
        if needed.joining or not isinstance(e, NotAllowedError):
            raise PreflightError(e.message, hint=f"{e.hint}; nothing was changed") from e


def _needed(session: Connected, plan: AnyPlan) -> admission.Needed | None:
    """Return the test pods that the plan starts; None if there are none, or if there is no cluster to try them on."""
    if plan.creates_cluster or plan.without_api:
        return None
    settings, steps = session.cluster.settings, {spec.step for spec in plan.steps}
    joining: list[tuple[Taint, ...]] = []
    if isinstance(plan, Plan):
        # Masters join one at a time, workers together.
        together = max((spec.hosts for spec in plan.steps if spec.step == "join_verified"), key=len, default=())
        for name in together:
            taints = labels_and_taints(settings.pools, plan.host(name).pool, None).taints
            joining.append((CORDON, *(Taint.model_validate(taint.model_dump()) for taint in taints)))
    elif isinstance(plan, PoolPlan) and plan.wants.verify:
        joining = [()] * max((plan.wants.size or 0) - len(plan.wants.verify.before), 1)
    return admission.Needed(settings.verify_image, joining, CHECK in steps) if joining or CHECK in steps else None
