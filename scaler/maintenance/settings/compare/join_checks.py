"""Run the preflight checks of a join on a running node, and keep the violations that its new settings cause.

All checks run twice on the same facts: with the variables that the node's present files stand for, and with those
of its new files. What both runs find, like ports in use or a full disk, is not caused by the change.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler import preflight
from scaler.clients.local import safe_yaml
from scaler.maintenance.settings.compare.facts import CONFIGURATIONS
from scaler.maintenance.settings.compare.values import EffectiveValues, parse_fields
from scaler.model.resources import ONE, amount
from scaler.model.state import NO_CLUSTER
from scaler.preflight import NewHost, kernel, probe

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.clients.ssh import Ssh
    from scaler.maintenance.settings.compare.files import HostFiles
    from scaler.model.facts import HostFacts
    from scaler.model.inventory import Cluster, Host

# The kubelet's unit links this path to the host's own file.
_CHOSEN_RESOLV_CONF = "/run/kubelet-resolv.conf"
# These checks read the variables as the operator wrote them. The comparison runs their code on the inventory.
_OF_INVENTORY = {"settings", "runtime"}
_SHARED_VARIABLES = ("reserve_resources", "pause_image", "kube_proxy_mode", "kube_proxy_ipvs_scheduler")
_REQUESTED_LISTS = ("files", "resolv_confs", "further_modules")


class _NodeSettings:
    """A ``cluster`` and a ``host`` whose variables have the same effect as the files ``texts``."""

    def __init__(self, files: HostFiles, texts: Mapping[str, str]) -> None:
        self._is_master = "master" in files.bundles
        self.variables = files.cluster.variables_of(files.host) | _variables_in(files, texts)
        shared = {name: self.variables[name] for name in _SHARED_VARIABLES if name in self.variables}
        settings = files.cluster.settings.model_copy(update=shared)
        self.cluster: Cluster = files.cluster.model_copy(update={"settings": settings})
        # The files have the variables of the pool already.
        self.host: Host = files.host.model_copy(update={"variables": self.variables, "pool": None})

    def request(self) -> dict[str, Any]:
        """Return what the probe has to read; it contacts no API server."""
        return probe.request(self.cluster, self.host, "masters" if self._is_master else "workers", b"", (), None, ())

    def violations(self, facts: HostFacts) -> list[preflight.HostFinding]:
        """Return what a join with these settings would find on a host with ``facts``."""
        subject = NewHost(
            host=self.host,
            facts=facts,
            clock=(0, 0),
            cluster=self.cluster,
            state=NO_CLUSTER,
            others=(),
            ca_digest="",
            becomes="masters" if self._is_master else "workers",
        )
        return preflight.examine(subject, prepare=None, without=_OF_INVENTORY)


def new_violations(ssh: Ssh, files: HostFiles) -> list[preflight.HostFinding]:
    """Return the violations that the node's new files bring, or make worse. Only a node that changes is probed."""
    if not any(change.group == "node" for change in files.changes.values()):
        return []
    new = _NodeSettings(files, files.new_texts)
    earlier = [_NodeSettings(files, texts) for texts in files.texts_in_use()]
    if any(old.variables == new.variables for old in earlier):
        return []

    request = new.request()
    # Only the inventory has the logins of registries.
    request["registries"] = probe.registries(files.cluster, files.host, master="master" in files.bundles)
    for old in earlier:
        old_request = old.request()
        request["images"] = [image for image in request["images"] if image not in old_request["images"]]
        for key in _REQUESTED_LISTS:
            request[key] = sorted({*request[key], *old_request[key]})
    facts = probe.read(ssh, files.host, request).facts

    known = []
    for old in earlier:
        known += old.violations(facts.model_copy(update={"pulls": ()}))
    return [violation for violation in new.violations(facts) if not any(map(violation.is_no_worse_than, known))]


def _variables_in(files: HostFiles, texts: Mapping[str, str]) -> dict[str, Any]:
    """Return the variables that checks read and that apply can change, as ``texts`` have them."""

    def values_of(service: str) -> EffectiveValues:
        return EffectiveValues.of_unit(files.installed.unit(service, texts))

    flags = {name[2:]: value for name, value in values_of("kubelet").items() if name.startswith("--")}
    variables: dict[str, Any] = {
        "kubelet_extra_args": flags,
        "kubelet_config": _kubelet_config(texts),
        # The kubelet's configuration has the effect of these two.
        "kubelet_resolv_conf": "",
        "reserve_resources": False,
        "host_modules": sorted(kernel.modules_in(_below("/etc/modules-load.d/", texts))),
        "host_sysctls": "\n".join(_below("/etc/sysctl.d/", texts).values()).splitlines(),
        "kube_proxy_config": {},
        "kube_proxy_mode": "none",
    }
    containerd = values_of("containerd")
    variables["containerd_restrict_oom_score_adj"] = containerd.first("restrict_oom_score_adj") == "true"
    if image := containerd.first("pinned_images.sandbox", "sandbox_image"):
        variables["pause_image"] = image
    if "kube-proxy" in files.services:
        proxy = values_of("kube-proxy")
        variables["kube_proxy_mode"] = proxy.first("--proxy-mode", "mode", default="iptables")
        variables["kube_proxy_ipvs_scheduler"] = proxy.first("ipvs.scheduler")
        variables["kube_proxy_conntrack_max_per_core"] = amount(proxy.first("conntrack.maxPerCore")) // ONE
    return variables


def _kubelet_config(texts: Mapping[str, str]) -> dict[str, Any]:
    path = CONFIGURATIONS["kubelet"]
    text = texts.get(path, "")
    config = dict(safe_yaml.load(path, text)) if parse_fields(path, text) else {}
    if config.get("resolvConf") == _CHOSEN_RESOLV_CONF:
        del config["resolvConf"]
    return config


def _below(directory: str, texts: Mapping[str, str]) -> dict[str, str]:
    """Return the files in ``directory`` in the order in which systemd reads them."""
    return {path: texts[path] for path in sorted(texts) if path.startswith(directory)}
