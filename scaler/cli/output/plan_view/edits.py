"""List the changes of a plan on hosts that are in the cluster already, and in scaler's own settings."""

from __future__ import annotations

lazy from collections.abc import Iterable, Iterator, Sequence

from scaler.engine.change_view import view_of
from scaler.host.static_routes import UNIT_PATH
from scaler.model.plans.step import Tag
from scaler.model.summaries import host_list
lazy from scaler.control_plane.etcd.clients import UPDATE_ETCD_CLIENTS
lazy from scaler.control_plane.load_balancers.steps.members import RESET_BALANCERS
lazy from scaler.control_plane.steps.move_endpoint import MOVE_ENDPOINT
lazy from scaler.drain.traffic.backends import DELETE_BACKENDS
lazy from scaler.engine.change_view import PlannedEdit
lazy from scaler.engine.host_identity import is_detached
lazy from scaler.install import installer
lazy from scaler.model.inventory import Cluster, Host
lazy from scaler.model.plans.plan import Plan, StepSpec
lazy from scaler.network import load_balancers
lazy from scaler.nodes.fence import UPDATE_FENCE
lazy from scaler.nodes.join.steps.entries import ADD_ENTRIES, REMOVE_ENTRIES
lazy from scaler.nodes.leave.reset_hosts import RESET_HOSTS
lazy from scaler.nodes.power.standby import POWER_OFF_HOSTS


def planned_edits(plan: Plan, specs: Sequence[StepSpec], cluster: Cluster) -> list[PlannedEdit]:
    """Return each change that the steps ``specs`` of ``plan`` make on existing hosts, with the names of the hosts."""
    partial_plan = plan.model_copy(update={"steps": tuple(specs)})
    common_edits = _common_edits(partial_plan, cluster)
    # The view of a command can add changes of its own.
    edits = view_of(partial_plan).edits(cluster, common_edits)
    return [(names, text) for names, text in edits if names]


def _common_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield (host names, description) for each change made by the steps that several commands share.

    The list of host names can be empty; the caller drops such a change.
    """
    # The fence is a set of firewall rules that keeps permanently lost hosts away from etcd and the API servers.
    if plan.has_step(UPDATE_FENCE):
        yield _reachable(plan, [*cluster.masters, *cluster.etcd]), "update the rules of scaler-fence.service"
    yield from _backend_edits(plan, cluster)
    yield from _worker_backend_edits(plan, cluster)
    yield from _api_server_edits(plan, cluster)
    yield from _vip_edits(plan, cluster)
    if plan.has_step(MOVE_ENDPOINT):
        for move in plan.endpoint_moves:
            yield ["this machine"], f"change {move.setting} from {move.old} to {move.new}"
    yield from _balancer_edits(plan, cluster)
    yield from _hosts_file_and_route_edits(plan)
    yield from _cni_edits(plan, cluster)
    yield from _reset_edits(plan, cluster)
    yield plan.hosts_of(POWER_OFF_HOSTS), "shut down"
    nodes = {host.name for host in cluster.nodes}
    tainted = [name for name in plan.unhealthy_hosts if name in nodes]
    yield tainted, "left out; if its kubelet does not answer, its Node is tainted during the run and gets no pods"
    if plan.has_step(Tag.EVICTS_DNS):
        yield plan.dns_nodes, "evict CoreDNS pods one at a time, if all run on one node"


def _reachable(plan: Plan, hosts: Iterable[Host]) -> list[str]:
    """Return the names of the ``hosts`` that are not permanently lost, each name once."""
    return list(dict.fromkeys(host.name for host in plan.reachable(hosts)))


def _staying_masters(plan: Plan, cluster: Cluster) -> list[str]:
    leaving = {host.name for host in plan.leaving}
    return [master.name for master in cluster.masters if master.name not in leaving]


def _running_balancers(plan: Plan, cluster: Cluster) -> list[str]:
    """Return the names of the load balancers that are neither lost nor left out of the plan."""
    driver = load_balancers.driver_for(cluster.settings.loadbalancer)
    down = {*plan.dead, *plan.skipped}
    return [balancer.name for balancer in driver.balancers(cluster) if balancer.name not in down]


def _backend_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield (host names, description) if the plan changes the backends of the load balancers.

    The plan either sets a new list of backends, or disables each master while that master restarts.
    """
    balancers = _running_balancers(plan, cluster)
    staying_masters = set(_staying_masters(plan, cluster))
    disabled_masters = staying_masters.intersection(plan.hosts_of(Tag.DISABLES_BACKEND))
    # A host that runs only etcd is no backend, so adding it leaves the list unchanged.
    if plan.has_step(Tag.SETS_BACKENDS) and not plan.only_adds_etcd:
        yield balancers, _describe_new_backends(plan, cluster)
    elif plan.has_step(Tag.RESTARTS_API_SERVERS) or disabled_masters:
        yield balancers, "disable each master as a backend for its restart, then enable it"


