"""Define a plan as data: the same value is printed, written to the journal, compared and run."""

from __future__ import annotations

from datetime import date
from functools import cached_property
from typing import TYPE_CHECKING, Any, ClassVar, Literal, Self

from pydantic import Field, field_serializer, field_validator

from scaler.host.unit_paths import is_unit_file
from scaler.model.aside import Aside
from scaler.model.base import AliasedValue, Value
from scaler.model.certificates import Renewal
from scaler.model.drain import Drain
from scaler.model.etcd import Database
from scaler.model.etcd_data import Restore
from scaler.model.findings import Finding
from scaler.model.inventory import Host, Subject
from scaler.model.names import NodeName
from scaler.model.node_marks import Marks, MarksChange
from scaler.model.plans import known_steps
from scaler.model.plans.candidates import Candidates, Effect
from scaler.model.plans.changes import ChangeKind, Deferred, find_change
from scaler.model.plans.endpoint import EndpointMove
from scaler.model.plans.endpoint_change import EndpointChange, EndpointOptions
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.pods import Leaving
from scaler.model.plans.restored_nodes import RestoredNodes
from scaler.model.plans.sizing import Sizing
from scaler.model.plans.step import DrainStep, StepFilter, Tag
from scaler.model.plans.untouched import Spared
from scaler.model.preparation import Preparation
from scaler.model.rejoin import Rejoin
from scaler.model.settings_change import FileChange, SettingsChange
from scaler.model.upgrade import Upgrade
from scaler.model.worker_model import WorkerModel

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from scaler.model.plans.step import Step

# The cause of the finding for a host that --skip-unhealthy leaves out.
UNHEALTHY_SKIPPED = "unhealthy-host-skipped"


class FromModel(Value):
    """How new workers of an adopted cluster are built; ``compared`` is the running node that equals the model.

    ``routes`` are the pod CIDRs of the existing nodes, by address. ``pod_cidrs`` are the pod CIDRs of new nodes, by
    name, if the cluster allocates none. ``images`` are the digests of image archives, by image.
    """

    model: WorkerModel
    expires: date
    compared: str = ""
    cordoned: bool = False
    routes: dict[str, str] = Field(default={})
    pod_cidrs: dict[str, str] = Field(default={})
    images: dict[str, str] = Field(default={})
    # The master or the local file with the CA's key, if scaler issues the certificates in place of the cluster.
    ca_key_from: str = ""


class FromMaster(Value):
    """The files of a new master or etcd member: ``copied`` from the ``reference`` host, or newly ``issued``."""

    reference: str
    copied: tuple[str, ...]
    issued: tuple[str, ...]


class NodeEntries(Value):
    """The lines that existing hosts have for each node.

    The hosts in ``names_on`` list each node in /etc/hosts. The hosts in ``routes_on`` have a ``route`` to each node's
    pods in a ``file``, ``after`` a given line.
    """

    # The lines for the new host's own /etc/hosts.
    hosts: tuple[str, ...] = ()
    names_on: tuple[str, ...] = ()
    routes_on: tuple[str, ...] = ()
    file: str = ""
    route: str = ""
    after: str = ""
    # The IPv6 addresses of the plan's hosts, by name, if files have them; empty for a host that may be powered off.
    addresses6: dict[str, str] = Field(default={})
    # The masters that are no Nodes. They have no ``file``, and any of their routes may lead via a node.
    without_node: tuple[str, ...] = Field(default=(), exclude_if=lambda names: not names)
    # The routes that such masters get in this plan, by host: the gateways by destination, or none for a deletion.
    master_routes: dict[str, dict[str, tuple[str, ...]]] = Field(default={}, exclude_if=lambda routes: not routes)

    @property
    def routes_in_file_on(self) -> tuple[str, ...]:
        """Return the hosts whose routes are in ``file``."""
        return tuple(name for name in self.routes_on if name not in self.without_node)

    @property
    def routes_on_masters(self) -> tuple[str, ...]:
        """Return the masters that are no Nodes, and whose routes change."""
        return tuple(name for name in self.routes_on if name in self.without_node)

    @property
    def untouched(self) -> str:
        """Return the plan's text for "Not changed"; empty if no existing host has entries."""
        return "all other lines, files and services of the other hosts" if self.names_on or self.routes_on else ""


