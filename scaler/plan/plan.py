"""Define a plan as data: the same value is printed, written to the journal, compared and run."""

from __future__ import annotations

from datetime import date
from typing import TYPE_CHECKING, Any, ClassVar, Literal

from pydantic import Field

from scaler.model.base import AliasedValue, Value
from scaler.model.certificates import Renewal
from scaler.model.inventory import Host, Subject
from scaler.model.names import NodeName
from scaler.model.node_marks import Marks
from scaler.model.preparation import Preparation
from scaler.model.worker_model import WorkerModel
from scaler.plan.candidates import Candidates, Effect
from scaler.plan.catalog.changes import ChangeEntry, find_change
from scaler.plan.catalog.steps import Tag, has_tag
from scaler.plan.endpoint import EndpointMove
from scaler.plan.pods import Leaving
from scaler.plan.standby import Sizing

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable


class FromModel(Value):
    """How new workers are built; ``compared`` is the running node that equals the model.

    ``routes`` are the pod CIDRs of the existing nodes, by address. ``pod_cidrs`` are those of new nodes, by name, if
    the cluster allocates none. ``images`` are digests of archives, by image.
    """

    model: WorkerModel
    expires: date
    compared: str = ""
    cordoned: bool = False
    routes: dict[str, str] = Field(default={})
    pod_cidrs: dict[str, str] = Field(default={})
    images: dict[str, str] = Field(default={})


class FromMaster(Value):
    """The files that a new master or etcd member gets from its ``reference``, and those that are issued for it."""

    reference: str
    copied: tuple[str, ...]
    issued: tuple[str, ...]


class NodeEntries(Value):
    """The existing hosts that name each node: in /etc/hosts, and with a ``route`` in a ``file``, ``after`` a line."""

    # What a new host gets in its own /etc/hosts.
    hosts: tuple[str, ...] = ()
    names_on: tuple[str, ...] = ()
    routes_on: tuple[str, ...] = ()
    file: str = ""
    route: str = ""
    after: str = ""
    # The IPv6 addresses of the plan's hosts, by name, if files have them; empty for a host that may be powered off.
    addresses6: dict[str, str] = Field(default={}, exclude_if=lambda addresses: not addresses)

    @property
    def untouched(self) -> str:
        """What stays as it is on other hosts; empty if none has entries."""
        return "all other lines, files and services of the other hosts" if self.names_on or self.routes_on else ""


class StepSpec(Value):
    """One step of a plan: its name in the catalog, its hosts, and the ``hooks`` it runs."""

    step: str
    hosts: tuple[str, ...]
    hooks: tuple[str, ...] = Field(default=(), exclude_if=lambda hooks: not hooks)
    preparations: dict[str, Preparation] = Field(default={}, exclude_if=lambda by_host: not by_host)

    def __hash__(self) -> int:
        """Hash without ``preparations``, which is a dict."""
        return hash((self.step, self.hosts))

    def has(self, *tags: Tag) -> bool:
        """Return whether the catalog gives the step one of ``tags``."""
        return has_tag(self.step, *tags)


class Drain(Value):
    """Options for draining a node, named like those of ``kubectl drain``; ``timeout`` is in seconds.

    With ``keep_cordon`` a node that could not be drained stays cordoned. With ``allow_pending`` pods are evicted
    although they fit on no other node. With ``respect_annotations`` the annotations of autoscalers protect pods and
    nodes, or accept a pod's loss. If the ``nodes_return``, as after a reboot, their local volumes are not lost.
    """

    timeout: int = Field(default=300, ge=1)
    force: bool = False
    delete_emptydir_data: bool = False
    ignore_daemonsets: bool = True
    keep_cordon: bool = False
    allow_pending: bool = False
    respect_annotations: bool = False
    nodes_return: bool = Field(default=False, exclude_if=lambda value: not value)


class Reboots(Value):
    """How hosts are rebooted; timeouts are in seconds, and ``command`` is a shell line that runs before the reboot.

    ``boot_ids`` are the boots that are to end, of hosts that an earlier run began to reboot or that do not answer.
    """

    command: str = ""
    command_timeout: int = Field(default=1800, ge=1)
    boot_timeout: int = Field(default=900, ge=1)
    max_unavailable: int = Field(default=1, ge=1)
    boot_ids: dict[NodeName, str] = Field(default={})
    by_power: bool = False


class ExistingNodes(Value):
    """What a joining node takes over from the existing nodes of the cluster.

    ``inherited_variables`` are role variables (Ansible) and their values on the existing nodes. ``needs_join_step``
    means that the CNI needs a step of its own: it keeps objects for each node in its own API, or has a check of its
    own.
    """

    inherited_variables: dict[str, str] = Field(default={})
    needs_join_step: bool = False


