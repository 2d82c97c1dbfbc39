"""Verify the restored data, stage it beside each member's own data, and swap the two."""

from __future__ import annotations

import posixpath
from typing import TYPE_CHECKING

from scaler.clients.local.store import Binary
from scaler.clients.probes import etcd_data
from scaler.clients.ssh import host_script, large_files, on_each
from scaler.clients.ssh.large_files import RemoteFile
from scaler.clients.timeouts import seconds_for
from scaler.control_plane.etcd.bootstrap import end_bootstrap
from scaler.engine.host_context import failures_on
from scaler.errors import IntegrityError, ScalerError, StepError
from scaler.host.change.etcd.restore import ARCHIVE, PROGRAM_SECONDS, SNAPSHOT, SOURCE
from scaler.host.read.etcd.directories import WORK
from scaler.maintenance.restore import replacement
from scaler.maintenance.restore.rules import new_revision
from scaler.model import etcd_versions
from scaler.model.base import Value
from scaler.model.etcd import peer_url
from scaler.model.etcd_data import DataSummary, LogEnd, MemberFiles, RestoreRecord
from scaler.model.journal_facts import DataVerified
from scaler.model.plans.step import NoUndo, Tag
from scaler.model.run_state import RunState
from scaler.model.versions import parts

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from scaler.clients.probes.etcd_data import InstalledComponents, InstalledMember
    from scaler.engine.host_context import StepContext
    from scaler.model.etcd_data import Restore
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.step import Failures

# A script starts several programs in a row, and may first wait for the script of a killed run.
_PROGRAMS_PER_SCRIPT = 10
# Before this release, --force-new-cluster panics if the log has added a learner, as scaler does for each new member.
_FORCES_WITH_LEARNERS = "3.4.14"


class _File(Value):
    size_bytes: int
    sha256: str


class Proof(_File):
    """The snapshot that etcd has started with on ``host``; ``log`` is that of the survivor which it was made from."""

    data: DataSummary
    log: LogEnd | None
    host: str = ""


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


def read_member(context: StepContext, host: Host) -> MemberFiles:
    """Return the present data of the member on ``host``."""
    installed = etcd_data.read_installed(context.ssh, host)
    return etcd_data.read_member(context.ssh, host, installed, context.cluster.settings) or MemberFiles()


def on_all(members: Sequence[Host], read: Callable[[Host], MemberFiles]) -> dict[str, MemberFiles]:
    """Return the result of ``read`` for each member, by name; raises the error of the first that fails."""
    found = {}
    for name, result in on_each(members, read).items():
        if isinstance(result, ScalerError):
            raise result
        found[name] = result
    return found


def run_script[T: Value](
    context: StepContext,
    host: Host,
    function: str,
    model: type[T],
    failed: str,
    *,
    size_bytes: int = 0,
    **request: object,
) -> T:
    """Call a function of ``host/change/etcd/restore.py`` for the member on ``host``, with time for ``size_bytes``."""
    request["place"] = member_on(context, host).place
    timeout = _PROGRAMS_PER_SCRIPT * _program_seconds(size_bytes)
    return host_script.change(
        context.ssh, host, f"etcd.restore.{function}", request, model, failed=failed, timeout=timeout
    )


def _program_seconds(size_bytes: int) -> int:
    return seconds_for(size_bytes, PROGRAM_SECONDS)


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
        target = posixpath.join(posixpath.dirname(member.etcd), binary.name)
        request = {"source": copy, "target": target}
        failed = f"{host.name}: {target} cannot be written"
        host_script.must_change(context.ssh, host, "files.install_program", request, failed=failed)


def _send_file(context: StepContext, host: Host, path: Path, target: str, sha256: str) -> None:
    context.say(f"{host.name}: sending {path.name}, {path.stat().st_size >> 20} MiB")
    large_files.send(context.ssh, path, RemoteFile(host, target), sha256, context.say)


def _copy_file(context: StepContext, source: Host, target: Host, name: str, file: _File) -> None:
    context.say(f"{target.name}: copying {file.size_bytes >> 20} MiB from {source.name}")
    origin = RemoteFile(source, _copy_path(context, source, name))
    copy = RemoteFile(target, _copy_path(context, target, name))
    large_files.copy(context.ssh, origin, copy, file.size_bytes, file.sha256, context.say)


def _bring_data(context: StepContext, source: Host, host: Host) -> int:
    """Bring the snapshot or the data of ``source`` to the ``host`` of the trial; return its size."""
    restore, failed = restore_of(context), "its data cannot be copied, and no data was replaced"
    _begin(context, host)
    if restore.snapshot:
        _send_file(context, host, restore.snapshot, _copy_path(context, host, SOURCE), restore.sha256)
        return restore.snapshot.stat().st_size
    request = {"place": member_on(context, source).place, "content": False}
    size = host_script.read(
        context.ssh, source, "etcd.restore.read", request, MemberFiles, failed=failed, timeout=PROGRAM_SECONDS
    ).size_bytes
    if host.name != source.name:
        _begin(context, source)
        archive = run_script(context, source, "pack", _File, failed, size_bytes=size)
        _copy_file(context, source, host, ARCHIVE, archive)
    return size


