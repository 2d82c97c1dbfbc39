"""Work out the inventory's variables from what was read. A running process counts more than a file, the API most."""

from __future__ import annotations

import re
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from scaler.adopt.kubeconfigs import endpoint_of
from scaler.adopt.model import Variable
from scaler.errors import PreflightError
from scaler.model.endpoints import API_SERVER_PORT, is_loopback, join_host_port
from scaler.model.inventory import NODE_MASKS
from scaler.model.names import is_address

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pydantic import JsonValue

    from scaler.adopt.model import ClusterReading, HostReading
    from scaler.model.state import Node

_Network = IPv4Network | IPv6Network
DNS_PORT = 53
# The API server's own default.
DEFAULT_SERVICES = "10.0.0.0/24"
_LOOPBACK = ("https://127.0.0.1:2379", "https://0.0.0.0:2379", "https://[::]:2379", "https://localhost:2379")


def discover(name: str, snapshot: ClusterReading, chosen_endpoint: str = "") -> tuple[Variable, ...]:
    """Return all variables of the cluster that is to be called ``name``.

    Raises PreflightError if something is missing that no inventory can do without.
    """
    return (
        Variable(name="cluster_name", value=name, source="--name"),
        *_versions(snapshot),
        endpoint(snapshot, chosen_endpoint),
        *_port(snapshot.masters[0]),
        *_networks(snapshot),
        *_dns(snapshot),
        *_network_driver(snapshot),
        *_runtime(snapshot),
        *_binaries(snapshot),
        *etcd_client(snapshot),
        *_masters_take_pods(snapshot),
    )


def endpoint(snapshot: ClusterReading, chosen: str = "") -> Variable:
    """Return HOST:PORT of the API for this machine and for new nodes; ``chosen`` counts if no kubelet needs another."""
    first = snapshot.masters[0]
    fallback = chosen or join_host_port(first.address, api_server_port(first))
    for host in (*snapshot.workers, *snapshot.masters):
        unit = host.unit("kubelet")
        if unit is None or unit.api is None:
            continue
        server, port = endpoint_of(unit.api.server)
        source = f"{unit.api.path} on {host.name}"
        if chosen and host in snapshot.masters and server in {host.name, host.address}:
            continue
        if not node_local_server(snapshot, host):
            return Variable(name="api_endpoint", value=join_host_port(server, port), source=source)
        behind = next((each for each in host.facts.listeners if each.port == port and is_loopback(each.address)), None)
        program = f" ({behind.unit or behind.program})" if behind else ""
        note = f"kubelets use {server}:{port}, a load balancer on each host{program}; scaler uses a master"
        return Variable(name="api_endpoint", value=fallback, source=source, note=note)
    return Variable(name="api_endpoint", value=fallback, source=f"address of {first.name}")


def api_server_port(master: HostReading) -> int:
    """Return the port of the API server on ``master``."""
    port = master.setting("kube-apiserver", "secure-port")
    return int(port.value) if port and port.value.isdigit() else API_SERVER_PORT


def node_local_server(snapshot: ClusterReading, host: HostReading) -> tuple[str, int] | None:
    """Return address and port of the API for the kubelet of ``host``, if each node provides that address itself.

    That is loopback, a link-local address, or an address in the Service network.
    """
    unit = host.unit("kubelet")
    if unit is None or unit.api is None:
        return None
    server, port = endpoint_of(unit.api.server)
    services = _parse_networks(_flag(snapshot, "kube-apiserver", "service-cluster-ip-range")[0])
    # A Service network that contains the hosts shows nothing about an address.
    local = [each for each in (*services, ip_network("169.254.0.0/16")) if ip_address(host.address) not in each]
    virtual = is_address(server) and any(ip_address(server) in each for each in local)
    return (server, port) if virtual or is_loopback(server) else None


def _port(master: HostReading) -> Iterator[Variable]:
    if (port := api_server_port(master)) != API_SERVER_PORT:
        source = f"--secure-port of the running kube-apiserver on {master.name}"
        yield Variable(name="api_server_port", value=port, source=source)


def _parse_networks(text: str) -> list[_Network]:
    try:
        return [ip_network(part.strip(), strict=False) for part in text.split(",")] if text else []
    except ValueError as e:
        raise PreflightError(f"a component runs with an invalid network: {e}", hint="nothing was written") from e