class RecordedIdentity(Value):
    """The identity of a host at planning; a host or Node that has another UID or machine ID later is not changed.

    ``uid`` is that of the Node, empty if the Node was not found. ``machine_id`` is that of the host; for a
    permanently lost host, it is the one that its Node has. A host without scaler's ``receipt`` was set up by another
    installer; ``credentials`` are the files that are deleted on such a host.
    """

    uid: str = ""
    machine_id: str = ""
    receipt: bool = True
    credentials: tuple[str, ...] = ()


class AnyPlan(AliasedValue):
    """What one run will do, in order, on hosts or in a cloud: the part that the engine, the journal and the output use.

    ``on_failure`` is what happens when a host fails: with ``isolate`` it is rolled back and the others continue, with
    ``undo`` all unfinished hosts are rolled back, except that those past a step which cannot be undone are finished,
    with ``undo-all`` all hosts are rolled back and the run ends, with ``stop`` the run ends without a rollback.

    ``identities`` identifies the hosts that are removed, to verify that each is
    still the same machine; ``pods`` are the pods that are moved or deleted with them. ``dead`` are those of ``hosts``
    that were verified to be permanently lost; no step ever contacts them. ``without_api`` marks a change that is made
    while no API server answers: it cannot hold a Lease. ``resumes`` and ``rolls_back`` name the earlier run that this
    one resumes or rolls back. With ``allow_untested``, nodes go into service even if no test pod can be created.
    """

    change: str
    cluster: str
    hosts: tuple[Subject, ...]
    steps: tuple[StepSpec, ...]
    present: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    untouched: str = ""
    on_failure: Literal["isolate", "undo", "undo-all", "stop"] = "isolate"
    removes_from: str = Field(default="", validation_alias="leaves", serialization_alias="leaves")
    joins: tuple[str, ...] = ()
    dead: tuple[str, ...] = ()
    without_api: bool = False
    drain: Drain | None = None
    resumes: str = ""
    rolls_back: str = ""
    identities: dict[str, RecordedIdentity] = Field(default={}, validation_alias="seen", serialization_alias="seen")
    pods: tuple[Leaving, ...] = ()
    allow_untested: bool = Field(default=False, exclude_if=lambda value: not value)
    of_pools: ClassVar[bool] = False

    @property
    def kind(self) -> ChangeEntry:
        """Return the entry of the plan's change in the catalog."""
        return find_change(self.change, of_pools=self.of_pools)

    def batches(self, *tags: Tag) -> list[tuple[str, ...]]:
        """Return the hosts of each step that has one of ``tags``, in the plan's order."""
        return [spec.hosts for spec in self.steps if spec.has(*tags)]

    def hosts_of(self, *tags: Tag) -> list[str]:
        """Return the names of the hosts that get a step with one of ``tags``, each name once."""
        return list(dict.fromkeys(name for batch in self.batches(*tags) for name in batch))

    def declared_steps(self, name: str) -> Collection[str]:  # noqa: ARG002 - all units of a pool's plan are alike
        """Return the steps that the catalog allows on the host called ``name``."""
        return self.kind.steps

    @property
    def creates_cluster(self) -> bool:
        """Return whether the plan creates the cluster; a rollback would delete it, and is refused."""
        return self.kind.effect == "new-cluster"

    def next_commands(self, run: str, *, undoable: bool = True) -> str:
        """Return the commands with which an operator can continue or roll back the incomplete ``run`` of this plan.

        Unless it is ``undoable``, all its incomplete hosts are past a step that cannot be undone.
        """
        if self.rolls_back:
            return f"scaler runs rollback {self.rolls_back}"
        resume = f"scaler runs resume {run}" if self.kind.replan else "run the same command again"
        return f"{resume}, or scaler runs rollback {run}" if undoable and self.kind.rollback_by else resume

    def intent_for(self, name: str) -> tuple[str, ...]:
        """Return what the plan does with host ``name``; a later plan that returns the same continues this one."""
        del name
        return (self.change,)

    def keeps_in_place(self, name: str) -> bool:
        """Return whether the plan neither adds nor removes the host called ``name``."""
        del name
        return False

    @property
    def empty(self) -> bool:
        """Return whether there is nothing to do."""
        return not self.steps

    def named(self, name: str) -> Subject:
        """Return the host, pool or machine called ``name``."""
        return next(host for host in self.hosts if host.name == name)

    def to_json(self) -> dict[str, Any]:
        """Return the plan as JSON values."""
        return self.model_dump(mode="json")


