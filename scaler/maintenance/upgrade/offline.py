"""Upgrades without internet access: predict their versions for an export, and check that nodes have the images."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ssh import on_each
from scaler.errors import InputError, PreflightError
from scaler.maintenance.upgrade import checks, dns, versions
from scaler.model import coredns, imported_images
from scaler.model.findings import Finding
from scaler.model.imported_images import IMAGES_ON_HOSTS, full_name
from scaler.model.summaries import host_list
from scaler.model.upgrade import Upgrade
from scaler.nodes.join import outdated_settings
from scaler.offline.needs import pinned_digests

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.state import ClusterState
    from scaler.model.upgrade import Project
    from scaler.session.session import Session


class Stage(NamedTuple):
    """The ``command`` of one upgrade, and the ``settings`` after it."""

    command: str
    settings: Settings


def predict(cluster: Cluster, targets: Sequence[str], others: Mapping[str, str]) -> list[Stage]:
    """Return all upgrades on the way through ``targets``; ``others`` are the ``--with`` of the last one."""
    settings = cluster.settings
    if others and not targets:
        targets = [settings.kubernetes_version]
    if targets:
        checks.must_be_own(cluster)
    patches = versions.Patches(pinned_digests(settings), own_store=False)
    stages: list[Stage] = []
    for target in targets:
        own = others if target == targets[-1] else {}
        try:
            stages += _stages_to(
                settings, versions.parse_request(target, own), patches, versions.parse_dns_request(own)
            )
        except PreflightError as e:
            raise InputError(e.message, hint=e.hint) from e
        settings = stages[-1].settings if stages else settings
    return stages


def _stages_to(
    settings: Settings, requested: Mapping[Project, str], patches: versions.Patches, dns_version: str = ""
) -> list[Stage]:
    """Return the ``requested`` upgrade, after those that have to come first; none if it changes nothing."""
    running: dict[Project, list[str]] = {"kubernetes": [settings.kubernetes_version], "etcd": [settings.etcd_version]}
    try:
        chosen = versions.choose(requested, settings, running, patches)
    except versions.SkippedUpgradeError as e:
        if e.first == requested:
            raise
        earlier = _stages_to(settings, e.first, patches)
        if not earlier:
            raise
        return [*earlier, *_stages_to(earlier[-1].settings, requested, patches, dns_version)]
    command = versions.command_for({project: chosen[project] for project in requested})
    if dns_version:
        command += f" --with coredns={dns_version}"
    image = dns.wanted_image(settings.coredns_image, chosen["kubernetes"], dns_version)
    upgraded = Upgrade(versions=chosen).applied_to(settings).model_copy(update={"coredns_image": image})
    return [] if upgraded == settings else [Stage(command, upgraded)]


def must_have_images(session: Session, state: ClusterState, upgrade: Upgrade) -> None:
    """Refuse to begin while a running node lacks an imported image that the upgrade uses."""
    cluster = session.cluster
    imported = imported_images.among(cluster.settings.images)
    used = [cluster.settings.pause_image, cluster.settings.verify_image]
    if upgrade.dns:
        used.append(upgrade.dns.image)
    files = {
        name: IMAGES_ON_HOSTS + imported[name].path().replace("/", "_")
        for name in map(full_name, used)
        if name in imported
    }
    if not files:
        return

    def find_lacking(host: Host) -> list[str]:
        return [name for name, path in files.items() if session.ssh.run(host, ["test", "-e", path]).status]

    records = outdated_settings.compare(cluster, (node for node in state.nodes if node.ready))
    hosts = cluster.hosts()
    results = on_each([hosts[name] for name in (*records.outdated, *records.not_compared)], find_lacking)
    lacking = {name: images for name, images in results.items() if isinstance(images, list) and images}
    if lacking:
        names = sorted(set[str]().union(*lacking.values()))
        raise PreflightError(
            f"{host_list(lacking)}: these imported images are not there yet: {', '.join(names)}",
            hint="first run: scaler apply; nothing was changed",
        )


def dns_warnings(settings: Settings, upgrade: Upgrade) -> Iterator[Finding]:
    """Yield a warning if the present image of CoreDNS was imported, and the new one was not."""
    imported = imported_images.among(settings.images)
    change = upgrade.dns
    if change and full_name(change.before) in imported and full_name(change.image) not in imported:
        yield Finding.impact(
            "dns-image-not-imported",
            f"{change.image} was not imported, so nodes have to pull it; "
            f"to keep the present CoreDNS, add --with coredns={coredns.version_of(change.before)}",
        )
