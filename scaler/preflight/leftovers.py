"""Check that nothing on the host is in the way of new components: files, units, and ports in use."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.model.endpoints import is_loopback
from scaler.model.findings import Finding, FindingKind
from scaler.preflight import Check, NewHost, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.facts import Listener
    from scaler.model.worker_model import WorkerModel

OF_WORKERS = (
    "/var/lib/kubelet/pki",
    "/var/lib/kubelet/config.yaml",
    "/etc/kubernetes",
    "/etc/cni/net.d",
    "/etc/systemd/system/kubelet.service",
    "/etc/systemd/system/kube-proxy.service",
)
PORTS = {10250: "kubelet", 10248: "kubelet's health"}
PROXY_PORTS = {10249: "kube-proxy's metrics", 10256: "kube-proxy's health"}
CONTROLLER_PORTS = {10257: "controller manager", 10259: "scheduler"}
ETCD_PORTS = {2379: "etcd's clients", 2380: "etcd's members", 2381: "etcd's metrics"}
# Linux cuts the name of a process to 15 characters.
_OURS = {"kubelet", "kube-proxy", "kube-apiserver", "kube-controller", "kube-scheduler", "etcd"}


def _check_leftovers(subject: NewHost) -> Iterator[Finding]:
    """Check that the host has no files of an earlier installation of Kubernetes or etcd."""
    facts = subject.facts
    if subject.ours:
        return
    if facts.ca_digest and facts.ca_digest != subject.ca_digest:
        yield Finding.unmet(
            "other-cluster",
            "belongs to another cluster: /etc/kubernetes/pki/ca.crt is another CA's",
            fix="take it out of that cluster first, or reinstall it",
        )
    elif facts.leftovers:
        yield Finding.unmet(
            "leftovers",
            f"has leftovers of an earlier installation: {', '.join(facts.leftovers)}",
            fix="check them, then remove them (scaler never deletes what it did not write)",
        )


def _check_units(subject: NewHost) -> Iterator[Finding]:
    """Check that no mask or drop-in of systemd keeps a new unit from running as it is written."""
    model, units = subject.model, subject.facts.units
    installed = {*(unit.name for unit in units), *((*model.files, *model.programs) if model else ())}
    packaged = model is None and subject.cluster.settings.runtime_source == "distribution"
    for unit in units:
        if unit.mask:
            runtime = "--runtime " if unit.mask.startswith("/run/") else ""
            yield Finding.unmet("unit-masked", f"{unit.name} is masked", fix=f"systemctl unmask {runtime}{unit.name}")
        for each in unit.drop_ins:
            if each.path in installed:
                continue
            remedy = "remove that drop-in, then systemctl daemon-reload"
            if "ExecStart" in each.keys:
                # The distribution's containerd is the operator's to configure.
                own = packaged and unit.name == "containerd.service"
                yield Finding(
                    unmet_unless(own, FindingKind.note),
                    "drop-in-replaces-command",
                    f"{each.path} replaces the command of {unit.name}",
                    remedy,
                )
            elif missing := [name for name in each.missing if name not in installed]:
                # These may exist by the time the unit starts.
                later = all(
                    name.startswith(("/etc/kubernetes/", "/etc/etcd/", "/var/lib/kube", "/run/")) for name in missing
                )
                yield Finding(
                    unmet_unless(later, FindingKind.note),
                    "drop-in-needs-file",
                    f"{each.path} makes {unit.name} need {', '.join(missing)}: not found",
                    remedy,
                )


def _check_ports(subject: NewHost) -> Iterator[Finding]:
    """Check that the TCP ports of the components that will run on the host are free."""
    proxied = (subject.cluster.settings.kube_proxy_mode or subject.existing.mode) != "none"
    master_ports = {subject.cluster.settings.api_server_port: "API server", **CONTROLLER_PORTS}
    wanted = {
        **(PROXY_PORTS if proxied and subject.becomes != "etcd" else {}),
        **(PORTS if subject.becomes != "etcd" else {}),
        **(master_ports if subject.becomes == "masters" else {}),
        **(ETCD_PORTS if subject.has_member else {}),
    }
    if not subject.ours and (balancer_port := _local_balancer_port(subject.model)):
        wanted[balancer_port] = "local load balancer"
    for listener in subject.facts.listeners:
        if listener.port in wanted and not _is_installed_by_scaler(subject, listener):
            yield Finding.unmet(
                "port-in-use",
                f"port {listener.port} ({wanted[listener.port]}) is taken by {listener.process}",
                fix=f"stop {listener.process} there",
            )
    if subject.becomes == "workers":
        yield from _check_former_roles(subject)
    # A Node stays Ready for most of a minute, and the plan would not install a kubelet for it.
    node, listening = subject.state.node(subject.host.name), {each.port for each in subject.facts.listeners}
    if subject.becomes == "masters" and node and node.ready and not subject.ours and listening.isdisjoint(PORTS):
        yield Finding.unmet(
            "kubelet-not-listening",
            "its Node is still Ready, but no kubelet listens there",
            fix=f"scaler kubectl -- delete node {node.name}",
        )


def taken_balancer_port(subject: NewHost) -> int | None:
    """Return the port of the host's future local load balancer or API server, if a program listens there."""
    port = _local_balancer_port(subject.model)
    if port is None and subject.becomes == "masters":
        port = subject.cluster.settings.api_server_port
    return port if any(listener.port == port for listener in subject.facts.listeners) else None


