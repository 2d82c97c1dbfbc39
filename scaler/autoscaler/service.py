"""Answer the Cluster Autoscaler's calls immediately, from the last snapshot. The worker does what takes time."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.autoscaler import node_groups
from scaler.autoscaler.externalgrpc.messages import message
from scaler.autoscaler.externalgrpc.node import encode_node
from scaler.autoscaler.model import NodeReference
from scaler.autoscaler.node_template import template
from scaler.model.machine_pools import GPU_LABEL

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.autoscaler.groups import Groups
    from scaler.autoscaler.model import GroupInstance, GroupSnapshot, State
    from scaler.clients.clock import Clock

_STATES = {"running": 1, "creating": 2, "deleting": 3}
_OUT_OF_RESOURCES, _OTHER = 1, 99

Message = Any
"""A message of the protocol; its class is made from the definition when scaler runs."""


class ProviderService:
    """The methods of the gRPC service. Each takes and returns a message, and never waits for a run."""

    def __init__(self, groups: Groups, clock: Clock, wake: Callable[[], None]) -> None:
        self._groups = groups
        self._clock = clock
        self._wake = wake
        self._lookup: _GroupLookup | None = None

    def NodeGroups(self, _: Message) -> Message:
        """Return the groups and their bounds."""
        with self._groups.locked() as (snapshot, state):
            groups = [_group(snapshot, state, name) for name in node_groups.groups(snapshot)]
        return message("NodeGroupsResponse")(nodeGroups=groups)

    def NodeGroupForNode(self, request: Message) -> Message:
        """Return the group of a Node, or an empty one if it is in none."""
        with self._groups.locked() as (snapshot, state):
            if not (self._lookup and self._lookup.snapshot is snapshot and self._lookup.state is state):
                self._lookup = _GroupLookup(snapshot, state)
            group = self._lookup.group_of(request.node)
        return message("NodeGroupForNodeResponse")(nodeGroup=group)

    def PricingNodePrice(self, _: Message) -> Message:
        """Refuse: there are no prices."""
        raise NotImplementedError("self-managed machines have no price")

    def PricingPodPrice(self, _: Message) -> Message:
        """Refuse: there are no prices."""
        raise NotImplementedError("self-managed machines have no price")

    def GPULabel(self, _: Message) -> Message:
        """Return the label of Nodes with a GPU."""
        return message("GPULabelResponse")(label=GPU_LABEL)

    def GetAvailableGPUTypes(self, _: Message) -> Message:
        """Return the types of GPUs in the labels of all pools."""
        response = message("GetAvailableGPUTypesResponse")()
        with self._groups.locked() as (snapshot, _state):
            kinds = {pool.labels.get(GPU_LABEL, "") for pool in snapshot.cluster.settings.pools.values()}
        for kind in sorted(kinds - {""}):
            response.gpuTypes[kind].SetInParent()
        return response

    def Cleanup(self, _: Message) -> Message:
        """Do nothing: accepted requests are completed even without the autoscaler."""
        return message("CleanupResponse")()

    def Refresh(self, _: Message) -> Message:
        """Request a new snapshot of the cluster."""
        self._wake()
        return message("RefreshResponse")()

    def NodeGroupTargetSize(self, request: Message) -> Message:
        """Return the target size of a group."""
        with self._groups.locked() as (snapshot, state):
            size = node_groups.target(snapshot, state, request.id)
        return message("NodeGroupTargetSizeResponse")(targetSize=size)

    def NodeGroupIncreaseSize(self, request: Message) -> Message:
        """Request more machines. When this returns, they are chosen, and the request is on the disk."""
        self._groups.increase(request.id, request.delta)
        self._wake()
        return message("NodeGroupIncreaseSizeResponse")()

    def NodeGroupDeleteNodes(self, request: Message) -> Message:
        """Request the removal of machines. When this returns, the request is on the disk."""
        self._groups.delete(request.id, [_reference(node) for node in request.nodes])
        self._wake()
        return message("NodeGroupDeleteNodesResponse")()

    def NodeGroupDecreaseTargetSize(self, request: Message) -> Message:
        """Cancel requests for machines that have not joined."""
        self._groups.decrease(request.id, request.delta)
        return message("NodeGroupDecreaseTargetSizeResponse")()

    def NodeGroupNodes(self, request: Message) -> Message:
        """Return the machines of a group, with the errors of those that did not join."""
        with self._groups.locked() as (snapshot, state):
            found = node_groups.instances(snapshot, state, request.id)
        return message("NodeGroupNodesResponse")(instances=[_instance(each) for each in found])

    def NodeGroupTemplateNodeInfo(self, request: Message) -> Message:
        """Return the template for a new Node of a group, in the fields of both old and new autoscalers."""
        with self._groups.locked() as (snapshot, _):
            node_groups.bounds(snapshot, request.id)
            node_template = template(snapshot, request.id)
        if node_template is None:
            raise NotImplementedError(
                f"pool {request.id} has neither cpu nor memory in the inventory, and no Ready node to read them from"
            )
        node = encode_node(node_template, self._clock.now())
        return message("NodeGroupTemplateNodeInfoResponse")(nodeInfo=node, nodeBytes=node)

    def NodeGroupGetOptions(self, request: Message) -> Message:
        """Return no options, so that the autoscaler's own defaults apply.

        Some versions of the autoscaler have options without a field in this message. If any option were returned, they
        would set those to zero.
        """
        with self._groups.locked() as (snapshot, _):
            node_groups.bounds(snapshot, request.id)
        return message("NodeGroupAutoscalingOptionsResponse")()


class _GroupLookup:
    """The groups for one snapshot and state. The autoscaler requests the group of every Node in each loop."""

    def __init__(self, snapshot: GroupSnapshot, state: State) -> None:
        self.snapshot, self.state = snapshot, state
        self._groups = {name: _group(snapshot, state, name) for name in node_groups.groups(snapshot)}
        self._index = node_groups.InstanceIndex(snapshot, state, self._groups)

    def group_of(self, node: Message) -> Message:
        name, _ = self._index.find(_reference(node))
        return self._groups[name] if name else message("NodeGroup")()


def _group(snapshot: GroupSnapshot, state: State, name: str) -> Message:
    least, most = node_groups.bounds(snapshot, name)
    found = node_groups.instances(snapshot, state, name)
    states = ", ".join(f"{sum(each.state == state for each in found)} {state}" for state in _STATES)
    debug = f"pool {name} of cluster {snapshot.cluster.name}: {states}"
    return message("NodeGroup")(id=name, minSize=least, maxSize=most, debug=debug)


def _reference(node: Message) -> NodeReference:
    return NodeReference(id=node.providerID, name=node.name)


def _instance(instance: GroupInstance) -> Message:
    status = message("InstanceStatus")(instanceState=_STATES[instance.state])
    if instance.error:
        status.errorInfo.errorCode = instance.code
        status.errorInfo.errorMessage = instance.error
        status.errorInfo.instanceErrorClass = _OUT_OF_RESOURCES if instance.short else _OTHER
    return message("Instance")(id=instance.id, status=status)