def _describe_new_backends(plan: Plan, cluster: Cluster) -> str:
    """Return the text for setting the backends, with the load balancer's configuration files if they are known."""
    # Prefer the files that planning found on existing load balancers; otherwise use the driver's fixed path, if any.
    config_paths = ", ".join(plan.balancer_files)
    if not config_paths:
        driver = load_balancers.driver_for(cluster.settings.loadbalancer)
        config_paths = driver.configuration
    if config_paths:
        return f"set the backends in {config_paths}, reload"
    return "set the load balancer's backends"


def _worker_backend_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield (host names, description) for each section of ``worker_backends`` whose server lines may change."""
    started = plan.hosts_of(Tag.STARTS_SERVICE)
    deleted = plan.hosts_of(DELETE_BACKENDS)
    paused = [name for name in plan.hosts_of(Tag.STOPS_SERVICE) if name not in deleted]
    joining = [host for host in plan.joining if host.name in started]
    enabled = sorted(set(started) - {host.name for host in joining} - set(paused))
    condition = " if it takes masters" if plan.adds_to == "masters" else ""
    for entry in cluster.settings.managed_backends:
        names_by_action = {
            "add {}" + condition: [host.name for host in joining if entry.pool in {None, host.pool}],
            "drain and delete any line of {}": deleted,
            "disable any line of {} while it is out of service": paused,
            "enable any line of {}": enabled,
        }
        actions = [text.format(host_list(names).summary) for text, names in names_by_action.items() if names]
        if plan.candidates and not actions:
            actions = ["follow the nodes that further runs change"]
        balancers = _reachable(plan, cluster.balancers_of(entry))
        if actions:
            yield balancers, f"section {entry.section}: {'; '.join(actions)}"


def _api_server_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the restarts and pauses of the API servers that stay."""
    masters = _staying_masters(plan, cluster)
    balancers = load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)
    if plan.has_step(Tag.RESTARTS_API_SERVERS) and plan.final_endpoint and not balancers:
        yield masters, "write the new --etcd-servers, without a restart"
    elif plan.has_step(Tag.RESTARTS_API_SERVERS):
        pace = ", one at a time" if len(masters) > 1 else ""
        yield masters, f"restart the API server {_restart_reason(plan, cluster)}{pace}"
    if plan.has_step(Tag.PAUSES_API_SERVERS):
        yield masters, "pause the API server for less than a second, if etcd's leader moves or a member stops"


def _restart_reason(plan: Plan, cluster: Cluster) -> str:
    """Return why the API servers restart, as the words that follow "restart the API server" in the plan."""
    adds_or_removes_hosts = bool(plan.adds_to or plan.removes_from)
    changes_etcd_group = "etcd" in {plan.adds_to, plan.removes_from}
    changes_etcd_members = changes_etcd_group or (cluster.has_stacked_etcd and adds_or_removes_hosts)
    if not changes_etcd_members:
        return "if its --etcd-servers is wrong"
    # There is one batch of hosts for each occurrence of the step in the plan.
    restarts = len(plan.batches(Tag.RESTARTS_API_SERVERS))
    times = f" ({restarts} times)" if restarts > 1 else ""
    return f"with the new --etcd-servers{times}"


