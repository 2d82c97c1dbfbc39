"""Define a step. Its class is its only declaration, and recipes list its instance."""

from abc import ABC, abstractmethod
from enum import Enum, StrEnum, auto
from typing import TYPE_CHECKING, Any, Literal

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence


class Tag(Enum):
    """What several steps have in common; of one step, only what code must know that cannot import that step."""

    # Effects on the step's own hosts.
    INSTALLS_TEMPLATES = auto()  # The inventory's variables for nodes decide what it writes.
    ADDS_NODE = auto()
    STAGES_BINARIES = auto()  # The host runs as before, so an unfinished run does not block it.
    ENDS_MEMBERSHIP = auto()  # The host has left the cluster for good, even if a later step fails.
    ADDS_TO_INVENTORY = auto()
    REMOVES_FROM_INVENTORY = auto()
    STOPS_SERVICE = auto()  # Its undo gives the node its traffic back.
    STARTS_SERVICE = auto()
    REBOOTS = auto()
    CONFIGURES_UNHEALTHY = auto()
    UNDO_RESTARTS_KUBELET = auto()  # On those of its hosts that are among the plan's restarted_kubelets.
    RESTARTS_DNS = auto()
    REPLACES_EXPIRED = auto()  # A rollback would restore expired certificates.
    STARTS_BALANCER = auto()  # It makes its hosts load balancers of the API.
    ADDS_BALANCER = auto()
    HALTS_CONTROL_PLANE = auto()
    REPLACES_DATA = auto()
    # Effects on other hosts.
    SETS_BACKENDS = auto()
    UPDATES_WORKER_BACKENDS = auto()
    SETS_PEERS = auto()
    DISABLES_BACKEND = auto()
    RESTARTS_API_SERVERS = auto()
    PAUSES_API_SERVERS = auto()
    MOVES_ETCD = auto()  # The only member gets other URLs and TLS.
    MOVES_VIP = auto()
    RETURNS_VIP = auto()
    EVICTS_DNS = auto()
    DROPS_OLD_RECORDS = auto()  # Until it is done, restored data has journals that later runs have outdated.
    # Effects on a cloud's pools.
    ENDS_UNDRAINED = auto()  # It may terminate machines that no step has drained.
    DELETES_POOL = auto()
    # Checks and waits.
    SMOKE_TESTS = auto()
    CHECKS_POD_START = auto()
    CHECKS_CAPACITY = auto()
    GUARDS_ETCD = auto()  # The step runs between any two changes of etcd's members.
    AWAITS_FIRST_API = auto()
    AWAITS_EVICTED_PODS = auto()
    # How the step runs.
    # It changes other hosts, a pool, the cluster or this machine: its line omits its own hosts.
    ACTS_ELSEWHERE = auto()
    # Whether a plan has the step depends on where pods run, so it does not count in the digest.
    DEPENDS_ON_PODS = auto()
    NEEDED_ONCE = auto()  # A run that continues this one does not plan it again.
    NEEDS_DRAIN = auto()  # It stops a node or its pods, so the engine first checks that the node's drain still holds.
    RUNS_HOOKS = auto()
    SKIPS_LOST_HOSTS = auto()
    LEAVES_NO_TRACE = auto()  # The step follows a complete change, and only the journal shows whether it ran.


class Right(StrEnum):
    """A set of API requests that not every run makes; jobs/cronjob/rbac.py has its rules."""

    DRAIN = "drain"
    JOIN = "join"
    DENY_REMOVED_NODES = "deny-removed-nodes"
    READ_API_ENDPOINTS = "read-api-endpoints"
    WITHDRAW_API_ENDPOINT = "withdraw-api-endpoint"
    EVICT_DNS = "evict-dns"
    PROBE_API_SERVERS = "probe-api-servers"


HostGroup = Literal[
    "nodes", "workers", "masters", "etcd", "load balancers", "balancers of the API", "balancers of workers"
]
Failures = dict[str, str]
"""Map each host on which a step failed to the reason; the step succeeded on all other hosts."""

LOADED_STEPS: dict[str, Step] = {}


class Step(ABC):
    """One step of a plan. ``apply`` compares before it changes anything, so a step can run again."""

    # Journals and plans contain the name, so it never changes.
    name: str
    title: str
    # A plan prints the words in the line of the phase; a step without words appears only with --verbose.
    phase: str
    words = ""
    description: Sequence[str]
    tags: tuple[Tag, ...] = ()
    rights: tuple[Right, ...] = ()
    # The causes of problems in scaler status that an unfinished run with this step brings about or repairs.
    explains: tuple[str, ...] = ()
    # The groups of hosts that it may change beside its own hosts, unless a tag says so already.
    also_changes: tuple[HostGroup, ...] = ()
    # After the step, a host that joins one of these groups is a member for good, even if a later step fails.
    completes_join: Collection[str] = ()
    # The reason why a later failure undoes nothing on a host where the step has succeeded; empty for most steps.
    commits = ""

    def __init__(self) -> None:
        LOADED_STEPS.setdefault(self.name, self)

    def describe(self, plan: Any, settings: Any) -> Sequence[str]:  # noqa: ANN401 - depends on the kind of plan
        """Describe what the step will do to each of its hosts, one sentence per line."""
        del plan, settings
        return list(self.description)

    @abstractmethod
    def apply(self, context: Any, hosts: Sequence[Any]) -> Failures:  # noqa: ANN401 - as above
        """Run the step for ``hosts``; return the hosts on which it failed, with the reasons."""

    @abstractmethod
    def undo(self, context: Any, host: Any) -> None:  # noqa: ANN401 - as above
        """Undo on ``host`` what ``apply`` did, and nothing else; raises ScalerError if that is not possible."""


class DrainStep(Step):
    """A step that drains nodes. The engine repeats it before a step with ``Tag.NEEDS_DRAIN``, while they change."""

    @abstractmethod
    def changed_nodes(self, context: Any, names: Sequence[str]) -> dict[str, str]:  # noqa: ANN401 - as above
        """Return why each of the nodes ``names`` that this run has drained needs another drain."""


# What selects steps: one step, a tag, or the class of all drains.
type StepFilter = Step | Tag | type[DrainStep]


class NoUndo(Step):
    """A step with nothing to undo; set ``commits`` if earlier steps are not undone after it."""

    def undo(self, context: Any, host: Any) -> None:  # noqa: ANN401 - as above
        """Do nothing: there is nothing to undo."""
