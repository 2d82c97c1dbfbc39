"""Read the pod network and the kube-proxy mode of a running cluster, before nodes are added or removed."""

from __future__ import annotations

from concurrent.futures import as_completed
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler import assets
from scaler.drivers import cni
from scaler.drivers.cni import CniClients
from scaler.errors import GuardError, ScalerError
from scaler.facts import running
from scaler.gateways.parallel import Threads
from scaler.gateways.timeouts import limit_text, scaled
from scaler.model import node_features, profiles
from scaler.model import proxy as proxies
from scaler.model.network import Network
from scaler.model.proxy import ExistingProxy
from scaler.plan import plan

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host, Settings
    from scaler.model.state import ClusterState

# Number of masters that are queried in parallel, and then of workers; one response is enough.
_AT_ONCE = 3
# Timeout for these nodes: others are queried at the same time, and without any response the run continues.
SECONDS = 12.0


class NetworkSnapshot(NamedTuple):
    """Hold the state of the pod network and of kube-proxy in the running cluster, and how its nodes are set up.

    ``features`` are those of ``node_features`` that the nodes have; ``unknown_features`` could not be read.
    """

    network: Network = Network()
    proxy: ExistingProxy = ExistingProxy()
    profile: str = ""
    features: tuple[str, ...] = ()
    unknown_features: tuple[str, ...] = ()

    @property
    def existing_nodes(self) -> plan.ExistingNodes:
        """Return the settings that a plan takes from the existing nodes."""
        inherited = {
            "kube_proxy_mode": self.proxy.mode,
            "kube_proxy_ipvs_scheduler": self.proxy.scheduler,
            profiles.VARIABLE: self.profile,
            **dict.fromkeys(self.features, "true"),
        }
        return plan.ExistingNodes(
            inherited_variables={k: v for k, v in inherited.items() if v}, needs_join_step=self.network.needs_join_step
        )

    @property
    def warnings(self) -> tuple[str, ...]:
        """Return the warnings about the network."""
        host = self.proxy.host
        fails = f"kube-proxy.service fails on {host}; for the reason run there: journalctl -u kube-proxy.service -n 20"
        warnings = [*self.network.warnings, *([fails] if self.proxy.fails else [])]
        if names := " and ".join(self.unknown_features):
            warnings.append(
                f"no running node could be read, so the new node gets false for {names}; "
                f"to choose, set {names} in the inventory"
            )
        return tuple(warnings)


def inspect(
    session: Session, state: ClusterState, *, without: Collection[str] = (), lost: Sequence[Host] = ()
) -> NetworkSnapshot:
    """Read the network from its own API, and the kube-proxy mode from Ready nodes, except those in ``without``."""
    kubelets: list[running.Running] = []
    with Threads(1) as pool:
        pending = pool.submit(_read_proxy, session, state, without, kubelets)
        found = cni.driver_for(session.cluster.settings.cni).examine(clients(session), network(session, lost))
        proxy = pending.result()
    if not proxy.mode and found.replaces_proxy and not session.cluster.settings.kube_proxy_mode:
        # No node reported a mode, but the configuration of the network shows that it replaces kube-proxy.
        proxy = proxy.model_copy(update={"mode": "none"})
    if kubelets:
        return _like_nodes(NetworkSnapshot(found, proxy), kubelets)
    return NetworkSnapshot(
        found, proxy, unknown_features=_unset_features(session.cluster.settings) if proxy.why else ()
    )


def inspect_hosts(session: Session, state: ClusterState, hosts: Sequence[Host]) -> NetworkSnapshot:
    """Like ``inspect``, with the kube-proxy mode and the profile of ``hosts``, which need no Node, if they run."""
    kubelets: list[running.Running] = []
    proxy = _first_mode(session, hosts[:_AT_ONCE], {}, [], kubelets)
    if not (proxy and kubelets):
        return inspect(session, state)
    return _like_nodes(NetworkSnapshot(network(session), proxy), kubelets)


def inspect_workers(session: Session) -> NetworkSnapshot:
    """Read the kube-proxy mode, the profile and the features from the first workers, without the API."""
    kubelets: list[running.Running] = []
    proxy = _first_mode(session, session.cluster.working()[:_AT_ONCE], {}, [], kubelets) or ExistingProxy()
    if kubelets:
        return _like_nodes(NetworkSnapshot(proxy=proxy), kubelets)
    return NetworkSnapshot(proxy=proxy, profile=profiles.CIS, features=tuple(node_features.FILES))


