"""Reset the hosts to their state before they joined, and report what a permanently lost host still has.

Prefetched files stay on a host, and a host that moves to standby keeps the files that it needs to join again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.errors import ScalerError
from scaler.gateways.ssh import on_each
from scaler.steps.base import Irreversible, played
from scaler.steps.host_identity import is_foreign, not_ours, read_identity, seen
from scaler.steps.workers import detach_host
from scaler.steps.workers.network import pod_cidrs
from scaler.steps.workers.prefetch_hosts import CACHE, has_everything, prefetch

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.gateways.ansible.playbooks import HostRun
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

# In reverse order of the installation.
REMOVALS = {
    "workers": ("worker_remove.yml",),
    "masters": ("worker_remove.yml", "master_remove.yml", "loadbalancer_remove.yml"),
    "etcd": ("etcd_remove.yml",),
}
GROUPS = {
    "worker_remove.yml": "workers",
    "master_remove.yml": "masters",
    "loadbalancer_remove.yml": "loadbalancers",
    "etcd_remove.yml": "etcd",
}
_HOLDS = {
    "workers": "its kubelet's client certificate",
    "masters": "its certificates and keys, those of the cluster's service accounts too",
    "etcd": "its member's certificates and keys",
}


class HostsReset(Irreversible):
    """Ensure that nothing of the cluster is left on the hosts: no unit, container, mount, key or firewall rule."""

    title = "Reset hosts"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        foreign = [host.name for host in plan.reachable(plan.hosts) if is_foreign(plan, host.name)]
        lines = list[str]()
        if len(foreign) < len(plan.hosts):
            lines += ["verify that it is the same machine; stop its units and containers, unmount, restore its files"]
        if lines and plan.leaves == "workers":
            kept = "its binaries and images are kept in" if plan.to_standby else "what was prefetched stays in"
            lines.append(f"{kept} {CACHE}, so that it joins again in seconds; no key is there")
        if foreign:
            lines += detach_host.describe(plan, foreign)
        return lines + [f"{name} is permanently lost: {_kept(plan)}" for name in plan.dead]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Verify that each host is the one in the plan, then reset it; permanently lost hosts are not contacted."""
        context.later.update({h.name: _kept(context.plan) for h in hosts if h.name in context.plan.dead})
        existing = context.plan.reachable(hosts)
        refusals = on_each(existing, lambda host: self._refusal(context, host))
        failures = {n: p.message if isinstance(p, ScalerError) else p for n, p in refusals.items() if p}
        foreign = [host for host in existing if host.name not in failures and is_foreign(context.plan, host.name)]
        inspected = on_each(foreign, lambda host: detach_host.prepare(context, host))
        failures |= {name: found.message for name, found in inspected.items() if isinstance(found, ScalerError)}
        detached = {name: found for name, found in inspected.items() if isinstance(found, detach_host.Detached)}
        if context.plan.to_standby:
            self._keep(context, [host for host in existing if host.name not in failures])
        networks = pod_cidrs(context) if existing else []
        for playbook in REMOVALS[context.plan.leaves or "workers"]:
            group = GROUPS[playbook]
            left = [host for host in existing if host.name not in failures]
            variables: dict[str, dict[str, Any]] = {
                h.name: {
                    "scaler_claim": {"cluster": context.cluster.name, "node": h.name},
                    "scaler_pod_networks": networks,
                }
                for h in left
            }
            for name, found in detached.items():
                variables.get(name, {})["scaler_detach"] = found.variables
            results: dict[str, HostRun] = {}
            failures |= played(context, playbook, group, left, variables, results=results) if left else {}
            for name in detached.keys() - failures.keys() if group == "workers" else ():
                detach_host.report_leftovers(context, name, detached[name], results[name])
        for host in existing if self._has_data(context) else ():
            if not seen(context.plan, host.name).receipt:
                context.postpone(host.name, "if it ran etcd, delete the data directory, which has all Secrets")
                if context.plan.leaves == "etcd" and host.name not in failures:
                    detach_host.report_member(context, host)
        return failures

    def _has_data(self, context: StepContext) -> bool:
        return context.plan.leaves != "workers" and context.cluster.settings.masters_from_reference

    def _keep(self, context: StepContext, hosts: Sequence[Host]) -> None:
        """Cache what each host needs to join again, while it is still installed there and does not have to be sent."""
        settings = context.cluster.settings
        whole = on_each(hosts, lambda host: has_everything(context.ssh, host, context.store, settings))
        result = prefetch(context, "workers", [host for host in hosts if whole[host.name] is not True])
        context.later |= {name: f"it joins again with all its files sent: {why}" for name, why in result.items()}

    def _refusal(self, context: StepContext, host: Host) -> str:
        """Return why ``host`` must not be reset; empty if it may be."""
        group = context.plan.leaves or "workers"
        found = read_identity(context.ssh, host, group)
        known = seen(context.plan, host.name).machine_id
        if found.machine_id != known:
            return f"it is another machine than was planned for (machine-id {found.machine_id}, not {known})"
        wrong = not_ours(found, host, context.cluster.name)
        if not wrong and found.claim is None and (found.files or self._has_data(context)):
            context.later[host.name] = (
                "scaler did not install it and does not know which files to take away: they stay, with "
                f"{_HOLDS[group]}; its units are stopped and disabled"
            )
        return wrong


def _kept(plan: Plan) -> str:
    """Return what a permanently lost host of ``plan`` still has."""
    what = _HOLDS[plan.leaves or "workers"]
    return (
        f"it was never contacted and still holds {what}, which the API accepts until they expire (when is not known "
        "from here); if it starts again it registers itself: keep it off the network, or reinstall it first"
    )


RESET_HOSTS = HostsReset()
