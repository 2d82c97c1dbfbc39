"""Find differences that no file can remove: in versions, in the endpoint, and in the services that a host runs."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import IntegrityError
from scaler.install.binaries import worker_binaries
from scaler.maintenance.settings.compare import fixed
from scaler.maintenance.settings.compare.facts import unit_path
from scaler.model import edited_files
from scaler.model.component_versions import VARIABLES
from scaler.model.upgrade import RUNTIME, project_of
from scaler.model.versions import parts
from scaler.network.load_balancers import haproxy, local, nginx
from scaler.network.load_balancers.on_hosts import KEEPALIVED_CONFIGURATION

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.local.store import Store
    from scaler.maintenance.settings.compare.files import HostFiles
    from scaler.model.findings import Finding
    from scaler.model.inventory import Settings

_KIND = fixed.refusal("loadbalancer cannot change: the API would not answer while its load balancers are exchanged")
_CNI = fixed.refusal("cni cannot change: pods of two networks cannot reach each other")
_RUNTIME = fixed.refusal("runtime_source cannot change: running containers use the old programs", needs_new_host=True)
_PROXY = fixed.refusal("kube_proxy_mode cannot change to or from none: apply neither installs nor removes kube-proxy")
# The files that a host has only with some value of a variable, by bundle.
_SERVICE_FILES = {
    "worker": {unit_path("pod-routes"): _CNI, unit_path("containerd"): _RUNTIME, unit_path("kube-proxy"): _PROXY},
    "loadbalancer": {haproxy.DRIVER.configuration: _KIND, nginx.DRIVER.configuration: _KIND},
}
_FIXED_VRRP = {"virtual_router_id": "vrrp_router_id", "unicast_src_ip": "the host's address"}
_NETWORKS = re.compile("calico|cilium|flannel")
_PORT = re.compile(r"(?m)^\s*(?:bind|listen)\s+\S*:([0-9]+)")


def other_version(settings: Settings, component: str, version: str) -> Iterator[Finding]:
    """Yield a refusal if the inventory has another ``version`` for ``component``; an unknown one is accepted."""
    project = project_of(component)
    variable = VARIABLES[project]
    wanted = getattr(settings, variable)
    numbers = parts(version)[:3]
    if not numbers or numbers == parts(wanted)[:3]:
        return
    present = ".".join(map(str, numbers))
    newest = max(present, wanted, key=parts)
    hint = f"run: scaler upgrade --to {settings.kubernetes_version} --with {project}={newest}"
    if project == "kubernetes":
        hint = f"run: scaler upgrade --to {newest}"
    if newest == present:
        hint = f'scaler does not downgrade: set {variable}: "{present}", or {hint}'
    yield fixed.refusal(f"{variable} is {wanted}, but {present} is installed, and apply changes no versions", hint)


def other_versions(files: HostFiles) -> Iterator[Finding]:
    """Yield a refusal for each component that an upgrade has to change first."""
    settings = files.cluster.settings
    setup = files.installed.setup
    versions = {unit.component: unit.version for unit in setup.units if unit.component in files.services}
    if "containerd" in versions:
        versions["runc"] = setup.machine.runc
    has_own_runtime = settings.runtime_source == "store" and unit_path("containerd") in files.installed.listed
    for component, version in versions.items():
        if has_own_runtime or component not in RUNTIME:
            yield from other_version(settings, component, version)
    if files.installed.upgrading:
        message = f"the upgrade of {', '.join(files.installed.upgrading)} is incomplete"
        yield fixed.refusal(message, f"run: scaler upgrade --to {settings.kubernetes_version}")


def other_programs(files: HostFiles, store: Store) -> Iterator[str]:
    """Yield a conflict if the node has another build of containerd, like a static one."""
    paths = {name: path for path, name in files.binaries.items()}
    for binary in worker_binaries(files.cluster.settings.for_host(files.host)):
        if binary.name != "containerd" or binary.path not in paths:
            continue
        path = paths[binary.path]
        file = files.installed.files.get(path)
        present = files.installed.digests.get(path) or (file and file.sha256)
        try:
            differs = present and present != store.digest(binary)
        except IntegrityError:
            differs = True
        if differs:
            yield f"{path} is not {binary.path}, and apply does not replace the runtime; replace the node to get it"


def other_services(files: HostFiles) -> Iterator[Finding]:
    """Yield a refusal for each service that the host would get or lose."""
    refusals: dict[str, Finding] = {}
    for bundle in files.bundles:
        refusals |= _SERVICE_FILES.get(bundle, {})
    if "master" not in files.bundles:
        refusals[local.DRIVER.configuration] = _KIND
    for path, refusal in refusals.items():
        is_listed = path in files.installed.listed
        is_new = path in files.changes and not is_listed
        if is_new or (is_listed and path not in files.wanted):
            yield refusal
    cni = files.cluster.settings.cni
    networks = _NETWORKS.findall(" ".join(files.installed.cni_files))
    if networks and _NETWORKS.fullmatch(cni) and cni not in networks:
        yield _CNI


def kubelet_server(files: HostFiles) -> str:
    """Return the URL of the API in the kubeconfig of a worker, if it is not the inventory's; else an empty text."""
    api = files.installed.unit("kubelet", {}).api
    settings = files.cluster.settings
    if api is None or "master" in files.bundles or "worker" not in files.bundles or settings.balancer_on_each_node:
        return ""
    return "" if api.server.rstrip("/").lower() == f"https://{settings.api_endpoint}".lower() else api.server