class StepSpec(Value):
    """One step of a plan: its name, its hosts, and the ``hooks`` it runs."""

    step: str
    hosts: tuple[str, ...]
    hooks: tuple[str, ...] = Field(default=(), exclude_if=lambda hooks: not hooks)
    preparations: dict[str, Preparation] = Field(default={}, exclude_if=lambda by_host: not by_host)
    asides: dict[str, Aside] = Field(default={}, exclude_if=lambda by_host: not by_host)

    def __hash__(self) -> int:
        """Hash without ``preparations`` and ``asides``, which are dicts."""
        return hash((self.step, self.hosts))

    def matches(self, *wanted: StepFilter) -> bool:
        """Return whether one of the filters ``wanted`` selects the step."""
        return step_matches(self.step, *wanted)


class Reboots(Value):
    """How hosts are rebooted; timeouts are in seconds, and ``command`` is a shell line that runs before the reboot.

    ``boot_ids`` has the old boot ID of each host that an earlier run began to reboot, or that does not answer.
    ``left_out`` are the requested hosts whose reboot would be an outage.
    """

    command: str = ""
    command_timeout: int = Field(default=1800, ge=1)
    boot_timeout: int = Field(default=900, ge=1)
    max_unavailable: int = Field(default=1, ge=1)
    boot_ids: dict[NodeName, str] = Field(default={})
    by_power: bool = False
    left_out: tuple[NodeName, ...] = ()


class InheritedSettings(Value):
    """The settings that a joining node takes over from the existing nodes.

    ``inherited_variables`` are variables of Ansible roles. The CNI ``needs_join_step`` if it keeps objects for each
    node in its own API, or has a check of its own.
    """

    inherited_variables: dict[str, str] = Field(default={})
    needs_join_step: bool = False


class RecordedIdentity(Value):
    """The identity of a host at planning; a host or Node that has another UID or machine ID later is not changed.

    ``uid`` is the Node's UID, empty if the Node was not found. ``machine_id`` is read from the host, or from the
    Node if the host is permanently lost. A host without scaler's ``receipt`` was set up by another
    installer; ``credentials`` are the files that are deleted on such a host.
    """

    uid: str = ""
    machine_id: str = ""
    receipt: bool = True
    credentials: tuple[str, ...] = ()


