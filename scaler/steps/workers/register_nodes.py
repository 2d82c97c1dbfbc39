"""Create the Node objects before their kubelets start: cordoned, annotated with this run, and with a pod CIDR."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.drivers import cni
from scaler.errors import StepError
from scaler.gateways.clock import retry
from scaler.gateways.kube import WebhookError, csrs, nodes, resources
from scaler.gateways.kube.watch import Watcher
from scaler.gateways.timeouts import limit_text
from scaler.install import node_access
from scaler.install.installer import node_installer
from scaler.install.workers import POD_CIDRS, TOKEN_IDS
from scaler.model.machine_pools import labels_and_taints
from scaler.model.node_marks import Marks
from scaler.model.rejoin import ABSENT, BEFORE_ANNOTATION, CORDONED, SCHEDULABLE, Rejoin, overlaps
from scaler.model.state import Node
from scaler.pki.approval import is_from
from scaler.plan.recipes.add_node import RUN_ANNOTATION
from scaler.steps import send_ahead
from scaler.steps.host_identity import LEAVING_ANNOTATION
from scaler.steps.workers import startup_taint
from scaler.steps.workers.keep_out import keep_out
from scaler.steps.workers.readiness import watched_nodes
from scaler.verify.objects import verification_namespace

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

# A controller manager that has just become the leader needs half a minute before it allocates pod CIDRs.
CIDR_SECONDS = 60.0


class RegisterNodes:
    """Ensure that the Node exists, is cordoned, and has its pod CIDR."""

    title = "Register nodes, cordoned"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        lines = ["Create the Node object; it stays cordoned until the smoke tests pass."]
        if _runs_operator(plan, settings):
            lines = ["Create the Node object, without a cordon: the CNI's operator must run on the first node."]
        if startup_taint.candidates(plan):
            lines.append("A node of a pool gets a startup taint in place of the cordon, if the CNI tolerates it.")
        if _needs_cidr(plan, settings):
            lines.append(f"Wait until the node has a pod CIDR from {settings.pod_cidr}.")
        lines += [f"{name} gets the pod CIDR {cidr}." for name, cidr in node_installer(plan).pod_cidrs.items()]
        if plan.rejoins:
            lines.append("Keep a Node that exists: cordon it, and give a master's Node its role and taints.")
        for host in plan.hosts:
            words = _marks(plan, settings, host).words
            lines += [f"Set on the Node {host.name}: {', '.join(words)}."] if words else []
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Create missing Nodes, cordon those that an earlier run left, and wait for the pod CIDRs."""
        names = [host.name for host in hosts]
        found = nodes(context.kube, names)
        existing = {node.name for node in found}
        missing = [host for host in hosts if host.name not in existing]
        # First the Nodes that bring their pod CIDRs, so that the controller manager gives these to no other.
        missing.sort(key=lambda host: not _kept_cidrs(context.plan, host))
        _kept_cidrs_must_be_free(context, missing)
        send_ahead.start_for_nodes(context, [host for host in missing if host.name not in context.plan.rejoins])
        for host in hosts:
            if host.name in existing and host.name in context.plan.rejoins:
                context.kube.retry_changed(partial(_take_over, context, host))
        # A run that was killed may have left its smoke-test namespace. Its tokens expire by themselves.
        runs = {node.metadata.annotations.get(RUN_ANNOTATION, "") for node in found} - {""}
        context.kube.delete(resources.NAMESPACES, [verification_namespace(run) for run in sorted(runs)])
        context.kube.annotate(existing, {RUN_ANNOTATION: context.run})
        if not _runs_operator(context.plan, context.cluster.settings):
            context.kube.cordon(node.name for node in found if not node.spec.unschedulable)
        tainted = startup_taint.choose_nodes(context.kube, context.plan, context.say)
        was_denied = node_access.admit(context.kube, names)
        for host in missing:
            # The webhook that kept a node out applies until the API server notices its deletion.
            create = partial(context.kube.create, [_node(context, host, tainted=host.name in tainted)])
            retry(context.clock, create, when=lambda e: was_denied and isinstance(e, WebhookError), attempts=5)
        if not _needs_cidr(context.plan, context.cluster.settings):
            return {}
        watcher = Watcher(context.kube, context.clock)
        without = watcher.wait_while(lambda: _read_cidrs(context, watcher, names), timeout=CIDR_SECONDS)
        why = (
            f"no pod CIDR after {limit_text(CIDR_SECONDS)}: check for CIDRNotAvailable in the events "
            "(scaler kubectl -- get events), and whether the controller manager runs"
        )
        return dict.fromkeys(without, why)

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the Node, if it has this run's annotation, its pending certificate requests, and what was sent.

        A Node that existed before the join stays, and is schedulable again if it was so then.
        """
        found = nodes(context.kube, [host.name])
        ours = [n.name for n in found if context.is_ours(n.metadata.annotations.get(RUN_ANNOTATION, ""), host.name)]
        if ours and (before := found[0].metadata.annotations.get(BEFORE_ANNOTATION, ABSENT)) != ABSENT:
            context.kube.uncordon(ours if before == SCHEDULABLE else ())
            context.kube.annotate(ours, {RUN_ANNOTATION: None, BEFORE_ANNOTATION: None})
            ours = []
        context.kube.delete(resources.NODES, ours)
        if ours or not found:
            keep_out(context, [host])
            token = context[TOKEN_IDS].get(host.name, "")
            left = [csr.metadata.name for csr in csrs(context.kube) if csr.pending and is_from(csr, host.name, token)]
            context.kube.delete(resources.CSRS, left)
        send_ahead.undo(context, host)


def _kept_cidrs(plan: Plan, host: Host) -> tuple[str, ...]:
    return plan.rejoins.get(host.name, Rejoin()).kept_cidrs


def _kept_cidrs_must_be_free(context: StepContext, hosts: Sequence[Host]) -> None:
    """Raise StepError if a Node has got a host's pod CIDR since the plan; the API server would accept it twice."""
    kept = [cidr for host in hosts for cidr in _kept_cidrs(context.plan, host)]
    for node in nodes(context.kube) if kept else ():
        for cidr in node.spec.pod_cidrs:
            if overlaps(cidr, kept):
                raise StepError(f"{node.name} has got the pod CIDR {cidr} meanwhile", hint="run the same command again")