def _versions(snapshot: ClusterReading) -> Iterator[Variable]:
    yield Variable(name="kubernetes_version", value=release(snapshot.api.version), source="/version of the API server")
    first = snapshot.masters[0]
    yield Variable(name="kubernetes_arch", value=first.arch, source=f"uname -m on {first.name}")
    for host in snapshot.etcd:
        unit = host.unit("etcd")
        if version := release(unit.running or unit.version) if unit else host.facts.etcd_tag:
            yield Variable(name="etcd_version", value=version, source=f"the running etcd on {host.name}")
            return
    raise PreflightError(
        "no member of etcd was found on the hosts that the API servers use (--etcd-servers)",
        hint="scaler needs members that run as a systemd unit or a static pod; nothing was written",
    )


def must_have_ipv4(master: HostReading) -> None:
    """Raise PreflightError if the cluster is IPv6-only, or IPv6 is its primary family."""
    services = master.setting("kube-apiserver", "service-cluster-ip-range")
    if services and ":" in services.value.partition(",")[0]:
        what = "has IPv6 as its primary family" if "." in services.value else "is IPv6-only"
        raise PreflightError(
            f"{master.facts.hostname}: the cluster {what} (--service-cluster-ip-range={services.value})",
            hint="use its own installer: scaler needs IPv4, or dual-stack with IPv4 first; nothing was written",
        )


def _networks(snapshot: ClusterReading) -> Iterator[Variable]:
    text, source = _flag(snapshot, "kube-apiserver", "service-cluster-ip-range")
    services = _parse_networks(text or DEFAULT_SERVICES)
    source = source or "default of the API server, which has no --service-cluster-ip-range"
    address = next((s.address for s in snapshot.api.services if (s.namespace, s.name) == ("default", "kubernetes")), "")
    note = f"but Service default/kubernetes has {address}" if address and ip_address(address) not in services[0] else ""
    pods, pods_from = _pod_networks(snapshot, services[0])
    overlap = "it overlaps service_cidr" if any(a.overlaps(b) for a in pods for b in services) else ""
    yield Variable(name="pod_cidr", value=",".join(map(str, pods)), source=pods_from, note=overlap)
    for name, network in zip(NODE_MASKS, sorted(pods, key=lambda each: each.version), strict=False):
        yield _mask(snapshot, name, network)
    yield Variable(name="service_cidr", value=",".join(map(str, services)), source=source, note=note)


def _pod_networks(snapshot: ClusterReading, services: _Network) -> tuple[list[_Network], str]:
    """Return the networks of pods, and where they were read."""
    text, source = _flag(snapshot, "kube-controller-manager", "cluster-cidr")
    of_proxy, proxy_source = _flag(snapshot, "kube-proxy", "cluster-cidr", "clusterCIDR")
    pods = _parse_networks(text or of_proxy)
    if not pods:
        raise PreflightError(
            "the pod network is unknown: neither kube-controller-manager nor kube-proxy has --cluster-cidr",
            hint="nothing was written",
        )
    # A controller manager that allocates no pod CIDRs ignores its flag, so an overlap there may not be a real one.
    if pods[0].overlaps(services) and not any(node.spec.pod_cidr for node in snapshot.api.nodes):
        used = _parse_networks(of_proxy)
        if used and used[0].overlaps(pods[0]) and not used[0].overlaps(services):
            return used, proxy_source
    return pods, source or proxy_source


def _mask(snapshot: ClusterReading, name: str, pods: _Network) -> Variable:
    cidrs = (ip_network(cidr) for node in snapshot.api.nodes for cidr in node.spec.pod_cidrs)
    if known := next((each for each in cidrs if each.version == pods.version), None):
        return Variable(name=name, value=known.prefixlen, source="spec.podCIDR of the Nodes")
    for flag in (f"node-cidr-mask-size-ipv{pods.version}", "node-cidr-mask-size"):
        given, source = _flag(snapshot, "kube-controller-manager", flag)
        if given.isdigit() and int(given) >= pods.prefixlen:
            return Variable(name=name, value=int(given), source=source)
    return Variable(name=name, value=max({4: 24, 6: 64}[pods.version], pods.prefixlen), source="default of Kubernetes")


