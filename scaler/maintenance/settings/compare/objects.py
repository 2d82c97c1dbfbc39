"""Compare the variables that take effect in objects of the API: in a Node, and in scaler's CoreDNS."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.maintenance.rolling.dns import read_own
from scaler.maintenance.settings import corefile
from scaler.model import coredns
from scaler.model.findings import Finding
from scaler.model.network import REFLECTOR_LABEL
from scaler.model.settings_change import ForwardChange
from scaler.nodes import marks
from scaler.smoke_tests.dns_placement import KUBECTL

if TYPE_CHECKING:
    from scaler.clients.kube import Kube
    from scaler.maintenance.settings.compare.files import HostFiles
    from scaler.model.inventory import Settings
    from scaler.model.state import Node


def compare_node(files: HostFiles, node: Node) -> None:
    """Add to ``files`` where the Node will still contradict ``master_is_worker`` or ``cni_reflector`` after apply."""
    settings = files.cluster.settings
    taints = marks.master_taints(node)
    if "master" in files.bundles and node.is_master and bool(taints) == settings.master_is_worker:
        change = f"{taints[0].key}-" if taints else f"{marks.master_taint(settings).key}:NoSchedule"
        advice = f"to follow master_is_worker, run: scaler kubectl -- taint node {node.name} {change}"
        recorded = marks.recorded_master_is_worker(node)
        if recorded is None:
            message = "no record shows whether its taint was changed by hand"
            files.leave_to_operator(Finding.unmet("master-taint-differs", message, fix=advice))
        elif recorded == settings.master_is_worker:
            message = f"its taint was changed by hand, and that is kept; {advice}"
            files.keep_edit(Finding.note("edited-taint-kept", message))
    is_reflector = settings.cni_routing == "bgp-reflector" and files.host.variables.get("cni_reflector")
    if is_reflector and REFLECTOR_LABEL not in node.metadata.labels:
        command = f"scaler kubectl -- label node {node.name} {REFLECTOR_LABEL}=true"
        files.leave_to_operator(Finding.unmet("no-reflector", "it is no route reflector yet", fix=f"run: {command}"))


def compare_dns(master: HostFiles, kube: Kube) -> ForwardChange | None:
    """Return the change of CoreDNS's name servers, and add its other differences to those of ``master``."""
    settings = master.cluster.settings
    if not coredns.is_installed_by_scaler(settings):
        return None
    try:
        deployment = read_own(kube, settings)
        present = corefile.read(kube)
    except ScalerError as error:
        message = f"CoreDNS is not compared: {error.message}"
        master.leave_to_operator(Finding.unmet("dns-not-compared", message, fix=error.hint))
        return None
    if deployment is None:
        return None
    is_upgrading = deployment.previous is not None and deployment.previous.image != deployment.image
    if why := deployment.why_behind(settings.coredns_image):
        # An interrupted change of the Corefile leaves the same annotation as an upgrade.
        if is_upgrading or present.previous_forward is None:
            fix = f"run: {_upgrade_command(settings)}"
            master.leave_to_operator(Finding.unmet("dns-outdated", f"CoreDNS needs an upgrade: {why}", fix=fix))
    elif deployment.image != settings.coredns_image:
        message = f"CoreDNS runs {deployment.image}, which is no older version of coredns_image"
        fix = f"correct the inventory, or run: {KUBECTL} set image deployment/coredns coredns={settings.coredns_image}"
        master.leave_to_operator(Finding.unmet("foreign-dns-image", message, fix=fix))
    change = _forward_change(master, present)
    if change and (is_upgrading or deployment.paused):
        command = f"{KUBECTL} rollout resume deployment/coredns" if deployment.paused else _upgrade_command(settings)
        master.conflicts.append(f"CoreDNS cannot restart for coredns_forward now; first run: {command}")
        return None
    return change


def _upgrade_command(settings: Settings) -> str:
    command = f"scaler upgrade --to {settings.kubernetes_version}"
    # Without --with, the upgrade may choose a newer image than the inventory's.
    version = coredns.version_of(settings.coredns_image)
    return f"{command} --with coredns={version}" if version else command


def _forward_change(master: HostFiles, present: corefile.Corefile) -> ForwardChange | None:
    settings = master.cluster.settings
    wanted = " ".join(settings.coredns_forward.split())
    if not present.is_as_written(settings):
        if wanted not in present.forwards:
            message = (
                "the Corefile was changed by hand, and is kept, although it does not forward as coredns_forward says"
            )
            fix = f"to change it: {KUBECTL} edit configmap/coredns"
            if "coredns_forward" in settings.model_fields_set:
                master.leave_to_operator(Finding.unmet("dns-forward-differs", message, fix=fix))
            else:
                master.keep_edit(Finding.note("edited-corefile-kept", f"{message}; {fix}"))
        return None
    before = present.verified_forward
    if before != wanted and "coredns_forward" not in settings.model_fields_set:
        message = f"CoreDNS keeps forwarding to {before or 'no server'}, since coredns_forward is not set"
        master.keep_edit(Finding.note("dns-forward-kept", message))
        wanted = before
    if before == wanted and present.previous_forward is None:
        return None
    return ForwardChange(before=before, after=wanted)
