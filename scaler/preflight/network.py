"""Check that the host can join the network of pods, and forward Services."""

from __future__ import annotations

import ipaddress
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

from scaler.model import versions
from scaler.model.findings import Finding, FindingKind
from scaler.model.network import ExpectedNetwork, on_one_subnet, overlapping
from scaler.network import cni
from scaler.preflight import Check, HostFinding, NewHost, calico_names, kernel, proxy, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.network import Needs

# With more nodes than this, a message has their number instead of their names.
_NAMED = 5
# NetworkManager reads it last, so no other file replaces the list.
_UNMANAGED_FILE = "/etc/NetworkManager/conf.d/zz-kubernetes.conf"
_NETWORKD_DIRECTORY = "/etc/systemd/networkd.conf.d"
_INTERFACES = {
    "routed": ("cni0",),
    "flannel": ("cni0", "flannel*"),
    "calico": ("cali*", "tunl*", "vxlan.calico"),
    "cilium": ("cilium_*", "lxc*"),
}
# The kernels of these families have old version numbers, but many features of newer kernels.
_BACKPORTED = {"rhel", "openeuler", "kylin"}


def _check_network(subject: NewHost) -> Iterator[Finding]:
    """Check that the host has the kernel modules, the subnet and the MTU that the pod network needs."""
    network, nodes = subject.network, subject.state.nodes
    if isinstance(network, ExpectedNetwork):
        yield from _expected_needs(subject, network.needs)
        return
    for why in network.refusals:
        yield Finding.unmet("network-unusable", why, fix="correct the inventory, or the CNI's configuration")
    yield from _unmet_needs(subject, network.needs)
    driver = cni.driver_for(subject.cluster.settings.cni)
    yield from driver.violations(network, subject.host, subject.facts, nodes)
    yield from calico_names.violations(subject)
    yield from _pools(subject)
    yield from _subnets(subject)
    yield from _mtu(subject)


def _expected_needs(subject: NewHost, needs: Needs) -> Iterator[Finding]:
    """Check a cluster's first node; it may lack a module, since the manifests may choose another mode."""
    yield from _unmet_needs(subject, needs.model_copy(update={"modules": {}}))
    for module, what in needs.modules.items():
        if subject.facts.modules.get(module) == "absent":
            message = f"its kernel has no {module}, which {what} needs by default"
            yield replace(kernel.missing_module(subject, module, message), kind=FindingKind.action)


def _pools(subject: NewHost) -> Iterator[Finding]:
    """Warn where pods may get addresses that are in use; the check ``routes`` refuses routes inside pod_cidr."""
    settings, cidrs = subject.cluster.settings, subject.network.cidrs
    for cidr in (cidr for services in settings.service_networks for cidr in overlapping(cidrs, services)):
        yield Finding.action(
            "pod-network-overlaps",
            f"the CNI's pod network {cidr} overlaps service_cidr {settings.service_cidr}",
            fix="move one of the two networks to another address range",
        )
    for cidr in cidrs:
        # The inventory of a dual-stack cluster may have only the IPv4 network.
        of_family = [pods for pods in settings.pod_networks if (":" in pods) == (":" in cidr)]
        if of_family and not overlapping(of_family, cidr):
            yield Finding.action(
                "pod-network-outside-cidr",
                f"the CNI's pod network {cidr} is outside pod_cidr {settings.pod_cidr}, kube-proxy's clusterCIDR",
                fix="correct pod_cidr",
            )
        if subject.ours or cidr in settings.pod_networks:
            continue
        for route in subject.facts.routes:
            if "/" in route and cidr in overlapping([cidr], route) and ipaddress.ip_network(route).prefixlen:
                # Only a note, since the existing nodes may have this route, too: for example 10.0.0.0/8 for a whole
                # site, with the pods' range in it.
                yield Finding.note("route-overlaps", f"its route {route} overlaps the CNI's pod network {cidr}")


def _nodes_by_subnet(subject: NewHost) -> tuple[list[str], list[str]]:
    """Return the nodes in the host's own subnet, and those outside; none where its subnet is not known."""
    own = subject.facts.with_prefix(subject.host.address)
    if "/" not in own:
        return [], []
    name = subject.host.name
    addresses = {node.name: node.internal_ip for node in subject.state.nodes if node.name != name}
    addresses |= {n: item.partition("/")[0] for n, item in subject.network.subnets.items() if n != name}
    return on_one_subnet(own, addresses)