def _take_over(context: StepContext, host: Host) -> None:
    """Cordon an existing Node, record its state, and give it the role of a master if it needs that, in one write."""
    body = context.kube.find(resources.NODES, host.name)
    if body is None:
        raise StepError(f"the Node {host.name} was deleted during the run", hint="run the same command again")
    node = Node.model_validate(body)
    annotations = {RUN_ANNOTATION: context.run, LEAVING_ANNOTATION: None}
    if RUN_ANNOTATION not in node.metadata.annotations:
        annotations[BEFORE_ANNOTATION] = CORDONED if context.plan.rejoins[host.name].stays_cordoned else SCHEDULABLE
    metadata = {"annotations": annotations, "resourceVersion": body["metadata"]["resourceVersion"]}
    spec: dict[str, Any] = {"unschedulable": True}
    if context.is_master(host) and not node.is_master:
        # A master is in no pool.
        of_pool = labels_and_taints(context.cluster.settings.pools, host.pool, None)
        marks = _all_marks(context, host)
        metadata["labels"] = dict.fromkeys(of_pool.labels) | marks.labels
        replaced = {taint.key for taint in of_pool.taints} | {taint.key for taint in marks.taints}
        spec["taints"] = [taint for taint in body["spec"].get("taints") or () if taint["key"] not in replaced]
        spec["taints"] += [taint.model_dump(exclude_defaults=True) for taint in marks.taints]
    context.kube.patch(resources.NODES, host.name, {"metadata": metadata, "spec": spec})


