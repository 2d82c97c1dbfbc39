"""Delete the cluster's own keys and etcd's data on a leaving host that another installer set up."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.local.files import sha256
from scaler.clients.probes import etcd_data
from scaler.clients.probes.running import ETCD
from scaler.clients.ssh import host_script
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.nodes import credentials

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence
    from pathlib import Path

    from scaler.clients.ssh import Ssh
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host
    from scaler.nodes.credentials import HostCredentials

# Not an installer's own directory: it would create a new CA if its key were missing.
_DIRECTORIES = (*credentials.NODE_DIRECTORIES, *credentials.ETCD_DIRECTORIES)


def copied_keys(ssh: Ssh, cluster: Cluster, host: Host, found: HostCredentials, leaving: Collection[str]) -> list[str]:
    """Return the keys on ``host`` that have an equal copy in ``pki_dir``, or on a host that is not ``leaving``.

    On a worker, only CA keys count. The control plane shares more, like the key of the service accounts.
    """
    is_worker = any(host.name == worker.name for worker in cluster.workers)
    paths = [key.path for key in found.ca_keys] if is_worker else found.keys
    digests = _digests_on(ssh, host, [path for path in paths if credentials.is_below(path, _DIRECTORIES)])
    unverified = set(digests.values()) - _local_digests(cluster.settings.pki_dir)
    for other in cluster.control_plane.values():
        if unverified and other.name not in leaving:
            with suppress(ScalerError):
                unverified -= set(_digests_on(ssh, other, list(digests)).values())
    return [path for path, digest in digests.items() if digest not in unverified]


def _digests_on(ssh: Ssh, host: Host, paths: Sequence[str]) -> dict[str, str]:
    """Return the SHA-256 of those of ``paths`` that exist on ``host``."""
    lines = ssh.run(host, ["sha256sum", "--", *paths]).out.splitlines() if paths else []
    by_path = {path: digest for digest, _, path in (line.partition("  ") for line in lines)}
    return {path: by_path[path] for path in paths if path in by_path}


def _local_digests(directory: Path) -> set[str]:
    digests = set()
    for path in directory.glob("*.key"):
        with suppress(OSError):
            digests.add(sha256(path))
    return digests


def delete_etcd_data(context: StepContext, host: Host) -> None:
    """Delete the data of the member that was removed from etcd; report it if it is in use, or cannot be found."""
    installed = etcd_data.read_installed(context.ssh, host)
    if installed.member is None or ETCD in installed.running:
        message = "etcd's data, with all of the cluster's Secrets, may still be on it"
        context.warn(Finding.action("etcd-data-left", message, fix="delete etcd's data directory", subject=host.name))
        return
    # Other programs may share the data directory; etcd itself creates these two.
    delete(context, host, filter(None, [f"{installed.member.data}/member", installed.member.wal]))


def delete(context: StepContext, host: Host, paths: Iterable[str]) -> None:
    """Delete the files or directories ``paths`` on ``host``."""
    for path in paths:
        request = {"path": path}
        host_script.must_change(context.ssh, host, "files.remove_directory", request, failed=f"cannot delete {path}")