class Plan(AnyPlan):
    """What one run will do to hosts.

    ``adds_to`` is the group that hosts are added to, empty if they stay in their group. ``removes_from`` is the group
    that hosts are removed from. ``joins`` are the hosts that are added by a plan that also removes some, to replace one
    by another. ``allow_even`` is the operator's option ``--allow-even``. ``inherited_variables`` are role variables
    that new nodes take over from the existing ones. With ``to_standby`` the removed hosts return to standby, and keep
    what they need for the next join. ``sizing`` is the requested number of workers, if no hosts were named. ``marks``
    are put on the Nodes that join, or kept of those that leave. The three fields after it are for adopted clusters.
    ``endpoint_moves`` are the changes of scaler's own settings that name a leaving master. ``balancer_files`` are the
    files of existing load balancers that are edited. ``candidates`` are the hosts that later runs of the same command
    may change. ``skipped`` are hosts that need a change and do not get it, with the reason; journals lack them.
    """

    hosts: tuple[Host, ...]
    present: tuple[NodeName, ...] = ()
    adds_to: Literal["", "workers", "masters", "etcd"] = Field(
        default="workers", validation_alias="makes", serialization_alias="makes"
    )
    removes_from: Literal["", "workers", "masters", "etcd"] = Field(
        default="", validation_alias="leaves", serialization_alias="leaves"
    )
    joins: tuple[NodeName, ...] = ()
    dead: tuple[NodeName, ...] = ()
    allow_even: bool = False
    inherited_variables: dict[str, str] = Field(default={}, validation_alias="follows", serialization_alias="follows")
    to_standby: bool = False
    sizing: Sizing | None = None
    marks: dict[NodeName, Marks] = Field(default={})
    from_model: FromModel | None = None
    from_master: FromMaster | None = None
    entries: NodeEntries | None = None
    identities: dict[NodeName, RecordedIdentity] = Field(
        default={}, validation_alias="seen", serialization_alias="seen"
    )
    balancer_files: tuple[str, ...] = ()
    endpoint_moves: tuple[EndpointMove, ...] = Field(default=(), exclude_if=lambda moves: not moves)
    reboot: Reboots | None = Field(default=None, exclude_if=lambda value: value is None)
    renewal: Renewal | None = Field(default=None, exclude_if=lambda renewal: renewal is None)
    candidates: Candidates = Field(default={}, exclude_if=lambda hosts: not hosts)
    skipped: dict[str, str] = Field(default={}, exclude=True)

    @property
    def result(self) -> str:
        """Return the state of the hosts afterwards, if the change names one; only some runs of a repair reboot."""
        return "rebooted" if self.reboot else self.kind.result

    @property
    def named_hosts(self) -> set[str]:
        """Return the names of the plan's hosts and candidates."""
        return {*(host.name for host in self.hosts), *self.candidates}

    def allows(self, name: str, effect: Effect) -> bool:
        """Return whether the host called ``name`` is a candidate for ``effect``."""
        return effect in self.candidates.get(name, ())

    def host(self, name: str) -> Host:
        """Return the host called ``name``."""
        return next(host for host in self.hosts if host.name == name)

    def intent_for(self, name: str) -> tuple[str, ...]:
        """Return what the plan does with the host called ``name``; a host with another address is another host.

        A host that was permanently lost in the meantime is removed by other steps, so the result is another one, too.
        """
        address = str(self.host(name).address)
        if self.kind.effect == "maintenance":
            return (self.change, address)
        if self.removes_from and name not in self.joins:
            return ("leaves", self.removes_from, address, "dead" if name in self.dead else "living")
        return ("joins", self.adds_to, address)

    def keeps_in_place(self, name: str) -> bool:
        """Return whether the plan neither adds nor removes the host called ``name``."""
        return not self.removes_from and not self.adds_to and any(host.name == name for host in self.hosts)

    def declared_steps(self, name: str) -> Collection[str]:
        """Return the steps that the catalog allows on the host called ``name``; none if its group is the wrong one."""
        if self.removes_from and name not in self.joins:
            return self.kind.leave_steps if self.removes_from == self.kind.group else ()
        if self.adds_to:
            return self.kind.join_steps if self.adds_to == self.kind.group else ()
        return self.kind.steps

    @property
    def joining(self) -> list[Host]:
        """Return the hosts that this plan adds."""
        return [host for host in self.hosts if self.adds_to and (not self.removes_from or host.name in self.joins)]

    @property
    def leaving(self) -> list[Host]:
        """Return the hosts that this plan removes."""
        return [host for host in self.hosts if self.removes(host)]

    def removes(self, host: Host) -> bool:
        """Return whether this plan removes ``host``, which is one of its hosts."""
        return bool(self.removes_from) and host.name not in self.joins

    def reachable(self, hosts: Iterable[Host]) -> list[Host]:
        """Return those of ``hosts`` that may be contacted."""
        return [host for host in hosts if host.name not in self.dead]
