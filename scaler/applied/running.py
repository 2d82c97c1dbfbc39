"""Find the hosts that run in each group, for an inventory that was edited ahead of the cluster.

The result is a ``Cluster`` on which the usual additions and removals can be planned. A listed host that the cluster
lacks is on standby there, and a host on standby that still serves is in its group. A host that is off keeps its group.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from scaler.applied.groups import groups_changed_by, names_of, with_groups
from scaler.applied.running_balancers import BalancerFinder
from scaler.clients import kube
from scaler.clients.ssh import on_each
from scaler.engine import history
from scaler.engine.host_context import hosts_except
from scaler.engine.host_identity import read_identity
from scaler.engine.open_runs import open_runs_by_host
from scaler.errors import InputError, ScalerError
from scaler.inventory import fenced
from scaler.model.plans.changes import ADD_COMMANDS
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import DrainStep, Tag
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.session import direct_api

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.model.etcd import Member
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState
    from scaler.session.session import Session


class OpenChange(NamedTuple):
    """The unfinished ``run`` in which a host joins or leaves ``group``; ``advice`` says how to end that run."""

    run: str
    group: str
    joins: bool
    advice: str


class RunningCluster(NamedTuple):
    """The ``cluster`` with the hosts that run in each group, and the ``listed`` one of the inventory.

    By name, ``unverified`` has the reason why the role of a host could not be read, and ``unknown`` describes the Nodes
    and etcd members that the inventory does not have. The backends of ``stale_balancers`` are not the masters.
    """

    cluster: Cluster
    listed: Cluster
    state: ClusterState
    open_changes: dict[str, OpenChange]
    unverified: dict[str, str]
    unknown: dict[str, str]
    stale_balancers: list[str]
    stopped_balancers: tuple[str, ...] = ()
    # The command has just found that it must use a master instead of the API endpoint.
    is_endpoint_down: bool = False


def inspect(session: Session) -> RunningCluster:
    """Read the Nodes, etcd's members, the API servers and the load balancers; nothing is changed."""
    is_endpoint_down = not session.has_api
    if is_endpoint_down:
        # The load balancers may be about to be repaired or replaced.
        direct_api.connect(session)
    else:
        direct_api.return_to_endpoint(session)
    return _RoleFinder(session).inspect()._replace(is_endpoint_down=is_endpoint_down)


def use_for_lost_hosts(session: Session, names: Collection[str], group: str) -> None:
    """Let ``session`` work on the hosts that run, if the lost hosts ``names`` were moved from ``group`` to standby."""
    cluster = session.cluster
    hosts = [host for host in map(cluster.host_named, names) if host and host in cluster.waiting()]
    if cluster.listed or not session.has_api or len(hosts) != len(names):
        return
    running = inspect(session).cluster
    if names_of(hosts) & names_of(getattr(running, group)):
        session.use(running)


