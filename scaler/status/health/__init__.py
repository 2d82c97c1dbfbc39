"""Find the problems in a cluster's status, each with its next step."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.control_plane.etcd.state import lost_quorum
from scaler.drain.forecast import cordons
from scaler.drain.forecast.fates import describe_finalizers
from scaler.drain.released_pods import released_pods
from scaler.errors import UNREACHABLE_HINT
from scaler.model import versions
from scaler.model.certificates import URGENT, WARN
from scaler.model.etcd import NOSPACE
from scaler.model.findings import Finding, FindingKind
from scaler.model.quorum import even_option, quorum
from scaler.model.state import MASTER_ROLES, Meta, Node
from scaler.model.status import APPLY_ADVICE, MemberState
from scaler.model.summaries import FEW, host_list, shown
from scaler.status.health import run_effects

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator

    from scaler.model.status import (
        BalancerSnapshot,
        CertificateSnapshot,
        EtcdSnapshot,
        MemberSnapshot,
        NodeSnapshot,
        Status,
        Unknown,
    )

# Log entries that a member may be behind: one or two writes of every active client.
LAG = 1000
FULL = 0.8
_UNLOCK = "check that the holder's run has ended, then: scaler unlock --i-checked"
_AGAIN = "fix the cause, then check again: scaler status"


# The causes of findings that say that a host is down, and of those that this explains.
_OF_HOST_DOWN = ("host-down", "node-not-ready")
_EFFECTS_OF_HOST_DOWN = ("api-server-down", "backend-down", "backend-disabled", "pods-not-ready", "part-unknown")


def problems(status: Status) -> tuple[Finding, ...]:
    """Return every problem. Those that are unmet make the cluster unhealthy, and come first.

    Among them, unfinished runs, certificates and hosts come first, as causes. The effects of an unfinished run are
    left out.
    """
    is_cut_off = status.jump_faults and not status.answered
    of_cluster: Iterable[Finding] = _cut_off(status) if is_cut_off else _cluster(status)
    if any(run.running for run in status.runs):
        of_cluster = map(_during_change, of_cluster)
    found = [*_runs(status), *_certificates(status), *_without_effects_of_runs(status, list(of_cluster))]
    return tuple(sorted(found, key=lambda problem: problem.kind is not FindingKind.unmet))


def _without_effects_of_runs(status: Status, found: Collection[Finding]) -> Iterator[Finding]:
    """Yield the problems that no unfinished run explains. A host that is down has a fault of its own."""
    unfinished = [run.traces for run in status.runs if not run.running]
    down = {problem.subject for problem in found if problem.cause == "host-down"}
    for problem in found:
        is_explained = any(run_effects.explains(traces, problem) for traces in unfinished)
        if not is_explained or (problem.subject in down and problem.kind is FindingKind.unmet):
            yield problem


def _during_change(problem: Finding) -> Finding:
    """Return an action as a note: a running change cordons nodes and leaves differences that it ends by itself."""
    return replace(problem, kind=FindingKind.note) if problem.kind is FindingKind.action else problem


def _cut_off(status: Status) -> Iterator[Finding]:
    """Yield the faults of the jump hosts, and nothing about the parts behind them, whose state is unknown."""
    for fault in status.jump_faults:
        yield replace(fault, message=f"cannot reach the cluster: {fault.message}", fix=fault.fix or _AGAIN)
    yield from _unread_hosts(status, [each for each in status.unknown if not each.has_jump_fault])
    yield from _returned(status)
    yield from _power(status)


def _cluster(status: Status) -> list[Finding]:
    return [
        *_unread_hosts(status, status.unknown),
        *_unchecked_workers(status),
        *_returned(status),
        *_etcd(status),
        *_api(status),
        *_masters(status),
        *_balancers(status),
        *_nodes(status),
        *_all_cordoned(status),
        *_shared_addresses(status),
        *_lease(status),
        *_inventory(status),
        *_settings(status),
        *_dns(status),
        # The pods of a node that is not Ready are not ready either.
        *(() if _nodes_without_api(status) else _pods(status)),
        *_membership(status),
        *_clients(status),
        *status.findings,
        *filter(None, [status.installer_mismatch]),
        *_power(status),
        *(_unread_part(each) for each in status.unknown if not each.host and not each.refusal),
    ]


def group_by_cause(found: Collection[Finding]) -> list[list[Finding]]:
    """Group the problems of each host that is down, with the cause first. Every other problem is its own group."""
    down = {each.subject for each in found if each.cause in _OF_HOST_DOWN}
    groups: dict[str | int, list[Finding]] = {}
    for number, problem in enumerate(found):
        is_related = problem.subject in down and problem.cause in {*_OF_HOST_DOWN, *_EFFECTS_OF_HOST_DOWN}
        groups.setdefault(problem.subject if is_related else number, []).append(problem)
    return list(groups.values())


def _returned(status: Status) -> Iterator[Finding]:
    for host in status.returned:
        yield Finding.unmet("fenced-host-runs", host.message, fix=host.advice, subject=host.name)


def _etcd(status: Status) -> Iterator[Finding]:
    etcd = status.etcd
    # A host that refuses scaler says nothing about etcd, and is reported with its own fix.
    refusing = {each.host for each in status.unknown if each.refusal}
    unexplained = [m for m in etcd.voting_members if m.healthy is None and m.name not in refusing]
    healthy, unknown = (sum(m.healthy is value for m in etcd.voting_members) for value in (True, None))
    count, needed = len(etcd.voting_members), quorum(len(etcd.voting_members))
    if lost_quorum(etcd):
        yield Finding.unmet(
            "etcd-quorum-lost",
            f"etcd: {healthy} of {count} voting members are known to be healthy; quorum is {needed}",
            fix="start the members that are down before anything else: without quorum nothing can be written; "
            "if they are lost, restore the control plane: scaler restore --plan",
        )
    elif unexplained and not any(m.state is MemberState.HAS_LEADER for m in etcd.voting_members):
        yield Finding.unmet(
            "etcd-quorum-unknown",
            f"etcd: quorum is unknown: {unknown} of {count} voting members could not be queried",
            fix="fix the errors of these members and their hosts, then check again: scaler status",
        )
    elif etcd.members and not etcd.leader and unknown < count:
        yield Finding.unmet(
            "etcd-without-leader",
            "etcd: the members do not agree on a leader",
            fix="journalctl -u etcd on each member's host",
        )
    for member in etcd.members:
        yield from _member(member, etcd)


def _member(member: MemberSnapshot, etcd: EtcdSnapshot) -> Iterator[Finding]:
    if member.outsider:
        yield Finding.unmet(
            "etcd-other-cluster",
            f"etcd: {member.name} serves the data of another cluster: {member.why}",
            fix=f"run on {member.name} at once: systemctl disable --now kube-apiserver etcd; if the other members "
            "have quorum, remove it and add it again; otherwise: scaler restore --plan",
            subject=member.name,
        )
        return
    # While etcd is full, every member reports itself as unhealthy.
    if member.healthy is False and not (etcd.is_full and member.state is MemberState.HAS_LEADER):
        yield Finding.unmet(
            "etcd-member-unhealthy",
            f"etcd: {member.name} is not healthy: {member.why}",
            fix=f"systemctl status etcd and journalctl -u etcd on {member.name}",
            subject=member.name,
        )
    for alarm in member.alarms:
        raised = f"{member.name} has raised the alarm {alarm}"
        if alarm == NOSPACE:
            yield Finding.unmet(
                "etcd-full", f"etcd is full and takes no writes: {raised}", fix="scaler defrag", subject=member.name
            )
        else:
            advice = f"replace the member's data; then, as root on {member.name}:\n    {member.etcdctl} alarm disarm"
            yield Finding.unmet("etcd-alarm", f"etcd: {raised}", fix=advice, subject=member.name)
    if member.full > FULL and not etcd.is_full:
        yield Finding.unmet(
            "etcd-nearly-full",
            f"etcd: the database of {member.name} takes {member.full:.0%} of its quota",
            fix="scaler defrag",
            subject=member.name,
        )
    if member.lag > LAG:
        yield Finding.unmet(
            "etcd-member-behind",
            f"etcd: {member.name} is {member.lag} raft entries behind",
            fix=f"check the disk and the network of {member.name}",
            subject=member.name,
        )


def _api(status: Status) -> Iterator[Finding]:
    if status.unauthorized:
        yield Finding.unmet(
            "credentials-rejected",
            f"the API servers do not accept the credentials in {status.unauthorized} (Unauthorized)",
            fix="replace the file with an administrator's kubeconfig from a master; or, if its client certificate has "
            "expired: scaler certs renew",
        )
    if not status.api:
        message = f"the API does not answer through {status.endpoint}: {status.api_why}"
        if cut_off := _nodes_without_api(status):
            message += f"; without it, these nodes are not Ready: {shown(host_list(cut_off))}"
        yield Finding.unmet("endpoint-down", message, fix=status.api_remedy or _if_endpoint_down(status))


def _masters(status: Status) -> Iterator[Finding]:
    for master in status.masters:
        if master.ready is False:
            advice = f"systemctl status kube-apiserver and journalctl -u kube-apiserver on {master.name}"
            yield Finding.unmet(
                "api-server-down",
                f"master {master.name}: its API server is not ready: {master.why}",
                fix=master.remedy or advice,
                subject=master.name,
            )
        elif master.no_answer:
            advice = f"check the network to {master.name}, and the load there and on this machine; then: scaler status"
            yield Finding.unmet(
                "api-server-down",
                f"master {master.name}: no answer from its API server: {master.why}",
                fix=master.remedy or advice,
                subject=master.name,
            )
        elif master.ready is None and not status.unauthorized:
            yield Finding.unmet(
                "api-server-unknown",
                f"master {master.name}: cannot check its API server: {master.why}",
                fix=_AGAIN,
                subject=master.name,
            )
        if master.stopped_controllers:
            advice = f"run on {master.name}: systemctl enable --now {' '.join(master.stopped_controllers)}"
            if status.runs:
                advice = f"finish the unfinished run first; if the problem stays, {advice}"
            yield Finding.unmet(
                "controllers-stopped",
                f"master {master.name} is not running {' and '.join(master.stopped_controllers)}",
                fix=advice,
                subject=master.name,
            )
    by_version = {m.version: m.name for m in status.masters if m.version}
    if len(by_version) > 1:
        yield Finding.action(
            "masters-differ-in-version",
            f"masters run different versions: {', '.join(f'{n} {v}' for v, n in by_version.items())}",
            fix=status.behind.next if status.behind else "finish the upgrade",
        )


def _nodes_without_api(status: Status) -> list[str]:
    """Return the workers that are not Ready because the endpoint is down; none if any worker reaches the API."""
    masters = {master.name for master in status.masters}
    workers = [node for node in status.nodes or () if node.name not in masters]
    if status.api or any(node.ready for node in workers):
        return []
    with_own_fault = {*status.not_moved, *(each.down_host for each in status.unknown)}
    return [node.name for node in workers if node.name not in with_own_fault]


def _if_endpoint_down(status: Status) -> str:
    if status.endpoint_fenced and status.answered_by:
        return f"move the endpoint to {status.answered_by}: scaler set-endpoint --address {status.answered_at}"
    if not (single := status.single_point_of_failure):
        return "check that a load balancer runs and that an API server behind it is ready"
    is_balancer = any(each.name == single.host for each in status.balancers)
    if not status.answered_by:
        return f"check that {single.host} is running and that an API server is ready"
    advice = f"check the {'load balancer' if is_balancer else 'API server'} on {single.host}"
    if status.answered_by == single.host:
        return advice
    if status.vip:
        return f"{advice}; if {single.host} is lost, give the VIP to another host: scaler add-loadbalancer HOST"
    command = f"scaler set-endpoint --address {status.answered_at}"
    return f"{advice}; if {single.host} is lost, move the endpoint to {status.answered_by}: {command}"


def _balancers(status: Status) -> Iterator[Finding]:
    for balancer in status.balancers:
        yield from _balancer(status, balancer)
        if unit := balancer.failed_reload:
            yield Finding.unmet(
                "balancer-reload-failed",
                f"load balancer {balancer.name}: the last reload of {unit} failed, so it may not start again",
                fix=f"see journalctl -u {unit} on {balancer.name}; correct its file and reload it, "
                "or correct the inventory and run: scaler apply",
                subject=balancer.name,
            )
        if fault := balancer.keepalived_fault:
            # With one load balancer, the VIP has nowhere to move yet.
            kind = FindingKind.action if len(status.balancers) == 1 else FindingKind.unmet
            yield replace(fault, kind=kind, subject=balancer.name)
    known = [b for b in status.balancers if b.vip is not None]
    holders = [b.name for b in known if b.vip]
    if status.vip and len(holders) > 1:
        yield Finding.unmet(
            "vip-held-twice",
            f"VIP {status.vip} is on {' and '.join(holders)} at once",
            fix="allow VRRP between the load balancers; check for another group with the same virtual_router_id",
        )
    if status.vip and not holders and len(known) == len(status.balancers) > 0:
        yield Finding.unmet(
            "vip-not-held",
            f"no load balancer holds VIP {status.vip}",
            fix="systemctl status keepalived on each load balancer; "
            "or, if you moved its holder to standby to remove it: scaler apply --prune --plan",
        )


def _balancer(status: Status, balancer: BalancerSnapshot) -> Iterator[Finding]:
    if balancer.backends is None:
        return
    masters = {master.name for master in status.masters}
    if not any(backend.up for backend in balancer.backends):
        why = ", ".join(f"{b.name} ({b.reason})" if b.reason else b.name for b in balancer.backends)
        silent = balancer.backends and all(backend.no_answer for backend in balancer.backends)
        state = "gets no answer from any master" if silent else "has no master that is up"
        yield Finding.unmet(
            "no-backend-up",
            f"load balancer {balancer.name} {state}{': ' if why else ''}{why}",
            fix=_if_no_backend_up(status, balancer),
            subject=balancer.name,
        )
        return
    for backend in balancer.backends:
        # A former master is reported as a difference in membership, with its repair.
        if not backend.up and backend.name in masters:
            why = f": {backend.reason}" if backend.reason else ""
            state = "gives no answer" if backend.no_answer else "is down"
            advice = f"check that {backend.name} is ready, and that {balancer.name} reaches its API server's port"
            if backend.disabled:
                state = "is disabled"
                why = ", and gets no new connections"
                advice = _if_disabled(status, backend.name)
            yield Finding.unmet(
                "backend-disabled" if backend.disabled else "backend-down",
                f"load balancer {balancer.name}: {backend.name} {state}{why}",
                fix=advice,
                subject=backend.name,
            )


def _if_no_backend_up(status: Status, balancer: BalancerSnapshot) -> str:
    """Return the next step for a load balancer that sends connections to no master."""
    backends = {backend.name: backend for backend in balancer.backends or ()}
    disabled = [m.name for m in status.masters if m.name in backends and backends[m.name].disabled]
    unused = [m.name for m in status.masters if m.ready and (m.name not in backends or m.name in disabled)]
    if unused and not status.api and not status.disabling_run:
        # The commands that change backends need the endpoint.
        return f"{unused[0]} is ready: make it an enabled backend of {balancer.name} by hand; then: scaler status"
    if disabled:
        return _if_disabled(status, disabled[0])
    return f"check that the API servers are ready, and that {balancer.name} reaches their port"


def _if_disabled(status: Status, master: str) -> str:
    """Return the next step for a master that is disabled in a load balancer."""
    if run := status.disabling_run:
        then = "wait until it ends" if run.running else run.next
        return f"run {run.run} disables each master while it changes it, and has not finished; {then}"
    return _if_changeable(status, f"if it needs no more maintenance, enable it: scaler add-master {master}")


def _nodes(status: Status) -> Iterator[Finding]:
    masters, without_api = {master.name for master in status.masters}, set(_nodes_without_api(status))
    for node in status.nodes or ():
        if node.deleting:
            held = describe_finalizers(Node(metadata=Meta(name=node.name, finalizers=node.finalizers)))
            yield Finding.unmet(
                "node-deleting", f"node {node.name} is being deleted", fix=held or _AGAIN, subject=node.name
            )
            continue
        yield from _addresses(status, node)
        yield from _stray_pods(status, node, master=node.name in masters)
        if not node.ready and node.name not in without_api:
            advice = "run there: journalctl -u kubelet -n 50"
            if node.name in status.not_moved:
                advice = f"move it to the new endpoint: scaler set-endpoint --address {status.endpoint}; or {advice}"
            yield Finding.unmet(
                "node-not-ready",
                f"node {node.name} is not Ready: {node.why}",
                fix=f"check that {node.name} is powered on; then {advice}{_if_lost(status, node.name)}",
                subject=node.name,
            )
        # Some installers cordon masters instead of tainting them, and do not set the role control-plane.
        if node.cordoned and ("control-plane" in node.roles or node.name not in masters):
            yield Finding.action(
                "node-cordoned",
                f"node {node.name} is cordoned" + (", and out of service" if node.out_of_service else ""),
                fix=_if_cordoned(status, node),
                subject=node.name,
            )
        yield from _out_of_service(status, node)
        yield from released_pods(node.name, node.released_pods, status.runs)
        yield from _requests(node)
        yield from _node_version(status, node)


def _if_lost(status: Status, name: str) -> str:
    """Return the end of the advice for a Node that is not Ready; empty if remove-node would refuse it."""
    if not status.api or name in status.foreign_nodes or any(master.name == name for master in status.masters):
        return ""
    return f"; if it is permanently lost: scaler remove-node {name} --dead"


def _if_master_lost(status: Status, name: str) -> str:
    """Return the end of the advice for a master that is down; empty unless the others can remove it now."""
    down = [master.name for master in status.masters if not master.ready]
    others_are_healthy = all(member.healthy for member in status.etcd.members if member.name != name)
    if down != [name] or not status.api or not others_are_healthy or status.runs:
        return ""
    return f"; if it is permanently lost: {_removal(status, name)} --dead"


def _all_cordoned(status: Status) -> Iterator[Finding]:
    """Report that operators have cordoned all workers; the cordons of a run are reported with that run."""
    masters = {master.name for master in status.masters}
    ready = [node for node in status.nodes or () if node.ready]
    workers = [node for node in ready if node.name not in masters]
    names = [node.name for node in workers if node.cordoned and not (node.joining or node.leaving)]
    if cordons.is_outage(len(names), ready=len(workers), ready_in_cluster=len(ready)) and not cordons.is_changing(
        status
    ):
        yield Finding.unmet(
            "all-workers-cordoned",
            f"workers: {cordons.describe(names, len(workers))}",
            fix=cordons.uncordon_advice(names),
        )


def _out_of_service(status: Status, node: NodeSnapshot) -> Iterator[Finding]:
    """Report a node that looks healthy, and gets no traffic."""
    if not node.out_of_service or not node.ready or node.cordoned:
        return
    advice = "test it and put it back: scaler repair"
    for run in status.runs:
        if node.name in run.hosts:
            advice = f"wait until run {run.run} ends" if run.running else run.next
    message = f"node {node.name} is out of service: load balancers leave it out"
    yield Finding.action("node-out-of-service", message, fix=advice, subject=node.name)


def _node_version(status: Status, node: NodeSnapshot) -> Iterator[Finding]:
    reason = ""
    advice = "install a kubelet of the API server's version, or up to 2 minor versions older (3 from 1.28 on)"
    if status.behind and node.name in status.behind.nodes:
        reason, advice = status.behind.nodes[node.name], status.behind.next
    if node.version and status.version and not versions.kubelet_may_join(node.version, status.version):
        message = f"node {node.name}: kubelet {node.version} is not supported with API server {status.version}"
        yield Finding.unmet("kubelet-unsupported", message, fix=advice, subject=node.name)
    elif reason:
        message = f"node {node.name} is behind: {reason}"
        yield Finding.action("node-behind", message, fix=advice, subject=node.name)


def _removal(status: Status, name: str) -> str:
    """Return the command that removes the worker or master ``name``."""
    if all(master.name != name for master in status.masters):
        return f"scaler remove-node {name}"
    voters = {member.name for member in status.etcd.voting_members}
    return f"scaler remove-master {name}" + (even_option(len(voters) - 1) if name in voters else "")


def _addresses(status: Status, node: NodeSnapshot) -> Iterator[Finding]:
    if node.address and node.inventory_address not in {"", node.address}:
        yield Finding.unmet(
            "node-address-differs",
            f"node {node.name} has the address {node.address}, the inventory has {node.inventory_address}",
            fix=f"if the host has {node.address}, correct node_ip or ansible_host in the inventory; otherwise add it "
            f"again after: {_removal(status, node.name)}",
            subject=node.name,
        )


def _stray_pods(status: Status, node: NodeSnapshot, *, master: bool) -> Iterator[Finding]:
    if node.stray_pods:
        (pod, address), *others = node.stray_pods.items()
        more = f" and {len(others)} more" if others else ""
        command = f"scaler add-master {node.name}" if master else _add_node(node)
        advice = f"repair it: {command}"
        yield Finding.unmet(
            "pods-outside-cidr",
            f"node {node.name} has pods outside its pod CIDR {node.pod_cidr}, which other nodes cannot reach: "
            f"{pod} ({address}){more}",
            fix=_if_changeable(status, advice) if master else advice,
            subject=node.name,
        )


def _shared_addresses(status: Status) -> Iterator[Finding]:
    strays: set[str] = set()
    for node in status.nodes or ():
        strays.update(node.stray_pods)
    for shared in status.shared_addresses:
        # The repair of its node gives a stray pod another address; its deletion would not help.
        if len(set(shared.pods) - strays) <= 1:
            continue
        # If only one pod is deleted, the network may release the address that the other still has.
        advice = f"delete all of them: {_delete_pods(shared.pods)}"
        if shared.bare_pods:
            advice = f"save the manifest of {', '.join(shared.bare_pods)}, which no controller recreates; then {advice}"
        yield Finding.unmet(
            "pods-share-address",
            f"pods {', '.join(shared.pods)} share the address {' and '.join(shared.addresses)}, "
            "so traffic reaches the wrong pod",
            fix=advice,
        )


def _delete_pods(keys: Iterable[str]) -> str:
    """Return the commands that delete the pods with ``keys`` of the form NAMESPACE/NAME."""
    commands: dict[str, str] = {}
    for key in keys:
        namespace, _, name = key.partition("/")
        commands.setdefault(namespace, f"scaler kubectl -- -n {namespace} delete pod --ignore-not-found")
        commands[namespace] += f" {name}"
    return "; ".join(commands.values())


def _requests(node: NodeSnapshot) -> Iterator[Finding]:
    if node.serving_request:
        yield Finding.action(
            "serving-request-pending",
            f"node {node.name}: its kubelet's request for a serving certificate waits for approval; "
            "without a valid one kubectl exec and logs fail there",
            fix=f"scaler kubectl -- certificate approve {node.serving_request}",
            subject=node.name,
        )
    if node.refused_request:
        yield Finding.action(
            "serving-request-refused",
            f"node {node.name}: its request {node.refused_request} for a serving certificate is not the "
            f"expected one: {node.refused_why}",
            fix="correct the kubelet's --node-ip and --hostname-override, or the inventory; delete a request that is "
            f"wrong or outdated: scaler kubectl -- delete csr {node.refused_request}",
            subject=node.name,
        )


def _inventory(status: Status) -> Iterator[Finding]:
    masters, foreign = {master.name for master in status.masters}, set(status.foreign_nodes)
    members = {member.name for member in status.etcd.members}
    for name in status.missing_nodes:
        add = f"scaler add-master {name}" if name in masters else f"scaler add-node {name}"
        ways_to_add = "add all missing hosts: scaler apply --plan"
        # add-master refuses a listed master that a stacked etcd does not have.
        if name not in masters or name in members or members.isdisjoint(masters):
            ways_to_add = f"{add}, or {ways_to_add}"
        advice = f"{ways_to_add}; or remove it: {_removal(status, name)}"
        yield Finding.unmet(
            "node-missing",
            f"{name} is in the inventory, and there is no such Node",
            fix=_if_changeable(status, advice) if name in masters else advice,
            subject=name,
        )
    for node in status.nodes or ():
        if node.name in foreign and not node.deleting:
            yield Finding.action(
                "node-not-in-inventory",
                f"node {node.name} is not in the inventory",
                fix=_if_foreign(node),
                subject=node.name,
            )


def _if_foreign(node: NodeSnapshot) -> str:
    pruning = ""
    if node.inventory_address:
        pruning = "; or, if you moved it to standby to remove it: scaler apply --prune --plan"
    if not set(node.roles).isdisjoint(MASTER_ROLES):
        return f"the Node has the control-plane role: put it under 'masters' in the inventory{pruning}"
    if not node.inventory_address and not node.address:
        return (
            f"no kubelet has ever reported for this Node; if it has no host: scaler kubectl -- delete node {node.name}"
        )
    return f"smoke-test the node and add it to the inventory: {_add_node(node)}{pruning}"


def _add_node(node: NodeSnapshot) -> str:
    if node.inventory_address:
        return f"scaler add-node {node.name}"
    return f"scaler add-node {node.address or 'ADDRESS'} --name {node.name}"


def _if_cordoned(status: Status, node: NodeSnapshot) -> str:
    """Return the next step for a cordoned node. A node of an unfinished run must stay cordoned."""
    for run in reversed(status.runs):
        if node.name in run.hosts:
            then = "wait until it ends" if run.running else run.next
            return f"leave it cordoned, run {run.run} has not finished with it; {then}"
    if node.joining:
        again = _join_command(status, node)
        return f"leave it cordoned, it has not passed the smoke tests of run {node.joining}; finish the join: {again}"
    when = f"run {node.leaving} cordoned it to remove it; if that run has ended and the node is to stay"
    commands = f"scaler kubectl -- uncordon {node.name}" + ("; scaler repair" if node.out_of_service else "")
    return f"{when if node.leaving else 'if it needs no more maintenance'}: {commands}"


def _join_command(status: Status, node: NodeSnapshot) -> str:
    """Return the command that finishes the join of ``node``; new masters can only finish together."""
    masters = [master.name for master in status.masters]
    if masters == [node.name]:
        return "scaler init"
    if node.name in masters:
        return f"scaler add-master {node.name}"
    new_masters = [each.name for each in status.nodes or () if each.joining and set(each.roles) & set(MASTER_ROLES)]
    return f"scaler add-master {' '.join(new_masters)}" if node.name in new_masters else _add_node(node)


def _settings(status: Status) -> Iterator[Finding]:
    if status.settings:
        if message := status.settings.outdated_message:
            yield Finding.action("settings-outdated", message, fix=APPLY_ADVICE)
        if message := status.settings.labels_message:
            yield Finding.action("labels-differ", message, fix=APPLY_ADVICE)


def _dns(status: Status) -> Iterator[Finding]:
    if status.behind and status.behind.dns:
        yield Finding.action("dns-behind", f"CoreDNS is behind: {status.behind.dns}", fix=status.behind.next)
    if dns := status.dns_on_one_node:
        yield Finding.action("dns-on-one-node", dns.message, fix=dns.next)
    if status.dns is not None and not status.dns.service:
        # init refuses a larger control plane.
        by_init = "; if init created this cluster, set coredns_image in the inventory, then run: scaler init"
        yield Finding.action(
            "dns-service-missing",
            "DNS: no Service in kube-system has the address cluster_dns",
            fix="deploy CoreDNS with a Service at that address"
            + (by_init if len(status.masters) == 1 and len(status.etcd.members) <= 1 else ""),
        )


def _pods(status: Status) -> Iterator[Finding]:
    if status.dns is not None and status.dns.service and not status.dns.endpoints:
        yield Finding.unmet(
            "dns-down",
            f"DNS: no endpoints behind Service {status.dns.service}",
            fix="see why its pods are not ready: scaler kubectl -- -n kube-system get pods -o wide",
        )
    not_ready = [node.name for node in status.nodes or () if not node.ready and not node.deleting]
    without_pods = not_ready + [node.name for node in status.nodes or () if node.ready and node.out_of_service]
    for each in status.workloads:
        if each.ready < each.wanted:
            # Each of these nodes explains one pod of a DaemonSet. The nodes of a Deployment's pods are not read.
            is_explained = each.kind == "DaemonSet" and each.wanted - each.ready <= len(without_pods)
            down_node = without_pods[0] if is_explained else ""
            yield Finding.unmet(
                "pods-not-ready",
                f"{each.kind} {each.name}: {each.ready} of {each.wanted} pods are ready",
                fix=f"scaler kubectl -- -n kube-system describe {each.kind.lower()} {each.name}",
                subject=down_node,
            )


def _membership(status: Status) -> Iterator[Finding]:
    otherwise = (
        "finish an unfinished run (scaler runs list), or correct the inventory or the cluster; "
        "if you have edited the inventory to add or remove hosts: scaler apply --prune --plan"
    )
    for difference in status.differences:
        if difference not in status.differences_of_runs:
            yield Finding.unmet(
                "membership-inconsistent",
                f"control-plane membership is inconsistent: {difference}",
                fix=_if_changeable(status, status.repairs.get(difference, otherwise)),
            )


def _if_changeable(status: Status, advice: str) -> str:
    """Return ``advice`` to change the control plane; or what must come first, since the command would be refused."""
    for run in status.runs:
        if run.traces.members:
            return f"finish run {run.run} first, then check again: scaler status"
    down = {member.name for member in status.etcd.voting_members if member.healthy is False}
    down |= {each.down_host for each in status.unknown if each.down_host in status.hosts}
    down &= {master.name for master in status.masters} | {member.name for member in status.etcd.members}
    if down:
        return f"repair or remove {', '.join(sorted(down))} first, then check again: scaler status"
    return advice


def _clients(status: Status) -> Iterator[Finding]:
    yield from filter(None, [status.cni_etcd_mismatch])
    same = dict[tuple[str, str, str], list[str]]()
    for each in status.api_clients:
        same.setdefault((each.component, each.file, each.master), []).append(each.host)
    for (component, file, master), hosts in same.items():
        advice = f"move it to the endpoint: scaler set-endpoint --address {status.endpoint}"
        if status.balancer_on_each_node:
            advice = f"set 'server' in that file as on the other nodes, and restart {component}"
        yield Finding.action(
            "bypasses-endpoint",
            f"{component} of {', '.join(hosts)} uses the API server of {master} directly: {file}",
            fix=f"{advice}; otherwise it loses the API when {master} is down",
            subject=master,
        )


def _certificates(status: Status) -> Iterator[Finding]:
    """Yield one problem for each host, about the certificate that expires first."""
    by_host: dict[str, list[CertificateSnapshot]] = {}
    for each in status.certificates:
        if each.left(status.at) < WARN:
            by_host.setdefault(each.host, []).append(each)
    for host, (first, *others) in by_host.items():
        left = first.left(status.at)
        end = f"expired on {first.ends:%Y-%m-%d}" if left < timedelta(0) else f"expires in {left.days} days"
        as_read = f", as read on {first.read_at:%Y-%m-%d %H:%M} UTC" if first.read_at else ""
        more = f"; {len(others)} more on this host expire within {WARN.days} days" if others else ""
        yield Finding(
            FindingKind.action if left >= URGENT else FindingKind.unmet,
            "certificate-expires",
            f"certificate of {host}: {first.what} {end}{as_read}{more}",
            fix=_renewal(first),
            subject=host,
        )


def _renewal(certificate: CertificateSnapshot) -> str:
    if certificate.kind == "foreign":
        return "it is from no CA of the cluster: get a new one from its issuer, and replace the file"
    return "scaler certs renew --ca" if certificate.kind == "ca" else "scaler certs renew"


def _runs(status: Status) -> Iterator[Finding]:
    for run in status.runs:
        if run.running:
            continue
        message = f"run {run.run} ({run.change} {' '.join(run.hosts)}) is unfinished"
        if run.traces.is_halted and not status.api:
            message += ", and the API is down"
        # Only the machine of a killed run knows that it has ended, and takes its Lease over.
        is_locked_elsewhere = status.lease is not None and run.traces.lease_holders.get(status.lease.run, False)
        unlock = f"{_UNLOCK}; " if is_locked_elsewhere else ""
        yield Finding.unmet("run-unfinished", message, fix=f"scaler runs show {run.run}; {unlock}then {run.next}")


def _lease(status: Status) -> Iterator[Finding]:
    lease = status.lease
    if lease is None or not lease.holder or not lease.expired(status.at):
        return
    if not any(lease.run in run.traces.lease_holders for run in status.runs if not run.running):
        message = f"Lease kube-system/scaler of {lease.holder} is expired and was not released"
        yield Finding.unmet("lease-expired", message, fix=_UNLOCK)


def _power(status: Status) -> Iterator[Finding]:
    for name, each in status.power.items():
        if each.why:
            yield Finding.action("power-unknown", f"{name}: {each.why}", fix=each.next, subject=name)


def _unchecked_workers(status: Status) -> Iterator[Finding]:
    """Report the workers whose certificates nobody has read; those of a new Node were issued at its join."""
    old = {node.name for node in status.nodes or () if node.created and status.at - node.created > WARN}
    if names := [name for name in status.unchecked_workers if name in old]:
        message = f"the certificates of {shown(host_list(names))} are not checked"
        yield Finding.unmet("certificates-unchecked", message, fix="scaler certs list")


def _unread_hosts(status: Status, unknown: Iterable[Unknown]) -> Iterator[Finding]:
    """Yield a problem for each host that was not read; hosts that refuse scaler for one cause share one."""
    by_refusal: dict[str, list[Unknown]] = {}
    for each in unknown:
        if each.host and each.refusal:
            by_refusal.setdefault(each.refusal, []).append(each)
        elif each.host:
            yield _unread_host(status, each)
    for first, *others in by_refusal.values():
        message = _host_error(first)
        if others:
            message += f"; likewise: {shown(host_list(each.host for each in others))}"
        fixes = list(dict.fromkeys(each.next or _AGAIN for each in (first, *others)))
        yield Finding.unmet("access-refused", message, fix="; ".join(fixes[:FEW]), subject="" if others else first.host)


def _unread_host(status: Status, unknown: Unknown) -> Finding:
    advice = unknown.next or _AGAIN
    if not unknown.down_host:
        return Finding.unmet("host-unknown", _host_error(unknown), fix=advice, subject=unknown.host)
    if UNREACHABLE_HINT not in advice:
        advice = f"check that {unknown.host} is powered on; {advice}"
    if any(node.name == unknown.host and not node.ready for node in status.nodes or ()):
        advice += _if_lost(status, unknown.host)
    advice += _if_master_lost(status, unknown.host)
    return Finding.unmet("host-down", _host_error(unknown), fix=advice, subject=unknown.host)


def _host_error(unknown: Unknown) -> str:
    # Most errors of SSH start with the host's name.
    if unknown.why.startswith((f"{unknown.host}:", f"{unknown.host} ")):
        return f"host {unknown.why}"
    return f"host {unknown.host}: {unknown.why}"


def _unread_part(unknown: Unknown) -> Finding:
    message = f"cannot check {unknown.what}: {unknown.why}"
    return Finding.unmet(
        "part-unknown", message, fix=unknown.next or _AGAIN, subject=unknown.down_host or unknown.part_of
    )