def _subnets(subject: NewHost) -> Iterator[Finding]:
    network, own = subject.network, subject.facts.with_prefix(subject.host.address)
    inside, outside = _nodes_by_subnet(subject)
    if network.needs_one_subnet and outside:
        yield Finding.unmet(
            "other-subnet",
            f"{_are(outside)} not in its subnet {own}, "
            f"and the CNI ({network.description}) needs all nodes in one subnet",
            fix="choose a host in the nodes' subnet, or use a CNI mode with tunnels",
        )
    elif network.tunnels == "across subnets" and outside:
        yield Finding.note(
            "tunnel-to-other-subnet",
            f"pod traffic will use a tunnel to {_named(outside)}, outside the subnet {own}, "
            f"and direct routes to the {len(inside)} nodes inside",
        )


def _mtu(subject: NewHost) -> Iterator[Finding]:
    network, link = subject.network, subject.facts.link_of(subject.host.address)
    tunnels = network.tunnels != "across subnets" or _nodes_by_subnet(subject)[1]
    overhead = network.overhead if tunnels else 0
    if link and network.mtu and network.mtu + overhead > link.mtu:
        tunnel = f" plus {overhead} bytes of tunnel headers" if overhead else ""
        yield Finding.unmet(
            "mtu-too-small",
            f"pods have an MTU of {network.mtu}{tunnel}, and {link.name} has {link.mtu}: full packets would be lost",
            fix=f"raise the MTU of {link.name}, or lower the CNI's MTU",
        )


def _named(names: list[str]) -> str:
    return ", ".join(names) if len(names) <= _NAMED else f"{len(names)} nodes"


def _are(names: list[str]) -> str:
    return f"{_named(names)} {'is' if len(names) == 1 else 'are'}"


def _check_network_manager(subject: NewHost) -> Iterator[Finding]:
    """Check that NetworkManager does not manage the pod network's interfaces; only with Calico is the host refused."""
    manager, cni = subject.facts.network_manager, subject.cluster.settings.cni
    wanted = _INTERFACES.get(cni, ())
    managed = [name for name in wanted if manager and not _is_unmanaged(name, manager.unmanaged)]
    if not manager or not managed:
        return
    devices = ";".join(f"interface-name:{name}" for name in wanted)
    command = f"printf '[keyfile]\\nunmanaged-devices+={devices}\\n' > {_UNMANAGED_FILE}"
    command += " && systemctl reload NetworkManager" if manager.running else ""
    message = f"NetworkManager may take over {', '.join(managed)} and remove the routes to pods"
    # Only Calico requires it: NetworkManager usually leaves alone what others have set up.
    yield Finding(unmet_unless(cni != "calico", FindingKind.action), "network-manager-interferes", message, command)


def _check_networkd(subject: NewHost) -> Iterator[Finding]:
    """Warn if a restart of systemd-networkd would delete the static routes to pods in an adopted cluster."""
    if subject.facts.networkd_deletes_routes and subject.model and subject.model.uses("peer_ip"):
        write = f"printf '[Network]\\nManageForeignRoutes=no\\n' > {_NETWORKD_DIRECTORY}/90-pod-routes.conf"
        yield Finding.action(
            "networkd-deletes-routes",
            "systemd-networkd deletes the routes to other nodes' pods whenever it restarts",
            fix=f"mkdir -p {_NETWORKD_DIRECTORY} && {write}",
        )


def _is_unmanaged(name: str, devices: Sequence[str]) -> bool:
    example = name.replace("*", "0")
    patterns = (each.removeprefix("interface-name:").lstrip("~=") for each in devices)
    # A list of exceptions alone matches all other devices.
    only_exceptions = bool(devices) and all(each.startswith("except:") for each in devices)
    return only_exceptions or any(fnmatchcase(example, pattern) for pattern in patterns)


def _check_proxy(subject: NewHost) -> Iterator[Finding]:
    """Check that kube-proxy gets the same mode as on the existing nodes, and that the host supports this mode."""
    settings, existing = subject.cluster.settings, subject.existing
    mode = settings.kube_proxy_mode or existing.mode or proxy.DEFAULT_MODE
    if existing.why:
        remedy = f"check that they use {mode}" if settings.kube_proxy_mode else "set kube_proxy_mode in the inventory"
        yield Finding.action(
            "proxy-mode-unknown",
            f"the kube-proxy mode of the existing nodes is unknown ({existing.why}): the new node gets {mode}",
            fix=remedy,
        )
    if existing.mode and existing.mode != mode:
        yield Finding.unmet(
            "proxy-mode-differs",
            f"kube_proxy_mode is {mode} in the inventory, and {existing.mode} on {existing.host}",
            fix="correct the inventory, or leave kube_proxy_mode out: a new node then gets the mode of the others",
        )
    scheduler = settings.kube_proxy_ipvs_scheduler or existing.scheduler
    if mode == "ipvs" and existing.scheduler and scheduler != existing.scheduler:
        yield Finding.unmet(
            "proxy-scheduler-differs",
            f"kube_proxy_ipvs_scheduler is {scheduler} in the inventory, and {existing.scheduler} on {existing.host}",
            fix="correct the inventory, or leave kube_proxy_ipvs_scheduler out",
        )
    if mode == "none" and subject.network.description and not subject.network.replaces_proxy and not existing.in_pods:
        yield Finding.action(
            "no-service-proxy",
            f"Services may not work: the node gets no kube-proxy, "
            f"and no replacement was found in the CNI ({subject.network.description})",
            fix="check that another component implements Services on the node",
        )
    if mode not in {"none", existing.mode} and subject.network.replaces_proxy:
        yield Finding.unmet(
            "proxy-replaced",
            f"kube_proxy_mode is {mode}, but the CNI ({subject.network.description}) replaces kube-proxy",
            fix="set kube_proxy_mode: none",
        )
    own = subject.cluster.variables_of(subject.host).get("kube_proxy_config")
    if isinstance(own, dict) and subject.gets_own_files and mode != "none":
        mode = str(own.get("mode") or mode)
    yield from _proxy_needs(subject, mode, scheduler)


