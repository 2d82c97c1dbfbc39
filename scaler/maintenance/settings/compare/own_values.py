"""Find the variables of the roles that a host's installation chose, and that the inventory does not decide."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from scaler.install.masters import QUOTA
from scaler.maintenance.settings.compare.facts import CNI_CONFIGURATION, ENVIRONMENT_FILES, unit_path
from scaler.maintenance.settings.compare.values import EffectiveValues
from scaler.model import backend_lines, edited_files, node_features, profiles
from scaler.model.etcd import client_url, peer_url
from scaler.network import load_balancers
from scaler.network.load_balancers.on_hosts import KEEPALIVED_CONFIGURATION

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.maintenance.settings.compare.facts import InstalledHost
    from scaler.model.inventory import Cluster, Host

    Variables = Iterator[tuple[str, Any]]

_SYSCTLS = "/etc/sysctl.d/90-kubernetes.conf"
_PROXY_VARIABLES = ("kube_proxy_mode", "kube_proxy_ipvs_scheduler")


class OwnValues:
    """Read a host's own values from its files."""

    def __init__(self, cluster: Cluster, host: Host, installed: InstalledHost) -> None:
        self._cluster = cluster
        self._host = host
        self._installed = installed
        self._texts = installed.texts()
        settings = cluster.written_settings.model_dump(include={*node_features.FILES, *_PROXY_VARIABLES})
        self._inventory: dict[str, Any] = settings | cluster.variables_of(host)

    def variables(self) -> dict[str, Any]:
        """Return the variables that override the inventory; they have no secrets."""
        variables: dict[str, Any] = {profiles.VARIABLE: self._installed.profile}
        variables.update(self._of_node())
        variables.update(self._of_control_plane())
        variables.update(self._backends())
        defaults = (*self._node_defaults(), *self._keepalived_defaults())
        return variables | {name: value for name, value in defaults if self._inventory.get(name) in (None, "")}

    def etcd_config(self) -> dict[str, Any]:
        """Return the inventory's ``etcd_config``; without a quota there, the member keeps its own."""
        config = dict(self._inventory.get("etcd_config") or {})
        quota = self._values("etcd").first(f"--{QUOTA}", QUOTA)
        if QUOTA not in config and re.fullmatch(r"-?[0-9]+", quota):
            config[QUOTA] = int(quota)
        return config

    def _values(self, service: str) -> EffectiveValues:
        """Return the values in scaler's own files, without those of drop-ins."""
        unit = self._installed.unit(service, self._texts)
        return EffectiveValues.of_unit(unit.model_copy(update={"files": unit.files[:1]}))

    def _of_node(self) -> Variables:
        if "worker" not in self._installed.receipts:
            return
        if subnets := re.findall(r'"subnet"\s*:\s*"([^"]+)"', self._texts.get(CNI_CONFIGURATION, "")):
            yield "node_pod_cidr", ",".join(subnets)
        if self._cluster.settings.dual_stack:
            yield "node_ip6", self._host.node_ip6 or self._values("kubelet").first("--node-ip").partition(",")[2]
            # The lines of host_sysctls come after that of forwarding.
            own_sysctls = self._texts.get(_SYSCTLS, "").partition("net.ipv6.conf.all.forwarding")[0]
            yield "host_accept_ra", re.findall(r"(?m)^(net/ipv6/conf/[\w.-]+/accept_ra) = 2$", own_sysctls)

    def _node_defaults(self) -> Variables:
        if "worker" not in self._installed.receipts:
            return
        yield "pod_routes_python", self._installed.python
        for feature, path in node_features.FILES.items():
            # The mark is a comment, which an editor of YAML may drop.
            file = self._installed.files.get(path)
            text = (file and file.last_text) or self._texts.get(path, "")
            yield feature, node_features.mark(feature) in text.splitlines()
        if unit_path("kube-proxy") not in self._installed.listed:
            yield "kube_proxy_mode", "none"
            return
        proxy = self._values("kube-proxy")
        scheduler = proxy.first("ipvs.scheduler")
        yield "kube_proxy_ipvs_scheduler", scheduler
        # With a mode only in kube_proxy_config, the first node of a cluster gets no scheduler.
        if scheduler or "mode" not in (self._inventory.get("kube_proxy_config") or {}):
            yield "kube_proxy_mode", proxy.first("mode")

    def _of_control_plane(self) -> Variables:
        members = self._cluster.etcd
        is_member = any(member.name == self._host.name for member in members)
        if "master" in self._installed.receipts:
            yield "etcd_wanted", is_member and "etcd" not in self._installed.receipts
            signer = self._values("kube-controller-manager").first("--cluster-signing-cert-file")
            yield "_kube_controller_manager_has_chain", signer.endswith("/ca-signer.crt")
            servers = edited_files.etcd_servers(self._texts.get(ENVIRONMENT_FILES["kube-apiserver"], ""))
            yield "kube_apiserver_etcd_servers", servers or [client_url(member) for member in members]
        if is_member:
            etcd = self._values("etcd")
            all_members = ",".join(f"{member.name}={peer_url(member)}" for member in members)
            yield "etcd_initial_cluster", etcd.first("--initial-cluster", "initial-cluster", default=all_members)
            state = etcd.first("--initial-cluster-state", "initial-cluster-state", default="existing")
            # The recorded text of a cluster's first member is from before the end of its bootstrap.
            is_deleted = ENVIRONMENT_FILES["etcd"] in self._installed.deleted
            yield "etcd_initial_cluster_state", "existing" if is_deleted else state

    def _backends(self) -> Variables:
        """Yield the backends in their order. Those of an edited file matter only if it is overwritten."""
        file = self._installed.files.get(load_balancers.driver_for(self._cluster.settings.loadbalancer).configuration)
        if file is None or file.text is None:
            return
        if file.edited:
            addresses = {master.name: master.address for master in self._cluster.masters}
        else:
            addresses = backend_lines.addresses_by_name(file.text)
        yield "lb_masters", [{"name": name, "address": address} for name, address in addresses.items()]

    def _keepalived_defaults(self) -> Variables:
        text = self._texts.get(KEEPALIVED_CONFIGURATION, "")
        if not text:
            return
        yield "keepalived_python", self._installed.python
        yield "keepalived_peers", edited_files.peers(text)
        if priority := edited_files.priority(text):
            yield "keepalived_priority", priority
        if interface := edited_files.vrrp_setting(text, "interface"):
            yield "keepalived_interface", interface