def _vip_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield (host names, description) for the load balancers between which the plan moves the VIP."""
    vip = cluster.settings.vip
    if not vip:
        return
    balancers = [host.name for host in cluster.loadbalancers]
    giving_up_vip = [name for name in balancers if name in plan.hosts_of(Tag.MOVES_VIP)]
    getting_vip_back = [name for name in balancers if name in plan.hosts_of(Tag.RETURNS_VIP)]
    running = _running_balancers(plan, cluster)
    if giving_up_vip:
        yield giving_up_vip, f"stop Keepalived; VIP {vip} moves to another load balancer"
        taking_over_vip = [name for name in running if name not in giving_up_vip]
        yield taking_over_vip, "take over the VIP and its connections"
    elif getting_vip_back:
        # A run that is resumed may have only the step that moves the VIP back.
        handing_vip_back = [name for name in running if name not in getting_vip_back]
        yield handing_vip_back, "hand the VIP's connections back"


def _balancer_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield (host names, description) for the load balancers that are added, that stay, and that are removed."""
    vip = cluster.settings.vip
    programs = "the load balancer and Keepalived" if vip else "the load balancer"
    # New hosts are not listed here; ``control_plane`` has the current masters, etcd members and load balancers.
    added_on_existing_hosts = [name for name in plan.hosts_of(Tag.ADDS_BALANCER) if name in cluster.control_plane]
    yield added_on_existing_hosts, f"configure and start {programs}"

    # The step "sets-peers" names the load balancers that join or leave, but it reconfigures those that stay.
    joining_or_leaving = plan.hosts_of(Tag.SETS_PEERS)
    if joining_or_leaving:
        excluded = {*joining_or_leaving, *plan.dead, *plan.skipped}
        staying_balancers = [host.name for host in cluster.loadbalancers if host.name not in excluded]
        text = "set Keepalived's peers and priority, reload" if vip else "reload, if its configuration is stale"
        yield staying_balancers, text

    removed = [name for name in plan.hosts_of(RESET_BALANCERS) if name not in plan.dead]
    yield removed, f"stop {programs}, restore the previous files; its clients connect again"


def _hosts_file_and_route_edits(plan: Plan) -> Iterator[PlannedEdit]:
    """Yield (host names, description) for each change of /etc/hosts or of static routes.

    In an adopted cluster, hosts can have a line in /etc/hosts and a route for each node.
    ``plan.entries`` names the hosts that have them, and the file that makes the routes persistent.
    """
    entries = plan.entries
    if entries is None:
        return
    hosts_with_etc_hosts_lines = entries.names_on
    hosts_with_routes = entries.routes_in_file_on

    added_nodes = plan.hosts_of(ADD_ENTRIES)
    if added_nodes:
        added = host_list(added_nodes).summary
        yield hosts_with_etc_hosts_lines, f"add {added} to /etc/hosts"
        yield hosts_with_routes, f"add the route to the pods of {added}, also in {entries.file}"
        yield entries.routes_on_masters, f"add the route to the pods of {added}, also in {UNIT_PATH}"
        yield list(entries.master_routes), f"add the other masters' routes to pods and Services, also in {UNIT_PATH}"

    removed_nodes = plan.hosts_of(REMOVE_ENTRIES)
    if removed_nodes:
        removed = host_list(removed_nodes).summary
        yield hosts_with_etc_hosts_lines, f"delete {removed} from /etc/hosts, except in lines written by hand"
        yield hosts_with_routes, f"delete the route to the pods of {removed}, also in {entries.file}"
        yield (
            entries.without_node,
            f"delete any route via {removed}; a route to Services or all pods moves to another node",
        )


def _cni_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the restart, on all nodes, of a CNI that stores its data in etcd."""
    if plan.has_step(UPDATE_ETCD_CLIENTS):
        masters = cluster.masters if cluster.settings.masters_are_nodes else ()
        nodes = _reachable(plan, [*masters, *cluster.workers])
        yield nodes, f"restart the pods of {cluster.settings.cni} with the new list of etcd members"


def _reset_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield (host names, description) for each group of leaving hosts that are reset in the same way."""
    hosts_by_text: dict[str, list[str]] = {}
    for name in plan.hosts_of(RESET_HOSTS):
        text = _describe_reset(plan, name, cluster)
        hosts_by_text.setdefault(text, []).append(name)
    for text, names in hosts_by_text.items():
        yield names, text


def _describe_reset(plan: Plan, name: str, cluster: Cluster) -> str:
    """Return what the reset of the host called ``name`` deletes and keeps."""
    if name in plan.dead:
        return "not contacted; its credentials stay valid, so keep it off the network or reinstall it"
    if is_detached(installer.choose(cluster.settings).workers, plan, name):
        credentials = ", ".join(plan.identities[name].credentials)
        deleted = f"; delete {credentials}" if credentials else ""
        return f"set up by another installer: stop Kubernetes' services and containers{deleted}; other files stay"
    kept = "; binaries and images stay" if plan.to_standby else ""
    return f"reset: stop services and containers, delete scaler's files and data{kept}"