def moved_endpoint(settings: Settings, evidence: str) -> Finding:
    """Return the refusal of an ``api_endpoint`` or a ``vip`` that was changed in the inventory."""
    option = f"--vip {settings.vip}" if settings.vip else f"--address {settings.api_endpoint}"
    return fixed.refusal(
        f"apply does not move the API endpoint to {settings.api_endpoint}: {evidence}",
        f"restore api_endpoint and vip in the inventory, then run: scaler set-endpoint {option}",
    )


def other_listeners(files: HostFiles) -> Iterator[Finding]:
    """Yield a refusal if a load balancer would answer at another port or VIP."""
    settings = files.cluster.settings
    for path, file in files.wanted.items():
        if file.members != "backends" or path not in files.installed.listed:
            continue
        old_ports = _PORT.findall(files.old_texts[path])
        if not old_ports or set(_PORT.findall(files.new_texts[path])) <= set(old_ports):
            continue
        if path == local.DRIVER.configuration:
            message = f"local_api_port cannot change from {old_ports[0]}: the node's kubeconfigs have it"
            yield fixed.refusal(message, needs_new_host=True)
        else:
            yield moved_endpoint(settings, f"the load balancer listens on port {old_ports[0]}")
    if "loadbalancer" in files.bundles:
        yield from _other_vrrp(files)


def _other_vrrp(files: HostFiles) -> Iterator[Finding]:
    settings = files.cluster.settings
    keepalived = files.installed.texts().get(KEEPALIVED_CONFIGURATION, "")
    holds_endpoint = edited_files.with_priority_for(keepalived, settings.api_host, 0) is not None
    if settings.vip and not holds_endpoint:
        yield moved_endpoint(settings, f"{KEEPALIVED_CONFIGURATION} lacks that VIP")
    elif holds_endpoint and not settings.vip:
        yield fixed.refusal("vip cannot be removed while it is the API endpoint", f"set vip: {settings.api_host}")
    elif settings.vip:
        for keyword, title in _FIXED_VRRP.items():
            before = edited_files.vrrp_setting(keepalived, keyword)
            if before and before != edited_files.vrrp_setting(files.new_texts[KEEPALIVED_CONFIGURATION], keyword):
                yield fixed.refusal(f"{title} cannot change from {before}: two hosts would hold the VIP")