def _proxy_needs(subject: NewHost, mode: str, scheduler: str) -> Iterator[Finding]:
    """Yield a violation for everything that kube-proxy lacks on the host in ``mode``."""
    version = subject.cluster.settings.kubernetes_version
    if why := proxy.refusal(mode, version):
        yield Finding.unmet("proxy-mode-unsupported", why, fix="choose another kube_proxy_mode")
    if why := proxy.misreads(mode, version, subject.facts.nft):
        yield Finding.unmet(
            "proxy-mode-unsupported", why, fix="set kubernetes_version to a newer patch, or use mode iptables"
        )
    if why := proxy.warning(mode, version):
        yield Finding.note("proxy-mode-unstable", why)
    needs = proxy.needs(mode, scheduler)
    yield from _unmet_needs(subject, needs)
    if "iptables" in needs.programs:
        yield from kernel.uninstalled_modules(subject, kernel.IPTABLES_MODULES, "iptables needs")
    if proxy.wants_conntrack(mode, version):
        why = "which kube-proxy before 1.32 needs to remove connections to deleted UDP endpoints"
        yield from _missing_program(subject, "conntrack", why, FindingKind.action)


def _missing_program(
    subject: NewHost, program: str, why: str, kind: FindingKind = FindingKind.unmet
) -> Iterator[Finding]:
    """Yield a violation if ``program`` is not installed, with the command that installs its package.

    Yield nothing if the probe did not check for programs.
    """
    facts = subject.facts
    if facts.programs is not None and program not in facts.programs:
        system = subject.system
        purpose = "bird" if program == "birdc" else program
        remedy = system.install_command(purpose) if purpose in system.packages else "install the distribution's package"
        yield HostFinding(
            kind,
            "program-missing",
            f"{program} is not installed, {why}",
            remedy,
            preparation=system.installation(purpose),
        )


def _unmet_needs(subject: NewHost, needs: Needs) -> Iterator[Finding]:
    """Yield a violation for everything in ``needs`` that the host does not have."""
    facts = subject.facts
    for module, what in needs.modules.items():
        match facts.modules.get(module, "unknown"):
            case "absent":
                yield kernel.missing_module(subject, module, f"its kernel has no {module}, which {what} needs")
            case "unknown":
                yield Finding.note("module-unknown", f"cannot check for the kernel module {module}, which {what} needs")
    for program, what in needs.programs.items():
        yield from _missing_program(subject, program, f"which {what} needs")
    if needs.kernel and versions.parts(facts.kernel) < versions.parts(needs.kernel):
        yield Finding(
            unmet_unless(subject.system.family in _BACKPORTED and facts.os_id != "fedora", FindingKind.note),
            "kernel-too-old",
            f"its kernel is {facts.kernel}, {needs.kernel} is needed by {needs.kernel_for}",
            "boot a newer kernel",
        )
    for unit, what in needs.conflicting_units.items():
        if unit in facts.active:
            yield Finding.unmet(
                "conflicting-unit", f"{unit} runs there: {what}", fix=f"systemctl disable --now {unit} there"
            )
    for listener in facts.listeners:
        if listener.port in needs.ports and not (subject.ours and listener.process == "bird"):
            yield Finding.unmet(
                "port-in-use",
                f"port {listener.port} ({needs.ports[listener.port]}) is taken by {listener.process}",
                fix=f"stop {listener.process} there",
            )


CHECKS = [
    Check("network", _check_network, of_nodes=True),
    Check("network_manager", _check_network_manager, of_nodes=True),
    Check("networkd", _check_networkd, of_nodes=True),
    Check("proxy", _check_proxy, of_nodes=True),
]
