"""Refuse a plan whose test pods the cluster does not admit, before its first step."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

from scaler.clients.kube import KubeError
from scaler.clients.local.scaler_process import runs_as_job
from scaler.errors import PreflightError
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.plans.step import Tag
from scaler.model.state import Taint
from scaler.smoke_tests import admission, startup_taint
from scaler.smoke_tests.manifests import CORDON
from scaler.smoke_tests.namespace import (
    PODS,
    NotAllowedError,
    RefusedError,
    ScratchNamespace,
    blocks_joins,
    refused_pods,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.clients.clock import Clock
    from scaler.clients.kube import Kube
    from scaler.model.plans.plan import AnyPlan

    # Submits test pods to the cluster's admission, and returns a warning.
    _SubmitPods = Callable[[admission.Needed], str]


class Connected(Protocol):
    """What this module needs of a session."""

    cluster: Any
    clock: Clock

    @property
    def kube(self) -> Kube:
        """Return the client of the API."""


def predict(session: Connected, plan: AnyPlan) -> list[Finding]:
    """Try the test pods of a plan that is only shown, and create nothing; return a doubt, or raise PreflightError."""
    needed = _needed_pods(session, plan)
    if needed is None:
        return []
    namespace = _scratch_namespace(session, "plan")
    doubt = _try_all(plan, needed, lambda pods: admission.predict(namespace, pods), will_run=False)
    return [Finding.note("test-pods-refused", doubt)] if doubt else []


def try_test_pods(session: Connected, plan: AnyPlan, run: str) -> list[Finding]:
    """Raise PreflightError if the cluster refuses the test pods that ``plan`` needs.

    The pods are tried in a scratch namespace. Returns the findings of its clean-up.
    """
    needed = _needed_pods(session, plan)
    if needed is None:
        return []
    namespace = _scratch_namespace(session, f"{run}-plan")
    opened = False

    def submit(pods: admission.Needed) -> str:
        """Submit ``pods``, opening the namespace on first use; raises RefusedError if they are refused."""
        nonlocal opened
        if not opened:
            namespace.open()
            opened = True
        admission.try_pods(namespace, pods)
        # ``_try_all`` expects a warning about an uncertain result, but this result is certain.
        return ""

    try:
        # This returns a warning about tests that cannot run. It is dropped, since the steps report those tests too.
        _try_all(plan, needed, submit, will_run=True)
    finally:
        clean_up_warning = None
        # A namespace that the user has configured is never deleted.
        if opened and namespace.temporary:
            clean_up_warning = namespace.clean_up()
    return [clean_up_warning] if clean_up_warning else []


def _scratch_namespace(session: Connected, run: str) -> ScratchNamespace:
    """Return the namespace for the test pods of ``run``, without creating it."""
    test_pod_settings = session.cluster.settings.verify_pods
    return ScratchNamespace(session.kube, session.clock, run, test_pod_settings)


def _try_all(plan: AnyPlan, needed: admission.Needed, submit: _SubmitPods, *, will_run: bool) -> str:
    """Submit the drain's test pod, then the pods of the smoke tests, each with ``submit``.

    Returns a warning, or an empty string. Raises PreflightError for a refusal that would stop the run.
    ``will_run`` is false if the plan is only shown.
    """
    drain_warning = ""
    drain_caveat = ""
    # Before a drain, a test pod checks that the cluster can still start pods.
    if needed.drains:
        drain_pods = admission.Needed(needed.image, drains=True)
        try:
            drain_warning = submit(drain_pods)
        except RefusedError as e:
            # A drain skips its test pod, and warns, if the kubeconfig may not create namespaces.
            drain_skips_pod = isinstance(e, NotAllowedError)
            # An admission webhook that is down refuses the pod now, but may be back by the time of the drain.
            drain_waits_for_webhook = _drain_retries_webhook(e, plan, needed, will_run=will_run)
            if not drain_skips_pod and not drain_waits_for_webhook:
                raise _preflight_error(e) from e
            if drain_waits_for_webhook:
                drain_caveat = " (the new node joins, but the old one is drained only once the webhook answers)"
    taints_per_new_node = needed.joining
    if not taints_per_new_node:
        return drain_warning
    smoke_test_pods = admission.Needed(needed.image, joining=taints_per_new_node)
    smoke_test_warning = _check_smoke_pod_admission(plan, smoke_test_pods, submit, drain_caveat)
    return smoke_test_warning or drain_warning


def _drain_retries_webhook(error: RefusedError, plan: AnyPlan, needed: admission.Needed, *, will_run: bool) -> bool:
    """Return whether ``error`` is a webhook that is down, and that the check before the drain will try again."""
    if not error.webhook_is_down:
        return False
    if needed.joining:
        # A node that has joined by then may run the webhook's pods.
        return _joins_before_drain(plan)
    return will_run and error.what == PODS


def _check_smoke_pod_admission(plan: AnyPlan, pods: admission.Needed, submit: _SubmitPods, drain_caveat: str) -> str:
    """Try the ``pods`` of the smoke tests, and return a warning, or an empty string.

    ``drain_caveat`` is appended to the messages about skipping the tests.
    If the cluster refuses the pods, raises PreflightError, unless the nodes can and may join untested.
    """
    try:
        return submit(pods)
    except (RefusedError, KubeError) as e:
        refused_error = e if isinstance(e, RefusedError) else refused_pods(errors=[e])
        # A full etcd or rejected credentials stop a join even without smoke tests.
        join_would_fail_too = blocks_joins(e)
        if join_would_fail_too:
            raise _preflight_error(refused_error) from e
        if plan.allow_untested:
            return f"smoke tests that cannot run are left for later{drain_caveat}: {refused_error.message}"
        how = "set allow_untested: true in the job's action" if runs_as_job() else "add --allow-untested"
        raise _preflight_error(refused_error, f"; to continue without the smoke tests, {how}{drain_caveat}") from e


def _preflight_error(error: RefusedError, way_out: str = "") -> PreflightError:
    return PreflightError(error.message, hint=f"{error.hint}{way_out}; nothing was changed")


def _joins_before_drain(plan: AnyPlan) -> bool:
    """Return whether the plan tests a new node before it prepares its first drain."""
    first = next(spec for spec in plan.steps if spec.matches(Tag.SMOKE_TESTS, Tag.CHECKS_POD_START))
    return first.matches(Tag.SMOKE_TESTS)


def _needed_pods(session: Connected, plan: AnyPlan) -> admission.Needed | None:
    """Return the test pods that the plan starts; None if there are none, or if there is no cluster to try them on."""
    if plan.creates_cluster or plan.without_api:
        return None
    settings = session.cluster.settings
    # Before a drain, a step with this tag checks that the cluster can start a pod.
    drain_needs_pod = any(spec.matches(Tag.CHECKS_POD_START) for spec in plan.steps)
    taints_per_new_node: list[tuple[Taint, ...]] = []
    if isinstance(plan, Plan):
        taints_per_new_node = _taints_of_joining_nodes(session, plan)
    elif isinstance(plan, PoolPlan):
        # The new nodes of a managed cluster's pool are assumed to have no taints.
        no_taints: tuple[Taint, ...] = ()
        taints_per_new_node = [no_taints] * _count_pool_nodes_to_test(plan)
    if not taints_per_new_node and not drain_needs_pod:
        return None
    return admission.Needed(settings.verify_image, joining=taints_per_new_node, drains=drain_needs_pod)


def _count_pool_nodes_to_test(plan: PoolPlan) -> int:
    """Return the number of nodes that a cloud's pool gains, at least 1; 0 if the plan has no smoke tests."""
    smoke_tests = plan.wants.verify
    if not smoke_tests:
        return 0
    if plan.wants.servers:
        return len(plan.hosts)
    existing_nodes = smoke_tests.before
    target_size = plan.wants.size or 0
    return max(target_size - len(existing_nodes), 1)


def _taints_of_joining_nodes(session: Connected, plan: Plan) -> list[tuple[Taint, ...]]:
    """Return the taints that each node of the plan's largest batch has during its smoke tests."""
    # A batch is the nodes that are tested together, so the largest one needs the most pods at once.
    largest_batch = max(plan.batches(Tag.SMOKE_TESTS), key=len, default=())
    nodes_with_startup_taint = startup_taint.choose_nodes(session.kube, plan)
    taints_per_node = []
    for name in largest_batch:
        # A new node is still cordoned during its smoke tests.
        taints = [startup_taint.TAINT, CORDON] if name in nodes_with_startup_taint else [CORDON]
        carried = session.cluster.carried_by(plan.host(name))
        # Convert the taints of the inventory to the type that Nodes have.
        taints += [Taint.model_validate(taint.model_dump()) for taint in carried.taints]
        taints_per_node.append(tuple(taints))
    return taints_per_node
