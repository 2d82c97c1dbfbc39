"""Bring the restored Nodes in line with their hosts, before a controller allocates a pod CIDR or schedules a pod.

A Node that needs a test is cordoned and annotated like that of an unfinished join. So a repeated restore finds it
again, and ``add-node`` or ``add-master`` finishes what the restore cannot.
"""

from __future__ import annotations

from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.clients.clock import retry
from scaler.clients.kube import AlreadyExistsError, JsonObject, KubeError, WebhookError, pods, resources
from scaler.engine.host_context import StepContext
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.errors import ScalerError
from scaler.install import node_access, node_roles
from scaler.install.workers import TemplateNodes
from scaler.inventory import fenced
from scaler.maintenance.restore.steps.data import restore_of
from scaler.maintenance.restore.steps.observe import NodeSurvey, planned_nodes
from scaler.maintenance.restore.steps.records import DELETE_LOST_NODES
from scaler.model import node_marks
from scaler.model.findings import Finding
from scaler.model.inventory import Host
from scaler.model.machine_pools import POOL_LABEL, labels_and_taints
from scaler.model.node_marks import Marks
from scaler.model.plans.plan import RecordedIdentity
from scaler.model.plans.restored_nodes import Presence, plan_repairs
from scaler.model.plans.step import NoUndo, Tag
from scaler.model.rejoin import BEFORE_ANNOTATION, CORDONED, RUN_ANNOTATION, SCHEDULABLE
from scaler.model.run_state import RunState
from scaler.model.state import MASTER_ROLES, ClusterState, Node
from scaler.model.summaries import without_name
from scaler.nodes import marks as pool_marks
from scaler.nodes.join.steps import kept_marks
from scaler.nodes.join.steps.register_nodes import joining_node_manifest
from scaler.nodes.leave.keep_out import keep_out
from scaler.nodes.rejoin.cordons import cordoning_run, was_cordoned

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.clients.kube import JsonObject
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.restored_nodes import NodeRepair, ObservedNode
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node

# The cordoned nodes that this run tests and uncordons, by name.
REPAIRED: RunState[dict[str, Host]] = RunState(lambda _: {})
_ROLE_KEYS = {"kubernetes.io/role", *(f"node-role.kubernetes.io/{role}" for role in MASTER_ROLES)}


def join_command(context: StepContext, name: str) -> str:
    """Return the command that repairs, tests and uncordons the node called ``name``."""
    is_master = any(master.name == name for master in context.cluster.masters)
    return f"scaler add-master {name}" if is_master else f"scaler add-node {name}"


def report_repair(context: StepContext, name: str, what: str) -> None:
    """Add what was done for the node called ``name`` to the run's result."""
    context.measures.setdefault("node_repairs", {}).setdefault(name, []).append(what)
    context.warn(Finding.note("node-repaired", what, subject=name))
    context.changed_hosts.add(name)


def leave_cordoned(context: StepContext, failures: Failures) -> None:
    """Give up the repair of some nodes, and report the command that finishes it."""
    for name, why in failures.items():
        context[REPAIRED].pop(name, None)
        fix = f"to finish its repair: {join_command(context, name)}"
        context.postpone(name, Finding.unmet("node-stays-cordoned", f"it stays cordoned: {why}", fix=fix))


def cordon_for_test(context: StepContext, node: Node) -> None:
    """Cordon ``node`` as a rejoin does, and record whether people had cordoned it."""
    before = CORDONED if was_cordoned(node) else SCHEDULABLE
    annotations = {RUN_ANNOTATION: context.run, BEFORE_ANNOTATION: before, LEAVING_ANNOTATION: None}
    changes = {"metadata": {"annotations": annotations}, "spec": {"unschedulable": True}}
    context.kube.patch(resources.NODES, node.name, changes)


