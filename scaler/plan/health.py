"""Find the problems in a cluster's status, each with its next step."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.errors import UNREACHABLE_HINT
from scaler.model import versions
from scaler.model.base import Value
from scaler.model.etcd import NOSPACE
from scaler.model.pods import RELEASED_PODS
from scaler.model.state import MASTER_ROLES, Meta, Node
from scaler.model.status import APPLY_ADVICE, MemberState
from scaler.plan.drain import cordons
from scaler.plan.drain.fates import describe_finalizers
from scaler.plan.quorum import quorum, tolerance

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator

    from scaler.model.status import (
        BalancerSnapshot,
        CertificateSnapshot,
        EtcdSnapshot,
        MemberSnapshot,
        NodeSnapshot,
        RunSnapshot,
        Status,
        Unknown,
    )

WARN, URGENT = timedelta(days=30), timedelta(days=7)
# Log entries that a member may be behind: one or two writes of every active client.
LAG = 1000
FULL = 0.8
_AGAIN = "fix the cause, then check again: scaler status"


class Problem(Value):
    """A problem and its next step. A cluster that has only warnings is healthy."""

    message: str
    next: str
    warning: bool = False
    # The text output shows a problem once if many nodes have the same kind and reason.
    node: str = Field(default="", exclude=True)
    kind: str = Field(default="", exclude=True)
    reason: str = Field(default="", exclude=True)
    # The unreachable host or NotReady node that explains the problem.
    down_host: str = Field(default="", exclude=True)


def problems(status: Status) -> tuple[Problem, ...]:
    """Return every problem, with warnings last. Unfinished runs, certificates and hosts come first, as causes."""
    is_cut_off = status.jump_faults and not status.answered
    of_cluster = _cut_off(status) if is_cut_off else _cluster(status)
    found = [*_runs(status), *_certificates(status), *of_cluster]
    return tuple(sorted(found, key=lambda problem: problem.warning))


def _cut_off(status: Status) -> Iterator[Problem]:
    """Yield the faults of the jump hosts, and nothing about the parts behind them, whose state is unknown."""
    for fault in status.jump_faults:
        yield Problem(message=f"cannot reach the cluster: {fault.message}", next=fault.next or _AGAIN)
    yield from (
        _unread_host(status, unknown) for unknown in status.unknown if unknown.host and not unknown.has_jump_fault
    )
    yield from _returned(status)
    yield from _power(status)


def _cluster(status: Status) -> list[Problem]:
    down = {each.down_host for each in status.unknown}
    return [
        *(_unread_host(status, each) for each in status.unknown if each.host),
        *_returned(status),
        *_etcd(status),
        *_masters(status, down),
        *_balancers(status, down),
        *_nodes(status),
        *_all_cordoned(status),
        *_shared_addresses(status),
        *_lease(status),
        *_inventory(status),
        *_settings(status),
        *_services(status),
        *_membership(status),
        *_clients(status),
        *_installer(status),
        *_power(status),
        *(_unread_part(each) for each in status.unknown if not each.host),
    ]


def group_by_cause(found: Iterable[Problem]) -> list[list[Problem]]:
    """Group the problems of each host that is down, with the cause first. Every other problem is its own group."""
    groups: dict[str | int, list[Problem]] = {}
    for number, problem in enumerate(found):
        groups.setdefault(problem.down_host or number, []).append(problem)
    return list(groups.values())


def lost_quorum(etcd: EtcdSnapshot) -> bool:
    """Return whether etcd has lost quorum. A member that could not be queried does not count as failed."""
    states = [member.state for member in etcd.voting_members]
    if not states or MemberState.HAS_LEADER in states:
        return False
    return MemberState.NO_LEADER in states or states.count(MemberState.STOPPED) > tolerance(len(states))


def _returned(status: Status) -> Iterator[Problem]:
    for host in status.returned:
        yield Problem(message=host.message, next=host.advice)


def _etcd(status: Status) -> Iterator[Problem]:
    etcd = status.etcd
    healthy, unknown = (sum(m.healthy is value for m in etcd.voting_members) for value in (True, None))
    count, needed = len(etcd.voting_members), quorum(len(etcd.voting_members))
    if lost_quorum(etcd):
        yield Problem(
            message=f"etcd: {healthy} of {count} voting members are known to be healthy; quorum is {needed}",
            next="start the members that are down before anything else: without quorum nothing can be written; "
            "if they are lost, restore the control plane: scaler restore --plan",
        )
    elif unknown and not any(m.state is MemberState.HAS_LEADER for m in etcd.voting_members):
        yield Problem(
            message=f"etcd: quorum is unknown: {unknown} of {count} voting members could not be queried",
            next="fix the errors of these members and their hosts, then check again: scaler status",
        )
    elif etcd.members and not etcd.leader and unknown < count:
        yield Problem(
            message="etcd: the members do not agree on a leader", next="journalctl -u etcd on each member's host"
        )
    for member in etcd.members:
        yield from _member(member, etcd)


def _member(member: MemberSnapshot, etcd: EtcdSnapshot) -> Iterator[Problem]:
    if member.outsider:
        yield Problem(
            message=f"etcd: {member.name} serves the data of another cluster: {member.why}",
            next=f"run on {member.name} at once: systemctl disable --now kube-apiserver etcd; if the other members "
            "have quorum, remove it and add it again; otherwise: scaler restore --plan",
        )
        return
    # While etcd is full, every member reports itself as unhealthy.
    if member.healthy is False and not (etcd.is_full and member.state is MemberState.HAS_LEADER):
        yield Problem(
            message=f"etcd: {member.name} is not healthy: {member.why}",
            next=f"systemctl status etcd and journalctl -u etcd on {member.name}",
        )
    for alarm in member.alarms:
        raised = f"{member.name} has raised the alarm {alarm}"
        if alarm == NOSPACE:
            yield Problem(message=f"etcd is full and takes no writes: {raised}", next="scaler defrag")
        else:
            advice = f"replace the member's data; then, as root on {member.name}:\n    {member.etcdctl} alarm disarm"
            yield Problem(message=f"etcd: {raised}", next=advice)
    if member.full > FULL and not etcd.is_full:
        yield Problem(
            message=f"etcd: the database of {member.name} takes {member.full:.0%} of its quota", next="scaler defrag"
        )
    if member.lag > LAG:
        yield Problem(
            message=f"etcd: {member.name} is {member.lag} raft entries behind",
            next=f"check the disk and the network of {member.name}",
        )


def _masters(status: Status, down: Collection[str]) -> Iterator[Problem]:
    if status.unauthorized:
        yield Problem(
            message=f"the API servers do not accept the credentials in {status.unauthorized} (Unauthorized)",
            next="replace the file with an administrator's kubeconfig from a master; or, if its client certificate has "
            "expired: scaler certs renew",
        )
    if not status.api:
        advice = status.api_remedy or _if_endpoint_down(status)
        yield Problem(message=f"the API does not answer through {status.endpoint}: {status.api_why}", next=advice)
    for master in status.masters:
        down_host = master.name if master.name in down else ""
        if master.ready is False:
            advice = f"systemctl status kube-apiserver and journalctl -u kube-apiserver on {master.name}"
            yield Problem(
                message=f"master {master.name}: its API server is not ready: {master.why}",
                next=master.remedy or advice,
                down_host=down_host,
            )
        elif master.no_answer:
            advice = f"check the network to {master.name}, and the load there and on this machine; then: scaler status"
            yield Problem(
                message=f"master {master.name}: no answer from its API server: {master.why}",
                next=master.remedy or advice,
                down_host=down_host,
            )
        elif master.ready is None and not status.unauthorized:
            yield Problem(
                message=f"master {master.name}: cannot check its API server: {master.why}",
                next=_AGAIN,
            )
        if master.stopped_controllers:
            advice = f"run on {master.name}: systemctl enable --now {' '.join(master.stopped_controllers)}"
            if status.runs:
                advice = f"finish the unfinished run first; if the problem stays, {advice}"
            yield Problem(
                message=f"master {master.name} is not running {' and '.join(master.stopped_controllers)}", next=advice
            )
    by_version = {m.version: m.name for m in status.masters if m.version}
    if len(by_version) > 1:
        yield Problem(
            message=f"masters run different versions: {', '.join(f'{n} {v}' for v, n in by_version.items())}",
            next=status.behind.next if status.behind else "finish the upgrade",
            warning=True,
        )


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


def _balancers(status: Status, down: Collection[str]) -> Iterator[Problem]:
    for balancer in status.balancers:
        yield from _balancer(status, balancer, down)
        if unit := balancer.failed_reload:
            yield Problem(
                message=f"load balancer {balancer.name}: the last reload of {unit} failed, so it may not start again",
                next=f"see journalctl -u {unit} on {balancer.name}; correct its file and reload it, "
                "or correct the inventory and run: scaler apply",
            )
        if fault := balancer.keepalived_fault:
            # With one load balancer, the VIP has nowhere to move yet.
            yield Problem(message=fault.message, next=fault.advice, warning=len(status.balancers) == 1)
    known = [b for b in status.balancers if b.vip is not None]
    holders = [b.name for b in known if b.vip]
    if status.vip and len(holders) > 1:
        yield Problem(
            message=f"VIP {status.vip} is on {' and '.join(holders)} at once",
            next="allow VRRP between the load balancers; check for another group with the same virtual_router_id",
        )
    if status.vip and not holders and len(known) == len(status.balancers) > 0:
        yield Problem(
            message=f"no load balancer holds VIP {status.vip}",
            next="systemctl status keepalived on each load balancer; "
            "or, if you moved its holder to standby to remove it: scaler apply --prune --plan",
        )


def _balancer(status: Status, balancer: BalancerSnapshot, down: Collection[str]) -> Iterator[Problem]:
    if balancer.backends is None:
        return
    masters = {master.name for master in status.masters}
    disabled = [backend.name for backend in balancer.backends if backend.disabled and backend.name in masters]
    if not any(backend.up for backend in balancer.backends):
        why = ", ".join(f"{b.name} ({b.reason})" if b.reason else b.name for b in balancer.backends)
        silent = balancer.backends and all(backend.no_answer for backend in balancer.backends)
        state = "gets no answer from any master" if silent else "has no master that is up"
        advice = f"check that the API servers are ready, and that {balancer.name} reaches their port 6443"
        yield Problem(
            message=f"load balancer {balancer.name} {state}{': ' if why else ''}{why}",
            next=_if_disabled(status, disabled[0]) if disabled else advice,
        )
        return
    for backend in balancer.backends:
        # A former master is reported as a difference in membership, with its repair.
        if not backend.up and backend.name in masters:
            why = f": {backend.reason}" if backend.reason else ""
            state = "gives no answer" if backend.no_answer else "is down"
            advice = f"check that {backend.name} is ready, and that {balancer.name} reaches its port 6443"
            if backend.disabled:
                state = "is disabled"
                why = ", and gets no new connections"
                advice = _if_disabled(status, backend.name)
            yield Problem(
                message=f"load balancer {balancer.name}: {backend.name} {state}{why}",
                next=advice,
                down_host=backend.name if backend.name in down else "",
            )


def _if_disabled(status: Status, master: str) -> str:
    """Return the next step for a master that is disabled in a load balancer."""
    if run := status.disabling_run:
        then = "wait until it ends" if run.running else run.next
        return f"run {run.run} disables each master while it changes it, and has not finished; {then}"
    return f"if it needs no more maintenance, enable it: scaler add-master {master}"


def _nodes(status: Status) -> Iterator[Problem]:
    masters = {master.name for master in status.masters}
    for node in status.nodes or ():
        if node.deleting:
            held = describe_finalizers(Node(metadata=Meta(name=node.name, finalizers=node.finalizers)))
            yield Problem(
                node=node.name, kind="deleting", message=f"node {node.name} is being deleted", next=held or _AGAIN
            )
            continue
        yield from _addresses(node, master=node.name in masters)
        yield from _stray_pods(node, master=node.name in masters)
        if not node.ready:
            advice = "run there: journalctl -u kubelet -n 50"
            if node.name in status.not_moved:
                advice = f"move it to the new endpoint: scaler set-endpoint --address {status.endpoint}; or {advice}"
            yield Problem(
                node=node.name,
                kind="not ready",
                reason=node.why,
                message=f"node {node.name} is not Ready: {node.why}",
                next=f"check that {node.name} is powered on; then {advice}{_if_lost(status, node.name)}",
                down_host=node.name,
            )
        # Some installers cordon masters instead of tainting them, and do not set the role control-plane.
        if node.cordoned and ("control-plane" in node.roles or node.name not in masters):
            yield Problem(
                node=node.name,
                kind="cordoned",
                reason=node.joining or node.leaving,
                message=f"node {node.name} is cordoned" + (", and out of service" if node.out_of_service else ""),
                next=_if_cordoned(status, node),
                warning=True,
            )
        yield from _out_of_service(status, node)
        yield from released_pods(node.name, node.released_pods, status.runs)
        yield from _requests(node)
        yield from _node_version(status, node)


def _if_lost(status: Status, name: str) -> str:
    """Return the end of the advice for a Node that is not Ready; empty for a master, or if the inventory lacks it."""
    if name in status.foreign_nodes or any(master.name == name for master in status.masters):
        return ""
    return f"; if it is permanently lost: scaler remove-node {name} --dead"


def _all_cordoned(status: Status) -> Iterator[Problem]:
    """Report that operators have cordoned all workers; the cordons of a run are reported with that run."""
    masters = {master.name for master in status.masters}
    ready = [node for node in status.nodes or () if node.ready]
    workers = [node for node in ready if node.name not in masters]
    names = [node.name for node in workers if node.cordoned and not (node.joining or node.leaving)]
    if cordons.is_outage(len(names), ready=len(workers), ready_in_cluster=len(ready)) and not cordons.is_changing(
        status
    ):
        yield Problem(message=f"workers: {cordons.describe(names, len(workers))}", next=cordons.uncordon_advice(names))


def _out_of_service(status: Status, node: NodeSnapshot) -> Iterator[Problem]:
    """Report a node that looks healthy, and gets no traffic."""
    if not node.out_of_service or not node.ready or node.cordoned:
        return
    advice = "test it and put it back: scaler repair"
    for run in status.runs:
        if node.name in run.hosts:
            advice = f"wait until run {run.run} ends" if run.running else run.next
    message = f"node {node.name} is out of service: load balancers leave it out"
    yield Problem(node=node.name, kind="out of service", message=message, next=advice, warning=True)


def released_pods(node: str, names: Iterable[str], runs: Iterable[RunSnapshot]) -> Iterator[Problem]:
    """Report the pods that a drain of ``node`` has released from their Deployments, so that no rollout updates them."""
    run = next((run for run in runs if node in run.hosts), None)
    for key in names:
        namespace, _, name = key.partition("/")
        advice = f"once its replacement is Ready: scaler kubectl -- delete pod {name} --namespace {namespace}"
        advice += f"; scaler kubectl -- annotate node {node} {RELEASED_PODS}-"
        if run:
            advice = f"wait until run {run.run} ends" if run.running else run.next
        message = f"pod {key} on {node} is released from its Deployment, so that its replacement starts first"
        yield Problem(message=message, next=advice, warning=True)


def _node_version(status: Status, node: NodeSnapshot) -> Iterator[Problem]:
    reason = ""
    advice = "install a kubelet of the API server's version, or up to 2 minor versions older (3 from 1.28 on)"
    if status.behind and node.name in status.behind.nodes:
        reason, advice = status.behind.nodes[node.name], status.behind.next
    if node.version and status.version and not versions.kubelet_may_join(node.version, status.version):
        message = f"node {node.name}: kubelet {node.version} is not supported with API server {status.version}"
        yield Problem(node=node.name, kind="version", reason=node.version, message=message, next=advice)
    elif reason:
        message = f"node {node.name} is behind: {reason}"
        yield Problem(node=node.name, kind="behind", reason=reason, message=message, next=advice, warning=True)


def _addresses(node: NodeSnapshot, *, master: bool) -> Iterator[Problem]:
    if node.address and node.inventory_address not in {"", node.address}:
        again = f"scaler remove-master {node.name}" if master else f"scaler remove-node {node.name}"
        yield Problem(
            node=node.name,
            kind="address",
            reason="master" * master,
            message=f"node {node.name} has the address {node.address}, the inventory has {node.inventory_address}",
            next=f"if the host has {node.address}, correct node_ip or ansible_host in the inventory; otherwise add it "
            f"again after: {again}",
        )


def _stray_pods(node: NodeSnapshot, *, master: bool) -> Iterator[Problem]:
    if node.stray_pods:
        (pod, address), *others = node.stray_pods.items()
        more = f" and {len(others)} more" if others else ""
        command = f"scaler add-master {node.name}" if master else _add_node(node)
        yield Problem(
            message=f"node {node.name} has pods outside its pod CIDR {node.pod_cidr}, which other nodes cannot reach: "
            f"{pod} ({address}){more}",
            next=f"repair it: {command}",
        )


def _shared_addresses(status: Status) -> Iterator[Problem]:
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
        yield Problem(
            message=f"pods {', '.join(shared.pods)} share the address {' and '.join(shared.addresses)}, "
            "so traffic reaches the wrong pod",
            next=advice,
        )


def _delete_pods(keys: Iterable[str]) -> str:
    """Return the commands that delete the pods with ``keys`` of the form NAMESPACE/NAME."""
    commands: dict[str, str] = {}
    for key in keys:
        namespace, _, name = key.partition("/")
        commands.setdefault(namespace, f"scaler kubectl -- -n {namespace} delete pod --ignore-not-found")
        commands[namespace] += f" {name}"
    return "; ".join(commands.values())


def _requests(node: NodeSnapshot) -> Iterator[Problem]:
    if node.serving_request:
        yield Problem(
            node=node.name,
            kind="pending request",
            message=f"node {node.name}: its kubelet's request for a serving certificate waits for approval; "
            "without a valid one kubectl exec and logs fail there",
            next=f"scaler kubectl -- certificate approve {node.serving_request}",
            warning=True,
        )
    if node.refused_request:
        yield Problem(
            node=node.name,
            kind="refused request",
            message=f"node {node.name}: its request {node.refused_request} for a serving certificate is not the "
            f"expected one: {node.refused_why}",
            next="correct the kubelet's --node-ip and --hostname-override, or the inventory; delete a request that is "
            f"wrong or outdated: scaler kubectl -- delete csr {node.refused_request}",
            warning=True,
        )


def _inventory(status: Status) -> Iterator[Problem]:
    masters, foreign = {master.name for master in status.masters}, set(status.foreign_nodes)
    members = {member.name for member in status.etcd.members}
    for name in status.missing_nodes:
        add = f"scaler add-master {name}" if name in masters else f"scaler add-node {name}"
        remove = f"scaler remove-master {name}" if name in masters else f"scaler remove-node {name}"
        ways_to_add = "add all missing hosts: scaler apply --plan"
        # add-master refuses a listed master that a stacked etcd does not have.
        if name not in masters or name in members or members.isdisjoint(masters):
            ways_to_add = f"{add}, or {ways_to_add}"
        yield Problem(
            node=name,
            kind="missing",
            reason="master" * (name in masters),
            message=f"{name} is in the inventory, and there is no such Node",
            next=f"{ways_to_add}; or remove it: {remove}",
        )
    for node in status.nodes or ():
        if node.name in foreign and not node.deleting:
            yield Problem(
                node=node.name,
                kind="foreign",
                reason=",".join(node.roles),
                message=f"node {node.name} is not in the inventory",
                next=_if_foreign(node),
                warning=True,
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
        masters = [master.name for master in status.masters]
        again = f"scaler add-master {node.name}" if node.name in masters else _add_node(node)
        again = "scaler init" if masters == [node.name] else again
        return f"leave it cordoned, it has not passed the smoke tests of run {node.joining}; finish the join: {again}"
    when = f"run {node.leaving} cordoned it to remove it; if that run has ended and the node is to stay"
    commands = f"scaler kubectl -- uncordon {node.name}" + ("; scaler repair" if node.out_of_service else "")
    return f"{when if node.leaving else 'if it needs no more maintenance'}: {commands}"


def _settings(status: Status) -> Iterator[Problem]:
    if status.settings:
        for message in filter(None, (status.settings.outdated_message, status.settings.labels_message)):
            yield Problem(message=message, next=APPLY_ADVICE, warning=True)


def _services(status: Status) -> Iterator[Problem]:
    if status.behind and status.behind.dns:
        yield Problem(message=f"CoreDNS is behind: {status.behind.dns}", next=status.behind.next, warning=True)
    for found in status.worker_backends:
        yield Problem(message=found.message, next=found.next, warning=found.warning)
    for risk in (status.dns_on_one_node, status.missing_masquerade):
        if risk:
            yield Problem(message=risk.message, next=risk.next, warning=True)
    if status.dns is not None and not status.dns.service:
        # init refuses a larger control plane.
        by_init = "; if init created this cluster, set coredns_image in the inventory, then run: scaler init"
        yield Problem(
            message="DNS: no Service in kube-system has the address cluster_dns",
            next="deploy CoreDNS with a Service at that address"
            + (by_init if len(status.masters) == 1 and len(status.etcd.members) <= 1 else ""),
            warning=True,
        )
    elif status.dns is not None and not status.dns.endpoints:
        yield Problem(
            message=f"DNS: no endpoints behind Service {status.dns.service}",
            next="see why its pods are not ready: scaler kubectl -- -n kube-system get pods -o wide",
        )
    not_ready = [node.name for node in status.nodes or () if not node.ready and not node.deleting]
    for each in status.workloads:
        if each.ready < each.wanted:
            yield Problem(
                message=f"{each.kind} {each.name}: {each.ready} of {each.wanted} pods are ready",
                next=f"scaler kubectl -- -n kube-system describe {each.kind.lower()} {each.name}",
                # Each NotReady node explains one pod of a DaemonSet. The nodes of a Deployment's pods are not read.
                down_host=not_ready[0]
                if each.kind == "DaemonSet" and each.wanted - each.ready <= len(not_ready)
                else "",
            )


def _membership(status: Status) -> Iterator[Problem]:
    for difference in status.differences:
        otherwise = (
            "finish an unfinished run (scaler runs list), or correct the inventory or the cluster; "
            "if you have edited the inventory to add or remove hosts: scaler apply --prune --plan"
        )
        yield Problem(
            message=f"control-plane membership is inconsistent: {difference}",
            next=status.repairs.get(difference, otherwise),
        )


def _clients(status: Status) -> Iterator[Problem]:
    if mismatch := status.cni_etcd_list:
        yield Problem(message=mismatch.message, next=mismatch.next, warning=mismatch.has_healthy_member)
    same = dict[tuple[str, str, str], list[str]]()
    for each in status.api_clients:
        same.setdefault((each.component, each.file, each.master), []).append(each.host)
    for (component, file, master), hosts in same.items():
        advice = f"move it to the endpoint: scaler set-endpoint --address {status.endpoint}"
        if status.balancer_on_each_node:
            advice = f"set 'server' in that file as on the other nodes, and restart {component}"
        yield Problem(
            message=f"{component} of {', '.join(hosts)} uses the API server of {master} directly: {file}",
            next=f"{advice}; otherwise it loses the API when {master} is down",
            warning=True,
        )


def _installer(status: Status) -> Iterator[Problem]:
    if status.installer:
        yield Problem(message=status.installer.message, next=status.installer.next, warning=True)


def _certificates(status: Status) -> Iterator[Problem]:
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
        yield Problem(
            node=host,
            kind="certificate" if first.read_at else "",
            reason=end,
            message=f"certificate of {host}: {first.what} {end}{as_read}{more}",
            next="scaler certs renew",
            warning=left >= URGENT,
        )


def _runs(status: Status) -> Iterator[Problem]:
    for run in status.runs:
        if not run.running:
            yield Problem(
                message=f"run {run.run} ({run.change} {' '.join(run.hosts)}) is unfinished",
                next=f"scaler runs show {run.run}; then {run.next}",
            )


def _lease(status: Status) -> Iterator[Problem]:
    if status.lease is not None and status.lease.holder and status.lease.expired(status.at):
        yield Problem(
            message=f"Lease kube-system/scaler of {status.lease.holder} is expired and was not released",
            next="check that the holder's run has ended, then: scaler unlock --i-checked",
        )


def _power(status: Status) -> Iterator[Problem]:
    for name, each in status.power.items():
        if each.why:
            yield Problem(
                message=f"{name}: {each.why}", next=each.next, warning=True, node=name, kind="power", reason=each.next
            )


def _unread_host(status: Status, unknown: Unknown) -> Problem:
    advice = unknown.next or _AGAIN
    if unknown.down_host and UNREACHABLE_HINT not in advice:
        advice = f"check that {unknown.host} is powered on; {advice}"
    if any(node.name == unknown.down_host and not node.ready for node in status.nodes or ()):
        advice += _if_lost(status, unknown.down_host)
    return Problem(
        # Most errors of SSH start with the host's name.
        message=f"host {unknown.why}"
        if unknown.why.startswith((f"{unknown.host}:", f"{unknown.host} "))
        else f"host {unknown.host}: {unknown.why}",
        next=advice,
        down_host=unknown.down_host,
    )


def _unread_part(unknown: Unknown) -> Problem:
    return Problem(
        message=f"cannot check {unknown.what}: {unknown.why}", next=unknown.next or _AGAIN, down_host=unknown.down_host
    )