def _dns(snapshot: ClusterReading) -> Iterator[Variable]:
    found = next(
        (
            s
            for s in snapshot.api.services
            if s.namespace == "kube-system" and DNS_PORT in s.ports and s.address != "None"
        ),
        None,
    )
    given, where = _kubelet_setting(snapshot, "cluster-dns", "clusterDNS")
    if found:
        note = f"kubelets write {given} into pods ({where})" if given and found.address not in given.split(",") else ""
        note += ", as is usual with a DNS cache on each node" if note and given.startswith("169.254.") else ""
        source = f"Service kube-system/{found.name}"
        yield Variable(name="cluster_dns", value=found.address, source=source, note=note)
    elif given and not given.startswith("169.254."):
        note = "no Service in kube-system has port 53"
        yield Variable(name="cluster_dns", value=given.split(",")[0], source=where, note=note)
    else:
        services = _flag(snapshot, "kube-apiserver", "service-cluster-ip-range")[0] or DEFAULT_SERVICES
        network = _parse_networks(services)[0]
        note = "the cluster has no DNS Service, and kubelets name none"
        yield Variable(name="cluster_dns", value=str(network[10]), source="the usual address", note=note)
    domain, source = _kubelet_setting(snapshot, "cluster-domain", "clusterDomain")
    if domain:
        yield Variable(name="cluster_domain", value=domain.rstrip("."), source=source)


def _network_driver(snapshot: ClusterReading) -> Iterator[Variable]:
    driver = next(((cni, name) for name, cni in snapshot.api.drivers.items()), None)
    if driver:
        yield Variable(name="cni", value=driver[0], source=f"DaemonSet {driver[1]}")
    else:
        host = next(iter((*snapshot.workers, *snapshot.masters)))
        files = ", ".join(host.facts.networks) or "no file"
        note = f"{files} in /etc/cni/net.d of {host.name}"
        yield Variable(name="cni", value="none", source="no DaemonSet of a network that scaler knows", note=note)
    for host in (*snapshot.workers, *snapshot.masters):
        if mode := "none" if "kube-proxy" in host.facts.pods else host.facts.proxy_mode:
            yield Variable(name="kube_proxy_mode", value=mode, source=f"the running kube-proxy on {host.name}")
            return


def _runtime(snapshot: ClusterReading) -> Iterator[Variable]:
    driver, source = _kubelet_setting(snapshot, "cgroup-driver", "cgroupDriver")
    note = "" if driver else "default of the kubelet"
    yield Variable(name="cgroup_driver", value=driver or "cgroupfs", source=source or "kubelet", note=note)
    for host in (*snapshot.workers, *snapshot.masters):
        node = snapshot.api.node_at(host.address)
        if node and node.status.info.runtime_version.startswith("docker://"):
            for name, flag in (("pause_image", "pod-infra-container-image"), ("cni_bin_dir", "cni-bin-dir")):
                if value := host.set_up.machine.dockershim.get(flag, "").partition(",")[0]:
                    yield Variable(name=name, value=value, source=f"--{flag} for Docker on {host.name}")
            break
        runtime = host.running("containerd")
        if runtime is None:
            continue
        yield Variable(
            name="containerd_version", value=release(runtime.version), source=f"the running containerd on {host.name}"
        )
        settings = {field.name: field for file in runtime.files for field in file.fields}
        for name, ends in (("pause_image", ("sandbox", "sandbox_image")), ("cni_bin_dir", ("bin_dir", "bin_dirs"))):
            field = next((f for key, f in settings.items() if key.rpartition(".")[2] in ends and f.value), None)
            if field:
                value = field.value.strip("[]").split(",")[0].strip(" \"'")
                yield Variable(name=name, value=value, source=f"{field.place.file} on {host.name}")
            elif name == "pause_image" and (image := host.facts.sandbox_image):
                yield Variable(name=name, value=image, source=f"containerd config dump on {host.name}")
        break
    if image := _busybox(snapshot):
        yield Variable(name="verify_image", value=image, source="an image that is on every Node; for smoke tests")


def _busybox(snapshot: ClusterReading) -> str:
    """Return an image of busybox that every Node has already, with a tag."""
    lists = [set(images) for images in snapshot.api.images.values()]
    common = sorted(set.intersection(*lists)) if lists else []
    return next((each for each in common if re.search(r"(^|/)busybox:[\w.-]+$", each)), "")


