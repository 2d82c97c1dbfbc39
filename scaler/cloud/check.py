"""Try the access to a managed cluster, and find what each command still needs; nothing is changed."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Literal, NamedTuple

from scaler.clients import kube
from scaler.clients.kube import resources
from scaler.clients.parallel import catch_error, run_each
from scaler.cloud import cluster_autoscaler
from scaler.cloud.machines import has_label_of, members, nodes_of
from scaler.errors import PreflightError, ScalerError
from scaler.model.base import Value
from scaler.model.findings import Finding, FindingKind
from scaler.model.pools import PoolSpec
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.clients.kube.resources import Resource
    from scaler.cloud.providers import Offer
    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Instance, Permission, Pool
    from scaler.model.state import Node


class AccessCheck(NamedTuple):
    """One check, with its ``problem`` or else a ``summary``.

    A command depends on it if ``needed_for`` has one of its needs in ``_COMMANDS``. A problem that is not ``unmet``
    lets these commands work, but not for every pool, or not without an option.
    """

    group: Literal["credentials", "permission", "kubeconfig", "rbac", "pool", "job"]
    subject: str
    needed_for: tuple[str, ...] = ()
    problem: Finding | None = None
    summary: str = ""
    is_tested: bool = True

    @property
    def state(self) -> Literal["ok", "warning", "untested", "failed"]:
        """Return the result in one word."""
        if self.problem is None:
            return "ok" if self.is_tested else "untested"
        return "failed" if self.problem.kind is FindingKind.unmet else "warning"


class CommandAccess(Value):
    """What a command lacks, and what it needs that could not be tested; each is the subject of a check."""

    command: str
    missing: tuple[str, ...]
    untested: tuple[str, ...]


class AccessReport(NamedTuple):
    """All checks, what they mean for the commands that the cloud offers, and the error to exit with."""

    checks: Sequence[AccessCheck]
    commands: Sequence[CommandAccess]
    error: ScalerError | None


_CHANGE = ("read", "nodes", "lock")
_REMOVAL = (*_CHANGE, "match", "drain")
# What each command needs: changes at the cloud, and rights in the cluster.
_COMMANDS = {
    "pool list, pool show": ("read",),
    "status": ("read", "nodes", "status"),
    "scale up": (*_CHANGE, "match", "set-size"),
    "scale down, remove-node": (*_REMOVAL, "remove-instances"),
    "replace-node": (*_REMOVAL, "set-size", "set-autoscaling", "remove-instances"),
    "pool create": (*_CHANGE, "create"),
    "pool delete": (*_REMOVAL, "delete"),
    "pool replace": (*_REMOVAL, "create", "set-size", "set-autoscaling", "remove-instances", "delete"),
    "pool autoscale": (*_CHANGE, "set-autoscaling"),
    "add-node INSTANCE": (*_CHANGE, "add-instances"),
    "add-master": (*_CHANGE, "add-masters"),
    "--verify": ("nodes", "verify"),
}
_OFFERS: tuple[Offer, ...] = ("create", "delete", "add-instances", "remove-instances", "add-masters")


class _Right(NamedTuple):
    """The RBAC ``verbs`` on one resource; ``need`` is what a command in ``_COMMANDS`` needs them for."""

    need: str
    verbs: list[str]
    resource: Resource
    subresource: str = ""
    namespace: str = ""
    name: str = ""

    def describe(self, verb: str) -> str:
        """Return a text like "update leases scaler in kube-system"."""
        resource = f"{self.resource}/{self.subresource}" if self.subresource else str(self.resource)
        place = f"in {self.namespace}" if self.namespace else ""
        return " ".join(filter(None, (verb, resource, self.name, place)))

    def attributes(self, verb: str) -> dict[str, str]:
        """Return the resource attributes of an access review."""
        return {
            "verb": verb,
            "group": self.resource.group,
            "resource": self.resource.plural,
            "subresource": self.subresource,
            "namespace": self.namespace,
            "name": self.name,
        }


def _rights(test_namespace: str | None) -> Iterator[_Right]:
    yield _Right("nodes", ["get", "list"], resources.NODES)
    yield _Right("status", ["list"], resources.LEASES, namespace="kube-system")
    yield _Right("lock", ["create"], resources.LEASES, namespace="kube-system")
    yield _Right("lock", ["get", "update"], resources.LEASES, namespace="kube-system", name="scaler")
    yield _Right("drain", ["patch", "delete"], resources.NODES)
    yield _Right("drain", ["get", "list", "patch", "delete"], resources.PODS)
    yield _Right("drain", ["create"], resources.PODS, "eviction")
    for each in (resources.REPLICA_SETS, resources.DEPLOYMENTS, resources.STATEFUL_SETS):
        yield _Right("drain", ["get", "list"], each)
    for each in (resources.SERVICES, resources.DAEMON_SETS, resources.RESOURCE_QUOTAS):
        yield _Right("drain", ["list"], each)
    for each in (resources.DISRUPTION_BUDGETS, resources.PERSISTENT_VOLUMES, resources.VOLUME_ATTACHMENTS):
        yield _Right("drain", ["list"], each)
    yield _Right("drain", ["list"], resources.JOBS)
    if test_namespace is None:
        yield _Right("verify", ["create", "get", "delete"], resources.NAMESPACES)
    where = test_namespace or ""
    yield _Right("verify", ["create", "get", "list", "delete"], resources.PODS, namespace=where)
    yield _Right("verify", ["create", "list", "delete"], resources.SERVICES, namespace=where)
    for each in (resources.EVENTS, resources.LIMIT_RANGES, resources.RESOURCE_QUOTAS):
        yield _Right("verify", ["list"], each, namespace=where)
    for subresource in ("exec", "log", "portforward"):
        yield _Right("verify", ["get"], resources.PODS, subresource, namespace=where)


def collect(session: CloudSession, pools_of_jobs: Mapping[str, str], job_checks: Iterator[AccessCheck]) -> AccessReport:
    """Try the cloud and the Kubernetes API, each also if the other fails; if both work, run the ``job_checks``."""
    pools = catch_error(lambda: session.cloud.pools())  # noqa: PLW0108 - an error in creating the driver is reported too
    nodes = catch_error(lambda: kube.nodes(session.kube))
    access_errors = [each for each in (pools, nodes) if isinstance(each, ScalerError)]
    read_nodes = None if isinstance(nodes, ScalerError) else nodes
    api_answers = read_nodes is not None or isinstance(nodes, kube.ForbiddenError)
    settings = session.cluster.settings
    checks = [
        _access_check("credentials", f"the pools of {settings.kind} cluster {settings.cluster_id}", pools, "read"),
        _access_check("kubeconfig", f"the Nodes of {settings.admin_kubeconfig}", nodes, "nodes"),
    ]
    if isinstance(pools, ScalerError):
        checks += _check_rbac(session) if api_answers else ()
        return AccessReport(checks, _commands(checks, not_offered=set()), _error(checks, access_errors))

    all_needs = set[str]().union(*_COMMANDS.values())
    permissions = [each for each in session.cloud.permissions(pools) if all_needs.intersection(each.needed_for)]
    checks += map(_check_permission, permissions)
    checks += _check_rbac(session) if api_answers else ()
    checks += _check_pools(session, pools, read_nodes)
    checks += _check_pools_of_jobs(pools, pools_of_jobs)
    if read_nodes is not None:
        checks += job_checks
    not_offered = set[str](_OFFERS) - session.cloud.offers
    commands = _commands([*checks, *_lacking_pools(checks, pools)], not_offered)
    return AccessReport(checks, commands, _error(checks, access_errors))


def _commands(checks: Sequence[AccessCheck], not_offered: set[str]) -> list[CommandAccess]:
    """Return what ``checks`` mean for each command, except those that need what the cloud does not offer."""
    commands = []
    for command, needs in _COMMANDS.items():
        if not_offered.isdisjoint(needs):
            missing = _subjects(checks, "failed", needs)
            untested = _subjects(checks, "untested", needs)
            commands.append(CommandAccess(command=command, missing=missing, untested=untested))
    return commands


def _error(checks: Sequence[AccessCheck], access_errors: Sequence[ScalerError]) -> ScalerError | None:
    """Return the error to exit with; without access to the cloud or the cluster, that is the cause itself."""
    if access_errors and not isinstance(access_errors[0], kube.ForbiddenError):
        return access_errors[0]
    failed = [each.problem.about(each.subject) for each in checks if each.problem and each.state == "failed"]
    if not failed:
        return None
    error = PreflightError(f"{len(failed)} of {len(checks)} checks failed", hint=failed[0].fix)
    error.findings = tuple(failed)
    return error


def rights(session: CloudSession) -> list[AccessCheck]:
    """Test the permissions in the cloud, and the RBAC rights."""
    return [*map(_check_permission, session.cloud.permissions(session.cloud.pools())), *_check_rbac(session)]


def _lacking_pools(checks: Sequence[AccessCheck], pools: Sequence[Pool]) -> Iterator[AccessCheck]:
    """Yield a failed check if no pool can be copied, and if none can be deleted; these only limit the commands."""
    for need, subject in (("create", "a pool that can be copied"), ("delete", "a pool that can be deleted")):
        restricted_pools = _subjects(checks, "warning", [need])
        if len(restricted_pools) == len(pools):
            yield AccessCheck("pool", subject, (need,), Finding.unmet("no-usable-pool", "there is none"))


def _check_pools_of_jobs(pools: Sequence[Pool], pools_of_jobs: Mapping[str, str]) -> Iterator[AccessCheck]:
    names = ", ".join(pool.name for pool in pools) or "none"
    for job, wanted in pools_of_jobs.items():
        check = partial(AccessCheck, "job", f"the pool of job {job}")
        if any(wanted in {pool.name, pool.id} for pool in pools):
            yield check(summary=wanted)
        else:
            fix = f"edit jobs.yaml; the pools: {names}"
            yield check(problem=Finding.unmet("unknown-pool", f"there is no pool {wanted}", fix=fix))


def _subjects(checks: Iterable[AccessCheck], state: str, needs: Iterable[str]) -> tuple[str, ...]:
    relevant = [each for each in checks if not set(needs).isdisjoint(each.needed_for)]
    return tuple(each.subject for each in relevant if each.state == state)


def _access_check(
    group: Literal["credentials", "kubeconfig", "pool"], subject: str, read: Sequence[object] | ScalerError, need: str
) -> AccessCheck:
    check = partial(AccessCheck, group, f"access to {subject}", (need,))
    if isinstance(read, ScalerError):
        return check(problem=Finding.unmet("no-access", read.message, fix=read.hint))
    return check(summary=f"{len(read)} found")


def _check_permission(permission: Permission) -> AccessCheck:
    check = partial(AccessCheck, "permission", permission.name, permission.needed_for)
    if permission.is_unreadable:
        fix = "check the address of that service and the way to it, or try again later"
        return check(problem=Finding.unmet("request-failed", permission.reason, fix=fix))
    if permission.granted is False:
        fix = "grant the missing permissions in the cloud"
        return check(problem=Finding.unmet("permission-denied", permission.reason, fix=fix))
    return check(summary=permission.reason, is_tested=bool(permission.granted))


def _check_rbac(session: CloudSession) -> Iterator[AccessCheck]:
    """Query the API server for each right; it stores nothing for that."""
    requests: dict[str, dict[str, str]] = {}
    needs: dict[str, list[str]] = {}
    for right in _rights(session.cluster.settings.verify_pods.namespace):
        for verb in right.verbs:
            subject = right.describe(verb)
            requests[subject] = right.attributes(verb)
            needs.setdefault(subject, []).append(right.need)
    answers = run_each(requests, lambda subject: session.kube.can_i(**requests[subject]))
    for subject, allowed in answers.items():
        check = partial(AccessCheck, "rbac", subject, tuple(needs[subject]))
        if isinstance(allowed, ScalerError):
            yield check(summary=allowed.message, is_tested=False)
        elif allowed:
            yield check()
        else:
            fix = "bind a role with the missing rights to the user of the kubeconfig"
            yield check(problem=Finding.unmet("permission-denied", "", fix=fix))


def _check_pools(session: CloudSession, pools: Sequence[Pool], nodes: Sequence[Node] | None) -> Iterator[AccessCheck]:
    managed, unknown = cluster_autoscaler.managed_pools(session, pools)
    if unknown and nodes is not None:
        yield AccessCheck("pool", "Cluster Autoscaler", summary=unknown.message, is_tested=False)
    for pool in pools:
        instances = catch_error(partial(session.cloud.instances, pool))
        if isinstance(instances, ScalerError) or nodes is None:
            yield _access_check("pool", f"the machines of pool {pool.name}", instances, "read")
        else:
            yield _check_nodes_match(pool, instances, nodes)
        yield from _restrictions(session, pool, has_cluster_autoscaler=pool.id in managed)


def _check_nodes_match(pool: Pool, instances: Sequence[Instance], nodes: Sequence[Node]) -> AccessCheck:
    """Check that each running machine has a Node with the pool's label, and each such Node a machine."""
    node_by_id = nodes_of(instances, nodes)
    running = [each for each in instances if each.state == "running"]
    matched = {node.name for node in node_by_id.values()}
    without_label = [node.name for node in node_by_id.values() if not has_label_of(pool, node)]
    problems = {
        "machines without a Node": [each.id for each in running if each.id not in node_by_id],
        "Nodes without a machine": [node.name for node in members(pool, (), nodes) if node.name not in matched],
        f"Nodes without the label {pool.label}={pool.value}": without_label,
    }
    mismatches = "; ".join(f"{what}: {host_list(names)}" for what, names in problems.items() if names)
    subject = f"a Node for each machine of pool {pool.name}"
    check = partial(AccessCheck, "pool", subject, ("match",))
    if not mismatches:
        return check(summary=f"{len(node_by_id)} match")
    if pool.state == "changing":
        return check(summary=f"the cloud is changing the pool; {mismatches}", is_tested=False)
    fix = f"see the machines: scaler pool show {pool.name}"
    if not node_by_id:
        fix = f"check that admin_kubeconfig is for this cluster; {fix}"
    return check(problem=Finding.unmet("nodes-unmatched", mismatches, fix=fix))


def _restrictions(session: CloudSession, pool: Pool, *, has_cluster_autoscaler: bool) -> Iterator[AccessCheck]:
    """Yield what limits commands for this pool only."""
    check = partial(AccessCheck, "pool", f"pool {pool.name}")
    if pool.autoscaled or has_cluster_autoscaler:
        autoscaler = "a Cluster Autoscaler" if has_cluster_autoscaler else "an autoscaler"
        message = f"{autoscaler} resizes it: use scale with --min and --max, or the option --autoscaler"
        yield check(("set-size", "remove-instances"), Finding.note("pool-autoscaled", message))
    if pool.protected:
        message = "it is protected from deletion: no pool delete or pool replace"
        yield check(("delete",), Finding.note("pool-protected", message))
    if "create" in session.cloud.offers:
        # A name that every cloud accepts.
        refusal = catch_error(partial(session.cloud.check_copy, pool, PoolSpec(name="copy", size=pool.target)))
        if refusal:
            message = f"no pool create --like or pool replace: {refusal.message}"
            yield check(("create",), Finding.action("pool-not-copyable", message, fix=refusal.hint))
