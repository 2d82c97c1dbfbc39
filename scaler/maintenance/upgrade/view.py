"""Describe the plan of an upgrade: its versions, its changes on each host, and its point of no return."""

from __future__ import annotations

from itertools import chain, groupby
from typing import TYPE_CHECKING

from scaler.engine.change_view import NO_ROLLBACK, ChangeView
from scaler.maintenance.upgrade import recipe
from scaler.maintenance.upgrade.steps.rollout import upgrade_in
from scaler.model.coredns import version_of
from scaler.model.plans import known_steps
from scaler.model.plans.step import Tag
from scaler.model.upgrade import API_SERVER, MEMBER, project_of
from scaler.model.versions import minor, release

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.engine.change_view import PlannedEdit
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan, StepSpec
    from scaler.model.upgrade import Upgrade


class UpgradeView(ChangeView):
    """The view of upgrade."""

    plan: Plan

    def present_state(self) -> str:
        """Return the words for a host that has the new versions."""
        return "up to date"

    def result(self, cluster: Cluster, arrow: str) -> Iterator[str]:
        """Yield the version of Kubernetes, and each other version that changes."""
        del cluster
        upgrade = upgrade_in(self.plan)
        changing: set[str] = set()
        for change in upgrade.hosts.values():
            changing.update(map(project_of, change.components))
        for project, version in upgrade.versions.items():
            title = "Kubernetes" if project == "kubernetes" else project
            before = upgrade.before.get(project, version)
            if project in changing and before != version:
                yield f"{title} {before} {arrow} {version}"
            elif project in changing or project == "kubernetes":
                yield f"{title} {version}"
        if upgrade.dns:
            yield f"CoreDNS {version_of(upgrade.dns.before)} {arrow} {version_of(upgrade.dns.image)}"

    def listed_hosts(self) -> list[Host]:
        """Return the hosts that are upgraded; the steps for CoreDNS and the inventory name a master only formally."""
        return [host for host in self.plan.hosts if host.name in upgrade_in(self.plan).hosts]

    def order_before_batches(self) -> tuple[list[str], Sequence[StepSpec]]:
        """Return a line for each step before the first node, and the steps of the nodes."""
        specs = self.plan.steps
        count = max((number for number, spec in enumerate(specs, 1) if spec.matches(*recipe.BEFORE_NODES)), default=0)
        lines = []
        for step, group in groupby(specs[:count], lambda spec: known_steps.find(spec.step)):
            words = self.plan.kind.words_for(step)
            if Tag.ACTS_ELSEWHERE in step.tags:
                lines.append(words)
                continue
            batches = [spec.hosts for spec in group]
            pace = ", 1 at a time" if len(batches) > 1 else ""
            lines.append(f"{self.format_hosts(chain(*batches))}{pace}: {words}")
        return lines, specs[count:]

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Add the components and files of each host, CoreDNS, and the manifest."""
        upgrade = upgrade_in(self.plan)
        yield from _host_edits(upgrade)
        if upgrade.dns:
            yield ["kube-system"], f"replace the pods of Deployment coredns, with the image {upgrade.dns.image}"
            yield ["this machine"], "write that image to coredns_image in the inventory"
        if upgrade.digests:
            manifest = cluster.settings.binaries_manifest
            yield ["this machine"], f"add {len(upgrade.digests)} published digests to {manifest}"
        yield from common

    def rollback(self) -> str:
        """Return what a failure leaves, and after which step only a restore goes back."""
        upgrade = upgrade_in(self.plan)
        if upgrade.dns and not upgrade.hosts:
            return "CoreDNS gets its previous image back if the new pods do not get Ready"
        text = "a host that fails gets its previous files back, and the run stops; upgraded components stay"
        if point := _point_of_no_return(upgrade):
            text += f". Once {point}, only a restore of the snapshot goes back"
        return text


class RecoveryView(ChangeView):
    """The view of the run that brings the API back after an interrupted upgrade."""

    plan: Plan

    def result(self, cluster: Cluster, arrow: str) -> Iterator[str]:
        """Yield the goal of the run."""
        del cluster, arrow
        yield "the API answers again"

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Add the components that start, and the hosts that the upgrade may change afterwards."""
        for name, change in upgrade_in(self.plan).hosts.items():
            yield [name], f"start {' and '.join(change.components)}; if that fails, restore the previous files"
        yield [host.name for host in cluster.loadbalancers], "enable each ready master as a backend"
        hosts = dict.fromkeys(host.name for host in (*cluster.etcd, *cluster.masters, *cluster.working()))
        yield list(hosts), "continue the upgrade where it is needed, with a second plan"
        yield from common

    def rollback(self) -> str:
        """Return that no step is undone."""
        return NO_ROLLBACK


def _host_edits(upgrade: Upgrade) -> Iterator[PlannedEdit]:
    """Yield the components that are installed and the files that are written, each with all its hosts."""
    hosts_by_text: dict[str, list[str]] = {}
    for name, change in upgrade.hosts.items():
        if change.unverified:
            hosts_by_text.setdefault(f"verify {', '.join(change.unverified)} (already upgraded)", []).append(name)
        outdated = [component for component in change.components if component not in change.unverified]
        if outdated:
            hosts_by_text.setdefault(f"install and restart {', '.join(outdated)}", []).append(name)
        for path, lines in change.files.items():
            hosts_by_text.setdefault(f"write {path}: {lines}", []).append(name)
    for text, names in hosts_by_text.items():
        yield names, text


def _point_of_no_return(upgrade: Upgrade) -> str:
    """Return the moment from which etcd's data is that of a new minor; empty if no minor changes."""
    members = upgrade.with_any(MEMBER)
    etcd = upgrade.versions["etcd"]
    if members and minor(upgrade.before.get("etcd", etcd)) < minor(etcd):
        return f"etcd {release(etcd)} has started on {members[-1]}"
    masters = upgrade.with_any(API_SERVER)
    kubernetes = upgrade.versions["kubernetes"]
    if masters and minor(upgrade.before.get("kubernetes", kubernetes)) < minor(kubernetes):
        return f"the API server of {release(kubernetes)} serves on {masters[0]}"
    return ""
