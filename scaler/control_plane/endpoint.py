"""Plan how scaler itself reaches the API without the masters that leave."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import dns
from scaler.clients.parallel import run_each
from scaler.control_plane.api_clients.departure import server_name
from scaler.control_plane.steps.move_endpoint import failure_at, with_endpoint
from scaler.engine import history
from scaler.engine.open_runs import open_runs_by_host
from scaler.errors import GuardError, InputError
from scaler.inventory import api_endpoint
from scaler.model.endpoints import is_loopback
from scaler.model.findings import Finding
from scaler.model.names import canonical, is_address
from scaler.model.plans.endpoint import EndpointMove, redundant_endpoint_hint
from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.endpoint import Setting
    from scaler.session.session import Session

_DNS_SECONDS = 2.0


def prepare(
    session: Session, leaving: Sequence[Host], joining: Sequence[Host], *, dead: bool
) -> tuple[EndpointMove, ...]:
    """Return the changes of ``api_endpoint`` and scaler's kubeconfig, if they name one of the ``leaving`` masters.

    Raises GuardError if nodes depend on that endpoint, if no other server answers, or if a file cannot be changed.
    If the old server does not answer, ``session`` uses the new one from now on, for the Lease too.
    """
    cluster = session.cluster
    settings = cluster.settings
    now = _servers(cluster)
    masters = {setting: name for setting, server in now.items() if (name := _master_at(cluster, server, leaving))}
    earlier = tuple(move for move in _of_incomplete_runs(cluster, leaving) if move.new == now[move.setting])
    earlier = tuple({move.setting: move for move in earlier if move.setting not in masters}.values())
    if "api_endpoint" in masters and _nodes_use_endpoint(cluster):
        # Nodes use this endpoint. If its master is lost, they have no API whatever scaler does.
        if not dead:
            raise _not_movable(cluster, masters["api_endpoint"], leaving)
        del masters["api_endpoint"]
    if not masters:
        return earlier
    staying = [settings.endpoint_for(host, master=True) for host in cluster.masters if host not in leaving]
    servers = staying if _master_at(cluster, settings.api_endpoint, leaving) else [settings.api_endpoint, *staying]
    failures = _failures(session, servers)
    new = next((server for server in servers if server not in failures), "")
    if dead and not new:
        # No API server answers: only etcd's members can be changed.
        return ()
    # A master that replaces the only one is verified by the step, once it runs.
    new = new or next((settings.endpoint_for(host, master=True) for host in joining if not staying), "")
    if not new:
        raise GuardError(
            f"scaler uses the API server of {', '.join(set(masters.values()))}, and no other one serves this machine: "
            + "; ".join(f"{server}: {why}" for server, why in failures.items()),
            hint="check routes, firewalls and the masters that stay; nothing was changed",
        )
    moves = tuple(EndpointMove(setting=name, master=host, old=now[name], new=new) for name, host in masters.items())
    for move in moves:
        _must_be_writable(cluster, move)
    if dead or (staying and any(failure_at(session.kube, old) for old in {move.old for move in moves})):
        session.use(_after(cluster, moves))
        session.use_server(new if "admin_kubeconfig" in masters else "")
        session.begin_planning()
    return (*earlier, *moves)


def moves_from_lost(cluster: Cluster, lost: Sequence[Host], new: str) -> tuple[EndpointMove, ...]:
    """Return the changes to HOST:PORT of scaler's own settings that name a ``lost`` master; no server is probed."""
    moves = tuple(
        EndpointMove(setting=setting, master=master, old=old, new=new)
        for setting, old in _servers(cluster).items()
        if (master := _master_at(cluster, old, lost))
        and not (setting == "api_endpoint" and _nodes_use_endpoint(cluster))
    )
    for move in moves:
        _must_be_writable(cluster, move)
    return moves


def lost_owner(cluster: Cluster, lost: Sequence[Host]) -> str:
    """Return the ``lost`` master whose own address is the endpoint of the nodes; empty if there is none."""
    return _master_at(cluster, cluster.settings.api_endpoint, lost) if _nodes_use_endpoint(cluster) else ""


def _servers(cluster: Cluster) -> dict[Setting, str]:
    settings = cluster.settings
    return {
        "admin_kubeconfig": api_endpoint.server_of(settings.admin_kubeconfig),
        "api_endpoint": settings.api_endpoint,
    }


def _nodes_use_endpoint(cluster: Cluster) -> bool:
    return not cluster.settings.balancer_on_each_node or cluster.settings.api_port != cluster.settings.api_server_port


def for_clients(cluster: Cluster, leaving: Sequence[Host], moves: Sequence[EndpointMove]) -> Cluster:
    """Return ``cluster`` with an ``api_endpoint`` that clients can use without the ``leaving`` masters."""
    cluster = _after(cluster, moves)
    if not _master_at(cluster, cluster.settings.api_endpoint, leaving):
        return cluster
    staying = (cluster.settings.endpoint_for(host, master=True) for host in cluster.masters if host not in leaving)
    return with_endpoint(cluster, next(staying))


