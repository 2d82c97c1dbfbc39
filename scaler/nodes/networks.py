"""Read the pod network and the kube-proxy mode of a running cluster, before nodes are added or removed."""

from __future__ import annotations

from concurrent.futures import as_completed
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler import assets
from scaler.clients.parallel import Threads
from scaler.clients.probes import running
from scaler.clients.timeouts import limit_text, scaled
from scaler.errors import GuardError, ScalerError
from scaler.model.findings import Finding
from scaler.model.network import ExpectedNetwork, Needs, Network
from scaler.model.plans import plan
from scaler.network import cni
from scaler.network.cni import CniClients, routed
from scaler.preflight import proxy as proxies
from scaler.preflight.proxy import ExistingProxy

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.model.state import ClusterState
    from scaler.session.session import Session

# Number of masters that are queried in parallel, and then of workers; one response is enough.
_AT_ONCE = 3
# Timeout for these nodes: others are queried at the same time.
SECONDS = 12.0
# The kernel modules of each network's default configuration.
_DEFAULT_MODULES = {"calico": ("ip_set", "ipip"), "cilium": ("vxlan",), "flannel": ("vxlan",)}


class NetworkSnapshot(NamedTuple):
    """Hold the state of the pod network and of kube-proxy in the running cluster."""

    network: Network = Network()
    proxy: ExistingProxy = ExistingProxy()

    def settings_to_inherit(self) -> plan.InheritedSettings:
        """Return the settings that a plan takes from the existing nodes."""
        variables = {"kube_proxy_mode": self.proxy.mode, "kube_proxy_ipvs_scheduler": self.proxy.scheduler}
        inherited = {name: value for name, value in variables.items() if value}
        return plan.InheritedSettings(inherited_variables=inherited, needs_join_step=self.network.needs_join_step)

    @property
    def warnings(self) -> tuple[Finding, ...]:
        """Return the actions and notes about the network."""
        warnings = list(self.network.warnings)
        if self.proxy.fails:
            fix = "for the reason run there: journalctl -u kube-proxy.service -n 20"
            warnings.append(
                Finding.action("kube-proxy-fails", "kube-proxy.service fails", fix=fix, subject=self.proxy.host)
            )
        return tuple(warnings)


def expected(settings: Settings) -> NetworkSnapshot:
    """Return the network's needs as far as the inventory shows them."""
    needs = Needs(modules=dict.fromkeys(_DEFAULT_MODULES.get(settings.cni, ()), settings.cni))
    if settings.cni == "routed" and settings.cni_routing != "static":
        needs = routed.bird_needs(settings)
    return NetworkSnapshot(ExpectedNetwork(needs=needs))


def inspect(
    session: Session, state: ClusterState, *, without: Collection[str] = (), lost: Sequence[Host] = ()
) -> NetworkSnapshot:
    """Return a snapshot of the pod network and of the kube-proxy mode.

    The nodes named in ``without`` are not queried. ``lost`` are etcd members that ``session.cluster`` omits.
    """
    settings = session.cluster.settings
    survey = _NodeSurvey(session)
    with Threads(1) as pool:
        proxy_task = pool.submit(survey.read_proxy, state, without)
        driver = cni.driver_for(settings.cni)
        cni_clients = clients(session)
        configured_network = read_pod_network(session, lost)
        # The driver adds the details that only preflight needs.
        pod_network = driver.examine(cni_clients, configured_network)
        proxy = proxy_task.result()

    mode_is_known = bool(proxy.mode or settings.kube_proxy_mode)
    if not mode_is_known and pod_network.replaces_proxy:
        proxy = proxy.model_copy(update={"mode": "none"})
    return NetworkSnapshot(pod_network, proxy)


def inspect_hosts(session: Session, state: ClusterState, hosts: Sequence[Host]) -> NetworkSnapshot:
    """Read the network, with the kube-proxy mode of ``hosts``, which need no Node, or else with that of Ready nodes."""
    if proxy := _NodeSurvey(session).query_proxy(hosts):
        return NetworkSnapshot(read_pod_network(session), proxy)
    return inspect(session, state)


def inspect_workers(session: Session) -> NetworkSnapshot:
    """Read the kube-proxy mode from the first workers, without the API."""
    return NetworkSnapshot(proxy=_NodeSurvey(session).query_proxy(session.cluster.working()) or ExistingProxy())


def read_pod_network(session: Session, lost: Sequence[Host] = ()) -> Network:
    """Read the pod network, without the kube-proxy mode.

    ``lost`` are etcd members that ``session.cluster`` omits; Calico may still list them as its etcd endpoints.
    """
    return cni.driver_for(session.cluster.settings.cni).read(clients(session, lost))


