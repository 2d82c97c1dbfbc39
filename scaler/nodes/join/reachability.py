"""Run the same probes on new hosts and on running ones, while preflight reads the new hosts."""

from __future__ import annotations

from concurrent.futures import as_completed, wait
from contextlib import suppress
from functools import partial
from threading import Lock
from typing import TYPE_CHECKING, Any

from scaler.clients.local import releases
from scaler.clients.parallel import in_background
from scaler.clients.timeouts import scaled
from scaler.errors import ScalerError
from scaler.model import entry_lines
from scaler.model.connections import NameServerRecords
from scaler.model.coredns import NO_DNS_LABEL
from scaler.model.destinations import ClusterNames, ComparedDestination, ComparedNameServers, Reachability
from scaler.model.endpoints import is_ip
from scaler.model.state import NO_CLUSTER
from scaler.nodes.join import connections, destinations, node_samples
from scaler.preflight import resolv_conf
from scaler.preflight.reachability import name_servers, targets
from scaler.preflight.reachability.connections import fails_only_here
from scaler.preflight.reachability.targets import Joining
from scaler.smoke_tests import cluster_names

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable, Sequence
    from concurrent.futures import Future

    from scaler.model.connections import TcpConnection
    from scaler.model.destinations import Destination, HostNetwork
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel
    from scaler.session.session import Session

# A probe that fails only on the new host is repeated with the longer timeout, which outlasts a resolver's first server.
_SECONDS, _LONGER_SECONDS = 1.5, 7.0
# How long the plan waits for a running host, which may be down although its Node is Ready.
_FIRST_SECONDS, _OTHERS_SECONDS = 10.0, 0.3
_RUNNING_HOSTS = 2


class Comparisons:
    """Compares hosts that join the group ``becomes`` with running ones; these are read and probed once for all."""

    def __init__(
        self, session: Session, state: ClusterState, hosts: Sequence[Host], becomes: str, model: WorkerModel | None
    ) -> None:
        """Contact no host yet."""
        self._session, self._state, self._becomes, self._model = session, state, becomes, model
        self._running_by_new_host = _choose(session.cluster, state, hosts, becomes)
        self._shared: dict[Hashable, Future[Any]] = {}
        self._lock = Lock()
        self._tasks: dict[str, Future[Reachability | ScalerError]] = {}

    def start(self, host: Host) -> None:
        """Begin to compare ``host``, which has accepted the login; running hosts are not probed a second time."""
        self._tasks[host.name] = in_background(partial(self._compare, host))

    def result(self, host: Host) -> Reachability:
        """Wait for the comparison of ``host``; raises ScalerError if that host or the cluster cannot be read."""
        return _value(self._tasks[host.name])

    def _once[T](self, work: Callable[..., T], host: Host, *arguments: Hashable) -> Future[T | ScalerError]:
        """Start ``work`` on the running ``host``, unless the comparison of another new host has done so."""
        return self._share((work, host.name, arguments), partial(work, self._session.ssh, host, *arguments))

    def _share[T](self, key: Hashable, work: Callable[[], T]) -> Future[T | ScalerError]:
        with self._lock:
            if key not in self._shared:
                self._shared[key] = in_background(work)
            return self._shared[key]

    def _compare(self, host: Host) -> Reachability:
        cluster, similar = self._session.cluster, self._running_by_new_host[host.name]
        if not similar:
            return Reachability()
        names = self._share(ClusterNames, self._read_cluster)
        for running in similar:
            self._once(destinations.read_running, running)
        resolv_confs = resolv_conf.files_to_read(cluster, [host], self._model)
        network = destinations.read_new(self._session.ssh, host, resolv_confs)
        new = Joining(cluster, host, self._becomes, self._model, network, _value(names), releases.offline())

        of_dns = in_background(partial(self._compare_name_servers, new, similar))
        readable = self._read(similar)
        tasks = [in_background(partial(self._compare_destinations, new, *each)) for each in readable]
        compared = [each for task in tasks for each in _value(task)]
        unread = [] if readable else [f"no running host could be read ({', '.join(each.name for each in similar)})"]
        return Reachability(tuple(compared), _value(of_dns), tuple(unread))

    def _read_cluster(self) -> ClusterNames:
        session, names = self._session, ClusterNames()
        if targets.is_node(session.cluster, self._becomes):
            similar = {host.name for hosts in self._running_by_new_host.values() for host in hosts}
            names = cluster_names.for_nodes(session.kube, sorted(similar))
        if self._becomes == "masters":
            names = names._replace(webhooks=cluster_names.for_api_servers(session.kube))
        has_member = self._becomes == "etcd" or (self._becomes == "masters" and session.cluster.has_stacked_etcd)
        # scaler's own members know each other by address.
        if has_member and session.cluster.settings.adopted:
            # The plan's own checks report an etcd that does not answer.
            with suppress(ScalerError):
                names = names._replace(etcd=frozenset(url for each in session.etcd.members() for url in each.peer_urls))
        return names

    def _read(self, hosts: Sequence[Host]) -> list[tuple[Host, HostNetwork]]:
        """Return those of the running ``hosts`` that can be read; after the first, the others get only a moment."""
        tasks = [self._once(destinations.read_running, host) for host in hosts]
        with suppress(TimeoutError):
            for task in as_completed(tasks, timeout=scaled(_FIRST_SECONDS)):
                if not isinstance(task.result(), ScalerError):
                    break
        wait(tasks, timeout=scaled(_OTHERS_SECONDS))
        results = [(host, task.result()) for host, task in zip(hosts, tasks, strict=True) if task.done()]
        return [(host, network) for host, network in results if not isinstance(network, ScalerError)]

    def _compare_destinations(self, new: Joining, running: Host, network: HostNetwork) -> list[ComparedDestination]:
        proxies = targets.planned_proxies(new, network)
        hops = {}
        for each in targets.destinations(new, network):
            pair = targets.first_hop(each, network.proxies), targets.first_hop(each, proxies)
            if all(targets.may_contact(new, network, name) for name, _ in pair):
                hops[each] = pair
        if not hops:
            return []
        theirs, own = zip(*hops.values(), strict=True)
        on_running = self._once(connections.probe, running, theirs, _SECONDS)

        def compare(seconds: float) -> list[ComparedDestination]:
            on_new = self._connect(new, network, own, seconds)
            results = on_running.result()
            if isinstance(results, ScalerError):
                return []
            return [_pair(new, running, network, *each) for each in zip(hops, results, on_new, strict=True)]

        compared = compare(_SECONDS)
        return compare(_LONGER_SECONDS) if any(map(fails_only_here, compared)) else compared

    def _connect(
        self, new: Joining, running: HostNetwork, servers: Sequence[targets.Target], seconds: float
    ) -> list[TcpConnection]:
        """Connect from the new host, as if it had the lines of /etc/hosts that its join adds."""
        planned = [(targets.planned_address(new, running, name) or name, port) for name, port in servers]
        results = connections.probe(self._session.ssh, new.host, planned, seconds)
        return [each.model_copy(update={"host": name}) for each, (name, _) in zip(results, servers, strict=True)]

    def _compare_name_servers(self, new: Joining, similar: Sequence[Host]) -> tuple[ComparedNameServers, ...]:
        if not new.names.dns_uses_nodes:
            return ()
        # The nodes of the DNS pods give the cluster its answers; a node that is kept free of them may give others.
        known = new.cluster.hosts()
        ready = [node for node in self._state.nodes if node.ready and node.name not in self._running_by_new_host]
        serving = [known[node.name] for node in ready if node.name in new.names.dns_nodes and node.name in known]
        allowed = {node.name for node in ready if NO_DNS_LABEL not in node.metadata.labels}
        serving.sort(key=lambda host: host not in similar)
        others = [host for host in (*similar, *new.cluster.masters) if host.name in allowed]
        readable = self._read(serving[:_RUNNING_HOSTS]) or self._read(others[:_RUNNING_HOSTS])
        if not readable:
            own = _with_servers(_own_servers(new))
            return tuple(ComparedNameServers(host.name, _with_servers(["unknown"]), own) for host in serving or others)
        tasks = [in_background(partial(self._query_both, new, *each)) for each in readable]
        return tuple(map(_value, tasks))

    def _query_both(self, new: Joining, running: Host, network: HostNetwork) -> ComparedNameServers:
        used, others = targets.names_to_query(new, running, network)
        names = tuple(dict.fromkeys([*used, *others]))
        theirs, own = network.name_servers.get(network.resolv_conf, ()), _own_servers(new)

        def queried(servers: Sequence[str]) -> tuple[str, ...]:
            return tuple(each for each in servers if is_ip(each) and targets.may_contact(new, network, each))

        if not queried(theirs):
            return ComparedNameServers(running.name, _with_servers(theirs), _with_servers(own))
        on_running = self._once(connections.query, running, queried(theirs), names, _SECONDS)

        def compare(seconds: float) -> ComparedNameServers:
            here = _with_servers(own, connections.query(self._session.ssh, new.host, queried(own), names, seconds))
            there = _with_servers(theirs, on_running.result())
            return ComparedNameServers(running.name, there, here, names, frozenset(used), queried(own) != own)

        compared = compare(_SECONDS)
        return compare(_LONGER_SECONDS) if name_servers.needs_longer(compared) else compared


