"""Take a master, etcd member or load balancer out of service for its reboot, and put it back."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import GuardError, StepError
from scaler.gateways.timeouts import limit_text
from scaler.plan import quorum
from scaler.steps.base import NoUndo, without
from scaler.steps.control_plane.api_servers import why_not_ready
from scaler.steps.etcd.health import TIMEOUT_SECONDS, converge, peer_url, refuse_removal
from scaler.steps.load_balancers import backends
from scaler.steps.load_balancers.vip import MOVE_VIP, why_vip_stays

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

BACK_SECONDS = 300.0


def _is_among(host: Host, group: Sequence[Host]) -> bool:
    return any(host.name == each.name for each in group)


def why_needed(context: StepContext, host: Host) -> str:
    """Return why etcd or the API cannot do without ``host`` now; empty if they can."""
    if why := why_vip_stays(context, host):
        return why
    if _is_among(host, context.cluster.etcd):
        state = context.etcd.inspect()
        voters, own = state.voting_members, state.at(peer_url(host))
        down = [m.called for m in voters if m != own and m.id not in state.healthy]
        if down or not quorum.tolerance(len(voters)):
            left = f"etcd would have {len(voters) - len(down) - 1} of {len(voters)} voting members"
            return f"{left}, quorum is {quorum.quorum(len(voters))}" + "".join(f"; {name} is down" for name in down)
        if refusal := refuse_removal(state, context.own_members, [peer_url(host)]):
            return refusal.text
    others = without(context.masters, {host.name}) if _is_among(host, context.masters) else []
    return "; ".join(f"{each.name} does not serve: {why}" for each in others if (why := why_not_ready(context, each)))


def must_be_spared(context: StepContext, host: Host) -> None:
    """Wait a moment until the cluster can do without ``host``; raises GuardError if it cannot."""
    if why := converge(context.clock, partial(why_needed, context, host), timeout=TIMEOUT_SECONDS, every=1.0):
        raise GuardError(
            f"it cannot reboot now: {why}; waited {limit_text(TIMEOUT_SECONDS)}",
            hint="repair that first; see scaler status",
        )


class TakeOutOfService:
    """Ensure that the others can serve, and that the host gets no new connection."""

    title = "Take the host out of service"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        vip = [f"Stop Keepalived on a load balancer, and wait until another has {settings.vip}."] * bool(settings.vip)
        return ["Check that all other etcd members and masters are healthy; disable a master as a backend.", *vip]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Check the others, then disable the host and move the VIP."""
        for host in hosts:
            must_be_spared(context, host)
            if _is_among(host, context.masters):
                backends.disable(context, host)
            MOVE_VIP.apply(context, [host])
            backends.must_answer(context)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Enable the host and start Keepalived again."""
        if _is_among(host, context.masters):
            backends.enable_if_ready(context, ())
        MOVE_VIP.undo(context, host)


TAKE_OUT_OF_SERVICE = TakeOutOfService()


class PutInService(NoUndo):
    """Ensure that the host's member is healthy, that its API server is a backend, and that its load balancer serves."""

    title = "Put the host in service"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        vip = ["Start Keepalived on a load balancer that serves; the VIP may return to it."] * bool(settings.vip)
        return ["Wait until its etcd member and its API server are healthy, and enable it as a backend.", *vip]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait for each of its roles."""
        for host in hosts:
            if why := converge(context.clock, partial(_put_back, context, host), timeout=BACK_SECONDS, every=1.0):
                why = f"it does not serve after {limit_text(BACK_SECONDS)}: {why}"
                raise StepError(why, hint=f"run systemctl --failed on {host.name}")
            MOVE_VIP.undo(context, host)
        return {}


def _put_back(context: StepContext, host: Host) -> str:
    """Enable ``host`` if it is ready; return what does not serve yet."""
    # Its own load balancer was down for the reboot, and must serve again.
    context.balancers_down.pop(host.name, None)
    own = [each for each in backends.reachable_balancers(context) if each.name == host.name]
    if _is_among(host, context.cluster.etcd):
        state = context.etcd.inspect()
        if down := [m.called for m in state.voting_members if m.id not in state.healthy]:
            return f"etcd is unhealthy on {', '.join(down)}"
    if _is_among(host, context.masters):
        if why := why_not_ready(context, host):
            return f"its API server is not ready: {why}"
        backends.enable_if_ready(context, ())
        served = backends.read_backends(context).items()
        if without_it := [name for name, all_ in served if not any(b.up and b.address == host.address for b in all_)]:
            return f"it is not up in the load balancer on {', '.join(without_it)}"
    if error := context.balancers_down.get(host.name):
        return error.message
    return "; ".join(filter(None, (backends.driver_of(context).probe(backends.clients(context), each) for each in own)))


PUT_IN_SERVICE = PutInService()
