"""Reset the hosts to their state before they joined, and report what a permanently lost host still has.

Prefetched files stay on a host, and a host that moves to standby keeps the files that it needs to join again.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from scaler.clients.ansible.payload import CACHE, SENT_AHEAD
from scaler.clients.kube import pods
from scaler.clients.ssh import on_each
from scaler.engine.host_context import failures_on, hosts_except, run_playbook
from scaler.engine.host_identity import is_detached, other_owner, read_identity, recorded_identity
from scaler.errors import ScalerError
from scaler.install import installer
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.nodes import fence, send_ahead
from scaler.nodes.join.steps.network import pod_networks
from scaler.nodes.join.steps.prefetch_hosts import prefetch
from scaler.nodes.leave import cluster_secrets, detach_host
from scaler.nodes.rejoin import aside

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.install.installer import Installer
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

# In reverse order of the installation.
_RESET_AS = {"workers": ("workers",), "masters": ("workers", "masters", "loadbalancers"), "etcd": ("etcd",)}
_PLAYBOOKS = {
    "workers": "worker_remove.yml",
    "masters": "master_remove.yml",
    "loadbalancers": "loadbalancer_remove.yml",
    "etcd": "etcd_remove.yml",
}
_LOCAL_BALANCER_RECEIPT = "/var/lib/scaler/local-balancer.json"
_BALANCER_RECEIPT = "/var/lib/scaler/loadbalancer.json"
_HOLDS = {
    "workers": "its kubelet's client certificate",
    "masters": "its certificates and keys, those of the cluster's service accounts too",
    "etcd": "its member's certificates and keys",
}


class ResetHosts(NoUndo):
    """Ensure that nothing of the cluster is left on the hosts: no unit, container, mount, key or firewall rule."""

    name = "hosts_wiped"
    title = "Reset hosts"
    phase = "Remove"
    words = "reset the host"
    tags = (Tag.SKIPS_LOST_HOSTS,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        workers = installer.choose(settings).workers
        foreign = [host.name for host in plan.reachable(plan.hosts) if is_detached(workers, plan, host.name)]
        lines = list[str]()
        if len(foreign) < len(plan.hosts):
            lines += ["Verify that it is the same machine. Stop its units and containers, unmount, restore its files."]
        if lines and plan.removes_from == "workers":
            kept = "its binaries and images" if plan.to_standby else "what was prefetched"
            lines.append(f"Keep {kept} in {CACHE}, so that it joins again in seconds; no key is kept.")
        if lines and plan.removes_from != "etcd":
            lines.append("Restore its sysctls. The runtime's images stay, and kernel modules until its next boot.")
        if foreign:
            lines += detach_host.describe(foreign)
        lines += detach_host.describe_credentials(plan)
        if plan.removes_from != "workers" and _foreign_hosts(installer.choose(settings), plan, plan.leaving):
            lines.append("Delete the data of the etcd member that was removed on it, if any.")
        return lines + [f"{name} is permanently lost: {_left_on_lost_host(plan).advice}." for name in plan.dead]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Verify that each host is the one in the plan, then reset it; permanently lost hosts are not contacted."""
        plan = context.plan
        _report_lost_hosts(context, hosts)
        existing = plan.reachable(hosts)
        if not existing:
            context.step_result = "Hosts not reset (permanently lost)"
        refusals = on_each(existing, lambda host: _refusal(context, host))
        failures = {name: why.message if isinstance(why, ScalerError) else why for name, why in refusals.items() if why}
        of_other_installer = _foreign_hosts(context.installer, plan, hosts_except(existing, failures))
        failures |= failures_on(of_other_installer, lambda host: _delete_secrets(context, host))
        foreign = [
            h for h in existing if h.name not in failures and is_detached(context.installer.workers, plan, h.name)
        ]
        inspected = on_each(foreign, lambda host: detach_host.prepare(context, host))
        failures |= {name: found.message for name, found in inspected.items() if isinstance(found, ScalerError)}
        detached = {name: found for name, found in inspected.items() if isinstance(found, detach_host.Detached)}
        # Only a Node or a kubeconfig shows that a worker was of this cluster, and the playbook deletes the latter.
        were_members = [h for h in of_other_installer if h.name in detached or plan.removes_from != "workers"]
        failures |= _record_removals(context, hosts_except(were_members, failures))
        if plan.to_standby:
            _fill_caches(context, [host for host in existing if host.name not in failures])
        fence.delete_rules(context, [h for h in existing if h.name not in failures and plan.removes_from != "workers"])
        networks = pod_networks(context) if existing else []
        balancers = _may_have(context, hosts_except(existing, failures), _LOCAL_BALANCER_RECEIPT)
        variables: dict[str, dict[str, Any]] = {
            h.name: {
                "scaler_claim": {"cluster": context.cluster.name, "node": h.name},
                "scaler_pod_networks": networks,
                "scaler_local_balancer": h in balancers,
            }
            for h in existing
        }
        for name, found in detached.items():
            variables[name]["scaler_detach"] = found.variables
        for group in _RESET_AS[plan.removes_from or "workers"]:
            left = [host for host in existing if host.name not in failures]
            if group == "loadbalancers":
                left = _may_have(context, left, _BALANCER_RECEIPT)
            failures |= run_playbook(context, _PLAYBOOKS[group], group, left, variables) if left else {}
            for name in detached.keys() - failures.keys() if group == "workers" else ():
                detach_host.report_leftovers(context, name, detached[name])
        _delete_last_pods(context, hosts_except(existing, failures))
        _delete_sent_binaries(context, hosts_except(existing, failures))
        # Pods may have written files until they ended.
        return failures | _record_removals(context, hosts_except(were_members, failures))


