"""Take a master, etcd member or load balancer out of service for its reboot, and put it back."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.clients.timeouts import limit_text, scaled_int
from scaler.control_plane import may_stop
from scaler.control_plane.etcd.health import retry_until_done
from scaler.control_plane.load_balancers.steps import backends
from scaler.control_plane.load_balancers.steps.vip import MOVE_VIP, why_vip_stays
from scaler.control_plane.steps import abilities, detour
from scaler.control_plane.steps.api_servers import client_for, other_ready_masters
from scaler.control_plane.steps.restart import HostRestart
from scaler.errors import StepError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Right, Step, Tag
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

BACK_SECONDS = 300.0
# If scaler was killed meanwhile, the API server starts by itself this long after the boot.
HOLD_SECONDS = 240
# The server that the run used before a master's reboot, by that master.
_USUAL_SERVER = RunState[dict[str, str]](lambda _: {})


class _Reboot(HostRestart):
    """A restart of everything on a host, its load balancer included."""

    def __init__(self, context: StepContext, host: Host, *, may_have_disabled_masters: bool = False) -> None:
        super().__init__(
            context,
            host,
            may_stop.REBOOT,
            stops_member=any(member.name == host.name for member in context.cluster.etcd),
            may_have_disabled_masters=may_have_disabled_masters,
            member_seconds=BACK_SECONDS,
            api_server_seconds=BACK_SECONDS,
        )

    def refusal(self) -> Finding | None:
        """Also refuse if no other load balancer can take the VIP."""
        if why := why_vip_stays(self.context, self.host):
            return Finding.unmet("vip-cannot-move", why, fix=may_stop.REPAIR_FIRST)
        return super().refusal()

    def take_out(self) -> bool:
        """Also count the load balancers as changed: unlike after a restart, the host stays disabled after the step."""
        is_disabled = super().take_out()
        self.context.changed_hosts.update(balancer.name for balancer in self._disabled_in_balancers)
        return is_disabled


def why_needed(context: StepContext, host: Host) -> str:
    """Return why etcd or the API cannot do without ``host`` now; empty if they can."""
    refusal = _Reboot(context, host).refusal()
    return refusal.message if refusal else ""


def must_be_spared(context: StepContext, host: Host) -> None:
    """Wait a moment until the cluster can do without ``host``; raises GuardError if it cannot."""
    _Reboot(context, host).wait_until_safe_to_stop()


def hold_api_server(context: StepContext, host: Host) -> None:
    """Let a master's API server wait after the next boot. An only master cannot wait: its network needs the API."""
    others = other_ready_masters(context, host) if context.is_master(host) else []
    if not others:
        return
    request = {"seconds": scaled_int(HOLD_SECONDS)}
    host_script.must_change(context.ssh, host, "api_start.hold", request, failed="its API server cannot be held")
    # scaler's kubeconfig may name this master. The Lease and the shared journal use the same client.
    context[_USUAL_SERVER][host.name] = context.kube.server
    context.kube.server = client_for(context, others[0]).server


def release_api_server(context: StepContext, host: Host) -> None:
    """Let a master's API server start."""
    if context.is_master(host):
        host_script.must_change(context.ssh, host, "api_start.release", {}, failed="its API server cannot start")


def _verify(context: StepContext, reboot: _Reboot) -> None:
    """Verify the host's roles; a master's network comes before its API server."""
    host = reboot.host
    if not reboot.is_master:
        reboot.verify()
        return
    abilities.must_reach_network(context, host)
    reboot.wait_for_member()
    release_api_server(context, host)
    reboot.verify()
    context.kube.server = context[_USUAL_SERVER].pop(host.name, context.kube.server)
    if other_ready_masters(context, host):
        abilities.must_make_calls(context, host)
    detour.end(context, host)
    if host.name in context.plan.identities:
        detour.wait_for_kubelet(context, host)


class TakeOutOfService(Step):
    """Ensure that the others can serve, and that the host gets no new connection."""

    name = "hosts_out_of_service"
    title = "Take the host out of service"
    phase = "Reboot"
    words = "take out of service"
    tags = (Tag.DISABLES_BACKEND, Tag.MOVES_VIP)
    rights = (Right.PROBE_API_SERVERS, Right.READ_API_ENDPOINTS, Right.WITHDRAW_API_ENDPOINT)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        vip = [f"Stop Keepalived on a load balancer, and wait until another has {settings.vip}."] * bool(settings.vip)
        return ["Check that all other etcd members and masters are healthy; disable a master as a backend.", *vip]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Check the others, then disable the host and move the VIP."""
        for host in hosts:
            _Reboot(context, host).take_out()
            MOVE_VIP.apply(context, [host])
            backends.wait_for_api_endpoint(context)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Enable the host and start Keepalived again."""
        _Reboot(context, host, may_have_disabled_masters=True).enable_masters_left_disabled()
        MOVE_VIP.undo(context, host)


TAKE_OUT_OF_SERVICE = TakeOutOfService()


class PutInService(NoUndo):
    """Ensure that the host's member is healthy, that its API server is a backend, and that its load balancer serves."""

    name = "hosts_in_service"
    title = "Put the host in service"
    phase = "Reboot"
    words = "put in service"
    tags = (Tag.DISABLES_BACKEND, Tag.RETURNS_VIP)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        vip = ["Start Keepalived on a load balancer that serves; the VIP may return to it."] * bool(settings.vip)
        return [
            "Start a master's API server once the host reaches the pods and Services that the other masters reach.",
            "Wait until its etcd member and its API server are healthy, and enable it as a backend.",
            *vip,
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait for each of its roles."""
        for host in hosts:
            reboot = _Reboot(context, host, may_have_disabled_masters=True)
            _verify(context, reboot)
            if why := retry_until_done(context.clock, partial(_put_back, reboot), timeout=BACK_SECONDS, every=1.0):
                why = f"it does not serve after {limit_text(BACK_SECONDS)}: {why}"
                raise StepError(why, hint=f"run systemctl --failed on {host.name}")
            MOVE_VIP.undo(context, host)
        return {}


def _put_back(reboot: _Reboot) -> str:
    """Enable the host in the load balancers, of which its own may still start; return what does not serve yet."""
    context = reboot.context
    host = reboot.host
    # Its own load balancer was down for the reboot, and must serve again.
    context.balancers_down.pop(host.name, None)
    reboot.put_back()
    if reboot.is_master:
        for name, served in backends.read_backends(context).items():
            if not any(backend.up and backend.address == host.address for backend in served):
                return f"it is not up in the load balancer on {name}"
    if error := context.balancers_down.get(host.name):
        return error.message
    for balancer in backends.reachable_balancers(context):
        if balancer.name == host.name:
            return backends.driver_of(context).probe(backends.driver_clients(context), balancer)
    return ""


PUT_IN_SERVICE = PutInService()
