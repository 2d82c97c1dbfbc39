"""Refuse to replace data that a quorum serves: in the plan, and again right before the stop."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.errors import GuardError
from scaler.maintenance.restore import replacement
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.model.etcd_data import MemberFiles, Restore
    from scaler.model.inventory import Cluster


def snapshot_command(restore: Restore) -> str:
    """Return the command that asks for ``restore``, which has a snapshot."""
    command = ["scaler", "restore", "--snapshot", str(restore.snapshot)]
    if restore.fenced:
        command += ["--dead-hosts", ",".join(restore.fenced.values())]
    if restore.rebuilt:
        command += ["--standby", ",".join(restore.rebuilt)]
    return shlex.join(command)


def must_be_replaceable(
    cluster: Cluster, restore: Restore, members: Mapping[str, MemberFiles], *, names_file: bool
) -> None:
    """Raise GuardError if ``restore`` must not replace the data of one of ``members``."""
    source = restore.source if restore.way == "survivor" else ""
    protected = replacement.protected(members, len(cluster.etcd), names_file=names_file, source=source)
    if not protected:
        return
    hint = "if that data is wrong, stop etcd there and restore again; to see the members: scaler status"
    if restore.snapshot:
        hint = f"to lose all writes since the snapshot: {snapshot_command(restore)}"
    raise GuardError(
        f"etcd has quorum on {host_list(protected)}: only a command that names a snapshot replaces its data", hint=hint
    )
