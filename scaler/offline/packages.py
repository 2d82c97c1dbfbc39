"""List the system packages that the hosts of an inventory lack for their roles; nothing is changed."""

from __future__ import annotations

import shlex
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.access import trust
from scaler.clients.ssh import on_each
from scaler.errors import InputError, ScalerError
from scaler.install.reference import stored
from scaler.model import systems
from scaler.model.base import Value
from scaler.model.facts import SystemFacts
from scaler.model.state import NO_CLUSTER
from scaler.model.summaries import host_list, without_name
from scaler.network import cni
from scaler.nodes import networks
from scaler.preflight import cni_plugins, components, kernel, kernel_packages, probe, proxy
from scaler.session import session as sessions
from scaler.session.inventories import argument

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.facts import HostFacts
    from scaler.model.inventory import Cluster, Host
    from scaler.model.network import Network
    from scaler.model.worker_model import WorkerModel


class HostPackages(Value):
    """The packages that a host lacks, and the command that installs them.

    ``not_asked`` is why the host could not be read; ``packages`` then has all packages of its roles.
    """

    host: str
    packages: tuple[str, ...] = ()
    command: str = ""
    not_asked: str = ""


def find_missing(cluster: Cluster, *, read_hosts: bool = True) -> tuple[HostPackages, ...]:
    """Read all hosts in parallel; return those that lack packages, and those that cannot be read."""
    try:
        model = _worker_model(cluster)
    except ScalerError as e:
        return tuple(HostPackages(host=name, not_asked=e.with_hint) for name in cluster.hosts())
    workers = {host.name for host in (*cluster.workers, *cluster.standby)}
    roles = {name: _Roles(cluster, host, model, is_worker=name in workers) for name, host in cluster.hosts().items()}
    option = f"--cluster {shlex.quote(argument(cluster))}"
    results: dict[str, HostFacts | ScalerError]
    if read_hosts:
        no_key = InputError("its SSH key is unknown", hint=f"run: scaler trust {option}")
        results = dict.fromkeys(trust.unknown(cluster), no_key)
    else:
        no_option = InputError(
            "hosts are read only with --offline", hint=f"run: scaler inventory check --offline {option}"
        )
        results = dict.fromkeys(roles, no_option)
    trusted = [host for host in cluster.hosts().values() if host.name not in results]
    snapshot = networks.expected(cluster.settings)
    if trusted:
        with sessions.opened(cluster) as session:
            results |= on_each(trusted, lambda host: roles[host.name].read(session.ssh))
            members = (*cluster.working(), *cluster.masters)
            answering = [host for host in members if not isinstance(results[host.name], ScalerError)]
            if answering and cluster.settings.admin_kubeconfig.exists():
                snapshot = _running_network(session, answering, snapshot.network)
    entries = [roles[name].compare(results[name], snapshot) for name in roles]
    return tuple(entry for entry in entries if entry.packages or entry.not_asked)


def describe(entries: Iterable[HostPackages]) -> list[tuple[str, str]]:
    """Return a message and its next step for each group of hosts with the same result."""
    groups: dict[HostPackages, list[str]] = {}
    for entry in entries:
        groups.setdefault(entry.model_copy(update={"host": ""}), []).append(entry.host)
    lines: list[tuple[str, str]] = []
    for entry, names in groups.items():
        packages = ", ".join(entry.packages)
        message = f"missing system packages: {packages}"
        step = f"with a mirror or the installation media as package source, run there: {entry.command}"
        if entry.not_asked:
            message = f"could not be asked for system packages: {entry.not_asked}; it needs: {packages or 'unknown'}"
            alternative = f"; or, {step}" if packages else ""
            step = f"fix the cause and repeat the check{alternative}"
        if newer_kernel := kernel_packages.newer_kernel_remedy(entry.packages):
            step += f"; {newer_kernel}"
        lines.append((host_list(names) + f": {message}", step))
    return lines


def _worker_model(cluster: Cluster) -> WorkerModel | None:
    directory = cluster.settings.worker_model
    return stored.read(directory) if directory else None


def _running_network(session: sessions.Session, nodes: Sequence[Host], expected: Network) -> networks.NetworkSnapshot:
    """Read the network and kube-proxy's mode, which new nodes inherit; without the API, only the mode."""
    with suppress(ScalerError):
        return networks.inspect_hosts(session, NO_CLUSTER, nodes)
    return networks.inspect_workers(session)._replace(network=expected)