def clients(session: Session, other_members: Sequence[Host] = ()) -> CniClients:
    """Return the clients for the CNI driver; ``other_members`` are etcd members that ``session.cluster`` omits."""
    # The driver needs the etcd members because Calico can store its data in etcd.
    return CniClients(session.cluster, session.kube, session.ssh, session.etcd, other_members)


def may_leave(session: Session, names: Sequence[str], state: ClusterState, lost: Sequence[Host] = ()) -> Network:
    """Return the network if ``names`` is not empty; raises GuardError if it does not work without these nodes."""
    if not names:
        return Network()
    driver, found = cni.driver_for(session.cluster.settings.cni), read_pod_network(session, lost)
    if why := driver.may_leave(found, names, state.nodes):
        raise GuardError(
            why,
            hint=f"see {assets.page('reference/inventory.md')} for what the remaining nodes need; nothing was changed",
        )
    return found


class _NodeSurvey:
    """Queries hosts over SSH for their kube-proxy mode."""

    def __init__(self, session: Session) -> None:
        self._session = session
        # Why a host reported no mode, by its name.
        self._why_no_mode: dict[str, str] = {}
        self._hosts_without_proxy: list[str] = []

    def read_proxy(self, state: ClusterState, excluded: Collection[str]) -> ExistingProxy:
        """Return the kube-proxy mode that a Ready master reports, or else a Ready worker, or why it is unknown.

        Masters are queried first, since among many workers one may be down.
        """
        cluster = self._session.cluster
        ready = {node.name for node in state.nodes if node.ready and node.name not in excluded}
        for group in (cluster.masters, cluster.workers):
            proxy = self.query_proxy([host for host in group if host.name in ready])
            if proxy:
                return proxy
        # No host reported a mode. query_proxy() has recorded which hosts failed, and which have no kube-proxy.
        reasons = list(self._why_no_mode.values())
        if self._hosts_without_proxy:
            names = ", ".join(self._hosts_without_proxy)
            if not reasons:
                return ExistingProxy(mode="none", host=names)
            reasons.append(f"{names}: no kube-proxy runs there")
        return ExistingProxy(why="; ".join(reasons) or "no node of the inventory is Ready")

    def query_proxy(self, hosts: Sequence[Host]) -> ExistingProxy | None:
        """Query the first few ``hosts`` in parallel; return the first kube-proxy mode that one reports in time.

        Also records why a host reported no mode.
        """
        hosts = hosts[:_AT_ONCE]
        # A host counts as silent until it has answered.
        for host in hosts:
            self._why_no_mode[host.name] = f"{host.name}: no answer in {limit_text(SECONDS)}"
        with Threads(_AT_ONCE, wait_on_exit=False) as pool, suppress(TimeoutError):
            name_by_task = {pool.submit(self._read_host_state, host): host.name for host in hosts}
            for task in as_completed(name_by_task, timeout=scaled(SECONDS)):
                name = name_by_task[task]
                try:
                    host_state = task.result()
                except ScalerError as e:
                    self._why_no_mode[name] = e.message
                    continue
                if host_state.proxy_mode:
                    return _proxy_of(name, host_state)
                self._record_missing_mode(name, host_state)
        return None

    def _read_host_state(self, host: Host) -> running.Running:
        """Read which components run on ``host``, and how they are set up."""
        return running.inspect(self._session.ssh, host, etcd=False)

    def _record_missing_mode(self, name: str, host_state: running.Running) -> None:
        """Record why host ``name`` answered without a mode; it is no problem if the host has no kube-proxy."""
        if host_state.proxy_fails:
            self._why_no_mode[name] = f"{name}: kube-proxy.service fails"
        elif "kube-proxy" in host_state.components:
            self._why_no_mode[name] = f"{name}: kube-proxy does not report its mode"
        else:
            # Drop the "no answer" entry that every queried host starts with.
            del self._why_no_mode[name]
            self._hosts_without_proxy.append(name)


def _proxy_of(name: str, host_state: running.Running) -> ExistingProxy:
    """Describe the kube-proxy of host ``name``, which has reported a mode."""
    is_service = "kube-proxy" in host_state.components or host_state.proxy_fails
    if not is_service:
        # kube-proxy runs in a pod, so scaler installs none.
        return ExistingProxy(mode="none", host=name, in_pods=True)
    scheduler = ""
    if host_state.proxy_mode == "ipvs":
        scheduler = host_state.proxy_scheduler or proxies.DEFAULT_SCHEDULER
    host_refusing_tokens = name if host_state.refuses_tokens else ""
    return ExistingProxy(
        mode=host_state.proxy_mode,
        scheduler=scheduler,
        host=name,
        fails=host_state.proxy_fails,
        without_tokens=host_refusing_tokens,
    )