def has_foreign_hosts(chosen: Installer, group: str) -> bool:
    """Return whether a host of ``group`` without scaler's receipt was set up by another installer."""
    return group in chosen.workers.detached_groups or chosen.masters.has_foreign_members


def _foreign_hosts(chosen: Installer, plan: Plan, hosts: Sequence[Host]) -> list[Host]:
    """Return those of ``hosts`` that can be reached, and that another installer set up."""
    if not has_foreign_hosts(chosen, plan.removes_from):
        return []
    return [host for host in plan.reachable(hosts) if not recorded_identity(plan, host.name).receipt]


def _delete_secrets(context: StepContext, host: Host) -> None:
    """Delete what gives access to the whole cluster on a host of another installer."""
    detach_host.delete_keys(context, host)
    group = context.plan.removes_from
    if group == "etcd" or (group == "masters" and context.has_stacked_etcd):
        cluster_secrets.delete_etcd_data(context, host)


def _record_removals(context: StepContext, hosts: Sequence[Host]) -> Failures:
    return failures_on(hosts, lambda host: aside.record_removal(context, host))


def _delete_last_pods(context: StepContext, hosts: Sequence[Host]) -> None:
    """Delete the pod objects that had to wait until their containers had stopped."""
    if context.plan.removes_from == "etcd":
        return
    # Otherwise Kubernetes deletes them within a minute.
    with suppress(ScalerError):
        for host in hosts:
            pods.delete_orphans(context.kube, host.name)


def _delete_sent_binaries(context: StepContext, hosts: Sequence[Host]) -> None:
    """Delete the binaries that an unfinished join has sent, and not installed."""
    on_each(_may_have(context, hosts, SENT_AHEAD), lambda host: send_ahead.undo(context, host))


def _may_have(context: StepContext, hosts: Sequence[Host], path: str) -> list[Host]:
    """Return the hosts that may have ``path``; this test is much quicker than a playbook or a task."""
    absent = on_each(hosts, lambda host: context.ssh.run(host, ["test", "-e", path]).status == 1)
    return [host for host in hosts if absent[host.name] is not True]


def _fill_caches(context: StepContext, hosts: Sequence[Host]) -> None:
    """Cache what each host needs to join again, while it is still installed there and does not have to be sent."""
    workers = context.installer.workers
    settings = context.cluster.settings
    complete = on_each(hosts, lambda host: workers.is_prefetched(context.ssh, context.store, settings, host))
    failures = prefetch(context, "workers", [host for host in hosts if complete[host.name] is not True])
    for name, why in failures.items():
        message = f"it joins again with all its files sent: {why}"
        context.postpone(name, Finding.action("not-prefetched", message, fix=f"scaler prefetch {name}"))


def _report_lost_hosts(context: StepContext, hosts: Sequence[Host]) -> None:
    """Report what stays on those of ``hosts`` that are permanently lost."""
    for host in hosts:
        if host.name in context.plan.dead:
            context.retract(host.name)
            # The plan reports a host of the control plane, with the ends of its certificates.
            if context.plan.removes_from == "workers":
                context.postpone(host.name, _left_on_lost_host(context.plan))


def _refusal(context: StepContext, host: Host) -> str:
    """Return why ``host`` must not be reset; empty if it may be."""
    group = context.plan.removes_from or "workers"
    found = read_identity(context.ssh, host, group)
    recorded = recorded_identity(context.plan, host.name)
    known = recorded.machine_id
    if found.machine_id != known:
        return f"it is another machine than was planned for (machine-id {found.machine_id}, not {known})"
    wrong = other_owner(found, host, context.cluster.name)
    is_foreign_member = group != "workers" and context.installer.masters.has_foreign_members
    # The plan of a repeated removal has found neither a Node nor another installer's files.
    is_repeated = recorded.receipt and not recorded.uid
    if not wrong and found.claim is None and not is_repeated and (found.files or is_foreign_member):
        message = f"scaler did not install it and does not know which files to remove: they stay, with {_HOLDS[group]}"
        fix = "delete them, or reinstall the host; its units are stopped and disabled"
        context.postpone(host.name, Finding.action("foreign-files-left", message, fix=fix))
    return wrong


def _left_on_lost_host(plan: Plan) -> Finding:
    """Return what a permanently lost host of ``plan`` still has."""
    message = f"it was never contacted and still holds {_HOLDS[plan.removes_from or 'workers']}"
    fix = "a certificate stays valid until it expires, so keep the host off the network, or reinstall it first"
    return Finding.action("lost-host-has-keys", message, fix=fix)


RESET_HOSTS = ResetHosts()
