"""Create the Node objects before their kubelets start: cordoned, annotated with this run, and with a pod CIDR."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.clients.clock import retry
from scaler.clients.kube import WebhookError, csrs, nodes, pods, resources
from scaler.clients.kube.errors import dry_run_denial
from scaler.clients.kube.watch import Watcher
from scaler.clients.timeouts import limit_text
from scaler.drain.traffic import backends, signals, start_daemons
from scaler.engine.host_context import hosts_except
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.errors import StepError
from scaler.install import node_access
from scaler.install.installer import node_installer
from scaler.install.workers import POD_CIDRS, TOKEN_IDS
from scaler.model.coredns import NO_DNS_LABEL
from scaler.model.machine_pools import labels_and_taints
from scaler.model.node_marks import Marks, MarksChange, all_marks
from scaler.model.plans.step import Right, Step, Tag
from scaler.model.rejoin import ABSENT, BEFORE_ANNOTATION, CORDONED, RUN_ANNOTATION, SCHEDULABLE, overlaps
from scaler.model.state import Node
from scaler.network import cni
from scaler.nodes import marks as pool_marks
from scaler.nodes import send_ahead
from scaler.nodes.dns.no_dns import keep_dns_off, resume_dns
from scaler.nodes.join.steps.pool_marks import patch_for
from scaler.nodes.join.steps.readiness import watched_nodes
from scaler.nodes.leave.keep_out import keep_out
from scaler.pki.approval import is_from
from scaler.smoke_tests import startup_taint
from scaler.smoke_tests.objects import verification_namespace

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.machine_pools import Carried
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

# A controller manager that has just become the leader needs half a minute before it allocates pod CIDRs.
CIDR_SECONDS = 60.0


class RegisterNodes(Step):
    """Ensure that the Node exists, is cordoned, and has its pod CIDR."""

    name = "nodes_registered"
    title = "Register nodes, cordoned"
    phase = "Join the node"
    words = "register"
    tags = (Tag.ADDS_NODE,)
    rights = (Right.JOIN,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        lines = ["Create the Node object; it stays cordoned until the smoke tests pass."]
        if _cni_operator_needs_new_node(plan, settings):
            lines = ["Create the Node object, without a cordon: the CNI's operator must run on the first node."]
        if not plan.creates_cluster:
            lines.append("Until then, load balancers leave it out, and DaemonSets with clients do not start on it.")
        if startup_taint.candidates(plan):
            lines.append("A node of a pool gets a startup taint in place of the cordon, if the CNI tolerates it.")
        if _needs_cidr(plan, settings):
            lines.append(f"Wait until the node has a pod CIDR from {settings.pod_cidr}.")
        lines += [f"{name} gets the pod CIDR {cidr}." for name, cidr in node_installer(plan).pod_cidrs.items()]
        if plan.rejoins:
            lines.append("Keep a Node that exists: cordon it, and give a master's Node its role and taints.")
        for host in plan.hosts:
            if words := _marks_without_role(plan, settings, host).words:
                lines.append(f"Set on the Node {host.name}: {', '.join(words)}.")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Create missing Nodes, cordon those that an earlier run left, and wait for the pod CIDRs."""
        names = [host.name for host in hosts]
        existing = nodes(context.kube, names)
        hosts_without_node = hosts_except(hosts, {node.name for node in existing})
        # Hosts that keep their old pod CIDRs come first, before the controller manager can give these CIDRs away.
        hosts_without_node.sort(key=lambda host: 0 if _kept_cidrs(context.plan, host) else 1)
        _kept_cidrs_must_be_free(context, hosts_without_node)
        # The binaries are sent in the background while the next steps run. plan.rejoins has the hosts that already run
        # as nodes.
        first_time_hosts = [host for host in hosts_without_node if host.name not in context.plan.rejoins]
        send_ahead.start_for_nodes(context, first_time_hosts)
        _claim_existing_nodes(context, hosts, existing)
        _create_nodes(context, hosts_without_node, joining_names=names)
        keep_dns_off(context, hosts)
        start_daemons.hold_until_tested(context, names)
        backends.hold_until_tested(context, first_time_hosts)
        if not _needs_cidr(context.plan, context.cluster.settings):
            return {}
        return _wait_for_cidrs(context, names)

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the Node, if it has this run's annotation, its pending certificate requests, and what was sent.

        A Node that existed before the join stays, and is schedulable again if it was so then.
        """
        node = next(iter(nodes(context.kube, [host.name])), None)
        if node and NO_DNS_LABEL in node.metadata.labels:
            resume_dns(context)
        if node is None:
            _revoke_access(context, host)
        elif context.is_ours(node.metadata.annotations.get(RUN_ANNOTATION, ""), host.name):
            state_before = node.metadata.annotations.get(BEFORE_ANNOTATION, ABSENT)
            if state_before == ABSENT:
                if host.name not in context.plan.rejoins:
                    backends.delete(context, [host.name])
                context.kube.delete(resources.NODES, [node.name])
                _revoke_access(context, host)
            else:
                if state_before == SCHEDULABLE:
                    context.kube.uncordon([node.name])
                context.kube.annotate([node.name], {RUN_ANNOTATION: None, BEFORE_ANNOTATION: None})
        send_ahead.undo(context, host)


def registration_denial(context: StepContext, host: Host) -> str:
    """Create the Node of ``host`` as a dry run; return why the API denies that, or an empty string."""
    why = dry_run_denial(partial(context.kube.create, [_build_node(context, host, tainted=False)], dry_run=True))
    # The step deletes scaler's own denial of a removed node.
    return "" if node_access.WEBHOOK in why else why


def _claim_existing_nodes(context: StepContext, hosts: Sequence[Host], existing: Sequence[Node]) -> None:
    """Annotate the ``existing`` Nodes of ``hosts`` with this run, cordon them, and clean up after earlier runs.

    The first node of a new cluster stays schedulable if the CNI's operator must run on it.
    """
    existing_names = {node.name for node in existing}
    for host in hosts:
        joins_again = host.name in context.plan.rejoins
        if joins_again and host.name in existing_names:
            # A rollback needs the earlier state of a Node whose host joins again.
            context.kube.retry_on_conflict(partial(_record_state_and_cordon, context, host))
    _delete_old_test_namespaces(context, existing)
    context.kube.annotate(existing_names, {RUN_ANNOTATION: context.run})
    if not _cni_operator_needs_new_node(context.plan, context.cluster.settings):
        context.kube.cordon(node.name for node in existing if not node.spec.unschedulable)


def _delete_old_test_namespaces(context: StepContext, existing: Sequence[Node]) -> None:
    """Delete the smoke-test namespaces of the earlier runs that annotated the ``existing`` Nodes."""
    # A run that was killed may have left its namespace.
    earlier_runs = {node.metadata.annotations.get(RUN_ANNOTATION, "") for node in existing}
    namespaces = [verification_namespace(run) for run in sorted(earlier_runs) if run]
    context.kube.delete(resources.NAMESPACES, namespaces)


def _create_nodes(context: StepContext, hosts_without_node: Sequence[Host], joining_names: Sequence[str]) -> None:
    """Create the Nodes of ``hosts_without_node``.

    ``joining_names`` are all hosts that join, with or without a Node. An earlier removal may have denied them access
    to the API, so their access is restored first.
    """
    names_to_taint = startup_taint.choose_nodes(context.kube, context.plan, context.say)
    access_was_restored = node_access.admit(context.kube, joining_names)

    def is_stale_denial(error: Exception) -> bool:
        # The webhook that denied the access still applies until the API server notices its deletion.
        return access_was_restored and isinstance(error, WebhookError)

    for host in hosts_without_node:
        node = _build_node(context, host, tainted=host.name in names_to_taint)
        create = partial(context.kube.create, [node])
        retry(context.clock, create, when=is_stale_denial, attempts=5)


def _wait_for_cidrs(context: StepContext, names: Sequence[str]) -> Failures:
    """Wait until the controller manager has given each Node a pod CIDR; return the Nodes that get none."""
    watcher = Watcher(context.kube, context.clock)

    def poll_nodes_without_cidr() -> list[str]:
        _record_cidrs(context, watcher, names)
        return [name for name in names if name not in context[POD_CIDRS]]

    without_cidr = watcher.wait_while(poll_nodes_without_cidr, timeout=CIDR_SECONDS)
    why = (
        f"no pod CIDR after {limit_text(CIDR_SECONDS)}: check for CIDRNotAvailable in the events "
        "(scaler kubectl -- get events), and whether the controller manager runs"
    )
    return dict.fromkeys(without_cidr, why)


def _revoke_access(context: StepContext, host: Host) -> None:
    """Deny the kubelet of ``host`` a new Node, and delete its pod objects and pending certificate requests."""
    keep_out(context, [host])
    pods.delete_orphans(context.kube, host.name, may_still_run=host.name in context.plan.rejoins)
    token = context[TOKEN_IDS].get(host.name, "")
    pending = [csr.metadata.name for csr in csrs(context.kube) if csr.pending and is_from(csr, host.name, token)]
    context.kube.delete(resources.CSRS, pending)


def _kept_cidrs(plan: Plan, host: Host) -> tuple[str, ...]:
    """Return the pod CIDRs that a host which joins again keeps; none for a new host."""
    if host.name not in plan.rejoins:
        return ()
    return plan.rejoins[host.name].kept_cidrs


def _kept_cidrs_must_be_free(context: StepContext, hosts: Sequence[Host]) -> None:
    """Raise StepError if another Node now has a pod CIDR that one of ``hosts`` is to keep.

    The API server would accept two Nodes with the same pod CIDR.
    """
    kept: list[str] = []
    for host in hosts:
        kept += _kept_cidrs(context.plan, host)
    if not kept:
        return
    for node in nodes(context.kube):
        for cidr in node.spec.pod_cidrs:
            if overlaps(cidr, kept):
                raise StepError(f"{node.name} has got the pod CIDR {cidr} meanwhile", hint="run the same command again")


def _record_state_and_cordon(context: StepContext, host: Host) -> None:
    """Cordon an existing Node, record its state, and give it the role of a master if it needs that, in one write."""
    body = context.kube.find(resources.NODES, host.name)
    if body is None:
        raise StepError(f"the Node {host.name} was deleted during the run", hint="run the same command again")
    node = Node.model_validate(body)
    annotations = {RUN_ANNOTATION: context.run, LEAVING_ANNOTATION: None}
    if RUN_ANNOTATION not in node.metadata.annotations:
        # Only the first attempt records the state that a rollback restores.
        annotations[BEFORE_ANNOTATION] = CORDONED if context.plan.rejoins[host.name].stays_cordoned else SCHEDULABLE
    if context.is_master(host) and not node.is_master:
        patch = patch_for(body, _change_to_master(context, host, node))
    else:
        patch = {"metadata": {"annotations": {}, "resourceVersion": body["metadata"]["resourceVersion"]}, "spec": {}}
    patch["metadata"]["annotations"] |= annotations
    patch["spec"]["unschedulable"] = True
    context.kube.patch(resources.NODES, host.name, patch)


def _change_to_master(context: StepContext, host: Host, node: Node) -> MarksChange:
    """Return the change for a worker's Node that gets the labels and taints of a master; a master is in no pool."""
    of_master = _all_marks(context, host)
    of_pool = pool_marks.as_marks(labels_and_taints(context.cluster.settings.pools, host.pool, None))
    change = pool_marks.change_of(context.cluster, host, node, master=True)
    present = all_marks(node)
    kept = present.without(of_pool.keys | of_master.keys) - change.removed
    return MarksChange(removed=present - kept, added=of_master, new_record=change.new_record)


