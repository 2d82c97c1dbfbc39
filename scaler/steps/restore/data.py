"""Prove the restored data, stage it beside each member's own data, and swap the two."""

from __future__ import annotations

import posixpath
from typing import TYPE_CHECKING, TypeVar

from scaler.errors import IntegrityError, StepError
from scaler.facts import etcd_data
from scaler.facts.scripts.etcd.restore import PROGRAM_SECONDS, SNAPSHOT, SOURCE, WORK
from scaler.gateways.local.store import Binary
from scaler.gateways.ssh import host_script, large_files
from scaler.gateways.ssh.large_files import RemoteFile
from scaler.model.base import Value
from scaler.model.etcd_data import DataSummary, RestoreRecord
from scaler.model.run_state import RunState
from scaler.plan import etcd_versions
from scaler.plan.recipes.restore import new_revision
from scaler.steps.base import FixedDescription, NoUndo, failures_on, must_run
from scaler.steps.etcd.bootstrap import end_bootstrap
from scaler.steps.etcd.health import peer_url

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.facts.etcd_data import InstalledComponents, InstalledMember
    from scaler.model.etcd_data import Restore
    from scaler.model.inventory import Cluster, Host
    from scaler.steps.base import Failures, StepContext

T = TypeVar("T", bound=Value)


class Proof(Value):
    """The snapshot that etcd has started with; ``position`` is the end of the survivor's log that it was made from."""

    data: DataSummary
    position: tuple[int, int] | None
    size_bytes: int
    sha256: str


class Paths(Value):
    """The result of a script that returns nothing, or directories."""

    paths: tuple[str, ...] = ()


PROOFS = RunState[list[Proof]](lambda _: [])
_INSTALLED = RunState[dict[str, "InstalledComponents"]](lambda _: {})


def restore_of(context: StepContext) -> Restore:
    """Return the restore of the run's plan."""
    if context.plan.restore is None:
        raise StepError("internal error: the plan has no restore")
    return context.plan.restore


def installed_on(context: StepContext, host: Host) -> InstalledComponents:
    """Return how etcd and the API server are installed on ``host``; it is read once in a run."""
    if host.name not in context[_INSTALLED]:
        context[_INSTALLED][host.name] = etcd_data.read_installed(context.ssh, host)
    return context[_INSTALLED][host.name]


def member_on(context: StepContext, host: Host) -> InstalledMember:
    """Return the etcd member that is installed on ``host``."""
    member = installed_on(context, host).member
    if member is None:
        raise StepError(f"{host.name} has no unit etcd.service any more")
    return member


def run_script(context: StepContext, host: Host, function: str, model: type[T], failed: str, **request: object) -> T:
    """Call a function of ``facts/scripts/etcd/restore.py`` for the member on ``host``."""
    request["place"] = member_on(context, host).place
    return host_script.read(
        context.ssh, host, f"etcd.restore.{function}", request, model, failed=failed, timeout=2 * PROGRAM_SECONDS
    )


def etcdutl_for(cluster: Cluster, host: Host, member: InstalledMember) -> Binary:
    """Return the store's etcdutl for ``member``."""
    return Binary("etcd", member.version, cluster.settings.for_host(host).kubernetes_arch, "etcdutl")


def _copy_path(context: StepContext, host: Host, name: str) -> str:
    return posixpath.join(member_on(context, host).data, WORK, name)


def _begin(context: StepContext, host: Host) -> None:
    """Create the directory for the copies on ``host``, and install etcdutl if the plan says so."""
    run_script(context, host, "begin", Paths, "the directory for the restored data cannot be created")
    if host.name in restore_of(context).needs_tool:
        member, copy = member_on(context, host), _copy_path(context, host, "etcdutl")
        binary = etcdutl_for(context.cluster, host, member)
        _send_file(context, host, context.store.path(binary), copy, context.store.digest(binary))
        line = 'install -m 755 "$0" "$1.new" && mv "$1.new" "$1" && rm "$0"'
        target = posixpath.join(posixpath.dirname(member.etcd), binary.name)
        must_run(context, host, ["sh", "-c", line, copy, target], failed=f"{host.name}: {target} cannot be written")