def _read_cidrs(context: StepContext, watcher: Watcher, names: Sequence[str]) -> list[str]:
    """Record the pod CIDRs of the Nodes; return those that have none yet."""
    found = watched_nodes(watcher, names).values()
    context[POD_CIDRS] |= {node.name: ",".join(node.spec.pod_cidrs) for node in found if node.spec.pod_cidr}
    return [name for name in names if name not in context[POD_CIDRS]]


def _runs_operator(plan: Plan, settings: Settings) -> bool:
    """Return whether the network's operator must run on this node, the first of its cluster."""
    return plan.creates_cluster and cni.driver_for(settings.cni).needs_operator


def _needs_cidr(plan: Plan, settings: Settings) -> bool:
    return cni.driver_for(settings.cni).needs_pod_cidr or node_installer(plan).uses_pod_cidr


def _marks(plan: Plan, settings: Settings, host: Host) -> Marks:
    """Return what the Node carries: the installer's, what it had before standby, and the inventory's; the last wins."""
    own = labels_and_taints(settings.pools, host.pool if plan.adds_to == "workers" else None, host.failure_domain)
    given = {"labels": own.labels, "taints": [taint.model_dump() for taint in own.taints]}
    return node_installer(plan).marks | plan.marks.get(host.name, Marks()) | Marks.model_validate(given)


def _all_marks(context: StepContext, host: Host) -> Marks:
    """Return ``_marks`` with those of a master, unless the plan has taken these from the other masters."""
    plan, settings = context.plan, context.cluster.settings
    marks = _marks(plan, settings, host)
    if context.is_master(host) and host.name not in plan.marks:
        marks |= node_installer(plan).master_marks(settings)
    return marks


def _node(context: StepContext, host: Host, *, tainted: bool) -> dict[str, Any]:
    installer, settings = node_installer(context.plan), context.cluster.settings
    cidrs = _kept_cidrs(context.plan, host) or installer.pod_cidrs.get(host.name, "").replace(",", " ").split()
    marks = _all_marks(context, host)
    if host.name in context.plan.rejoins:
        marks |= Marks(annotations={BEFORE_ANNOTATION: ABSENT})
    if tainted:
        marks |= Marks(taints=(startup_taint.TAINT,))
    return joining_node(context, host, marks, cidrs, cordoned=not (tainted or _runs_operator(context.plan, settings)))


def joining_node(
    context: StepContext, host: Host, marks: Marks, cidrs: Sequence[str], *, cordoned: bool
) -> dict[str, Any]:
    """Return the Node of a host that joins in this run; without ``cidrs``, the controller manager allocates them."""
    spec: dict[str, Any] = {"unschedulable": cordoned}
    if cidrs:
        spec |= {"podCIDR": cidrs[0], "podCIDRs": list(cidrs)}
    if marks.taints:
        spec["taints"] = [taint.model_dump(exclude_defaults=True) for taint in marks.taints]
    labels = {"kubernetes.io/hostname": host.name, **marks.labels}
    metadata = {"name": host.name, "labels": labels, "annotations": {**marks.annotations, RUN_ANNOTATION: context.run}}
    # Kubelets (such as 1.20) write into these maps without checking that they exist, and the node lifecycle controller
    # reads the Ready condition of every node without such a check: both panic if existing is none.
    nothing_yet = {"pods": "0"}
    now = context.clock.now().strftime("%Y-%m-%dT%H:%M:%SZ")
    not_ready = {
        "type": "Ready",
        "status": "False",
        "reason": "Joining",
        "message": f"registered by scaler's run {context.run}; its kubelet has not reported yet",
        "lastHeartbeatTime": now,
        "lastTransitionTime": now,
    }
    status = {"capacity": nothing_yet, "allocatable": nothing_yet, "conditions": [not_ready]}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec, "status": status}


REGISTER_NODES = RegisterNodes()
