"""Name the variables that scaler sets once in objects of the API, and that differ there; apply leaves these objects."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.kube import resources
from scaler.maintenance.upgrade.steps.dns import read_own
from scaler.model import coredns
from scaler.model.network import REFLECTOR_LABEL
from scaler.model.state import MASTER_ROLES
from scaler.verify.dns_placement import KUBECTL

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.state import Node

_MASTER_TAINTS = [f"node-role.kubernetes.io/{role}" for role in MASTER_ROLES]


def node_warnings(cluster: Cluster, host: Host, node: Node) -> Iterator[str]:
    """Yield a warning if the Node contradicts ``master_is_worker`` or ``cni_reflector``."""
    settings = cluster.settings
    taints = [taint.key for taint in node.spec.taints if taint.key in _MASTER_TAINTS]
    if node.is_master and bool(taints) == settings.master_is_worker:
        change = f"{taints[0]}-" if taints else f"{_MASTER_TAINTS[0]}:NoSchedule"
        yield f"its taint contradicts master_is_worker; run: scaler kubectl -- taint node {node.name} {change}"
    is_reflector = settings.cni_routing == "bgp-reflector" and host.variables.get("cni_reflector")
    if is_reflector and REFLECTOR_LABEL not in node.metadata.labels:
        yield f"it is no route reflector yet; run: scaler kubectl -- label node {node.name} {REFLECTOR_LABEL}=true"


def dns_warnings(kube: Kube, settings: Settings) -> Iterator[str]:
    """Yield a warning if scaler's CoreDNS has another image or other forwarders than the inventory."""
    if not coredns.is_installed_by_scaler(settings):
        return
    try:
        deployment = read_own(kube, settings)
        config_maps = list(kube.get(resources.CONFIG_MAPS, [coredns.NAME], namespace=coredns.NAMESPACE))
    except ScalerError as error:
        yield f"CoreDNS is not compared: {error.message}"
        return
    if deployment is None:
        return
    if deployment.image != settings.coredns_image:
        command = f"{KUBECTL} set image deployment/coredns coredns={settings.coredns_image}"
        yield f"CoreDNS runs {deployment.image}, which is not coredns_image; run: {command}"
    for config_map in config_maps:
        forwards = re.findall(r"(?m)^\s*forward \. ([^{\n]*)", config_map.get("data", {}).get("Corefile", ""))
        if settings.coredns_forward.split() not in [servers.split() for servers in forwards or [""]]:
            yield f"CoreDNS does not forward as coredns_forward says; run: {KUBECTL} edit configmap/coredns"