def _record_cidrs(context: StepContext, watcher: Watcher, names: Sequence[str]) -> None:
    """Record in the context the pod CIDRs that the Nodes ``names`` have so far."""
    for node in watched_nodes(watcher, names).values():
        has_pod_cidr = bool(node.spec.pod_cidr)
        if has_pod_cidr:
            # A dual-stack Node has one pod CIDR for each IP family.
            context[POD_CIDRS][node.name] = ",".join(node.spec.pod_cidrs)


def _cni_operator_needs_new_node(plan: Plan, settings: Settings) -> bool:
    """Return whether the plan adds the first node of a cluster whose CNI needs an operator to run on that node."""
    return plan.creates_cluster and cni.driver_for(settings.cni).needs_operator


def _needs_cidr(plan: Plan, settings: Settings) -> bool:
    """Return whether the CNI or the node's files need the Node's pod CIDR."""
    return cni.driver_for(settings.cni).needs_pod_cidr or node_installer(plan).uses_pod_cidr


def _marks_without_role(plan: Plan, settings: Settings, host: Host) -> Marks:
    """Return the Node's labels, taints and annotations without the default marks of a master's role.

    The inventory overrides the plan's marks for this host, which override the installer's.
    """
    from_installer = node_installer(plan).marks
    from_plan = plan.marks.get(host.name, Marks())
    return from_installer | from_plan | pool_marks.as_marks(_carried(plan, settings, host))


