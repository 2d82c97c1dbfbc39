"""List the changes of a plan on hosts that are in the cluster already, and in scaler's own settings."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app.change_view import view_of
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.app.change_view import PlannedEdit
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import Plan, StepSpec


def changed_hosts(plan: Plan, specs: Sequence[StepSpec], cluster: Cluster) -> list[PlannedEdit]:
    """Return each change that the steps ``specs`` of ``plan`` make on existing hosts, with the names of the hosts."""
    partial_plan = plan.model_copy(update={"steps": tuple(specs)})
    edits = view_of(partial_plan).edits(cluster, _common_edits(partial_plan, cluster))
    return [(names, text) for names, text in edits if names]


def _common_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the changes by steps that several commands share; the caller drops a change that has no hosts."""
    if plan.batches("updates-fence"):
        yield _reachable(plan, [*cluster.masters, *cluster.etcd]), "update the rules of scaler-fence.service"
    yield from _backend_edits(plan, cluster)
    yield from _api_server_edits(plan, cluster)
    yield from _vip_edits(plan, cluster)
    if plan.batches("moves-endpoint"):
        for move in plan.endpoint_moves:
            yield ["this machine"], f"change {move.setting} from {move.old} to {move.new}"
    yield from _balancer_edits(plan, cluster)
    yield from _entry_edits(plan)
    yield from _cni_edits(plan, cluster)
    yield from _resets(plan, cluster)
    yield plan.hosts_of("powers-off"), "shut down"
    if plan.batches("evicts-dns"):
        yield plan.dns_nodes, "evict CoreDNS pods one at a time, to spread them"


def _reachable(plan: Plan, hosts: Iterable[Host]) -> list[str]:
    """Return the names of the ``hosts`` that are not permanently lost, each name once."""
    return list(dict.fromkeys(host.name for host in plan.reachable(hosts)))


def _staying_masters(plan: Plan, cluster: Cluster) -> list[str]:
    leaving = {host.name for host in plan.leaving}
    return [master.name for master in cluster.masters if master.name not in leaving]


def _running_balancers(plan: Plan, cluster: Cluster) -> list[str]:
    """Return the names of the load balancers that are neither lost nor left out of the plan."""
    from scaler.drivers import lb

    driver = lb.driver_for(cluster.settings.loadbalancer)
    down = {*plan.dead, *plan.skipped}
    return [balancer.name for balancer in driver.balancers(cluster) if balancer.name not in down]


def _backend_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the change of the load balancers' backends: for good, or only while a master restarts."""
    from scaler.drivers import lb

    balancers = _running_balancers(plan, cluster)
    disabled_masters = set(_staying_masters(plan, cluster)).intersection(plan.hosts_of("disables-backend"))
    if plan.batches("sets-backends") and not plan.only_adds_etcd:
        files = ", ".join(plan.balancer_files) or lb.driver_for(cluster.settings.loadbalancer).configuration
        text = f"set the backends in {files}, reload" if files else "set the load balancer's backends"
        yield balancers, text
    elif plan.batches("restarts-api-servers") or disabled_masters:
        yield balancers, "disable each master as a backend for its restart, then enable it"