class AnyPlan(AliasedValue):
    """The steps of one run, in order: the fields that plans for hosts and plans for a cloud's pools have in common.

    ``on_failure`` applies when a host fails. With ``isolate``, that host is rolled back and the other hosts continue.
    With ``undo``, all unfinished hosts are rolled back, but hosts past a point of no return are finished. With
    ``undo-all``, all hosts are rolled back and the run ends. With ``stop``, the run ends without a rollback.
    """

    change: str
    cluster: str
    hosts: tuple[Subject, ...]
    steps: tuple[StepSpec, ...]
    # Requested hosts that are in the wanted state already.
    present: tuple[str, ...] = ()
    # What planning has found. A journal has only the texts, which are notes when they are read back.
    warnings: tuple[Finding, ...] = ()
    # What stays as it is whichever steps the plan has; ``not_changed`` is the text that is printed and stored.
    untouched: str = ""
    on_failure: Literal["isolate", "undo", "undo-all", "stop"] = "isolate"
    removes_from: str = Field(default="", validation_alias="leaves", serialization_alias="leaves")
    # The hosts that are added or restored by a plan that also removes hosts.
    joins: tuple[str, ...] = ()
    # The hosts that were verified to be permanently lost; no step contacts them.
    dead: tuple[str, ...] = ()
    # No API server answers, so the run cannot begin with the Lease.
    without_api: bool = False
    drain: Drain | None = None
    # The names of earlier runs.
    resumes: str = ""
    rolls_back: str = ""
    identities: dict[str, RecordedIdentity] = Field(default={}, validation_alias="seen", serialization_alias="seen")
    # The pods of the nodes that are drained.
    pods: tuple[Leaving, ...] = ()
    allow_untested: bool = False
    of_pools: ClassVar[bool] = False

    @property
    def kind(self) -> ChangeKind:
        """Return the declaration of the plan's change."""
        return find_change(self.change, of_pools=self.of_pools)

    @property
    def not_changed(self) -> str:
        """Return the text for "Not changed"."""
        return self.untouched

    @property
    def findings(self) -> tuple[Finding, ...]:
        """Return what planning has found about all that the plan does."""
        return self.warnings

    @property
    def unhealthy_hosts(self) -> list[str]:
        """Return the hosts that the plan leaves out as unhealthy, if it starts pods that could go to them."""
        return []

    def with_warnings(self, *findings: Finding) -> Self:
        """Return the plan with ``findings`` after its own, each once."""
        return self.model_copy(update={"warnings": tuple(dict.fromkeys((*self.warnings, *findings)))})

    @field_validator("warnings", mode="before")
    @classmethod
    def _read_texts(cls, stored: Iterable[object]) -> list[object]:
        return [Finding.note("planned", each) if isinstance(each, str) else each for each in stored]

    @field_serializer("warnings")
    def _store_texts(self, findings: tuple[Finding, ...]) -> tuple[str, ...]:
        return tuple(map(str, findings))

    @field_serializer("untouched")
    def _store_whole_text(self, _: str) -> str:
        return self.not_changed

    def has_step(self, *wanted: StepFilter) -> bool:
        """Return whether the plan has a step that matches one of ``wanted``."""
        return bool(self.batches(*wanted))

    def batches(self, *wanted: StepFilter) -> list[tuple[str, ...]]:
        """Return the hosts of each step that matches one of ``wanted``, in the plan's order."""
        return [spec.hosts for spec in self.steps if spec.matches(*wanted)]

    def hosts_of(self, *wanted: StepFilter) -> list[str]:
        """Return the names of the hosts that get a step that matches one of ``wanted``, each name once."""
        return list(dict.fromkeys(name for batch in self.batches(*wanted) for name in batch))

    def declared_steps(self, name: str) -> Collection[str]:
        """Return the names of the steps that the change may have on the host called ``name``."""
        list_steps = self._steps_for(name)
        return {step.name for step in list_steps()} if list_steps else ()

    def _steps_for(self, name: str) -> Deferred[Collection[Step]] | None:
        del name
        return self.kind.steps

    @property
    def creates_cluster(self) -> bool:
        """Return whether the plan creates the cluster; a rollback would delete it, and is refused."""
        return self.kind.effect == "new-cluster"

    def next_commands(self, run: str, *, undoable: bool = True) -> str:
        """Return the commands with which an operator can continue or roll back the incomplete ``run`` of this plan.

        The run is ``undoable`` if one of its incomplete hosts has not passed a point of no return.
        """
        if self.rolls_back:
            return f"scaler runs rollback {self.rolls_back}"
        resume = f"scaler runs resume {run}" if self.kind.replan else "run the same command again"
        return f"{resume}, or scaler runs rollback {run}" if undoable and self.kind.rollback_by else resume

    def intent_for(self, name: str) -> tuple[str, ...]:
        """Return the plan's goal for the host ``name``; a later plan with the same goal continues this plan."""
        del name
        return (self.change,)

    def keeps_in_place(self, name: str) -> bool:
        """Return whether the plan neither adds nor removes the host called ``name``."""
        del name
        return False

    def is_leaving(self, name: str) -> bool:
        """Return whether the plan's host ``name`` leaves the cluster."""
        return bool(self.removes_from) and name not in self.joins

    @property
    def empty(self) -> bool:
        """Return whether there is nothing to do."""
        return not self.steps

    def named(self, name: str) -> Subject:
        """Return the host, pool or machine called ``name``."""
        return self.hosts[self._positions()[name]]

    def _positions(self) -> dict[str, int]:
        """Return the position of each host in ``hosts``, by its name."""
        # model_copy also copies the cache.
        if self._index[0] is not self.hosts:
            self.__dict__.pop("_index", None)
        return self._index[1]

    @cached_property
    def _index(self) -> tuple[tuple[Subject, ...], dict[str, int]]:
        positions: dict[str, int] = {}
        for position, host in enumerate(self.hosts):
            positions.setdefault(host.name, position)
        return self.hosts, positions

    def to_json(self) -> dict[str, Any]:
        """Return the plan as JSON values."""
        return self.model_dump(mode="json")