def _local_balancer_port(model: WorkerModel | None) -> int | None:
    """Return the port on loopback at which the kubelet of ``model`` reaches the API; None if it uses another host."""
    server = urlsplit(model.kubelet.server if model else "")
    if not is_loopback(server.hostname or ""):
        return None
    return server.port or 443


def _is_installed_by_scaler(subject: NewHost, listener: Listener) -> bool:
    """Return whether ``listener`` belongs to the node that an earlier run has set up on the host."""
    if not subject.ours:
        return False
    # The local load balancer of a worker that becomes a master is stopped by the plan.
    own = (*_OURS, "haproxy") if subject.cluster.settings.loadbalancer == "local" else tuple(_OURS)
    if listener.process.startswith(own):
        return True
    # The relay to a running master, which has this port until the host's own API server starts.
    if listener.port == subject.cluster.settings.api_server_port and listener.process.startswith("systemd"):
        return True
    model = subject.model
    if model is None:
        return False
    # The model's load balancer may have the API server's port on the loopback address. It is one of the model's
    # programs, like kube-lb, or it runs in a static pod, whose program only the image knows.
    is_in_pod = model.has_static_pods and listener.port == _local_balancer_port(model)
    return is_in_pod or bool(model.path_of(listener.process))


def _check_former_roles(subject: NewHost) -> Iterator[Finding]:
    """Report a future worker that serves a control plane; refuse one that waits on standby for ``apply --prune``."""
    settings = subject.cluster.settings
    is_spare = not subject.cluster.listed and any(host.name == subject.host.name for host in subject.cluster.waiting())
    services = {(2380, "etcd"), (settings.api_server_port, "kube-apiserver")}
    if not settings.balancer_on_each_node:
        services |= {(settings.api_port, "haproxy"), (settings.api_port, "nginx")}
    for listener in subject.facts.listeners:
        if (listener.port, listener.process) in services:
            # The check "balancer" reads whose load balancer it is.
            is_balancer = listener.process in {"haproxy", "nginx"}
            yield Finding(
                FindingKind.note if is_balancer else unmet_unless(not is_spare, FindingKind.action),
                "former-role",
                f"{listener.process} listens at port {listener.port}",
                "if the host is still in the control plane, remove it first: scaler apply --prune --plan",
            )


CHECKS = [Check("leftovers", _check_leftovers), Check("units", _check_units), Check("ports", _check_ports)]
