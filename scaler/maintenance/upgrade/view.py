"""Describe the plan of an upgrade: its versions, its changes on each host, and its point of no return."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING

from scaler.model.coredns import version_of
from scaler.model.summaries import host_list, shown
from scaler.model.upgrade import API_SERVER, MEMBER, project_of
from scaler.model.versions import minor, release
from scaler.plan.catalog.steps import has_tag

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.upgrade import Upgrade
    from scaler.plan.plan import AnyPlan, StepSpec

_TITLES = {"kubernetes": "Kubernetes"}


def result(plan: AnyPlan, arrow: str) -> Iterator[str]:
    """Yield the version of Kubernetes, and each other one that changes; nothing for another change."""
    upgrade: Upgrade | None = getattr(plan, "upgrade", None)
    if upgrade is None:
        return
    if plan.batches("recovers-upgrade"):
        yield "the API answers again"
        return
    changing = {project_of(name) for each in upgrade.hosts.values() for name in each.components}
    for project, version in upgrade.versions.items():
        if project == "kubernetes" or project in changing:
            before = upgrade.before.get(project, version) if project in changing else version
            yield f"{_TITLES.get(project, project)} {f' {arrow} '.join(dict.fromkeys((before, version)))}"
    if upgrade.dns:
        yield f"CoreDNS {version_of(upgrade.dns.before)} {arrow} {version_of(upgrade.dns.image)}"


def order(plan: AnyPlan, specs: Sequence[StepSpec]) -> Iterator[str]:
    """Yield a line for each of the steps ``specs``, which come before those of the nodes."""
    for step, group in groupby(specs, lambda spec: spec.step):
        batches, words = [spec.hosts for spec in group], plan.kind.words_for(step)
        names = shown(host_list(name for batch in batches for name in batch))
        hosts = names + ", 1 at a time" * (len(batches) > 1)
        yield words if has_tag(step, "guards-etcd", "writes-versions") else f"{hosts}: {words}"


def changes(plan: AnyPlan, upgrade: Upgrade, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    """Yield each change, after the names of the hosts that get it."""
    if plan.batches("recovers-upgrade"):
        yield from _recovery_changes(upgrade, cluster)
        return
    hosts = dict[str, list[str]]()
    for name, each in upgrade.hosts.items():
        texts = [f"install and restart {', '.join(each.components)}"] if each.components else []
        for text in (*texts, *(f"write {path}: {lines}" for path, lines in each.files.items())):
            hosts.setdefault(text, []).append(name)
    yield from ((names, text) for text, names in hosts.items())
    if upgrade.dns:
        yield ["kube-system"], f"replace the pods of Deployment coredns, with the image {upgrade.dns.image}"
        yield ["this machine"], "write that image to coredns_image in the inventory"
    if upgrade.digests:
        yield ["this machine"], f"add {len(upgrade.digests)} published digests to {cluster.settings.binaries_manifest}"


def _recovery_changes(upgrade: Upgrade, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    for name, change in upgrade.hosts.items():
        yield [name], f"start {' and '.join(change.components)}; if that fails, restore the previous files"
    yield [host.name for host in cluster.loadbalancers], "enable each ready master as a backend"
    hosts = dict.fromkeys(host.name for host in (*cluster.etcd, *cluster.masters, *cluster.working()))
    yield list(hosts), "continue the upgrade where it is needed, with a second plan"


def rollback(plan: AnyPlan, upgrade: Upgrade) -> str:
    """Return what a failure leaves, and after which step only a restore goes back."""
    if plan.batches("recovers-upgrade"):
        return "Rollback: none; after a failure, run the same command again"
    if upgrade.dns and not upgrade.hosts:
        return "Rollback: CoreDNS gets its previous image back if the new pods do not get Ready"
    text = "Rollback: a host that fails gets its previous files back, and the run stops; upgraded components stay"
    members, masters = upgrade.with_any(MEMBER), upgrade.with_any(API_SERVER)
    etcd, kubernetes = upgrade.versions["etcd"], upgrade.versions["kubernetes"]
    if members and minor(upgrade.before.get("etcd", etcd)) < minor(etcd):
        point = f"etcd {release(etcd)} has started on {members[-1]}"
    elif masters and minor(upgrade.before.get("kubernetes", kubernetes)) < minor(kubernetes):
        point = f"the API server of {release(kubernetes)} serves on {masters[0]}"
    else:
        return text
    return f"{text}. Once {point}, only a restore of the snapshot goes back"