class RepairNodes(NoUndo):
    """Ensure that each host has a Node with its pod CIDR and role, or a cordoned one, and a removed host none."""

    name = "nodes_repaired"
    title = "Compare the Nodes with their hosts"
    phase = "Start"
    words = "repair Nodes"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = (
        "Read each node's host. Create its Node, cordoned, if it is missing or has another pod CIDR or role.",
        "Delete the Nodes of removed hosts, and deny only these hosts a new Node.",
        "Cordon a node whose host is off, and may have another pod CIDR.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Repair all Nodes; one that the API refuses does not keep the controllers from starting."""
        del hosts
        _NodeRepairs(context).apply()
        return {}


class _NodeRepairs:
    def __init__(self, context: StepContext) -> None:
        self.context = context
        self.survey = NodeSurvey(context)
        self.planned = planned_nodes(context)
        self.from_snapshot = restore_of(context).way == "snapshot"
        named = {*self.planned.names, *context.plan.named_hosts}
        # The Nodes that stay as they are: the plan has not named them, or the API refuses their change.
        self.fixed = self.survey.nodes.keys() - named
        self.deleted: set[str] = set()

    def apply(self) -> None:
        self._set_denials()
        observed = self.survey.observe()
        # All deletions come first, since two hosts may have exchanged their pod CIDRs.
        manifests = {}
        for entry, repair in self._plan(observed):
            with self._reporting_refusal(entry):
                if repair.create:
                    manifests[entry.name] = self._validated_manifest(entry.name)
                if repair.delete and entry.node:
                    self._delete(entry.node)
                    self.deleted.add(entry.name)
        # A Node that could not be deleted still has its pod CIDR, so the rest is planned again.
        for entry, repair in self._plan(observed):
            with self._reporting_refusal(entry):
                self._settle(entry, repair, manifests.get(entry.name))

    def _plan(self, observed: Sequence[ObservedNode]) -> list[tuple[ObservedNode, NodeRepair]]:
        changeable = [entry for entry in observed if entry.name not in self.fixed]
        reserved: list[str] = []
        for entry in observed:
            if entry.name in self.fixed:
                reserved += entry.node_cidrs
        repairs = plan_repairs(changeable, self.context.cluster.settings.node_masks, reserved)
        return [(entry, repairs[entry.name]) for entry in changeable]

    @contextmanager
    def _reporting_refusal(self, entry: ObservedNode) -> Iterator[None]:
        try:
            yield
        except KubeError as e:
            self.fixed.add(entry.name)
            message = f"its Node cannot be repaired: {e.message}"
            fix = join_command(self.context, entry.name)
            if not entry.member:
                fix = f"scaler kubectl -- delete node {entry.name}"
            self.context.postpone(entry.name, Finding.unmet("node-not-repaired", message, fix=fix))
            if entry.member and entry.node:
                with suppress(KubeError):
                    cordon_for_test(self.context, entry.node)

    def _set_denials(self) -> None:
        """Admit the hosts that have joined since the data was written, and deny those that have joined and left."""
        context = self.context
        node_access.admit(context.kube, self.survey.members)
        names = set(self.planned.removed).difference(self.survey.nodes, context.plan.named_hosts)
        # Any other denial than by name needs a certificate or a Node.
        if names and node_access.read_means(context.kube).names:
            keep_out(context, [fenced.host_at(name, name) for name in sorted(names)])

    def _validated_manifest(self, name: str) -> JsonObject:
        """Return the new Node; raises KubeError if admission refuses it, while the old Node still exists."""
        manifest = build_node(self.context, self.survey, self.survey.members[name])
        with suppress(AlreadyExistsError):
            self._create(manifest, dry_run=True)
        return manifest

    def _create(self, manifest: JsonObject, *, dry_run: bool = False) -> None:
        def create() -> None:
            self.context.kube.create([manifest], dry_run=dry_run)

        # The webhook that kept a node out applies until the API server notices its deletion.
        retry(self.context.clock, create, when=lambda e: isinstance(e, WebhookError), attempts=5)

    def _delete(self, node: Node) -> None:
        context, kube, name = self.context, self.context.kube, node.name
        host = self.survey.members.get(name) or self.survey.standby.get(name)
        if host and not self.survey.has_wrong_role(node):
            # The next Node gets these labels and taints, also if this run is killed.
            state = ClusterState(server_version="", nodes=(node,))
            kept_marks.keep(kube, kept_marks.to_keep(context.cluster, state, [host]), [host])
        if node.metadata.finalizers:
            kube.patch(resources.NODES, name, {"metadata": {"finalizers": None}})
        kube.delete(resources.NODES, [name])
        if name in self.survey.members or name in context.plan.named_hosts:
            return
        report_repair(context, name, "deleted its Node, since the host has left the cluster")
        if host is None:
            self._forget_lost(node)
            return
        try:
            DELETE_LOST_NODES.apply(context, [host])
        except ScalerError as e:
            message = f"some of its objects are left: {e.message}"
            context.warn(Finding.unmet("node-objects-left", message, fix=e.hint, subject=name))

    def _forget_lost(self, node: Node) -> None:
        """Delete the pods of a host that the inventory lacks, and deny it a Node without contacting it."""
        context, name = self.context, node.name
        pods.end_at_once(context.kube, pods.on_node(context.kube, name))
        identities = {name: RecordedIdentity(machine_id=node.status.info.machine_id)}
        plan = context.plan.model_copy(update={"dead": (name,), "identities": identities})
        keep_out(replace(context, plan=plan), [fenced.host_at(name, name)])

    def _settle(self, entry: ObservedNode, repair: NodeRepair, manifest: JsonObject | None) -> None:
        """Create or cordon the Node if it needs that, and decide who uncordons it."""
        context, name = self.context, entry.name
        if manifest:
            if repair.cidrs:
                manifest["spec"] |= {"podCIDR": repair.cidrs[0], "podCIDRs": list(repair.cidrs)}
            self._register(self.survey.members[name], manifest)
            report_repair(context, name, "created its Node to match its host")
        elif entry.node is None or name in self.deleted:
            return
        elif not entry.member:
            self._settle_unlisted(entry, entry.node)
            return
        elif repair.conflict or self._needs_test(entry, entry.node):
            cordon_for_test(context, entry.node)
        else:
            if entry.presence is Presence.ANSWERING and self._may_have_moved():
                why = f"its pod CIDR was not compared: {self.survey.errors[name]}"
                fix = f"once it answers: {join_command(context, name)}"
                context.postpone(name, Finding.unmet("pod-cidr-not-compared", why, fix=fix))
            return
        if name in self.survey.errors:
            error = without_name(name, self.survey.errors[name])
            leave_cordoned(context, {name: f"its host cannot be compared with its Node: {error}"})
        elif repair.conflict:
            leave_cordoned(context, {name: f"its host uses the pod CIDR {entry.cidrs[0]}, which its Node cannot get"})
        else:
            context[REPAIRED][name] = self.survey.members[name]

    def _register(self, host: Host, manifest: JsonObject) -> None:
        kube = self.context.kube
        try:
            self._create(manifest)
        except AlreadyExistsError:
            # The kubelet has just registered a bare Node; it does that only once.
            kube.delete(resources.NODES, [host.name])
            self._create(manifest)
        kept_marks.forget(kube, kept_marks.read(kube, [host]), [host])

    def _may_have_moved(self) -> bool:
        return self.from_snapshot and self.survey.uses_node_cidrs

    def _needs_test(self, entry: ObservedNode, node: Node) -> bool:
        """Return whether the host is off and may differ, or the Node has a cordon that no other run will lift."""
        run = cordoning_run(node)
        if run in self.context.runs:
            return True
        if run in self.planned.unfinished_runs or entry.presence is Presence.EMPTY:
            return False
        if run:
            return self.from_snapshot
        return entry.presence is Presence.SILENT and self._may_have_moved()

    def _settle_unlisted(self, entry: ObservedNode, node: Node) -> None:
        """Cordon a Node that the inventory lacks, unless its host runs: then the inventory is out of date."""
        context, name = self.context, entry.name
        if name in context.plan.named_hosts:
            return
        if entry.presence in {Presence.EMPTY, Presence.SILENT}:
            context.kube.cordon([name])
            return
        command = "add-master" if node.is_master else "add-node"
        target = name if name in self.survey.standby else f"{node.internal_ip} --name {name}"
        message = "it runs as a node, but the inventory does not list it so"
        context.postpone(name, Finding.action("node-not-listed", message, fix=f"scaler {command} {target}"))


def build_node(context: StepContext, survey: NodeSurvey, host: Host) -> JsonObject:
    """Return a cordoned Node without pod CIDRs, and with all of the restored Node that is still true."""
    old = survey.nodes.get(host.name)
    marks = kept_marks.read(context.kube, [host]).get(host.name, Marks())
    if old:
        marks |= _inherited_marks(context, old, host)
    if old is None or survey.has_wrong_role(old):
        role, stays_cordoned = _role(context, survey, host)
        marks = role | marks.without(_ROLE_KEYS)
    else:
        stays_cordoned = was_cordoned(old)
    carried = context.cluster.carried_by(host, master=context.is_master(host))
    marks |= pool_marks.with_record(carried, context.cluster.settings, master=context.is_master(host))
    marks |= Marks(annotations={BEFORE_ANNOTATION: CORDONED if stays_cordoned else SCHEDULABLE})
    manifest = joining_node_manifest(context, host, marks, (), cordoned=True)
    if previous := context.kube.find(resources.NODES, host.name):
        # The addresses in the status keep the routes to the node's pods.
        manifest["status"] = previous["status"]
        manifest["metadata"]["finalizers"] = previous["metadata"].get("finalizers", [])
        manifest["spec"]["providerID"] = previous["spec"].get("providerID", "")
    return manifest


def _inherited_marks(context: StepContext, old: Node, host: Host) -> Marks:
    """Return the labels, taints and annotations of the restored Node, without those of a pool that it has left."""
    dropped = {LEAVING_ANNOTATION, pool_marks.ANNOTATION}
    annotations = {key: value for key, value in old.metadata.annotations.items() if key not in dropped}
    current = pool_marks.without_outdated(context.cluster, host, old, master=context.is_master(host))
    marks = Marks(labels=current.metadata.labels, taints=node_marks.marks_of(current).taints, annotations=annotations)
    pools = context.cluster.settings.pools
    pool = old.metadata.labels.get(POOL_LABEL)
    if pool not in pools or (pool == host.pool and not context.is_master(host)):
        return marks
    of_pool = labels_and_taints(pools, pool, None)
    return marks.without({*of_pool.labels, *(taint.key for taint in of_pool.taints)})


def _role(context: StepContext, survey: NodeSurvey, host: Host) -> tuple[Marks, bool]:
    """Return the labels and taints of the host's role, and whether the Nodes of that role are cordoned."""
    settings = context.cluster.settings
    if not context.is_master(host):
        return node_roles.of_worker(settings), False
    masters = [node for node in survey.nodes.values() if node.is_master]
    masters = masters or [survey.nodes[master.name] for master in context.masters if master.name in survey.nodes]
    shared = node_roles.of_other_masters(settings, masters)
    if shared is not None:
        # Some installers cordon masters instead of tainting them.
        return shared, all(map(was_cordoned, masters))
    return TemplateNodes(context.plan).master_marks(settings), False


REPAIR_NODES = RepairNodes()