def warnings(cluster: Cluster, leaving: Sequence[Host], moves: Sequence[EndpointMove]) -> list[Finding]:
    """Return what the operator must change beside ``moves``: copies of scaler's files, or the endpoint itself."""
    if moved := next((move for move in moves if move.setting == "api_endpoint"), None):
        message = f"copies of this inventory and exported kubeconfigs still name {moved.old}"
        return [Finding.action("endpoint-copies-outdated", message, fix=f"write {moved.new} there")]
    settings = cluster.settings
    if master := _master_at(cluster, settings.api_endpoint, leaving):
        error = _not_movable(cluster, master, leaving)
        message = f"api_endpoint {settings.api_endpoint} is lost with {master}"
        return [Finding.action("endpoint-lost", message, fix=error.hint)]
    addresses = addresses_of(settings.api_host)
    return [
        Finding.action(
            "stale-dns-record",
            f"api_endpoint {settings.api_host} also resolves to {host.address}, the address of {host.name}",
            fix="delete that DNS record",
        )
        for host in leaving
        if host.address in addresses
    ]


def addresses_of(name: str) -> set[str]:
    """Return the addresses that this machine, or else the site, gets for ``name``, which can be an address itself."""
    if is_address(name):
        return {name}
    try:
        return set(dns.lookup(name))
    except InputError:
        return set(dns.lookup_in_site(name))


def resolve_names(names: Iterable[str]) -> dict[str, set[str]]:
    """Return the addresses of each name that resolves quickly: a warning is not worth the wait for a slow resolver."""
    results = run_each(names, addresses_of, seconds=_DNS_SECONDS)
    return {name: found for name, found in results.items() if isinstance(found, set)}


def _after(cluster: Cluster, moves: Sequence[EndpointMove]) -> Cluster:
    return next((with_endpoint(cluster, move.new) for move in moves if move.setting == "api_endpoint"), cluster)


def _master_at(cluster: Cluster, server: str, leaving: Sequence[Host]) -> str:
    """Return the name of the leaving master if HOST:PORT leads to no host that stays."""
    name = canonical(server_name(f"https://{server}"))
    if not leaving or not name or is_loopback(name) or name == cluster.settings.vip:
        return ""
    owners = {alias: host.name for host in leaving for alias in host.aliases}
    if name in owners:
        return owners[name]
    masters = [owners.get(address, "") for address in sorted(addresses_of(name))]
    return masters[0] if masters and all(masters) else ""


def _of_incomplete_runs(cluster: Cluster, leaving: Sequence[Host]) -> Iterator[EndpointMove]:
    """Yield the moves of runs that this one continues: a rollback needs their old values."""
    by_host = open_runs_by_host(history.runs(cluster.name))
    for host in leaving:
        for run in by_host.get(host.name, ()):
            if isinstance(run.plan, Plan):
                moves = (move for move in run.plan.endpoint_moves if move.master == host.name)
                yield from (move for move in moves if not run.is_copy or leaves_master(cluster, move))


def leaves_master(cluster: Cluster, move: EndpointMove) -> bool:
    """Return whether the old server of ``move`` is its master, by the inventory."""
    return bool(_master_at(cluster, move.old, [host for host in cluster.masters if host.name == move.master]))


def _failures(session: Session, servers: Sequence[str]) -> Mapping[str, str]:
    """Return why each of ``servers`` cannot be used, up to the first one that can."""
    found = {}
    for server in servers:
        if not (why := failure_at(session.kube, server)):
            break
        found[server] = why
    return found


def _not_movable(cluster: Cluster, master: str, leaving: Sequence[Host]) -> GuardError:
    staying = [cluster.settings.endpoint_for(host, master=True) for host in cluster.masters if host not in leaving]
    direct = f"; or to a master that stays: scaler set-endpoint --address {staying[0]}" if staying else ""
    return GuardError(
        f"api_endpoint {cluster.settings.api_endpoint} is {master}'s own: the API would be unreachable",
        hint=f"{redundant_endpoint_hint(cluster)}{direct}",
    )


def _must_be_writable(cluster: Cluster, move: EndpointMove) -> None:
    try:
        api_endpoint.change(cluster, move.setting, move.old, move.new, write=False)
    except InputError as e:
        path = cluster.settings.admin_kubeconfig
        what, by_hand = {
            "api_endpoint": (f"api_endpoint {move.old}", f"set api_endpoint to {move.new}"),
            "admin_kubeconfig": (path, f"write server: https://{move.new} into {path}"),
        }[move.setting]
        raise GuardError(
            f"{what} names the API server of {move.master}, and scaler cannot change it: {e.message}",
            hint=f"{by_hand}, then run the same command again; nothing was changed",
        ) from e