def _api_server_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the restarts and pauses of the API servers that stay."""
    masters = _staying_masters(plan, cluster)
    if plan.batches("restarts-api-servers"):
        pace = ", one at a time" if len(masters) > 1 else ""
        yield masters, f"restart the API server {_restart_reason(plan, cluster)}{pace}"
    if plan.batches("pauses-api-servers"):
        yield masters, "pause the API server for less than a second, if etcd's leader moves"


def _restart_reason(plan: Plan, cluster: Cluster) -> str:
    """Return the end of the sentence "restart the API server"."""
    changed_groups = {plan.adds_to, plan.removes_from} - {""}
    changes_members = "etcd" in changed_groups or (cluster.own_etcd and bool(changed_groups))
    if not changes_members:
        return "if its --etcd-servers is wrong"
    restarts = len(plan.batches("restarts-api-servers"))
    times = f" ({restarts} times)" if restarts > 1 else ""
    return f"with the new --etcd-servers{times}"


def _vip_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the moves of the VIP between load balancers."""
    vip = cluster.settings.vip
    if not vip:
        return
    listed = [host.name for host in cluster.loadbalancers]
    stopping = [name for name in listed if name in plan.hosts_of("moves-vip")]
    returning = [name for name in listed if name in plan.hosts_of("returns-vip")]
    running = _running_balancers(plan, cluster)
    if stopping:
        yield stopping, f"stop Keepalived; VIP {vip} moves to another load balancer"
        yield [name for name in running if name not in stopping], "take over the VIP and its connections"
    elif returning:
        # A run that is resumed may have only the second half of the move.
        yield [name for name in running if name not in returning], "hand the VIP's connections back"


def _balancer_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the changes for load balancers that are added or removed."""
    vip = cluster.settings.vip
    programs = "the load balancer and Keepalived" if vip else "the load balancer"
    added = [name for name in plan.hosts_of("adds-balancer") if name in cluster.control_plane]
    yield added, f"configure and start {programs}"

    if changing := plan.hosts_of("sets-peers"):
        excluded = {*changing, *plan.dead, *plan.skipped}
        peers = [host.name for host in cluster.loadbalancers if host.name not in excluded]
        text = "set Keepalived's peers and priority, reload" if vip else "reload, if its configuration is stale"
        yield peers, text

    removed = [name for name in plan.hosts_of("resets-balancer") if name not in plan.dead]
    yield removed, f"stop {programs}, restore the previous files; its clients connect again"


def _entry_edits(plan: Plan) -> Iterator[PlannedEdit]:
    """Yield the changes of the names and routes that the hosts of an adopted cluster have for each node."""
    entries = plan.entries
    if entries is None:
        return
    if added := shown(host_list(plan.hosts_of("adds-entries"))):
        yield entries.names_on, f"add {added} to /etc/hosts"
        yield entries.routes_on, f"add the route to the pods of {added}, also in {entries.file}"
    if removed := shown(host_list(plan.hosts_of("removes-entries"))):
        yield entries.names_on, f"delete {removed} from /etc/hosts, except in lines written by hand"
        yield entries.routes_on, f"delete the route to the pods of {removed}, also in {entries.file}"


def _cni_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the restart, on all nodes, of a CNI that stores its data in etcd."""
    if plan.batches("restarts-cni"):
        masters = cluster.masters if cluster.settings.masters_are_nodes else ()
        nodes = _reachable(plan, [*masters, *cluster.workers])
        yield nodes, f"restart the pods of {cluster.settings.cni} with the new list of etcd members"


def _resets(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the resets of leaving hosts; hosts that are reset in the same way share an entry."""
    hosts_by_text: dict[str, list[str]] = {}
    for name in plan.hosts_of("resets"):
        hosts_by_text.setdefault(_describe_reset(plan, name, cluster), []).append(name)
    for text, names in hosts_by_text.items():
        yield names, text


def _describe_reset(plan: Plan, name: str, cluster: Cluster) -> str:
    """Return what the reset of the host called ``name`` deletes and keeps."""
    from scaler.install import installer
    from scaler.steps.host_identity import is_detached

    if name in plan.dead:
        return "not contacted; its credentials stay valid, so keep it off the network or reinstall it"
    if is_detached(installer.choose(cluster.settings).workers, plan, name):
        credentials = ", ".join(plan.identities[name].credentials)
        deleted = f"; delete {credentials}" if credentials else ""
        return f"set up by another installer: stop Kubernetes' services and containers{deleted}; other files stay"
    kept = "; binaries and images stay" if plan.to_standby else ""
    return f"reset: stop services and containers, delete scaler's files and data{kept}"
