"""The one sequence that restarts a master or an etcd member while the others serve.

1. Guard: the cluster can do without the host.
2. Take it out of service: move etcd's leader if requested, and disable the master in the load balancers.
3. Act. Only this part differs between the commands. An API server leaves the Service ``kubernetes`` right before it
   stops (``api_endpoints.py``).
4. Verify: the member has caught up, and the API server is ready, and works for the same clients as before.
5. Put it back: enable the master, and wait until the load balancers use it.

A command may have a remedy for a failure in 3 to 5, like a rollback. Otherwise a master that fails in 3 or 4 stays
disabled, and so does one whose run is killed. The next run recovers from both.
"""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import KW_ONLY, dataclass, field
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.parallel import catch_error
from scaler.clients.timeouts import limit_text
from scaler.control_plane import may_stop
from scaler.control_plane.etcd.health import TIMEOUT_SECONDS, retry_until_done
from scaler.control_plane.etcd.leader import move_leader_from
from scaler.control_plane.load_balancers.steps import backends
from scaler.control_plane.steps import clients
from scaler.control_plane.steps.api_servers import READY_SECONDS, is_ready, must_be_ready, probe_each
from scaler.engine.host_context import hosts_except
from scaler.errors import GuardError, ScalerError, StepError
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.summaries import without_name
from scaler.session.units import api_endpoints
from scaler.session.units.control import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import EtcdState
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from scaler.network.load_balancers import Balancer

    # Gets the error of a restart. It returns the host's failure once the host works again, or raises an error.
    Remedy = Callable[[ScalerError], Failures]

MEMBER_SECONDS = 120.0


