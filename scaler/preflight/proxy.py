"""Check that the host can forward Services in the same mode as the existing nodes, and has what the mode needs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import proxy
from scaler.preflight import Check, Subject, Violation
from scaler.preflight.needs import lacking, missing

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    settings, existing = subject.cluster.settings, subject.existing
    mode = settings.kube_proxy_mode or existing.mode or proxy.DEFAULT_MODE
    if existing.why:
        remedy = "see that it is theirs" if settings.kube_proxy_mode else "set kube_proxy_mode in the inventory"
        yield Violation(
            f"the kube-proxy mode of the existing nodes is unknown ({existing.why}): it gets {mode}",
            remedy,
            warning=True,
        )
    if existing.mode and existing.mode != mode:
        yield Violation(
            f"kube_proxy_mode is {mode} in the inventory, and {existing.mode} on {existing.host}",
            "correct the inventory, or leave kube_proxy_mode out: a new node gets that of the existing ones",
        )
    scheduler = settings.kube_proxy_ipvs_scheduler or existing.scheduler
    if mode == "ipvs" and existing.scheduler and scheduler != existing.scheduler:
        yield Violation(
            f"kube_proxy_ipvs_scheduler is {scheduler} in the inventory, and {existing.scheduler} on {existing.host}",
            "correct the inventory, or leave it out",
        )
    if mode == "none" and subject.network.way and not subject.network.replaces_proxy and not existing.in_pods:
        yield Violation(
            f"it gets no kube-proxy, and {subject.network.way} does not replace it",
            "see who forwards Services there",
            warning=True,
        )
    if mode not in {"none", existing.mode} and subject.network.replaces_proxy:
        yield Violation(
            f"kube_proxy_mode is {mode}, and {subject.network.way} replaces kube-proxy",
            "set kube_proxy_mode: none",
        )
    version = settings.kubernetes_version
    if why := proxy.refusal(mode, version):
        yield Violation(why, "choose another mode")
    if why := proxy.misreads(mode, version, subject.facts.nft):
        yield Violation(why, "set kubernetes_version to a newer patch, or use mode iptables")
    if why := proxy.warning(mode, version):
        yield Violation(why, warning=True)
    yield from lacking(subject, proxy.needs(mode, scheduler))
    if proxy.wants_conntrack(mode, version):
        why = "which kube-proxy before 1.32 needs to remove connections to deleted UDP endpoints"
        yield from missing(subject, "conntrack", why, warning=True)


CHECK = Check("proxy", _check, of_nodes=True)
