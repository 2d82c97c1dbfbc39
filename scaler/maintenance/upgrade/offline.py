"""Upgrades without internet access: predict their versions for an export, and check that nodes have the images."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app.offline.needs import pinned_digests
from scaler.app.workers import outdated_settings
from scaler.errors import InputError, PreflightError
from scaler.gateways.local.store import Store
from scaler.gateways.ssh import on_each
from scaler.maintenance.settings.compare.facts import IMAGES
from scaler.maintenance.upgrade import checks, dns, versions
from scaler.model import coredns, imported_images
from scaler.model.imported_images import full_name
from scaler.model.summaries import host_list
from scaler.model.upgrade import Upgrade

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.state import ClusterState
    from scaler.model.upgrade import Project


def predict(cluster: Cluster, targets: Sequence[str], others: Mapping[str, str]) -> list[Settings]:
    """Return the settings after each upgrade to ``targets``; ``others`` are the ``--with`` of the last one."""
    settings = cluster.settings
    if others and not targets:
        targets = [settings.kubernetes_version]
    if targets:
        checks.must_be_own(cluster)
    patches = versions.Patches(pinned_digests(settings), own_store=False)
    stages = []
    for target in targets:
        try:
            settings = _after_upgrade(settings, target, others if target == targets[-1] else {}, patches)
        except PreflightError as e:
            hint = "give one --to for each minor version, in order; upgrade etcd and containerd one release at a time"
            raise InputError(e.message, hint=hint) from e
        stages.append(settings)
    return stages


def _after_upgrade(settings: Settings, target: str, others: Mapping[str, str], patches: versions.Patches) -> Settings:
    running: dict[Project, list[str]] = {"kubernetes": [settings.kubernetes_version], "etcd": [settings.etcd_version]}
    chosen = versions.choose(versions.parse_request(target, others), settings, running, patches)
    image = dns.wanted_image(settings.coredns_image, chosen["kubernetes"], versions.parse_dns_request(others))
    return Upgrade(versions=chosen).applied_to(settings).model_copy(update={"coredns_image": image})


def must_have_images(session: Session, state: ClusterState, upgrade: Upgrade) -> None:
    """Refuse to begin while a running node lacks an imported image that the upgrade uses."""
    cluster = session.cluster
    imported = imported_images.among(cluster.settings.images)
    used = [cluster.settings.pause_image, cluster.settings.verify_image]
    if upgrade.dns:
        used.append(upgrade.dns.image)
    files = {name: IMAGES + imported[name].path().replace("/", "_") for name in map(full_name, used) if name in imported}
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


def dns_warnings(settings: Settings, upgrade: Upgrade) -> Iterator[str]:
    """Yield a warning if the present image of CoreDNS was imported, and the new one was not."""
    imported = imported_images.among(settings.images)
    change = upgrade.dns
    if change and full_name(change.before) in imported and full_name(change.image) not in imported:
        yield (
            f"{change.image} was not imported, so nodes have to pull it; "
            f"to keep the present CoreDNS, add --with coredns={coredns.version_of(change.before)}"
        )