def _like_nodes(snapshot: NetworkSnapshot, nodes: Sequence[running.Running]) -> NetworkSnapshot:
    """Return ``snapshot`` with the profile and the features that all ``nodes`` have."""
    profile = profiles.of_commands("kubelet", (node.components["kubelet"] for node in nodes))
    features = [name for name in node_features.FILES if all(node.features.get(name) for node in nodes)]
    return snapshot._replace(profile=profile, features=tuple(features))


def _unset_features(settings: Settings) -> tuple[str, ...]:
    """Return the features that a new node has to take from the running nodes."""
    if settings.adopted:
        return ()
    names = node_features.FILES if settings.cni == "routed" else [node_features.RESERVE]
    return tuple(name for name in names if getattr(settings, name) is None)


def network(session: Session, lost: Sequence[Host] = ()) -> Network:
    """Read the pod network only; ``lost`` are members of etcd that the session's cluster lacks."""
    return cni.driver_for(session.cluster.settings.cni).read(clients(session, lost))


def clients(session: Session, other_members: Sequence[Host] = ()) -> CniClients:
    """Return the clients for the network's driver."""
    return CniClients(session.cluster, session.kube, session.ssh, session.etcd, other_members)


def may_leave(session: Session, names: Sequence[str], state: ClusterState, lost: Sequence[Host] = ()) -> Network:
    """Return the network if ``names`` is not empty; raises GuardError if it does not work without these nodes."""
    if not names:
        return Network()
    driver, found = cni.driver_for(session.cluster.settings.cni), network(session, lost)
    if why := driver.may_leave(found, names, state.nodes):
        raise GuardError(
            why, hint=f"see {assets.page('reference/cni.md')} for what the remaining nodes need; nothing was changed"
        )
    return found


def _read_proxy(
    session: Session, state: ClusterState, without: Collection[str], kubelets: list[running.Running]
) -> ExistingProxy:
    """Return the kube-proxy mode that a Ready master reports, or if none does, a Ready worker.

    Masters are queried first, since among many workers one may be down. ``kubelets`` receives the state of each.
    """
    problems: dict[str, str] = {}
    without_proxy: list[str] = []
    for group in (session.cluster.masters, session.cluster.workers):
        hosts = [host for host in group if _is_ready(host, state, without)][:_AT_ONCE]
        if found := _first_mode(session, hosts, problems, without_proxy, kubelets):
            return found
    if without_proxy and not problems:
        return ExistingProxy(mode="none", host=", ".join(without_proxy))
    none = [f"{', '.join(without_proxy)}: no kube-proxy runs there"] if without_proxy else []
    return ExistingProxy(why="; ".join([*problems.values(), *none]) or "no node of the inventory is Ready")


def _first_mode(
    session: Session,
    hosts: Sequence[Host],
    problems: dict[str, str],
    without_proxy: list[str],
    kubelets: list[running.Running],
) -> ExistingProxy | None:
    """Return the first mode that a host reports; record the other hosts in ``without_proxy`` or ``problems``."""
    problems |= {host.name: f"{host.name}: no answer in {limit_text(SECONDS)}" for host in hosts}
    with Threads(_AT_ONCE, wait_on_exit=False) as pool, suppress(TimeoutError):
        pending = {pool.submit(running.inspect, session.ssh, host, etcd=False): host.name for host in hosts}
        for future in as_completed(pending, timeout=scaled(SECONDS)):
            name = pending[future]
            try:
                host_state = future.result()
            except ScalerError as e:
                problems[name] = e.message
                continue
            if "kubelet" in host_state.components:
                kubelets.append(host_state)
            if "kube-proxy" not in host_state.components and host_state.proxy_mode and not host_state.proxy_fails:
                return ExistingProxy(mode="none", host=name, in_pods=True)
            if host_state.proxy_mode:
                return ExistingProxy(
                    mode=host_state.proxy_mode,
                    scheduler=_scheduler(host_state),
                    host=name,
                    fails=host_state.proxy_fails,
                    without_tokens=name if host_state.refuses_tokens else "",
                )
            if host_state.proxy_fails:
                problems[name] = f"{name}: kube-proxy.service fails"
            elif "kube-proxy" in host_state.components:
                problems[name] = f"{name}: kube-proxy does not report its mode"
            else:
                del problems[name]
                without_proxy.append(name)
    return None


def _is_ready(host: Host, state: ClusterState, without: Collection[str]) -> bool:
    node = state.node(host.name)
    return host.name not in without and node is not None and node.ready


def _scheduler(host_state: running.Running) -> str:
    return (host_state.proxy_scheduler or proxies.DEFAULT_SCHEDULER) if host_state.proxy_mode == "ipvs" else ""