def _binaries(snapshot: ClusterReading) -> Iterator[Variable]:
    for host in (*snapshot.workers, *snapshot.masters):
        if kubelet := host.facts.binaries.get("kubelet"):
            yield Variable(name="bin_dir", value=_directory(kubelet.path), source=f"the running kubelet on {host.name}")
            return


def etcd_client(snapshot: ClusterReading) -> Iterator[Variable]:
    """Yield ``etcd_client``, from the first member that runs."""
    host = next((each for each in snapshot.etcd if each.running("etcd")), None)
    if host and (value := etcd_client_of(host)):
        yield Variable(name="etcd_client", value=value, source=f"the running etcd on {host.name}")


def etcd_client_of(host: HostReading) -> dict[str, JsonValue]:
    """Return how scaler queries the member on ``host``: with the files that it uses itself; empty if unknown."""
    member = host.running("etcd")
    if member is None:
        return {}
    flags = {name: setting.value for name in _ETCD_FILES if (setting := member.value(name, _ETCD_FILES[name]))}
    value: dict[str, JsonValue]
    urls = _etcd_client_urls(host)
    if has_plain_etcd(host):
        value = {"plain_http": True}
        urls = tuple(url.replace("http:", "https:") for url in urls)
    elif len(flags) == len(_ETCD_FILES):
        value = {"ca": flags["trusted-ca-file"], "certificate": flags["cert-file"], "key": flags["key-file"]}
    else:
        return {}
    value["loopback"] = any(url.startswith(_LOOPBACK) for url in urls)
    quota = member.value("quota-backend-bytes", "quota-backend-bytes")
    if quota and quota.value.isdigit():
        value["quota_bytes"] = int(quota.value)
    if etcdctl := host.facts.binaries.get("etcdctl"):
        value["bin_dir"] = _directory(etcdctl.path)
    elif "etcd" in host.facts.pods:
        value |= {"bin_dir": "/usr/local/bin", "in_pod": True}
    return value


def has_plain_etcd(host: HostReading) -> bool:
    """Return whether the member on ``host`` serves clients only without TLS."""
    urls = _etcd_client_urls(host)
    return bool(urls) and all(url.startswith("http://") for url in urls)


def _etcd_client_urls(host: HostReading) -> tuple[str, ...]:
    listens = host.setting("etcd", "listen-client-urls", "listen-client-urls")
    return listens.items if listens else ()


# Flags of etcd, and the fields of its configuration file.
_ETCD_FILES = {
    "trusted-ca-file": "client-transport-security.trusted-ca-file",
    "cert-file": "client-transport-security.cert-file",
    "key-file": "client-transport-security.key-file",
}


def _masters_take_pods(snapshot: ClusterReading) -> Iterator[Variable]:
    nodes = [node for host in snapshot.masters if (node := snapshot.api.node_at(host.address))]
    if not nodes:
        yield Variable(name="masters_are_nodes", value=False, source="no Node has the address of a master")
    elif all(_takes_pods(node) for node in nodes):
        yield Variable(name="master_is_worker", value=True, source="the masters' Nodes have no taint, and take pods")


def _takes_pods(node: Node) -> bool:
    return not node.spec.unschedulable and all(taint.effect == "PreferNoSchedule" for taint in node.spec.taints)


def _flag(snapshot: ClusterReading, component: str, flag: str, field: str = "") -> tuple[str, str]:
    """Return the value of a setting and where it was read: of the first host on which the component runs."""
    for host in snapshot.hosts:
        setting = host.setting(component, flag, field)
        if setting and setting.value:
            return setting.value, f"{setting.display_name} of the running {component} on {host.name}"
    return "", ""


def _kubelet_setting(snapshot: ClusterReading, flag: str, field: str) -> tuple[str, str]:
    """Return a setting of the workers' kubelets, or of the masters' if there are no workers."""
    of_workers = _flag(snapshot.model_copy(update={"masters": (), "etcd": ()}), "kubelet", flag, field)
    return of_workers if of_workers[0] else _flag(snapshot, "kubelet", flag, field)


def _directory(path: str) -> str:
    return str(PurePosixPath(path).parent)


def release(version: str) -> str:
    """Return the three numbers of a version: builds of vendors append more."""
    found = re.match(r"v?(\d+\.\d+\.\d+)", version)
    return found[1] if found else version
