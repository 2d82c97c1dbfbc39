"""Draw the workloads, the command, the moment and the fault of a seed."""

from __future__ import annotations

import random
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, NamedTuple

from tests.contract.drain import objects

Json = dict[str, Any]
# The workload that the faults concern. It has a pod on a node that is drained.
VICTIM = "app0"
STATEFUL_SET = "store"
SURGING: list[Json] = [{}, objects.rolling(1, 0), objects.rolling(1, 1)]
NOT_SURGING = [objects.rolling(0, 1), objects.RECREATE]


class Fault(StrEnum):
    api_away = "the API is away"
    controllers_away = "the controller manager is away"
    uncordon = "an uncordon"
    crash = "a crashing replacement"
    selector = "a wider selector"
    webhook = "a denying webhook"
    dead_worker = "a dead worker"


class Command(StrEnum):
    remove_hosts = "remove-node"
    reboot = "reboot"
    remove_machines = "remove-node in a cloud"
    delete_pool = "pool delete"


class Workload(NamedTuple):
    """``drained`` of its ``replicas`` run on the nodes that are drained."""

    name: str
    kind: str
    replicas: int
    drained: int
    strategy: Json
    budget: Json


class Moment(NamedTuple):
    """The ``event`` with this number of a ``step`` on a drained ``node``; at the latest, the end of that step."""

    step: str
    node: int = 0
    event: int = 0


BEFORE_THE_PLAN = Moment("")
TAKE_OUT = ("traffic_stopped", "nodes_drained", "nodes_drained", "daemon_pods_ended")
LAST_STEPS = {
    Command.remove_hosts: ("kubelet_stopped", "nodes_deleted", "hosts_wiped"),
    Command.reboot: ("reboot_requested", "hosts_booted", "daemon_pods_started", "nodes_uncordoned"),
    Command.remove_machines: ("pool_instances_removed",),
    Command.delete_pool: ("pool_deleted",),
}
VARIANTS: dict[Fault, tuple[Any, ...]] = {
    Fault.api_away: (6, 12, 20, 35),  # seconds
    Fault.controllers_away: (None,),
    Fault.uncordon: ("by the autoscaler", "with a bare pod"),
    Fault.crash: (1, 2, 3, 4),  # seconds
    Fault.selector: ("DaemonSet", "ReplicaSet", "ReplicationController"),
    Fault.webhook: (400, 403, 500, "one timeout"),
    Fault.dead_worker: ("drained", "another"),
}


@dataclass(frozen=True)
class Case:
    """``drained`` nodes are given to the command, and ``staying`` ones are not."""

    seed: int
    fault: Fault
    variant: Any
    moment: Moment
    command: Command
    no_outage: bool
    drained: int
    staying: int
    workloads: tuple[Workload, ...]

    @property
    def must_succeed(self) -> bool:
        """Return whether the command meets no lasting obstacle."""
        match self.fault:
            case Fault.api_away | Fault.controllers_away:
                return True
            case Fault.uncordon:
                return bool(self.variant == "by the autoscaler")
            case Fault.selector:
                return not self.no_outage
            case Fault.webhook:
                # A lasting denial after the plan leaves only a failure, or an outage that the plan did not name.
                return not self.no_outage and (self.moment == BEFORE_THE_PLAN or self.variant == "one timeout")
        return False

    def __str__(self) -> str:
        when = "before the plan" if self.moment == BEFORE_THE_PLAN else self.moment
        options = " --no-outage" if self.no_outage else ""
        nodes = f"{self.drained} of {self.drained + self.staying} nodes"
        lines = [f"seed {self.seed}: {self.command}{options}, {nodes}; {self.fault} ({self.variant}), {when}"]
        return "\n  ".join([*lines, *map(str, self.workloads)])


def draw(seed: int) -> Case:
    dice = random.Random(seed)  # noqa: S311 - the same cases in each run
    fault = list(Fault)[seed % len(Fault)]
    variant = dice.choice(VARIANTS[fault])
    command = dice.choice(list(Command))
    no_outage = dice.random() < 0.4
    drained = dice.choice([1, 1, 2])
    step = dice.choice(_steps(fault, command))
    moment = Moment(step, dice.randrange(drained), dice.choice([0, 1, 2, 3, 5, 8, 13])) if step else BEFORE_THE_PLAN
    # Only the last pod of a Deployment is released from its ReplicaSet.
    concerns_surge = fault in {Fault.selector, Fault.webhook}
    sizes = {VICTIM: 1 if concerns_surge else dice.choice([1, 1, 2, 3])}
    sizes |= {f"app{number}": dice.randint(1, 4) for number in range(1, dice.randint(1, 3))}
    if dice.random() < 0.5:
        sizes[STATEFUL_SET] = dice.randint(2 if no_outage else 1, 3)
    workloads = [
        _draw_workload(dice, name, replicas, surges=no_outage or (concerns_surge and name == VICTIM))
        for name, replicas in sizes.items()
    ]
    return Case(seed, fault, variant, moment, command, no_outage, drained, dice.randint(2, 3), tuple(workloads))


def _steps(fault: Fault, command: Command) -> tuple[str, ...]:
    """Return the steps in which ``fault`` can have an effect; an empty name stands for the time before the plan."""
    match fault:
        case Fault.api_away | Fault.controllers_away:
            return (*TAKE_OUT, *TAKE_OUT, *LAST_STEPS[command])
        case Fault.uncordon:
            return (*TAKE_OUT, "daemon_pods_ended")
        case Fault.dead_worker:
            return ("", *TAKE_OUT)
    return ("", "", "", "traffic_stopped", "nodes_drained")


def _draw_workload(dice: random.Random, name: str, replicas: int, *, surges: bool) -> Workload:
    """Return a workload that the command accepts."""
    budget = dice.choice([{}, {}, {"maxUnavailable": 1}, {"minAvailable": replicas - 1}])
    drained = dice.randint(1 if name == VICTIM else 0, replicas)
    if name == STATEFUL_SET:
        return Workload(name, "StatefulSet", replicas, drained, {}, budget)
    strategy = dice.choice(SURGING if surges else [*SURGING, *NOT_SURGING])
    return Workload(name, "Deployment", replicas, drained, strategy, budget)
