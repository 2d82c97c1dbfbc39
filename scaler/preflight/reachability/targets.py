"""Decide what to probe: the servers that the components of a new host will use, and the names for its name servers."""

from __future__ import annotations

import re
from ipaddress import ip_address, ip_network
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlsplit

from scaler.host.image_names import split_image
from scaler.host.read.network.destinations import UNITS
from scaler.host.read.services import proxy_for
from scaler.model import entry_lines, imported_images
from scaler.model.destinations import Destination
from scaler.model.docker import DAEMON_JSON
from scaler.model.endpoints import is_ip
from scaler.model.registries import server_of
from scaler.preflight import probe

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from scaler.model.destinations import ClusterNames, HostNetwork
    from scaler.model.inventory import Cluster, Host
    from scaler.model.worker_model import WorkerModel

Target = tuple[str, int]
_API_SERVER = "kube-apiserver"
_PORTS = {"http": 80, "https": 443, "socks5": 1080, "dns": 53}
_NAME = re.compile(r"(?=.{1,253}$)[\w-]{1,63}(\.[\w-]{1,63})*", re.ASCII)
# No name server of the internet has these.
_PRIVATE_DOMAINS = ("test", "local", "localdomain", "internal", "intranet", "lan", "corp", "home", "home.arpa")
_MIRROR_SETTINGS = re.compile(r"""mirrors\.["']([^"']+)["']\]\s*endpoint\s*=\s*\[([^\]]*)""")
_DOCKER_MIRRORS = re.compile(r'"registry-mirrors"\s*:\s*\[([^\]]*)')
_URL = re.compile(r"https?://(?:\[[\da-fA-F:]+\]|[\w.-]+)(?::\d+)?")
# Debian gives a host's own name this address.
_OWN_NAME_ADDRESS = "127.0.1.1"
_MAX_NAMES = 20


class Joining(NamedTuple):
    """A host that joins the group ``becomes``, with the files of ``model`` if it has one."""

    cluster: Cluster
    host: Host
    becomes: str
    model: WorkerModel | None
    network: HostNetwork
    names: ClusterNames
    # Nothing outside the site is contacted.
    offline: bool

    @property
    def copies_running_host(self) -> bool:
        """Return whether the host gets the files of an adopted cluster."""
        return bool(self.model or (self.becomes != "workers" and self.cluster.settings.masters_from_reference))


def is_node(cluster: Cluster, becomes: str) -> bool:
    """Return whether the hosts of the group ``becomes`` run a kubelet."""
    return becomes == "workers" or (becomes == "masters" and cluster.settings.masters_are_nodes)


def destinations(new: Joining, running: HostNetwork) -> list[Destination]:
    """Return the servers that the new host will use, if it is configured like ``running``."""
    found = [Destination(url, "a member of etcd", opens_at_join=True) for url in sorted(new.names.etcd)]
    if is_node(new.cluster, new.becomes):
        endpoint = new.cluster.settings.endpoint_for(new.host, master=new.becomes != "workers")
        url = new.model.kubelet.server if new.model else f"https://{endpoint}"
        found += [Destination(url, "the API endpoint", opens_at_join=True), *_registries(new, running)]
        found += [Destination(url, "a name server of the cluster's DNS") for url in sorted(new.names.dns_upstreams)]
    if new.becomes == "masters":
        server = running.api_server
        found += [Destination(url, "an OIDC issuer", _API_SERVER) for url in server.issuers]
        found += [Destination(url, "a webhook", _API_SERVER) for url in sorted({*server.webhooks, *new.names.webhooks})]
        found += [Destination(url, "a member of etcd", opens_at_join=True) for url in server.etcd_servers]
    return [each for each in found if _needs_probe(new, each)]


def _needs_probe(new: Joining, destination: Destination) -> bool:
    name, _ = _server(destination.url)
    if is_ip(name):
        # Other checks connect to the cluster's own addresses.
        return not destination.opens_at_join and not needs_node(new.cluster, [name])
    return _is_site_or_public_name(new.cluster, name)


def _is_site_or_public_name(cluster: Cluster, name: str) -> bool:
    return bool(_NAME.fullmatch(name)) and not _is_in(name, ("localhost", "svc", cluster.settings.cluster_domain))


def needs_node(cluster: Cluster, addresses: Iterable[str]) -> bool:
    """Return whether one of ``addresses`` answers only after the join: that of a pod, a Service or the host itself."""
    networks = [ip_network(each) for each in (*cluster.settings.pod_networks, *cluster.settings.service_networks)]
    for address in map(ip_address, addresses):
        if address.is_loopback or address.is_link_local or any(address in network for network in networks):
            return True
    return False


def _registries(new: Joining, running: HostNetwork) -> Iterator[Destination]:
    """Yield all mirrors, and the registries in use that have none."""
    settings = new.cluster.settings
    variables: dict[str, Any] = new.cluster.variables_of(new.host, master=new.becomes != "workers")
    runtime = "dockerd" if new.model and new.model.path_of("dockerd") and "dockerd" in running.proxies else "containerd"
    images = {*new.names.images} if new.model else {*new.names.images, settings.pause_image, settings.verify_image}
    imported = imported_images.among(settings.images)
    pulled = [image for image in filter(_is_image, images) if imported_images.full_name(image) not in imported]
    used = {split_image(image)[0] for image in pulled}
    if new.model:
        mirrors = _mirrors_in(new.model.texts)
    else:
        mirrors = variables.get("registry_mirrors", settings.registry_mirrors)
        used |= variables.get("registries", {}).keys()
    urls = {url: registry for registry, of_registry in mirrors.items() for url in of_registry}
    yield from (Destination(url, f"a mirror of {registry}", runtime) for url, registry in urls.items())
    for registry in sorted(used - {url.split("/")[2] for url in urls}):
        if not any(map(mirrors.get, (registry, "_default", "*"))):
            yield Destination(f"https://{server_of(registry)}", "a registry", runtime)