def _carried(plan: Plan, settings: Settings, host: Host) -> Carried:
    """Return the labels and taints that the inventory has for the host."""
    return host.marks(settings.pools, master=plan.adds_to != "workers")


def _all_marks(context: StepContext, host: Host) -> Marks:
    """Return the Node's labels, taints and annotations, including the role of a master."""
    plan = context.plan
    settings = context.cluster.settings
    marks = _marks_without_role(plan, settings, host)
    # A master gets the default marks of its role only if the plan has not copied marks from the other masters.
    has_copied_marks = host.name in plan.marks
    if context.is_master(host) and not has_copied_marks:
        marks |= node_installer(plan).master_marks(settings)
    return marks


def _split_cidrs(text: str) -> list[str]:
    """Return the CIDRs in ``text``, which are separated by commas or spaces; none if ``text`` is empty."""
    return text.replace(",", " ").split()


def _build_node(context: StepContext, host: Host, *, tainted: bool) -> dict[str, Any]:
    """Return the Node to create for ``host``; if ``tainted``, it has the startup taint in place of a cordon."""
    comma_separated_cidrs = node_installer(context.plan).pod_cidrs.get(host.name, "")
    planned_cidrs = _split_cidrs(comma_separated_cidrs)
    # A host that joins again may keep its old CIDRs. If both are empty, the Node is created without any.
    cidrs = _kept_cidrs(context.plan, host) or planned_cidrs
    settings = context.cluster.settings
    marks = _all_marks(context, host)
    marks |= pool_marks.with_record(_carried(context.plan, settings, host), settings, master=context.is_master(host))
    if host.name in context.plan.rejoins:
        # The host was a node before, but its Node object is missing. A rollback needs to know that earlier state.
        marks |= Marks(annotations={BEFORE_ANNOTATION: ABSENT})
    if not context.plan.creates_cluster:
        marks |= signals.missing_marks(marks, context.clock.now())
    if tainted:
        marks |= Marks(taints=(startup_taint.TAINT,))
    skips_cordon = tainted or _cni_operator_needs_new_node(context.plan, context.cluster.settings)
    return joining_node_manifest(context, host, marks, cidrs, cordoned=not skips_cordon)