def _must_fit(restore: Restore, name: str, member: InstalledMember, size_bytes: int) -> None:
    if member.has_quota_for(size_bytes):
        return
    where = "the inventory's etcd_config" if name in restore.rebuilt else "the settings of each member"
    raise StepError(
        f"{name} would refuse all writes: the defragmented data has {size_bytes >> 20} MiB, "
        f"and its quota is {member.quota >> 20} MiB; no data was replaced",
        hint=f"set quota-backend-bytes to {2 * size_bytes} or more in {where}, then run the same command again",
    )


class ProveData(NoUndo):
    """Ensure that the oldest member has a snapshot of the data, and that its etcd has started with that data."""

    name = "data_proven"
    title = "Verify the restored data"
    phase = "Prepare"
    words = "start etcd on a copy of the data"
    description = (
        "Send the snapshot, or copy the survivor's database and its whole log.",
        "Start the members' oldest etcd on that copy, in a network namespace of its own.",
        "Clear its alarms, compact and defragment it, and compare its size with each member's quota.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start etcd on a copy; nothing else is stopped or changed."""
        restore, (source,) = restore_of(context), hosts
        members = {name: member_on(context, context.plan.host(name)) for name in restore.members}
        versions = {name: member.version for name, member in members.items()}
        host = context.plan.host(replacement.trial_host(versions, source.name))
        size = _bring_data(context, source, host)
        context.say(f"{host.name}: starting etcd on a copy of the data, {size >> 20} MiB")
        failed = "the data cannot be restored, and no data was replaced"
        request = {"from_file": bool(restore.snapshot), "seconds": _program_seconds(size)}
        try:
            proof = run_script(context, host, "prove", Proof, failed, size_bytes=size, **request)
        except ScalerError as e:
            if not restore.snapshot and parts(versions[host.name]) < parts(_FORCES_WITH_LEARNERS):
                e.hint = (
                    f"etcd {versions[host.name]} cannot continue from a log that has added a learner: replace "
                    f"{members[host.name].etcd} with {_FORCES_WITH_LEARNERS} or a later patch, and restore again"
                )
            raise
        if proof.data.revision < restore.revision or not proof.data.uid:
            raise IntegrityError(f"{source.name}: {failed}: it ends at revision {proof.data.revision}")
        # The plan knows only the alarms that had reached the database.
        if proof.log and proof.data.is_corrupt(proof.log.member_id):
            raise IntegrityError(
                f"{source.name}: {failed}: etcd has raised the alarm CORRUPT for it",
                hint="add --snapshot FILE; or rename its directory 'member', so that another survivor is used",
            )
        for name, member in members.items():
            _must_fit(restore, name, member, proof.data.size_bytes)
        context[PROOFS].append(proof.model_copy(update={"host": host.name}))
        context.note(DataVerified(revision=proof.data.revision))
        return {}


class StageData(NoUndo):
    """Ensure that each member has the proven data beside its own, with the same member list and revision."""

    name = "data_staged"
    title = "Stage the data on each member"
    phase = "Prepare"
    words = "restore it into a new directory"
    description = ("Restore the proven data into a new directory, with a new cluster ID and a higher revision.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Copy the snapshot from the host of the trial, and restore it on each host."""
        restore, proof = restore_of(context), context[PROOFS][-1]
        source = context.plan.host(proof.host)
        present = on_all(hosts, lambda host: read_member(context, host))
        revisions = [files.data.revision for files in present.values() if files.data]
        revision = new_revision(restore, max([proof.data.revision, *revisions]))
        urls = {host.name: member_on(context, host).peer_urls or peer_url(host) for host in hosts}
        members = ",".join(f"{name}={url}" for name in urls for url in urls[name].split(","))
        # All members raise the revision in the same way, or the digests of their data would differ.
        bumps = all(etcd_versions.bumps_revision(member_on(context, host).version) for host in hosts)

        def stage(host: Host) -> None:
            if host.name != source.name:
                _begin(context, host)
                _copy_file(context, source, host, SNAPSHOT, proof)
            options = ["--name", host.name, "--initial-advertise-peer-urls", urls[host.name]]
            options += ["--initial-cluster", members, "--initial-cluster-token", f"restore-{context.run}"]
            run_script(
                context,
                host,
                "stage",
                Paths,
                "the data cannot be staged, and no data was replaced",
                options=options,
                revision=revision,
                bumps=bumps,
                size_bytes=proof.size_bytes,
                seconds=_program_seconds(proof.size_bytes),
                record=RestoreRecord(restore=restore).model_dump(mode="json", exclude={"stopped_at"}),
            )

        return failures_on(hosts, stage)


class SwapData(NoUndo):
    """Ensure that each member has the restored data, and its old data beside it."""

    name = "data_swapped"
    title = "Move the old data aside, and the restored data in"
    phase = "Replace"
    words = "swap the data"
    commits = "its data is replaced"
    tags = (Tag.REPLACES_DATA,)
    description = ("Rename the directory 'member' to 'member.before-TIME'; it is never deleted.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Rename the directories."""

        def swap(host: Host) -> None:
            end_bootstrap(context.ssh, host, installed_on(context, host).files["etcd"])
            run_script(context, host, "swap", Paths, "the data cannot be replaced", suffix=restore_of(context).suffix)

        return failures_on(hosts, swap)


PROVE_DATA, STAGE_DATA, SWAP_DATA = ProveData(), StageData(), SwapData()