def _choose(cluster: Cluster, state: ClusterState, hosts: Sequence[Host], becomes: str) -> dict[str, list[Host]]:
    """Return the running hosts to compare each of ``hosts`` with; there are none before the cluster runs."""
    if targets.is_node(cluster, becomes) or state is NO_CLUSTER:
        return node_samples.choose(cluster, state, hosts, becomes)
    names = [host.name for host in hosts]
    group = cluster.etcd if becomes == "etcd" else cluster.masters
    return dict.fromkeys(names, [host for host in group if host.name not in names][:_RUNNING_HOSTS])


def _pair(
    new: Joining,
    running: Host,
    network: HostNetwork,
    destination: Destination,
    there: TcpConnection,
    here: TcpConnection,
) -> ComparedDestination:
    if targets.needs_node(new.cluster, there.addresses):
        destination = destination._replace(opens_at_join=True)
    is_listed = here.host in entry_lines.addresses_by_name(new.network.hosts)
    is_listed |= bool(targets.planned_address(new, network, here.host))
    lines = targets.lines_for(here.host, running, network)
    return ComparedDestination(destination, running.name, there, here, lines, is_listed)


def _own_servers(new: Joining) -> tuple[str, ...]:
    """Return the name servers that the kubelet of the new host gives to a DNS pod."""
    path = resolv_conf.kubelet_file(new.cluster, new.host, new.model, new.network.name_servers)
    return new.network.name_servers.get(path or resolv_conf.DEFAULT, ())


def _with_servers(servers: Sequence[str], found: NameServerRecords | ScalerError | None = None) -> NameServerRecords:
    """Return the records of all ``servers``; one that is not in ``found`` has none."""
    records = found.records if isinstance(found, NameServerRecords) else {}
    return NameServerRecords(records={server: records.get(server, {}) for server in servers})


def _value[T](task: Future[T | ScalerError]) -> T:
    result = task.result()
    if isinstance(result, ScalerError):
        raise result
    return result
