"""Node groups for the Cluster Autoscaler: pools of self-managed machines, and requests that are not complete yet."""

from __future__ import annotations

from datetime import datetime
from functools import cached_property
from typing import Literal

from pydantic import Field

from scaler.model.base import Value
from scaler.model.inventory import Cluster
from scaler.model.state import Node
from scaler.workers.scale.standby import FailedJoin

SCHEME = "scaler://"

InstanceState = Literal["running", "creating", "deleting"]
Verb = Literal["add-node", "remove-node"]


class GroupSnapshot(Value):
    """The inventory, the Nodes, and the hosts whose last join failed, at one moment."""

    cluster: Cluster
    nodes: tuple[Node, ...] = ()
    failed_joins: dict[str, FailedJoin] = Field(default={})
    at: datetime

    def node(self, name: str) -> Node | None:
        """Return the Node called ``name``, if there is one."""
        return self._named.get(name)

    @cached_property
    def _named(self) -> dict[str, Node]:
        # The autoscaler requests the group of each Node, and each response needs the Nodes of all hosts.
        return {node.name: node for node in self.nodes}

    def id_of(self, host: str) -> str:
        """Return the machine's provider ID: that of its Node if it has one, or else the one that scaler sets."""
        node = self.node(host)
        return (node.spec.provider_id if node else "") or f"{SCHEME}{self.cluster.name}/{host}"


class MachineRequest(Value):
    """A request to add a machine to its group, or with ``out`` to remove it.

    A machine that did not join has ``error`` and ``code``, until the autoscaler cancels the request. With ``short``,
    there was no host on standby for the request, and ``host`` is only a placeholder. With ``alone``, a run with several
    hosts failed, and this one is retried by itself. ``not_before`` is the time of the next attempt.
    """

    host: str
    group: str
    out: bool = False
    since: datetime
    code: str = ""
    error: str = ""
    short: bool = False
    alone: bool = False
    tries: int = 0
    not_before: datetime | None = None


class Batch(Value):
    """The run that is in progress, or that was in progress when the server was killed."""

    verb: Verb
    hosts: tuple[str, ...]
    began: datetime


class Failure(Value):
    """A host that failed recently: how often in a row, why, and until when it is in back-off."""

    times: int = Field(ge=1)
    why: str
    until: datetime


class State(Value):
    """The state that survives a restart. It is on the disk before a request is confirmed."""

    version: Literal[1] = 1
    wishes: tuple[MachineRequest, ...] = ()
    batch: Batch | None = None
    troubles: dict[str, Failure] = Field(default={})
    missed: int = Field(default=0, ge=0)

    def request(self, host: str) -> MachineRequest | None:
        """Return the request for ``host``, if there is one."""
        return next((request for request in self.wishes if request.host == host), None)

    def is_in_run(self, host: str) -> bool:
        """Return whether ``host`` is part of the run in progress."""
        return self.batch is not None and host in self.batch.hosts


class GroupInstance(Value):
    """A machine of a group, as reported to the autoscaler."""

    id: str
    host: str
    state: InstanceState
    code: str = ""
    error: str = ""
    short: bool = False


class NodeReference(Value):
    """A Node as identified by the autoscaler. For a machine without a Node, both fields are the machine's ID."""

    id: str = ""
    name: str = ""


class RunResult(Value):
    """The result of a run: its exit code, the error of each failed host, and the error of the run itself.

    ``unusable`` are the failed hosts that did not boot, or failed preflight afterwards. ``failed_joins`` are all
    that failed for a reason of their own, and were rolled back.
    """

    exit_code: int
    failed: dict[str, str] = Field(default={})
    unusable: tuple[str, ...] = ()
    failed_joins: tuple[str, ...] = ()
    kind: str = ""
    message: str = ""
