"""Refuse a plan whose test pods the cluster does not admit, before its first step."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any, Protocol

from scaler.errors import PreflightError
from scaler.gateways.kube import KubeError
from scaler.gateways.local.scaler_process import JOB_VARIABLE
from scaler.model.machine_pools import labels_and_taints
from scaler.model.state import Taint
from scaler.plan.plan import Plan
from scaler.plan.pool_plan import PoolPlan
from scaler.steps.workers import startup_taint
from scaler.verify import admission
from scaler.verify.manifests import CORDON
from scaler.verify.namespace import PODS, NotAllowedError, RefusedError, ScratchNamespace, blocks_joins, refused_pods

if TYPE_CHECKING:
    from collections.abc import Callable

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
    needed = _needed(session, plan)
    if needed is None:
        return ""
    where = _namespace(session, "plan")
    return _try_all(plan, needed, lambda pods: admission.predict(where, pods), runs=False)


def must_admit(session: Connected, plan: AnyPlan, run: str) -> str:
    """Try the test pods in a namespace like that of the ``run``; return a warning, or raise PreflightError."""
    needed = _needed(session, plan)
    if needed is None:
        return ""
    where, opened = _namespace(session, f"{run}-plan"), False

    def attempt(pods: admission.Needed) -> str:
        nonlocal opened
        if not opened:
            where.open()
            opened = True
        admission.try_pods(where, pods)
        return ""

    try:
        # The steps report what they could not test.
        _try_all(plan, needed, attempt, runs=True)
    finally:
        warning = where.clean_up() if opened and where.temporary else ""
    return warning


def _namespace(session: Connected, run: str) -> ScratchNamespace:
    return ScratchNamespace(session.kube, session.clock, run, session.cluster.settings.verify_pods)


def _try_all(plan: AnyPlan, needed: admission.Needed, attempt: Callable[[admission.Needed], str], *, runs: bool) -> str:
    """Try the pods of the drain, which no option skips, then those of the smoke tests; return a warning."""
    warning = limit = ""
    try:
        warning = attempt(needed._replace(joining=())) if needed.drains else ""
    except RefusedError as e:
        # The check before the drain tries a webhook again; a node that has joined by then may run the webhook's pods.
        retried = e.webhook_is_down and (_joins_before_drain(plan) if needed.joining else runs and e.what == PODS)
        # A drain continues without its check, and warns, if the kubeconfig may not create namespaces.
        if not retried and not isinstance(e, NotAllowedError):
            raise _refusal(e) from e
        limit = " (the new node joins, but the old one is drained only once the webhook answers)" if retried else ""
    try:
        return (attempt(needed._replace(drains=False)) if needed.joining else "") or warning
    except (RefusedError, KubeError) as e:
        refused = e if isinstance(e, RefusedError) else refused_pods([e])
        if blocks_joins(e):
            raise _refusal(refused) from e
        if plan.allow_untested:
            return f"smoke tests that cannot run are left for later{limit}: {refused.message}"
        how = "set allow_untested: true in the job's action" if os.environ.get(JOB_VARIABLE) else "add --allow-untested"
        raise _refusal(refused, f"; to continue without the smoke tests, {how}{limit}") from e


def _refusal(error: RefusedError, way_out: str = "") -> PreflightError:
    return PreflightError(error.message, hint=f"{error.hint}{way_out}; nothing was changed")


def _joins_before_drain(plan: AnyPlan) -> bool:
    first = next(spec for spec in plan.steps if spec.has("smoke-tests", "checks-pod-start"))
    return first.has("smoke-tests")


def _needed(session: Connected, plan: AnyPlan) -> admission.Needed | None:
    """Return the test pods that the plan starts; None if there are none, or if there is no cluster to try them on."""
    if plan.creates_cluster or plan.without_api:
        return None
    settings, drains = session.cluster.settings, bool(plan.batches("checks-pod-start"))
    joining: list[tuple[Taint, ...]] = []
    if isinstance(plan, Plan):
        # Masters join one at a time, workers together.
        together = max(plan.batches("smoke-tests"), key=len, default=())
        tainted = startup_taint.choose_nodes(session.kube, plan)
        for name in together:
            hold = (startup_taint.TAINT, CORDON) if name in tainted else (CORDON,)
            taints = labels_and_taints(settings.pools, plan.host(name).pool, None).taints
            joining.append((*hold, *(Taint.model_validate(taint.model_dump()) for taint in taints)))
    elif isinstance(plan, PoolPlan) and plan.wants.verify:
        joining = [()] * max((plan.wants.size or 0) - len(plan.wants.verify.before), 1)
    return admission.Needed(settings.verify_image, joining, drains) if joining or drains else None
