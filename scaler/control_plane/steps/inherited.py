"""Find what a new master or etcd member takes over from the running ones, and verify that it then equals them."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.probes.etcd_data import QUOTA_BYTES
from scaler.clients.probes.running import APISERVER, ETCD
from scaler.clients.ssh import on_each
from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd import health as etcd_health
from scaler.errors import ScalerError, StepError
from scaler.preflight.parity import setups
from scaler.preflight.parity.compare import Comparison

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host


def read_names(context: StepContext, host: Host, *, etcd_only: bool) -> dict[str, tuple[str, ...]]:
    """Return the SANs that the serving certificates of all running hosts, except ``host``, have in common.

    Each key is the command-line flag that sets a certificate.
    """
    if etcd_only:
        components = [ETCD]
    elif context.has_stacked_etcd:
        components = [APISERVER, ETCD]
    else:
        components = [APISERVER]
    running_hosts = _other_running_hosts(context, host, components)
    # A setup has the flags and files, including certificates, with which a host runs the components.
    running_setups = setups.read_all(context.ssh, running_hosts, components)
    return _build_comparison(context, running_setups).shared_names()


def read_quota(context: StepContext) -> int:
    """Return the members' largest storage quota in bytes; 0 if that is etcd's default, which needs no setting."""
    quotas: dict[str, int] = {}

    def poll_finds_no_quota() -> bool:
        """Read the members' quotas into ``quotas``; return True to poll again, since no member has reported one."""
        with suppress(ScalerError):
            quotas.update(etcd_health.read_quotas(context.etcd))
        return not quotas

    timed_out = wait_while(context.clock, poll_finds_no_quota, timeout=etcd_health.TIMEOUT_SECONDS, every=1.0)
    if timed_out:
        raise StepError(
            f"no voting member of etcd reports its quota within {limit_text(etcd_health.TIMEOUT_SECONDS)}",
            hint="see the state of each member: scaler status",
        )
    quota = etcd_health.largest_quota(quotas.values())
    is_etcd_default = quota == QUOTA_BYTES
    return 0 if is_etcd_default else quota


def must_equal_the_others(
    context: StepContext, host: Host, components: Sequence[str], may_differ: Sequence[str] = ()
) -> None:
    """Raise StepError if ``components`` run differently on the new ``host`` than on a running one."""
    running = _other_running_hosts(context, host, components)
    leaving = setups.leaving_hosts(context.cluster, running)
    hosts = [host, *running]
    setups_or_errors = on_each(hosts, lambda member: setups.read(context.ssh, member, components))
    new_setup = setups_or_errors.pop(host.name)
    if isinstance(new_setup, ScalerError):
        raise new_setup
    # Skip a running host that cannot be read now: planning has already compared all running hosts.
    other_setups = [result for result in setups_or_errors.values() if not isinstance(result, ScalerError)]
    comparison = _build_comparison(context, [new_setup, *other_setups], may_differ)
    for other in other_setups:
        if other.host in leaving:
            continue
        # With new=True, the new host's certificates also need all names that the others share.
        differences = [str(difference) for difference in comparison.differences(new_setup, other, new=True)]
        if differences:
            raise StepError(
                f"{host.name} does not run as {other.host.name} does: {'; '.join(differences)}",
                hint="remove the difference; if it is intended, add the setting to control_plane_may_differ",
            )


def _other_running_hosts(context: StepContext, host: Host, components: Sequence[str]) -> list[Host]:
    """Return the inventory's hosts that run ``components``, except ``host`` and the dead hosts."""
    etcd_only = list(components) == [ETCD]
    hosts = context.cluster.etcd if etcd_only else context.cluster.masters
    return [other for other in hosts if other.name != host.name and other.name not in context.plan.dead]


def _build_comparison(
    context: StepContext, running: Sequence[setups.Setup], may_differ: Sequence[str] = ()
) -> Comparison:
    """Return a comparison of the ``running`` setups that also knows the names and addresses of the plan's hosts."""
    # The comparison must tell a host's own name or address from one that all hosts share, for example in SANs.
    # The plan's hosts are added only for that purpose, so their settings are empty.
    planned = [setups.Setup(host, setups.ControlPlaneSettings()) for host in context.plan.hosts]
    ignored_settings = (*context.cluster.settings.control_plane_may_differ, *may_differ)
    return Comparison([*running, *planned], ignored_settings)