class _Roles:
    """The roles of one host; a host on standby counts as a worker. Without facts, all that it needs is missing."""

    def __init__(self, cluster: Cluster, host: Host, model: WorkerModel | None, *, is_worker: bool) -> None:
        is_master = host in cluster.masters
        is_worker = is_worker and not is_master
        self._cluster = cluster
        self._host = host
        self._is_node = is_worker or (is_master and cluster.settings.masters_are_nodes)
        self._model = model if self._is_node else None
        self._variables = cluster.variables_of(host, master=is_master)
        self._balancers = components.balancer_programs(cluster, host, worker=is_worker)

    def read(self, ssh: Ssh) -> HostFacts:
        """Run preflight's probe, without its connections to the API and to registries."""
        request = probe.request(self._cluster, self._host, "workers", b"", (), self._model, ())
        request |= {"balancers": self._balancers, "images": [], "registries": {}, "leftovers": []}
        return probe.read(ssh, self._host, request).facts

    def compare(self, result: HostFacts | ScalerError, snapshot: networks.NetworkSnapshot) -> HostPackages:
        """Return the packages that the host lacks, by the ``result`` of reading it."""
        facts = None
        not_asked = ""
        packages: set[str] = set()
        if isinstance(result, ScalerError):
            not_asked = without_name(self._host.name, result.with_hint)
            packages.add("python3")
        else:
            facts = result
        system = systems.of_host(self._variables, facts or SystemFacts())
        purposes = [name for name in self._balancers if not (facts and facts.balancers.get(name))]
        if self._is_node:
            programs, modules = self._network_needs(snapshot)
            if facts:
                programs -= set(facts.programs or ())
            purposes += [*programs, *self._missing_runtime(facts, system)]
            if facts and self._lacks_modules(facts, modules):
                packages.update(kernel_packages.extra_modules(system.family, facts))
        if self._model:
            files = facts.files if facts else ()
            packages.update(package for path, package in self._model.packages.items() if path not in files)
        for purpose in purposes:
            packages.update(system.packages.get(purpose, ()))
        names = tuple(sorted(packages))
        command = shlex.join([*system.install, *names])
        return HostPackages(host=self._host.name, packages=names, command=command, not_asked=not_asked)

    def _network_needs(self, snapshot: networks.NetworkSnapshot) -> tuple[set[str], set[str]]:
        """Return the programs and the kernel modules for the pod network and kube-proxy."""
        settings = self._cluster.settings
        mode = settings.kube_proxy_mode or snapshot.proxy.mode or proxy.DEFAULT_MODE
        config = self._variables.get("kube_proxy_config")
        if isinstance(config, dict) and not self._model and mode != "none":
            mode = str(config.get("mode") or mode)
        of_proxy = proxy.needs(mode, settings.kube_proxy_ipvs_scheduler or snapshot.proxy.scheduler)
        programs = {*of_proxy.programs, *snapshot.network.needs.programs}
        modules = {*of_proxy.modules, *snapshot.network.needs.modules}
        if proxy.wants_conntrack(mode, settings.kubernetes_version):
            programs.add("conntrack")
        if "iptables" in programs:
            modules.update(kernel.IPTABLES_MODULES)
        return programs, modules

    def _lacks_modules(self, facts: HostFacts, of_network: set[str]) -> bool:
        loaded = kernel.loaded_at_join(self._cluster, self._host, self._model)
        modules = {"overlay", "br_netfilter", *of_network, *loaded}
        return any(facts.modules.get(name) == "absent" or name in facts.uninstalled_modules for name in modules)

    def _missing_runtime(self, facts: HostFacts | None, system: systems.OperatingSystem) -> Iterator[str]:
        """Yield containerd and the CNI plugins, if the host lacks them and scaler does not bring them."""
        settings = self._cluster.settings
        if self._model:
            return
        if settings.runtime_source == "distribution" and not (facts and facts.containerd):
            yield "containerd"
        if settings.cni_plugins_version:
            return
        directories = (cni_plugins.directory_of(self._cluster, self._host), system.cni_dir)
        files = facts.files if facts else ()
        for plugin in cni.driver_for(settings.cni).plugins:
            if not any(f"{directory}/{plugin}" in files for directory in directories):
                yield "cni_plugins"
