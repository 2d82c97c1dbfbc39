"""Define a kind of change, and find it by its name. Each feature declares its own in a module ``changes``."""

from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping
    from types import ModuleType

_HOST_FEATURES = (
    "init",
    "workers",
    "control_plane",
    "maintenance.reboot",
    "maintenance.upgrade",
    "maintenance.settings",
    "maintenance.worker_backends",
    "maintenance.certs",
    "maintenance.defrag",
    "maintenance.endpoint",
    "maintenance.growth",
    "maintenance.restore",
)
_POOL_FEATURES = ("cloud",)

# A lambda that names a feature's code. With lazy imports, reading a journal then loads none of that code.
type Deferred[T] = Callable[[], T]


class ChangeKind(NamedTuple):
    """One kind of change. Its recipe has the order of its steps."""

    # Journals and plans contain the name, so it never changes.
    name: str
    effect: Literal[
        "membership",  # Hosts or machines join or leave.
        "new-cluster",
        "maintenance",  # Hosts stay in their groups. An interrupted run blocks its hosts until the change is finished.
        "in-place",  # Hosts stay in their groups. An interrupted run blocks no host.
        "undoes-run",
        "ends-run",
    ]
    # The function that plans the rest of an unfinished run; None if there is no resume.
    replan: Deferred[Callable[..., Any]] | None = None
    # How `runs rollback` works: it undoes the steps of the run, runs a plan of its own, or is refused.
    rollback_by: Literal["undo", "plan"] | None = None
    # The keys of its plan that are shared, beside the keys that shared.py lists for all plans.
    fields: Collection[str] = ()
    # The group of the inventory that its hosts join or leave.
    group: str = ""
    # The steps for a host that joins, for a host that leaves, and for any other host or pool; see ``steps_of``.
    # A journal from the cluster cannot make scaler run or undo any other step.
    join_steps: Deferred[Collection[Step]] | None = None
    leave_steps: Deferred[Collection[Step]] | None = None
    steps: Deferred[Collection[Step]] | None = None
    # The actions of jobs that make this change: they may resume it, and their CronJobs get the rights of its steps.
    job_actions: Collection[str] = ()
    # The state of a host after the change, in text and as a key of the JSON result.
    result: str = ""
    # The words and the phases that steps have in this change, if they differ from their own.
    words: Deferred[Mapping[Step, str]] = dict
    phases: Deferred[Mapping[Step, str]] = dict
    # The subclass of ChangeView with the change's own parts of the plan and the result.
    view: Deferred[type[Any]] | None = None
    # The function that returns the InventoryEdits for --commit, if the change edits more than the groups of hosts.
    inventory_edits: Deferred[Callable[..., Any]] | None = None
    # If only the run's snapshot of etcd leads back: the function that returns the versions that this snapshot needs.
    snapshot_versions: Deferred[Callable[..., str]] | None = None
    # For maintenance: what a host needs if the run is given up. A second text is for hosts of the control plane.
    abandon_advice: tuple[str, ...] = ()
    # Its hosts get new certificates. That cannot wait, so stale backends of a load balancer only cause a warning.
    renews_certificates: bool = False
    # It cannot finish while a service is broken, and changes no settings. So while it is unfinished on a host, apply
    # may still repair the services that an earlier rollout has left unverified there.
    allows_settings_repair: bool = False
    # It acts on nodes because they are not Ready, and replaces those that a reboot does not bring back.
    repairs_nodes: bool = False
    # If an interrupted run can leave the API down: the function that plans how it comes back, before a resume.
    recovers_api: Deferred[Callable[..., Any]] | None = None
    # A host works after each of its steps that has no undo. So it is not incomplete if another host stops the run.
    may_stop_between_steps: bool = False
    # It only prepares the cluster for the join of its hosts. Its run ends as stopped, and the run of the join continues
    # it: so a rollback of that run undoes both.
    precedes_join: bool = False

    def all_steps(self) -> set[Step]:
        """Return the steps that the change may have on any host."""
        steps: set[Step] = set()
        for list_steps in (self.join_steps, self.leave_steps, self.steps):
            if list_steps:
                steps.update(list_steps())
        return steps

    def step_names(self) -> set[str]:
        """Load the steps of the change, and return their names."""
        return {step.name for step in self.all_steps()}

    def words_for(self, step: Step) -> str:
        """Return the words that name ``step`` in the plan of this change; empty if the short plan leaves it out."""
        return self.words().get(step, step.words)

    def phase_of(self, step: Step) -> str:
        """Return the phase of ``step`` in the plan of this change."""
        return self.phases().get(step, step.phase)


ROLLBACK, ABANDON = "rollback", "abandon"
# A change in a later release's journal: nothing of it is resumed or undone.
UNKNOWN = ChangeKind("", "membership")
# The commands that add hosts to a group, and that remove them from it.
ADD_COMMANDS = {"workers": "add-node", "masters": "add-master", "etcd": "add-etcd", "loadbalancers": "add-loadbalancer"}
REMOVE_COMMANDS = {
    "workers": "remove-node",
    "masters": "remove-master",
    "etcd": "remove-etcd",
    "loadbalancers": "remove-loadbalancer",
}
# The changes that the plans and journals of this process have named.
_NAMED: dict[tuple[str, bool], ChangeKind] = {}


def steps_of(*recipes: ModuleType) -> list[Step]:
    """Return the steps that ``recipes`` import by name."""
    steps: list[Step] = []
    for recipe in recipes:
        steps += [value for value in vars(recipe).values() if isinstance(value, Step)]
    return steps


@cache
def changes_of(*, of_pools: bool) -> dict[str, ChangeKind]:
    """Return the changes of a managed cluster's pools, or of hosts, by name."""
    changes: list[ChangeKind] = []
    for feature in _POOL_FEATURES if of_pools else _HOST_FEATURES:
        changes += import_module(f"scaler.{feature}.changes").CHANGES
    if not of_pools:
        changes.append(ChangeKind(ROLLBACK, "undoes-run"))
    changes.append(ChangeKind(ABANDON, "ends-run"))
    return {change.name: change for change in changes}


def find_change(name: str, *, of_pools: bool) -> ChangeKind:
    """Return the change called ``name``, of a managed cluster's pools or of hosts."""
    change = changes_of(of_pools=of_pools).get(name, UNKNOWN)
    _NAMED[name, of_pools] = change
    return change


def likeliest_first() -> Iterator[ChangeKind]:
    """Yield all changes, first those that were named last: the search for a step then loads few recipes."""
    yield from reversed(list(_NAMED.values()))
    yield from changes_of(of_pools=False).values()
    yield from changes_of(of_pools=True).values()