def _is_image(image: str) -> bool:
    """Return whether ``image`` has a repository; the API server accepts any text."""
    return bool(re.match(r"[^:@]", image))


def _mirrors_in(files: Mapping[str, str]) -> dict[str, list[str]]:
    """Return the servers that the files of containerd or Docker name for each registry."""
    mirrors: dict[str, list[str]] = {}
    for name, content in files.items():
        path, text = PurePosixPath(name), re.sub(r"(?m)^\s*#.*", "", content)
        if path.name == "hosts.toml":
            # The server is only the fallback of the hosts.
            hosts = "\n".join(re.findall(r"(?m)^\s*\[host\..*", text))
            mirrors[path.parent.name] = _URL.findall(hosts or text)
        elif path.suffix == ".toml":
            mirrors |= {registry: _URL.findall(urls) for registry, urls in _MIRROR_SETTINGS.findall(text)}
        elif name == DAEMON_JSON and (urls := _URL.findall("".join(_DOCKER_MIRRORS.findall(text)))):
            mirrors["docker.io"] = urls
    return mirrors


def first_hop(destination: Destination, proxies: Mapping[str, Mapping[str, str]]) -> Target:
    """Return the server that a host with ``proxies`` connects to for ``destination``: its proxy, or itself."""
    variables = {name: (value, "") for name, value in proxies.get(destination.program, {}).items()}
    proxy, _ = proxy_for(destination.url, variables)
    return _server((proxy if "://" in proxy else f"http://{proxy}") if proxy else destination.url)


def planned_proxies(new: Joining, running: HostNetwork) -> dict[str, dict[str, str]]:
    """Return the variables that the programs of the new host will have."""
    proxies = {program: dict(new.network.proxies.get(program, {})) for program in UNITS}
    for program, unit in UNITS.items():
        if new.model and unit in new.model.units:
            variables = new.model.parsed_unit(unit).environment(new.model.texts.get)
            proxies[program] |= {name: value.text for name, value in variables.items()}
    if new.copies_running_host:
        proxies[_API_SERVER] |= running.proxies.get(_API_SERVER, {})
    else:
        proxies["containerd"] |= probe.containerd_proxy(new.cluster.settings, new.host)
    return proxies


def planned_address(new: Joining, running: HostNetwork, name: str) -> str:
    """Return the address that the join itself gives ``name`` in /etc/hosts of the new host; empty if there is none."""
    gets_lines = new.copies_running_host and new.becomes != "etcd"
    if not gets_lines or name in entry_lines.addresses_by_name(new.network.hosts):
        return ""
    listed = entry_lines.addresses_by_name(new.model.hosts if new.model else running.hosts).get(name, set())
    known = new.cluster.hosts().get(name)
    return known.address if known and listed else min(listed, default="")


def lines_for(name: str, host: Host, network: HostNetwork) -> tuple[str, ...]:
    """Return the lines that give ``name`` the addresses that it has in /etc/hosts of the running ``host``."""
    listed = entry_lines.addresses_by_name(network.hosts).get(name, ())
    addresses = {host.address if each == _OWN_NAME_ADDRESS else each for each in listed if is_ip(each)}
    return tuple(f"{address} {name}" for address in sorted(addresses))


def names_to_query(new: Joining, host: Host, network: HostNetwork) -> tuple[list[str], list[str]]:
    """Return the names that the cluster uses, and others that the name servers of the running ``host`` may have."""
    in_use = [*(_server(each.url)[0] for each in destinations(new, network)), *sorted(new.names.served)]
    in_use += [_server(url)[0] for url in (*network.api_server.issuers, *network.api_server.webhooks)]
    own = [host.name, host.connection.address, *(f"{host.name}.{domain}" for domain in network.search)]
    others = [*network.search, *own, *entry_lines.addresses_by_name(network.hosts)]

    def choose(names: Iterable[str]) -> list[str]:
        plain = dict.fromkeys(name.lower().removesuffix(".") for name in names if not is_ip(name))
        valid = [name for name in plain if _is_site_or_public_name(new.cluster, name)]
        return [name for name in valid if may_contact(new, network, name)][:_MAX_NAMES]

    reverse = [ip_address(host.address).reverse_pointer] if may_contact(new, network, host.address) else []
    return choose(in_use), [*choose(others), *reverse]


def may_contact(new: Joining, running: HostNetwork, server: str) -> bool:
    """Return whether a probe may resolve or contact ``server``; offline, only if it evidently belongs to the site."""
    if not new.offline:
        return bool(server)
    if is_ip(server):
        return not ip_address(server).is_global
    if listed := entry_lines.addresses_by_name(running.hosts).get(server):
        return all(is_ip(each) and may_contact(new, running, each) for each in listed)
    return bool(server) and ("." not in server or _is_in(server, (*_PRIVATE_DOMAINS, *running.search)))


def _is_in(name: str, domains: Iterable[str]) -> bool:
    return any(f".{name}".endswith(f".{domain}") for domain in domains)


def _server(url: str) -> Target:
    """Return the host and the port of ``url``; the host is empty if that is no URL."""
    try:
        parts = urlsplit(url)
        return (parts.hostname or "").removesuffix("."), parts.port or _PORTS.get(parts.scheme, 0)
    except ValueError:
        return "", 0