def joining_node_manifest(
    context: StepContext, host: Host, marks: Marks, cidrs: Sequence[str], *, cordoned: bool
) -> dict[str, Any]:
    """Return the Node of a host that joins in this run; without ``cidrs``, the controller manager allocates them."""
    spec: dict[str, Any] = {"unschedulable": cordoned}
    if cidrs:
        spec |= {"podCIDR": cidrs[0], "podCIDRs": list(cidrs)}
    if marks.taints:
        spec["taints"] = [taint.model_dump(exclude_defaults=True) for taint in marks.taints]
    # The kubelet would set both later. Many DaemonSets select the system.
    labels = {"kubernetes.io/hostname": host.name, "kubernetes.io/os": "linux", **marks.labels}
    metadata = {"name": host.name, "labels": labels, "annotations": {**marks.annotations, RUN_ANNOTATION: context.run}}
    status = _initial_status(context)
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec, "status": status}


def _initial_status(context: StepContext) -> dict[str, Any]:
    """Return the status of a Node whose kubelet has not reported yet: not Ready."""
    # Kubelets (such as 1.20) panic if "capacity" or "allocatable" is missing.
    # The node lifecycle controller panics if the Ready condition is missing.
    room = node_installer(context.plan).initial_resources(context.kube)
    now = context.clock.now().strftime("%Y-%m-%dT%H:%M:%SZ")
    not_ready = {
        "type": "Ready",
        "status": "False",
        "reason": "Joining",
        "message": f"registered by scaler's run {context.run}; its kubelet has not reported yet",
        "lastHeartbeatTime": now,
        "lastTransitionTime": now,
    }
    return {"capacity": room, "allocatable": room, "conditions": [not_ready]}


REGISTER_NODES = RegisterNodes()