def _send_file(context: StepContext, host: Host, path: Path, target: str, sha256: str) -> None:
    context.say(f"{host.name}: sending {path.name}, {path.stat().st_size >> 20} MiB")
    large_files.send(context.ssh, path, RemoteFile(host, target), sha256, context.say)


class ProveData(FixedDescription, NoUndo):
    """Ensure that the source's host has a snapshot of the data, and that its etcd has started with that data."""

    title = "Prove the restored data"
    description = (
        "Send the snapshot, or copy the survivor's database and its whole log.",
        "Start etcd on that copy in a network namespace of its own, compact it, and clear its alarms.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start etcd on a copy; nothing else is stopped or changed."""
        restore, (host,) = restore_of(context), hosts
        _begin(context, host)
        if restore.snapshot:
            _send_file(context, host, restore.snapshot, _copy_path(context, host, SOURCE), restore.sha256)
        context.say(f"{host.name}: starting etcd on a copy of the data")
        failed = "the data cannot be restored, and no data was replaced"
        proof = run_script(context, host, "prove", Proof, failed, from_file=bool(restore.snapshot))
        if proof.data.revision < restore.revision or not proof.data.uid:
            raise IntegrityError(f"{host.name}: {failed}: it ends at revision {proof.data.revision}")
        context[PROOFS].append(proof)
        context.note({"revision": proof.data.revision})
        return {}


class StageData(FixedDescription, NoUndo):
    """Ensure that each member has the proven data beside its own, with the same member list and revision."""

    title = "Stage the data on each member"
    description = ("Restore the proven data into a new directory, with a new cluster ID and a higher revision.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Copy the snapshot from the source's host, and restore it on each host."""
        restore, proof = restore_of(context), context[PROOFS][-1]
        source, revision = context.plan.host(restore.source), new_revision(restore, proof.data.revision)
        urls = {host.name: member_on(context, host).peer_urls or peer_url(host) for host in hosts}
        members = ",".join(f"{name}={url}" for name in urls for url in urls[name].split(","))

        def stage(host: Host) -> None:
            if host.name != source.name:
                _begin(context, host)
                context.say(f"{host.name}: copying {proof.size_bytes >> 20} MiB from {source.name}")
                origin = RemoteFile(source, _copy_path(context, source, SNAPSHOT))
                target = RemoteFile(host, _copy_path(context, host, SNAPSHOT))
                large_files.copy(context.ssh, origin, target, proof.size_bytes, proof.sha256, context.say)
            options = ["--name", host.name, "--initial-advertise-peer-urls", urls[host.name]]
            options += ["--initial-cluster", members, "--initial-cluster-token", f"restore-{context.run}"]
            bumps = etcd_versions.bumps_revision(member_on(context, host).version)
            run_script(
                context,
                host,
                "stage",
                Paths,
                "the data cannot be staged, and no data was replaced",
                options=options,
                revision=revision,
                bump=revision - proof.data.revision if bumps else None,
                record=RestoreRecord(restore=restore).model_dump(mode="json"),
            )

        return failures_on(hosts, stage)


class SwapData(FixedDescription, NoUndo):
    """Ensure that each member has the restored data, and its old data beside it."""

    title = "Move the old data aside, and the restored data in"
    commits = "its data is replaced"
    description = ("Rename the directory 'member' to 'member.before-TIME'; it is never deleted.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Rename the directories."""

        def swap(host: Host) -> None:
            end_bootstrap(context.ssh, host, installed_on(context, host).files["etcd"])
            run_script(context, host, "swap", Paths, "the data cannot be replaced", suffix=restore_of(context).suffix)

        return failures_on(hosts, swap)


PROVE_DATA, STAGE_DATA, SWAP_DATA = ProveData(), StageData(), SwapData()
