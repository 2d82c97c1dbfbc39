"""Hold what planning finds out for the checks and steps of one plan; it is not part of the stored plan."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

from scaler.session.earlier_rounds import EarlierRounds

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from scaler.engine.context import RunContext
    from scaler.errors import ScalerError
    from scaler.model.inventory import Host
    from scaler.model.run_state import RunState
    from scaler.preflight import HostFinding

    Recheck = Callable[[], Sequence[HostFinding]]
    PostponedPreflight = Callable[[Sequence[Host]], Sequence[HostFinding]]


@dataclass
class PlanningState:
    """The findings of planning. Each plan begins with a new state, and only its methods change it."""

    # The plans that run before this one, while a later round of a command is planned in advance.
    earlier_rounds: EarlierRounds = field(default_factory=EarlierRounds)
    # The hosts that were checked already, or that are down or have yet to boot.
    exempt_from_checks: set[str] = field(default_factory=set)
    # The machine ID of each host that preflight has probed.
    machine_ids: dict[str, str] = field(default_factory=dict)
    # The probed hosts that may have a node of this cluster installed.
    hosts_with_node_files: set[str] = field(default_factory=set)
    # A load balancer that is down for the plan is left out of the run too.
    balancers_down: dict[str, ScalerError] = field(default_factory=dict)
    # The preflight of the hosts that are off, which runs once they have booted.
    postponed_preflight: PostponedPreflight | None = None
    # For each host that needs a preparation, the checks to repeat afterwards.
    rechecks: dict[str, Recheck] = field(default_factory=dict)
    # The new nodes whose name servers may lack names of the site.
    without_dns: set[str] = field(default_factory=set)
    # The name of the API endpoint to which a later round moves the cluster.
    next_endpoint_name: str = ""
    # The paths of the reference's certificates that an earlier round replaces.
    replaced_certificates: frozenset[str] = frozenset()
    # What features keep under their own keys, as steps do in the context of a run.
    _states: dict[RunState[Any], Any] = field(default_factory=dict)

    def __getitem__[T](self, key: RunState[T]) -> T:
        """Return the value of ``key``, which is created at its first use."""
        if key not in self._states:
            self._states.setdefault(key, key.create(self))
        return cast("T", self._states[key])

    def keep[T](self, key: RunState[T], value: T) -> None:
        """Keep ``value`` for the checks and steps that read ``key``."""
        self._states[key] = value

    def pass_on_to(self, context: RunContext) -> None:
        """Let the steps of a run begin with the values that planning has kept."""
        for key, value in self._states.copy().items():
            context[key] = value

    @property
    def skipped_balancers(self) -> dict[str, str]:
        """Return the load balancers that were found to be down, with the reason."""
        return {name: error.message for name, error in self.balancers_down.items()}

    def record_machine_ids(self, machine_ids: Mapping[str, str]) -> None:
        """Record the machine IDs of probed hosts, by name."""
        self.machine_ids.update(machine_ids)

    def record_node_files(self, name: str) -> None:
        """Record that the host ``name`` may have a node of this cluster installed."""
        self.hosts_with_node_files.add(name)

    def expect_endpoint(self, name: str) -> None:
        """Let the certificates of new API servers have ``name`` from the start."""
        self.next_endpoint_name = name

    def expect_replacement_of(self, certificates: frozenset[str]) -> None:
        """Let new masters be planned without ``certificates``, and so without the keys of their CAs."""
        self.replaced_certificates = certificates

    def keep_dns_off(self, name: str) -> None:
        """Let the run keep the cluster's DNS pods off the new node ``name``."""
        self.without_dns.add(name)

    def exempt(self, names: Collection[str]) -> None:
        """Leave the hosts ``names`` out of the checks before the run."""
        self.exempt_from_checks.update(names)

    def skip_balancer(self, name: str, cause: ScalerError) -> None:
        """Leave the load balancer ``name``, which is down, out of the plan and its run."""
        self.balancers_down[name] = cause

    def include_balancer(self, name: str) -> None:
        """Keep the load balancer ``name`` in the plan, even if it is down."""
        self.balancers_down.pop(name, None)

    def postpone_preflight(self, to_boot: Collection[str], preflight: PostponedPreflight) -> None:
        """Let a step run the ``preflight`` of the hosts ``to_boot``, once they have booted."""
        self.exempt(to_boot)
        self.postponed_preflight = preflight

    def set_recheck(self, name: str, recheck: Recheck) -> None:
        """Let a step call ``recheck`` after it has prepared the host ``name``."""
        self.rechecks[name] = recheck