class _RoleFinder:
    """Collects the evidence for the roles of the inventory's hosts."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._listed = session.cluster.listed or session.cluster
        self._hosts = self._listed.hosts()
        self._state = kube.inspect(session.kube)
        # A fenced host may have returned with the cluster's old data.
        self._fenced = fenced.read(self._listed)
        self._unverified: dict[str, str] = {}
        self._unknown = {node.name: "a Node" for node in self._state.nodes if node.name not in self._hosts}
        self._open_changes: dict[str, OpenChange] = {}
        self._runs = history.runs(self._listed.name)
        self._open_runs = open_runs_by_host(self._runs)

    def inspect(self) -> RunningCluster:
        nodes = [node for node in self._state.nodes if node.name in self._hosts]
        joined_nodes = {node.name for node in nodes if RUN_ANNOTATION not in node.metadata.annotations}
        # People also give the label of a master to workers.
        labelled = {node.name for node in nodes if node.is_master} - names_of(self._listed.working())
        masters = self._read_api_servers() | (labelled & joined_nodes)
        members = self._read_members(masters)
        has_stacked_etcd = self._listed.has_stacked_etcd and not members.isdisjoint(masters)
        if has_stacked_etcd:
            masters |= members
        else:
            masters |= self._find_stopped_masters(masters, joined_nodes)
        names = {"masters": masters, "etcd": members, "workers": joined_nodes - masters}
        balancers = BalancerFinder(self._session, self._listed, self._runs)
        names["loadbalancers"] = balancers.find_serving()
        self._follow_open_runs(names, has_stacked_etcd=has_stacked_etcd)
        if not names["masters"]:
            raise InputError(
                f"none of the masters that run is in {self._listed.hosts_file}",
                hint="list them under 'masters', or under 'standby' to remove them; nothing was changed",
            )
        cluster = with_groups(self._listed, names)
        return RunningCluster(
            cluster=cluster,
            listed=self._listed,
            state=self._state,
            open_changes=self._open_changes,
            unverified=self._unverified | balancers.unverified,
            unknown=self._unknown,
            stale_balancers=[] if self._is_control_plane_changing(cluster) else balancers.find_stale(cluster),
            stopped_balancers=tuple(balancers.stopped),
        )

    def _is_control_plane_changing(self, cluster: Cluster) -> bool:
        """Return whether an unfinished run changes a master, a member or a load balancer."""
        changing_groups = {change.group for change in self._open_changes.values()}
        return bool(changing_groups - {"workers"} or self._open_runs.keys() & cluster.control_plane.keys())

    def _read_api_servers(self) -> set[str]:
        """Return the hosts behind the Service kubernetes; if it names none, the listed masters that answer."""
        client = self._session.kube
        addresses: set[str] = set()
        with suppress(ScalerError):
            endpoints = client.find(kube.resources.ENDPOINTS, "kubernetes", namespace="default") or {}
            for subset in endpoints.get("subsets") or ():
                addresses.update(address["ip"] for address in subset.get("addresses") or ())
        addresses -= self._fenced.keys()
        # API servers can advertise the address of their load balancer.
        addresses -= {host.address for host in self._listed.loadbalancers if host not in self._listed.masters}
        if serving := {name for name, host in self._hosts.items() if host.address in addresses}:
            return serving

        def read_version(host: Host) -> str:
            return client.at(self._listed.settings.endpoint_for(host, master=True)).within(5).version()

        results = on_each([host for host in self._listed.masters if host.address not in self._fenced], read_version)
        return {name for name, result in results.items() if not isinstance(result, ScalerError)}

    def _find_stopped_masters(self, known: set[str], joined_nodes: set[str]) -> set[str]:
        """Return the listed masters that may be down, where neither etcd nor a Node's label shows the masters."""
        doubtful = hosts_except(self._listed.masters, known)
        if self._listed.settings.masters_are_nodes:
            doubtful = [host for host in doubtful if host.name in joined_nodes]
        stopped = set()
        for name, result in on_each(doubtful, lambda host: read_identity(self._session.ssh, host, "masters")).items():
            if isinstance(result, ScalerError):
                self._unverified[name] = result.with_hint
                stopped.add(name)
            elif result.claim is not None:
                stopped.add(name)
        return stopped

    def _read_members(self, masters: set[str]) -> set[str]:
        """Return the hosts that are voting members of etcd; if no member answers, those that are likely to be."""
        listed = self._listed
        if not listed.etcd:
            return set()
        candidates = [host for host in (*listed.etcd, *listed.waiting()) if host.address not in self._fenced]
        if listed.has_stacked_etcd:
            candidates = [host for host in candidates if host.name in masters]
        errors = []
        for host in candidates:
            try:
                return self._match_members(self._session.etcd_on(host).members())
            except ScalerError as e:
                errors.append(e)
        assumed = names_of(candidates if listed.has_stacked_etcd else listed.etcd)
        # On some adopted clusters, scaler has no access to etcd and changes only workers.
        if errors and ADD_COMMANDS["masters"] not in listed.settings.refused_commands:
            self._unverified |= dict.fromkeys(assumed, f"etcd's members cannot be read: {errors[0].with_hint}")
        return assumed

    def _match_members(self, members: Iterable[Member]) -> set[str]:
        """Return the hosts of the voting ``members``, by their peer URLs or else by their names."""
        name_by_alias: dict[str | None, str] = {}
        for host in self._hosts.values():
            name_by_alias |= dict.fromkeys(host.aliases, host.name)
        names = set()
        for member in members:
            aliases = [*(urlsplit(url).hostname for url in member.peer_urls), member.name]
            name = next((name_by_alias[alias] for alias in aliases if alias in name_by_alias), "")
            if not name:
                self._unknown[member.called] = "a member of etcd"
            elif not member.learner:
                names.add(name)
        return names

    def _follow_open_runs(self, names: dict[str, set[str]], *, has_stacked_etcd: bool) -> None:
        """Give each host of an unfinished addition or removal the groups that it had before that run."""
        known_runs = history.History(self._runs)
        for name, open_runs in self._open_runs.items():
            run = open_runs[-1]
            plan = run.plan
            if name not in self._hosts or not isinstance(plan, Plan) or plan.kind.effect != "membership":
                continue
            groups = groups_changed_by(plan, plan.host(name), has_stacked_etcd=has_stacked_etcd)
            joins = not plan.is_leaving(name)
            main_group = plan.adds_to if joins else plan.removes_from
            self._open_changes[name] = OpenChange(run.name, main_group, joins, known_runs.next_step(run))
            if joins:
                for group in groups:
                    names[group].discard(name)
                if main_group == "masters":
                    self._restore_worker(names["workers"], name, plan)
            elif not any(step_matches(step, Tag.REMOVES_FROM_INVENTORY) for step in run.completed.get(name, ())):
                # Not every master that leaves is a load balancer.
                for group in (groups - {"loadbalancers"}) | {main_group}:
                    names[group].add(name)

    @staticmethod
    def _restore_worker(workers: set[str], name: str, plan: Plan) -> None:
        """Count the future master ``name`` among the ``workers`` only if ``plan`` promotes it."""
        if name in plan.hosts_of(DrainStep):
            workers.add(name)
        else:
            workers.discard(name)