class Plan(AnyPlan):
    """The plan of one run on the hosts of a self-managed cluster."""

    hosts: tuple[Host, ...]
    present: tuple[NodeName, ...] = ()
    # Groups of the inventory; both are empty if hosts stay in their groups. A removal keeps the default of adds_to.
    adds_to: Literal["", "workers", "masters", "etcd", "loadbalancers"] = Field(
        default="workers", validation_alias="makes", serialization_alias="makes"
    )
    removes_from: Literal["", "workers", "masters", "etcd", "loadbalancers"] = Field(
        default="", validation_alias="leaves", serialization_alias="leaves"
    )
    joins: tuple[NodeName, ...] = ()
    dead: tuple[NodeName, ...] = ()
    allow_even: bool = False
    inherited_variables: dict[str, str] = Field(default={}, validation_alias="follows", serialization_alias="follows")
    # Removed hosts return to standby, and keep their binaries and images for the next join.
    to_standby: bool = False
    # The inventory has the result already, as for a round of apply; the plan was made for the hosts that run.
    applies_inventory: bool = False
    # The requested number of workers, if no hosts were named.
    sizing: Sizing | None = None
    # The labels and taints that joining Nodes get, or that are saved from leaving Nodes.
    marks: dict[NodeName, Marks] = Field(default={})
    # The hosts that run as nodes of the cluster before they join.
    rejoins: dict[NodeName, Rejoin] = Field(default={})
    # The next three fields are for adopted clusters.
    from_model: FromModel | None = None
    from_master: FromMaster | None = None
    entries: NodeEntries | None = None
    identities: dict[NodeName, RecordedIdentity] = Field(
        default={}, validation_alias="seen", serialization_alias="seen"
    )
    # The running worker that serves binaries and images to new hosts, by architecture.
    file_sources: dict[str, NodeName] = Field(default={}, exclude_if=lambda sources: not sources)
    # The nodes from which DNS pods may be evicted.
    dns_nodes: tuple[str, ...] = ()
    # The files of existing load balancers that are edited.
    balancer_files: tuple[str, ...] = ()
    endpoint_moves: tuple[EndpointMove, ...] = Field(default=(), exclude_if=lambda moves: not moves)
    # The endpoint that the command moves the cluster to, with this run or after it; a resume continues to there.
    final_endpoint: EndpointOptions | None = Field(default=None, exclude_if=lambda value: value is None)
    # The next nine fields each belong to one command in maintenance/. Other code reads only the properties below.
    endpoint: EndpointChange | None = Field(default=None, exclude_if=lambda value: value is None)
    reboot: Reboots | None = Field(default=None, exclude_if=lambda value: value is None)
    restore: Restore | None = Field(default=None, exclude_if=lambda value: value is None)
    restored_nodes: RestoredNodes | None = Field(default=None, exclude_if=lambda value: value is None)
    upgrade: Upgrade | None = Field(default=None, exclude_if=lambda value: value is None)
    renewal: Renewal | None = Field(default=None, exclude_if=lambda renewal: renewal is None)
    settings_change: SettingsChange | None = Field(default=None, exclude_if=lambda value: value is None)
    marks_changes: dict[NodeName, MarksChange] = Field(default={}, exclude_if=lambda changes: not changes)
    # For defrag: the database of each etcd member, also of those that are skipped.
    databases: tuple[Database, ...] = Field(default=(), exclude_if=lambda databases: not databases)
    # The hosts that later runs of the same command may change.
    candidates: Candidates = Field(default={}, exclude_if=lambda hosts: not hosts)
    # The hosts that need a change and do not get it, with the reason.
    skipped: dict[str, str] = Field(default={}, exclude=True)
    spared: Spared = Field(default=Spared(), exclude=True)

    @property
    def unhealthy_hosts(self) -> list[str]:
        """Return the hosts that the plan leaves out as unhealthy, if it starts pods that could go to them."""
        skipped = [*(each.subject for each in self.warnings if each.cause == UNHEALTHY_SKIPPED), *self.skipped]
        return list(dict.fromkeys(skipped)) if skipped and self.has_step(DrainStep, Tag.RESTARTS_DNS) else []

    @property
    def not_changed(self) -> str:
        """Return the text for "Not changed": the spared hosts that no step changes, then ``untouched``."""
        changed = [*(host.name for host in self.hosts), *self.dns_nodes, *self.unhealthy_hosts]
        if self.entries:
            changed += [*self.entries.names_on, *self.entries.routes_on]
        steps = (known_steps.find(spec.step) for spec in self.steps)
        unchanged_hosts = self.spared.describe(changed, steps)
        return "; ".join(filter(None, [unchanged_hosts, self.untouched]))

    @property
    def result(self) -> str:
        """Return the state of the hosts afterwards, if the change names one; only some runs of a repair reboot."""
        return "rebooted" if self.has_step(Tag.REBOOTS) else self.kind.result

    @property
    def is_rolling(self) -> bool:
        """Return whether the hosts go out of service in turn, each to be finished before the next batch begins."""
        drains_for_maintenance = self.drain is not None and self.kind.effect == "maintenance"
        return drains_for_maintenance or self.reboot is not None

    @property
    def only_adds_etcd(self) -> bool:
        """Return whether the plan adds etcd members on their own hosts, which changes no load balancer's backends."""
        return self.adds_to == "etcd" and self.kind.effect != "maintenance"

    @property
    def new_endpoint(self) -> str:
        """Return the API endpoint to which the plan moves the cluster's hosts; empty if it moves none."""
        return self.endpoint.new if self.endpoint else ""

    @property
    def replaces_endpoint(self) -> bool:
        """Return whether ``new_endpoint`` is new to the cluster, and not only to hosts that a move has left out."""
        return self.endpoint is not None and self.endpoint.old != self.endpoint.new

    @property
    def hosts_on_former_endpoint(self) -> tuple[str, ...]:
        """Return the hosts that the plan cannot move to ``new_endpoint``."""
        return tuple(self.endpoint.away) if self.endpoint else ()

    @property
    def applies_settings(self) -> bool:
        """Return whether the plan brings the settings of the inventory to running hosts."""
        return self.settings_change is not None

    @property
    def reconfigured_hosts(self) -> set[str]:
        """Return the running hosts that get other files, labels or taints; a new annotation does not count."""
        relabelled = {name for name, change in self.marks_changes.items() if not change.is_record_only}
        return relabelled.union(self.settings_change.hosts if self.settings_change else ())

    def changed_lines(self, sign: Literal["+", "-"]) -> set[str]:
        """Return the lines that new settings add to files of running hosts, or delete, each after its path."""
        files: set[FileChange] = set()
        for change in self.settings_change.hosts.values() if self.settings_change else ():
            files.update(change.files)
        lines: set[str] = set()
        for file in files:
            lines.update(f"{file.path}: {line[1:]}" for line in file.lines if line.startswith(sign))
        return lines

    @property
    def reconfigured_units(self) -> set[str]:
        """Return the units that restart with new settings on any host."""
        units: set[str] = set()
        for change in self.settings_change.hosts.values() if self.settings_change else ():
            units.update(*change.restarts.values())
        return units

    @property
    def restarted_kubelets(self) -> set[str]:
        """Return the running nodes whose kubelet restarts; a restore finds its own only during the run."""
        names = set(self.rejoins)
        for change in (self.renewal, self.endpoint):
            if change:
                names.update(name for name, services in change.restarts.items() if "kubelet" in services)
                # A kubelet's unit usually requires that of the runtime.
                names.update(change.runtime_restarts)
        if self.upgrade:
            names.update(self.upgrade.with_any(("kubelet", "containerd")))
        if self.settings_change:
            names.update(name for name, host in self.settings_change.hosts.items() if host.restarts_kubelet)
        return names

    @property
    def new_units(self) -> dict[str, list[str]]:
        """Return the files of units that change, by running host; systemd is reloaded there."""
        paths: dict[str, Iterable[str]] = {}
        if self.entries:
            paths |= dict.fromkeys(self.entries.routes_in_file_on, (self.entries.file,))
        if self.upgrade:
            paths |= {name: host.files for name, host in self.upgrade.hosts.items()}
        if self.settings_change:
            for name, change in self.settings_change.hosts.items():
                paths[name] = [file.path for file in change.files]
        units = {name: list(filter(is_unit_file, own)) for name, own in paths.items()}
        return {name: own for name, own in units.items() if own}

    @property
    def named_hosts(self) -> set[str]:
        """Return the names of the plan's hosts and candidates."""
        return {*(host.name for host in self.hosts), *self.candidates}

    def keeps_files(self, name: str) -> bool:
        """Return whether the host called ``name`` joins again with the files that it has."""
        return name in self.rejoins and self.rejoins[name].keeps_files

    def with_sources_among(self, names: Collection[str]) -> Plan:
        """Return the plan without those of its ``file_sources`` that are not among ``names``."""
        return self.model_copy(update={"file_sources": {a: n for a, n in self.file_sources.items() if n in names}})

    def allows(self, name: str, effect: Effect) -> bool:
        """Return whether the host called ``name`` is a candidate for ``effect``."""
        return effect in self.candidates.get(name, ())

    def host(self, name: str) -> Host:
        """Return the host called ``name``."""
        return self.hosts[self._positions()[name]]

    def intent_for(self, name: str) -> tuple[str, ...]:
        """Return the plan's goal for the host ``name``; a host with another address is another host.

        A host that was permanently lost in the meantime is removed by other steps, so its goal differs, too.
        """
        address = str(self.host(name).address)
        if self.kind.effect == "maintenance":
            return (self.change, address)
        if self.is_leaving(name):
            return ("leaves", self.removes_from, address, "dead" if name in self.dead else "living")
        return ("joins", self.adds_to, address)

    def keeps_in_place(self, name: str) -> bool:
        """Return whether the plan neither adds nor removes the host called ``name``."""
        return not self.removes_from and not self.adds_to and name in self._positions()

    def _steps_for(self, name: str) -> Deferred[Collection[Step]] | None:
        """Return the steps of the host's direction; None if its group is not that of the change."""
        if not self.kind.group:
            return self.kind.steps
        if self.is_leaving(name):
            return self.kind.leave_steps if self.removes_from == self.kind.group else None
        if self.adds_to:
            return self.kind.join_steps if self.adds_to == self.kind.group else None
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
        return self.is_leaving(host.name)

    def reachable(self, hosts: Iterable[Host]) -> list[Host]:
        """Return ``hosts`` without the permanently lost hosts."""
        return [host for host in hosts if host.name not in self.dead]