@dataclass
class HostRestart:
    """One restart on a host of the control plane.

    ``run`` is the whole sequence. A reboot spans several steps, which call its parts.
    """

    context: StepContext
    host: Host
    policy: may_stop.StopPolicy
    _: KW_ONLY
    stops_member: bool = False
    moves_leader: bool = False
    # A fault of another member, or an alarm, counts as a failure of this restart.
    verifies_all_members: bool = False
    # An earlier step or run may have left masters disabled. Otherwise a person disabled them, and that stays.
    may_have_disabled_masters: bool = False
    member_seconds: float = MEMBER_SECONDS
    api_server_seconds: float = READY_SECONDS
    _disabled_in_balancers: list[Balancer] = field(default_factory=list, init=False)
    _etcd_before: EtcdState | None = field(default=None, init=False)
    _other_ready_masters: list[Host] = field(default_factory=list, init=False)
    _client_probes: clients.Probes = field(default_factory=dict, init=False)

    @property
    def is_master(self) -> bool:
        """Whether the host has an API server that is in service."""
        return any(master.name == self.host.name for master in self.context.masters)

    def run(self, action: Callable[[], None], remedy: Remedy | None = None) -> Failures:
        """Take the host out of service, call ``action``, verify the host, and put it back."""
        self.take_out()
        return self.finish(action, remedy)

    def refusal(self) -> Finding | None:
        """Return why the host must not stop now, or None if it may. A subclass may add reasons."""
        if self.stops_member:
            etcd_state = self.context.etcd.inspect()
            # Keep the state from before the stop: the checks after the restart compare with it.
            self._etcd_before = etcd_state
            if etcd_refusal := may_stop.refuse_stop_at(etcd_state, peer_url(self.host), self.policy):
                return etcd_refusal

        # A strict policy lets a master stop only while the API servers of all other masters are ready.
        if self.is_master and self.policy.needs_all_others:
            return self.refuse_unready_masters()
        # Otherwise one other master is enough. That is checked later, when the host is disabled in the load balancers.
        return None

    def wait_until_safe_to_stop(self) -> None:
        """Wait a moment until the cluster can do without the host; raises GuardError if it cannot."""

        def read_refusal() -> Finding | None:
            try:
                return self.refusal()
            except ScalerError as error:
                return Finding.unmet("state-unknown", error.message or error.kind, fix=may_stop.REPAIR_FIRST)

        refusal = wait_while(self.context.clock, read_refusal, timeout=TIMEOUT_SECONDS, every=1.0)
        if refusal:
            message = f"{self.host.name} cannot go out of service now: {refusal.message}"
            raise GuardError(f"{message}; waited {limit_text(TIMEOUT_SECONDS)}", hint=refusal.fix)

    def take_out(self) -> bool:
        """Wait until the host may stop, move etcd's leadership if needed, and disable it in the load balancers.

        Returns whether the host was disabled. It is not disabled if it is no master, or if it is the only backend. If
        the API does not answer without the host, the host is enabled again and the error is raised.
        """
        self.wait_until_safe_to_stop()
        if self.is_master:
            api_endpoints.must_be_allowed(self.context, self.host)
        if self.moves_leader and self._leads_other_members():
            move_leader_from(self.context, self.host)
        if not self.is_master:
            return False

        self._client_probes = clients.passing_probes(self.context, self.host)
        self.enable_masters_left_disabled()
        self._disabled_in_balancers = backends.disable(self.context, self.host)
        if not self._disabled_in_balancers:
            return False
        try:
            # The API must still answer through the load balancers, now from the other masters.
            backends.wait_for_api_endpoint(self.context)
        except ScalerError:
            backends.enable(self.context, self._disabled_in_balancers, self.host)
            raise
        # put_back verifies that these masters are still ready after the restart.
        self._other_ready_masters = self._find_other_ready_masters()
        return True

    def finish(self, action: Callable[[], None], remedy: Remedy | None = None) -> Failures:
        """Call ``action`` while the host is out of service, verify the host, and put it back into service.

        ``remedy`` may handle an error of any of these, and returns the failures to report.
        """
        with self._naming_balancers():
            failures = self._act_and_verify(action, remedy)
        if error := catch_error(self._enable):
            if failures or remedy is None:
                raise error
            # The remedy restarts the host too, which must be as safe as the first time.
            if catch_error(self._disable_again):
                raise error
            with self._naming_balancers():
                failures = remedy(error)
            self._enable()
        self._check_other_masters()
        return failures

    def _disable_again(self) -> None:
        self.wait_until_safe_to_stop()
        backends.disable(self.context, self.host)

    @contextmanager
    def _naming_balancers(self) -> Iterator[None]:
        """Add to an error of the block in which load balancers the host stays disabled."""
        try:
            yield
        except ScalerError as error:
            if not self._disabled_in_balancers:
                raise
            balancers = ", ".join(balancer.name for balancer in self._disabled_in_balancers)
            cause = without_name(self.host.name, error.message)
            raise StepError(
                f"{self.host.name}: {cause}\nit stays disabled in {balancers} until this command is run again",
                hint=error.hint,
            ) from error

    def verify(self) -> None:
        """Wait until the host's member and API server work again; raises StepError if one does not."""
        self.wait_for_member()
        if self.is_master:
            must_be_ready(self.context, self.host, timeout=self.api_server_seconds)
            clients.must_pass(self.context, self.host, self._client_probes)

    def wait_for_member(self) -> None:
        """Wait until the stopped member has caught up; raises StepError if it does not."""
        if not self.stops_member:
            return
        timeout = self.member_seconds
        why_unhealthy = retry_until_done(self.context.clock, self._why_member_is_not_back, timeout=timeout, every=0.5)
        if why_unhealthy:
            log = log_excerpt(self.context, self.host, "etcd.service")
            raise StepError(
                f"{self.host.name}: etcd is unhealthy after {limit_text(timeout)}: {why_unhealthy}{log}",
                hint=f"see journalctl -u etcd on {self.host.name}; then run the same command again",
            )

    def put_back(self) -> None:
        """Enable the master, and wait until it is up in the load balancers in which it was disabled."""
        self._enable()
        self._check_other_masters()

    def _enable(self) -> None:
        if self._disabled_in_balancers:
            backends.enable(self.context, self._disabled_in_balancers, self.host)
            backends.must_be_up(self.context, self._disabled_in_balancers, self.host)

    def _check_other_masters(self) -> None:
        # A master that an earlier run left disabled may have become ready only by this restart.
        self.enable_masters_left_disabled()
        # If another master has failed meanwhile, the run must not continue with the next one.
        for master in self._other_ready_masters:
            if not is_ready(self.context, master):
                must_be_ready(self.context, master)

    def enable_masters_left_disabled(self) -> None:
        """Enable the ready masters that an earlier step or run left disabled in the load balancers."""
        # If scaler cannot have disabled a master, the operator did, and it stays disabled.
        if self.may_have_disabled_masters and self.is_master:
            backends.enable_ready_masters(self.context, excluding=self.context.plan.leaving)

    def _act_and_verify(self, action: Callable[[], None], remedy: Remedy | None) -> Failures:
        """Call ``action`` and verify the host; an error of either goes to ``remedy``, or is raised without one."""
        error = catch_error(action)
        if error is None:
            error = catch_error(self.verify)
        if error is None:
            return {}
        if remedy is None:
            raise error
        return remedy(error)

    def refuse_unready_masters(self) -> Finding | None:
        """Refuse if the API server of another master is not ready."""
        probes = probe_each(self.context, hosts_except(self.context.masters, {self.host.name}))
        reasons = [f"the API server of {name} is not ready: {why}" for name, why in probes.items() if why]
        if not reasons:
            return None
        return Finding.unmet("api-server-not-ready", "; ".join(reasons), fix=may_stop.REPAIR_FIRST)

    def _find_other_ready_masters(self) -> list[Host]:
        """Return the other masters that stay in the cluster, and whose API server is ready."""
        leaving_names = {host.name for host in self.context.plan.leaving}
        other_masters = hosts_except(self.context.masters, {self.host.name, *leaving_names})
        why_not_ready = probe_each(self.context, other_masters)
        return [master for master in other_masters if not why_not_ready[master.name]]

    def _leads_other_members(self) -> bool:
        """Return whether the guard found the host's member to be the leader of several voting members."""
        state = self._etcd_before
        if state is None or state.leader is None or len(state.voting_members) == 1:
            return False
        return peer_url(self.host) in state.leader.peer_urls

    def _why_member_is_not_back(self) -> str:
        """Return why the host's member does not serve yet; empty if it does."""
        state = self.context.etcd.inspect()
        own_member = state.at(peer_url(self.host))
        if own_member:
            awaited_members = [own_member]
        elif self._etcd_before:
            # The member has another URL, so it can be any of those that were healthy.
            awaited_members = [member for member in state.voting_members if member.id in self._etcd_before.healthy]
        else:
            awaited_members = list(state.voting_members)

        for member in awaited_members:
            if fault := may_stop.why_not_serving(state, member):
                return state.why.get(member.id) or fault
        if not self.verifies_all_members:
            return ""
        refusal = may_stop.refuse_stop(state, None, self.policy)
        return refusal.message if refusal else ""
