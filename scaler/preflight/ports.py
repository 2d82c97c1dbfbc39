"""Check that the ports of the components that will run on the host are free."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.model.endpoints import is_loopback
from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

PORTS = {10250: "kubelet", 10248: "kubelet's health"}
PROXY_PORTS = {10249: "kube-proxy's metrics", 10256: "kube-proxy's health"}
MASTER_PORTS = {6443: "API server", 10257: "controller manager", 10259: "scheduler"}
ETCD_PORTS = {2379: "etcd's clients", 2380: "etcd's members", 2381: "etcd's metrics"}
# Linux cuts the name of a process to 15 characters.
_OURS = {"kubelet", "kube-proxy", "kube-apiserver", "kube-controller", "kube-scheduler", "etcd"}


def _check(subject: Subject) -> Iterator[Violation]:
    proxied = (subject.cluster.settings.kube_proxy_mode or subject.existing.mode) != "none"
    wanted = {
        **(PROXY_PORTS if proxied and subject.becomes != "etcd" else {}),
        **(PORTS if subject.becomes != "etcd" else {}),
        **(MASTER_PORTS if subject.becomes == "masters" else {}),
        **(ETCD_PORTS if subject.has_member else {}),
    }
    if subject.model and not subject.ours:
        server = urlsplit(subject.model.kubelet.server)
        wanted |= {server.port or 443: "local load balancer"} if is_loopback(server.hostname or "") else {}
    for listener in subject.facts.listeners:
        if listener.port in wanted and not (subject.ours and listener.process.startswith(tuple(_OURS))):
            yield Violation(
                f"port {listener.port} ({wanted[listener.port]}) is taken by {listener.process}",
                f"stop {listener.process} there",
            )
    # A Node stays Ready for most of a minute, and the plan would not install a kubelet for it.
    node, listening = subject.state.node(subject.host.name), {each.port for each in subject.facts.listeners}
    if subject.becomes == "masters" and node and node.ready and not subject.ours and listening.isdisjoint(PORTS):
        yield Violation(
            "its Node is still Ready, but no kubelet listens there", f"scaler kubectl -- delete node {node.name}"
        )


CHECK = Check("ports", _check)
