"""Build the Node for a host that the restored data lacks, or has with another pod CIDR or role."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.install import node_roles
from scaler.install.workers import TemplateNodes
from scaler.model import node_marks
from scaler.model.machine_pools import POOL_LABEL, labels_and_taints
from scaler.model.node_marks import Marks
from scaler.model.rejoin import BEFORE_ANNOTATION, CORDONED, SCHEDULABLE
from scaler.model.state import MASTER_ROLES
from scaler.nodes import marks as pool_marks
from scaler.nodes.join.steps import kept_marks
from scaler.nodes.join.steps.register_nodes import joining_node_manifest
from scaler.nodes.rejoin.cordons import was_cordoned

if TYPE_CHECKING:
    from scaler.clients.kube import JsonObject
    from scaler.engine.host_context import StepContext
    from scaler.maintenance.restore.steps.observe import NodeSurvey
    from scaler.model.inventory import Host
    from scaler.model.state import Node

_ROLE_KEYS = {"kubernetes.io/role", *(f"node-role.kubernetes.io/{role}" for role in MASTER_ROLES)}


def build(context: StepContext, survey: NodeSurvey, host: Host) -> JsonObject:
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
