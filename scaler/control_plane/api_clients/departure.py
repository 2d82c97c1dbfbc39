"""Find the programs, hosts and kubeconfigs that use the API server of a leaving master, from the hosts' reports."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.model.endpoints import is_loopback
from scaler.model.findings import Finding
from scaler.model.names import canonical, is_address, natural_key
from scaler.model.status import ApiClient
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from scaler.control_plane.api_clients.model import ClientProgram, HostClients
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState


def masters_by_alias(cluster: Cluster, host: str = "") -> dict[str, str]:
    """Map each host name and address of a master to the master's name.

    Leave out ``host``, whose components may use its own API server, and the name or address of the cluster's endpoint.
    """
    named = {name: master.name for master in cluster.masters for name in sorted(master.aliases)}
    return {name: master for name, master in named.items() if master != host and name != cluster.settings.api_host}


def server_name(server: str) -> str:
    """Return the host name or address in the URL of an API server; empty if ``server`` is no URL."""
    try:
        return urlsplit(server).hostname or ""
    except ValueError:
        return ""


def direct_clients(cluster: Cluster, host: str, kubeconfigs: dict[str, tuple[str, str]]) -> list[ApiClient]:
    """Return the components of ``host`` whose kubeconfig points directly at another master.

    ``kubeconfigs`` has the kubeconfig's path and server URL for each component.
    """
    masters = masters_by_alias(cluster, host)
    return [
        ApiClient(host=host, component=component, file=file, server=server, master=masters[server_name(server)])
        for component, (file, server) in kubeconfigs.items()
        if server_name(server) in masters
    ]


_COMPONENTS = ("kubelet", "kube-proxy")
# The load balancer programs whose backends scaler updates, by the value of the variable loadbalancer.
_BALANCERS = {"haproxy": ("haproxy",), "local": ("haproxy",), "nginx": ("nginx",)}
_ANY_BALANCER = ("haproxy", "nginx")
# Where scaler adopt finds an administrator's kubeconfig.
_ADMIN_KUBECONFIGS = re.compile(
    r"(/root|/home/[^/]+)/(\.kube/config|admin\.kubeconfig)|/etc/kubernetes/(admin\.conf|([^/]+/)?admin\.kubeconfig)"
)


@dataclass
class Departure:
    """Finds the clients that lose the API when the ``leaving`` masters are removed.

    ``reports`` has the clients on each host that was read, and ``failures`` the error of each host that could not be
    read. ``other_addresses`` are the addresses on each leaving master's interfaces, and ``endpoint_addresses`` the
    addresses of ``api_endpoint``. ``balancers`` are the hosts whose load balancer the plan updates.
    """

    cluster: Cluster
    leaving: tuple[Host, ...]
    reports: dict[str, HostClients]
    other_addresses: Mapping[str, Collection[str]]
    endpoint_addresses: Collection[str]
    balancers: Collection[str]
    failures: dict[str, str] = field(default_factory=dict)

    @cached_property
    def _master_by_alias(self) -> dict[str, str]:
        """The name of each leaving master, by its host names and addresses in the inventory."""
        named = {canonical(name): host.name for host in self.leaving for name in (*host.aliases, host.listed_as)}
        return {name: master for name, master in named.items() if name and not is_loopback(name)}

    @cached_property
    def _master_by_address(self) -> dict[str, str]:
        """The name of each leaving master, by its aliases and by the addresses found on the host, except a VIP."""
        others = {
            address: name
            for name, addresses in self.other_addresses.items()
            for address in (*addresses, *(own for own, _ in self.reports[name].incoming))
            if address not in self.endpoint_addresses and not self._is_internal(address)
        }
        return others | self._master_by_alias

    @property
    def addresses(self) -> list[str]:
        """The addresses of the leaving masters."""
        return [name for name in self._master_by_address if is_address(name)]

    def connected(self) -> set[str]:
        """Return the hosts of the inventory that have a connection to a leaving master."""
        sources = {address for address, _ in self._incoming()}
        return {name for name, host in self.cluster.hosts().items() if host.aliases & sources}

    def components(self) -> list[ApiClient]:
        """Return the kubelets and kube-proxies whose API server URL leads only to leaving masters."""
        return [
            ApiClient(host=name, component=program.name, file=file.paths[0], server=file.servers[0], master=master)
            for name, report in self._staying_reports()
            for file in report.kubeconfigs
            if (master := self._only_master(report, file.servers[0]))
            for program in dict.fromkeys(file.programs)
            if program.name in _COMPONENTS and not program.in_pod
        ]

    def clients(self, state: ClusterState) -> set[tuple[str, str]]:
        """Return the host and a description of each direct client of a leaving master that does not fail over."""
        return {*self._programs(), *self._unknown_clients(state)}

    def warnings(self, state: ClusterState) -> list[Finding]:
        """Return the connections and kubeconfigs that will stop working, and the hosts that were not checked."""
        settings = self.cluster.settings
        fix = f"use https://{settings.api_endpoint}"
        if settings.balancer_on_each_node:
            local = f"https://127.0.0.1:{settings.local_api_port}"
            fix = f"use {local} on a worker, elsewhere https://{settings.api_endpoint}"
        findings = [
            Finding.action("direct-api-client", f"a direct connection loses the API: {client}", fix=fix, subject=name)
            for name, client in sorted(self.clients(state))
        ]
        findings += [
            Finding.action("outdated-kubeconfig", f"not changed: {kubeconfig}", fix=fix, subject=name)
            for name, kubeconfig in self._kubeconfigs()
        ]
        return [*findings, *self._unchecked(), *self._admin_kubeconfig_warnings()]

    def _staying_reports(self) -> list[tuple[str, HostClients]]:
        leaving = {host.name for host in self.leaving}
        return [(name, self.reports[name]) for name in sorted(self.reports.keys() - leaving, key=natural_key)]

    def _is_internal(self, address: str) -> bool:
        """Return whether ``address`` is a pod, Service, loopback or link-local address."""
        settings, parsed = self.cluster.settings, ip_address(address)
        inside = any(parsed in ip_network(each) for each in (*settings.pod_networks, *settings.service_networks))
        return inside or parsed.is_loopback or parsed.is_link_local

    def _incoming(self) -> Iterator[tuple[str, str]]:
        """Yield the client's address and the master's name for each direct connection to a leaving master."""
        for host in self.leaving:
            connections = self.reports[host.name].incoming if host.name in self.reports else ()
            yield from ((remote, host.name) for own, remote in connections if own in self._master_by_address)

    def _programs(self) -> Iterator[tuple[str, str]]:
        for name, report in self._staying_reports():
            for each in report.outgoing:
                if not self._fails_over(name, each.program):
                    yield name, f"{each.program}, to {self._master_by_address[each.server]}"

    def _fails_over(self, host: str, program: ClientProgram) -> bool:
        """Return whether a connected program switches to the remaining masters without the operator's help."""
        settings = self.cluster.settings
        if program.in_pod:
            # A kube-proxy replacement translates Service addresses in the pod's socket, so a connection to the
            # kubernetes Service looks like a direct connection.
            return settings.kube_proxy_mode == "none"
        return host in self.balancers and program.name in _BALANCERS.get(settings.loadbalancer, _ANY_BALANCER)

    def _unknown_clients(self, state: ClusterState) -> Iterator[tuple[str, str]]:
        """Yield a name and a description for each connected client that is neither a pod nor a host that was read."""
        known = {address for report in self.reports.values() for address in report.addresses}
        known |= {*self._master_by_address, *self.endpoint_addresses}
        names = {node.internal_ip: node.name for node in state.nodes}
        hosts = {address: name for name, host in self.cluster.hosts().items() for address in host.aliases}
        # scaler's own connections have ended by now: each request opens a new one.
        for address, master in self._incoming():
            if address in known or self._is_internal(address) or hosts.get(address) in self.reports:
                continue
            if address in hosts:
                yield hosts[address], f"an unknown program, to {master}"
            else:
                called = f"{address} (node {names[address]})" if address in names else address
                yield called, f"not in the inventory, to {master}"

    def _kubeconfigs(self) -> Iterator[tuple[str, str]]:
        refused = {(each.host, each.file) for each in self.components()}
        for name, report in self._staying_reports():
            for file in report.kubeconfigs:
                programs = ", ".join(sorted(set(map(str, file.programs))))
                used = f", used by {programs}" if programs else ""
                for server in file.servers if (name, file.paths[0]) not in refused else ():
                    if self._names_a_master(report, server):
                        yield from ((name, f"{path} has server: {server}{used}") for path in file.paths)

    def _names_a_master(self, report: HostClients, server: str) -> bool:
        name = server_name(server)
        if canonical(name) == self.cluster.settings.api_host and canonical(name) not in self._master_by_alias:
            return False
        return any(each in self._master_by_address for each in (canonical(name), *report.resolved.get(name, ())))

    def _only_master(self, report: HostClients, server: str) -> str:
        """Return a leaving master's name if the URL ``server`` leads only to leaving masters, else an empty string.

        Only names and addresses from the inventory count: any other address on the master could be a VIP.
        """
        name = server_name(server)
        masters = [self._master_by_alias.get(address, "") for address in report.resolved.get(name, ())]
        return self._master_by_alias.get(canonical(name)) or (masters[0] if masters and all(masters) else "")

    def _unchecked(self) -> Iterator[Finding]:
        masters = ", ".join(host.name for host in self.leaving)
        unchecked = f"not checked for clients of {masters}"
        for name, why in self.failures.items():
            fix = f"make sure that no kubeconfig there names {masters}"
            yield Finding.action("api-clients-unchecked", f"{unchecked}: {why}", fix=fix, subject=name)
        for name, report in self._staying_reports():
            if not report.complete:
                message = f"{unchecked}: the search for kubeconfigs timed out"
                yield Finding.note("kubeconfig-search-limited", message, subject=name)
        read = {*self.reports, *self.failures}
        if skipped := [host.name for host in self.cluster.working() if host.name not in read]:
            message = f"{host_list(skipped)}: {unchecked}: not connected now, and beyond the limit of the search"
            yield Finding.note("kubeconfig-search-limited", message)

    def _admin_kubeconfig_warnings(self) -> list[Finding]:
        """Return an action if a leaving master has an administrator's kubeconfig, and no remaining master has any."""
        settings, leaving = self.cluster.settings, [host.name for host in self.leaving]
        staying = {host.name for host in self.cluster.masters} - {*leaving}
        with_kubeconfig = {
            name
            for name, report in self.reports.items()
            if any(_ADMIN_KUBECONFIGS.fullmatch(path) for file in report.kubeconfigs for path in file.paths)
        }
        # A lost master cannot be read. In an adopted cluster, assume that it had an administrator's kubeconfig.
        loses_kubeconfig = with_kubeconfig.intersection(leaving) or (
            settings.masters_from_reference and leaving[0] not in self.reports
        )
        if not loses_kubeconfig or staying & {*with_kubeconfig, *self.failures}:
            return []
        keep = f"keep a copy of {settings.admin_kubeconfig}; to adopt the cluster again, give it with --kubeconfig"
        message = "no master that stays has an administrator's kubeconfig"
        return [Finding.action("last-admin-kubeconfig", message, fix=keep)]


def group_hosts(findings: Iterable[tuple[str, str]]) -> list[str]:
    """Return one line for each finding, with all hosts that have it."""
    hosts = dict[str, set[str]]()
    for host, finding in findings:
        hosts.setdefault(finding, set()).add(host)
    return [f"{', '.join(sorted(names, key=natural_key))}: {finding}" for finding, names in sorted(hosts.items())]
