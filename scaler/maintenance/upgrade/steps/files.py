"""Copy the new binaries to all hosts, write the new versions to the inventory, and delete what is left over."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING

from scaler.clients.ansible.payload import CACHE
from scaler.clients.local.files import locked_directory
from scaler.clients.local.store import add_digests
from scaler.clients.ssh import host_script
from scaler.engine.host_context import failures_on, hosts_except
from scaler.install import component_files
from scaler.install.transfer import HostFile, from_store
from scaler.inventory import api_endpoint, sources
from scaler.inventory.editing import variable_edits
from scaler.maintenance.rolling.rollout import PLAYBOOK
from scaler.maintenance.upgrade.steps.rollout import UPGRADE, binary_entries, upgrade_in
from scaler.model.plans.step import NoUndo, Tag
from scaler.nodes import send_ahead

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.step import Failures
    from scaler.model.upgrade import Project


class StageBinaries(NoUndo):
    """Ensure that the manifest has the new digests, and that each host's cache has its new binaries."""

    name = "binaries_staged"
    title = "Copy the new binaries"
    phase = "Upgrade"
    words = "copy the new binaries"
    tags = (Tag.STAGES_BINARIES,)
    description = (f"Add missing digests to the manifest. Copy the binaries to {CACHE}; nothing is restarted.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Copy the binaries to one etcd member at a time, then to all other hosts; stop at the first failure."""
        upgrade = upgrade_in(context.plan)
        settings = upgrade.applied_to(context.cluster.settings)
        if upgrade.digests:
            with locked_directory(settings.binaries_manifest.parent):
                add_digests(settings.binaries_manifest, upgrade.digests)

        def needs(host: Host) -> tuple[str, ...]:
            return upgrade.on(host.name).components

        def files(host: Host) -> Sequence[HostFile]:
            return from_store(context.store, component_files.binaries(settings.for_host(host), needs(host)))

        def stage(group: Sequence[Host]) -> Failures:
            # Hosts that need the same files serve each other.
            for _, alike in groupby(sorted(group, key=needs), needs):
                send_ahead.start(context, list(alike), files)
            own = {
                host.name: {"scaler_state": "cached", "scaler_files": binary_entries(context, host, needs(host))}
                for host in group
            }
            return send_ahead.install(context, PLAYBOOK, "workers", group, own)

        # Writes of the cluster wait if the disks of most members are busy.
        others = hosts_except(hosts, {host.name for host in context.cluster.etcd})
        turns = [*([host] for host in hosts_except(hosts, {host.name for host in others})), others]
        return next(filter(None, map(stage, turns)), {})


def write_versions(cluster: Cluster, wanted: Settings, *, write: bool) -> None:
    """Write the versions of ``wanted`` to the inventory; without ``write``, raise InputError if that would fail."""
    with api_endpoint.reporting_file_errors():
        api_endpoint.write_files(variable_edits.with_versions(cluster, wanted), write=write)


def use_versions(context: StepContext, wanted: Settings) -> None:
    """Write the versions of ``wanted`` to the inventory, and use them for the rest of the run."""
    cluster = context.cluster
    write_versions(cluster, wanted, write=True)
    digest = sources.digest(cluster.hosts_file)
    context.cluster = cluster.model_copy(update={"settings": wanted, "hosts_digest": digest})


class WriteVersions(NoUndo):
    """Ensure that the inventory has the new versions of ``projects``, or of all, so that new hosts get them."""

    name = "versions_written"
    title = "Write the new versions to the inventory"
    phase = "Upgrade"
    words = "write the new versions to the inventory"
    tags = (Tag.ACTS_ELSEWHERE,)
    projects: tuple[Project, ...] = ()
    description = ("Change only the lines with these versions.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Write the inventory."""
        del hosts
        use_versions(context, upgrade_in(context.plan).applied_to(context.cluster.settings, *self.projects))
        return {}


class WriteEtcdVersion(WriteVersions):
    """Ensure that the inventory has etcd's new version, before the API servers are upgraded."""

    name = "etcd_version_written"
    title = "Write etcd's version to the inventory"
    words = "write etcd's version to the inventory"
    projects = ("etcd",)


class FinishUpgrade(NoUndo):
    """Ensure that the host has neither its previous files nor copies of the new binaries."""

    name = "upgrade_finished"
    title = "Delete the previous files"
    phase = "Upgrade nodes"
    commits = "it is upgraded"
    description = (f"Delete the files that were kept for a rollback, and {CACHE}.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the files on all hosts in parallel."""

        def finish(host: Host) -> None:
            UPGRADE.forget(context, host, "node")
            failed = f"{CACHE} cannot be deleted"
            host_script.must_change(context.ssh, host, "files.remove_directory", {"path": CACHE}, failed=failed)

        return failures_on(hosts, finish)


STAGE_BINARIES, FINISH_UPGRADE = StageBinaries(), FinishUpgrade()
WRITE_ETCD_VERSION = WriteEtcdVersion()
WRITE_VERSIONS = WriteVersions()
