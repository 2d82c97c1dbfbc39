"""Create the Node objects before their kubelets start: cordoned, annotated with this run, and with a pod CIDR."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.drivers import cni
from scaler.gateways.clock import wait_until
from scaler.gateways.kube import csrs, nodes
from scaler.model import versions
from scaler.model.machine_pools import carried
from scaler.model.node_marks import Marks
from scaler.pki.approval import is_from
from scaler.plan.recipes.add_node import RUN_ANNOTATION
from scaler.verify.objects import verification_namespace

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

# A controller manager that has just become the leader needs half a minute before it allocates pod CIDRs.
CIDR_SECONDS = 60.0


class NodesRegistered:
    """Ensure that the Node exists, is cordoned, and has its pod CIDR."""

    title = "Register nodes, cordoned"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        cidr = f", wait for its pod CIDR out of {settings.pod_cidr}" if _needs_cidr(plan, settings) else ""
        lines = [f"create the Node object, cordoned until the smoke tests pass{cidr}"]
        lines += [f"{name} gets the pod CIDR {cidr}" for name, cidr in _chosen(plan).items()]
        for host in plan.hosts:
            words = _marks(plan, settings, host).words
            lines += [f"{host.name} carries {', '.join(words)}"] if words else []
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Create missing Nodes, cordon those that an earlier run left, and wait for the pod CIDRs."""
        names = [host.name for host in hosts]
        found = nodes(context.kube, names)
        there = {node.name for node in found}
        # A run that was killed may have left its smoke-test namespace. Its tokens expire by themselves.
        runs = {node.metadata.annotations.get(RUN_ANNOTATION, "") for node in found} - {""}
        context.kube.delete("namespaces", [verification_namespace(run) for run in sorted(runs)])
        if there:
            context.kube.call(["annotate", "nodes", *sorted(there), "--overwrite", f"{RUN_ANNOTATION}={context.run}"])
            context.kube.call(["cordon", *sorted(there)])
        missing = [host for host in hosts if host.name not in there]
        if missing:
            context.kube.create(_node(context, host) for host in missing)
            context.fresh |= {host.name for host in missing}
        if not _needs_cidr(context.plan, context.cluster.settings):
            return {}
        return self._cidrs(context, names)

    def _cidrs(self, context: StepContext, names: list[str]) -> Failures:
        def all_have() -> bool:
            for node in nodes(context.kube, names):
                if node.spec.pod_cidr:
                    context.pod_cidrs[node.name] = node.spec.pod_cidr
            return set(names) <= set(context.pod_cidrs)

        wait_until(context.clock, all_have, timeout=CIDR_SECONDS, every=0.1)
        why = (
            f"no pod CIDR after {CIDR_SECONDS:g} s: check for CIDRNotAvailable in the events "
            "(scaler kubectl -- get events), and whether the controller manager runs"
        )
        return {name: why for name in names if name not in context.pod_cidrs}

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the Node, if it has this run's annotation, and its kubelet's pending certificate requests."""
        found = nodes(context.kube, [host.name])
        ours = [n.name for n in found if context.is_ours(n.metadata.annotations.get(RUN_ANNOTATION, ""), host.name)]
        context.kube.delete("nodes", ours)
        if ours or not found:
            token = context.tokens.get(host.name, "")
            left = [csr.metadata.name for csr in csrs(context.kube) if csr.pending and is_from(csr, host.name, token)]
            context.kube.delete("certificatesigningrequests.v1.certificates.k8s.io", left)


def _needs_cidr(plan: Plan, settings: Settings) -> bool:
    return cni.of(settings.cni).needs_pod_cidr or bool(plan.from_model and plan.from_model.model.uses("pod_cidr"))


def _chosen(plan: Plan) -> dict[str, str]:
    return plan.from_model.pod_cidrs if plan.from_model else {}


def _marks(plan: Plan, settings: Settings, host: Host) -> Marks:
    """Return what the Node carries: the model's, what it had before standby, and the inventory's; the last one wins."""
    own = carried(settings.pools, host.pool if plan.makes == "workers" else None, host.failure_domain)
    shared = plan.from_model.model.model_dump(include=set(Marks.model_fields)) if plan.from_model else {}
    given = {"labels": own.labels, "taints": [taint.model_dump() for taint in own.taints]}
    return Marks.model_validate(shared) | plan.marks.get(host.name, Marks()) | Marks.model_validate(given)


def _node(context: StepContext, host: Host) -> dict[str, Any]:
    spec: dict[str, Any] = {"unschedulable": True}
    is_master = context.is_master(host)
    if cidr := _chosen(context.plan).get(host.name):
        spec |= {"podCIDR": cidr, "podCIDRs": [cidr]}
    place = _marks(context.plan, context.cluster.settings, host)
    labels = {"kubernetes.io/hostname": host.name, **place.labels}
    taints: list[dict[str, str]] = [taint.model_dump(exclude_defaults=True) for taint in place.taints]
    if is_master and not context.plan.from_model:
        # A kubelet may not set its own role labels. Up to 1.24, tools use either key (release notes 1.20, 1.24).
        labels["node-role.kubernetes.io/control-plane"] = ""
        key = "node-role.kubernetes.io/control-plane"
        if versions.minor(context.cluster.settings.kubernetes_version) <= (1, 24):
            labels["node-role.kubernetes.io/master"] = ""
            key = "node-role.kubernetes.io/master"
        if not context.cluster.settings.master_is_worker:
            taints.append({"key": key, "effect": "NoSchedule"})
    if taints:
        spec["taints"] = taints
    metadata = {"name": host.name, "labels": labels, "annotations": {**place.annotations, RUN_ANNOTATION: context.run}}
    # Kubelets (such as 1.20) write into these maps without checking that they exist, and the node lifecycle controller
    # reads the Ready condition of every node without such a check: both panic if there is none.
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


REGISTER_NODES = NodesRegistered()