class CombinedPlan(Plan):
    """The hosts and steps of all ``rounds`` of a command, to confirm them at once; only the rounds are run."""

    rounds: tuple[Plan, ...] = ()

    @classmethod
    def of(cls, rounds: Sequence[Plan], **fields: Any) -> Self:  # noqa: ANN401 - those of the plan
        """Return the plan that has ``rounds``, with further ``fields``."""
        hosts: dict[str, Host] = {}
        steps: list[StepSpec] = []
        file_sources: dict[str, str] = {}
        dns_nodes: set[str] = set()
        for plan in rounds:
            file_sources |= plan.file_sources
            dns_nodes.update(plan.dns_nodes)
            hosts |= {host.name: host for host in plan.hosts}
            steps += plan.steps
        return cls(
            hosts=tuple(hosts.values()),
            steps=tuple(steps),
            on_failure="stop",
            file_sources=file_sources,
            dns_nodes=tuple(sorted(dns_nodes)),
            rounds=tuple(rounds),
            **fields,
        )

    @property
    def findings(self) -> tuple[Finding, ...]:
        """Return its own findings, and those of its rounds."""
        findings = list(super().findings)
        for part in self.rounds:
            findings += part.findings
        return tuple(findings)

    def changed_lines(self, sign: Literal["+", "-"]) -> set[str]:
        """Return the changed lines of all rounds."""
        return set[str]().union(*(part.changed_lines(sign) for part in self.rounds))
