"""Change ``--etcd-servers`` where another installer wrote it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_files
from scaler.errors import PreflightError
from scaler.install.reference.component_files import find
from scaler.model import setting_lines

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

UNIT = "kube-apiserver.service"


def find_changes(ssh: Ssh, host: Host, urls: Sequence[str]) -> list[host_files.TextChange]:
    """Return the file changes that set --etcd-servers to ``urls``; raises PreflightError if that is impossible."""
    setup = find(ssh, host, ["kube-apiserver"], digests=False)
    texts = {path: setup.text(path) for path in setup.files}
    changed = setting_lines.with_changes(texts, "etcd-servers", ",".join(urls))
    if not changed or UNIT not in setup.units:
        raise PreflightError(
            f"{host.name}: kube-apiserver.service is not running, or none of its files sets --etcd-servers",
            hint="set --etcd-servers in the unit, or in an environment file without secrets",
        )
    if read_only := ", ".join(path for path in changed if path in setup.read_only):
        raise PreflightError(
            f"{host.name}: --etcd-servers cannot be changed in {read_only}, which is immutable or mounted read-only",
            hint="make it writable, for example with chattr -i",
        )
    return [host_files.TextChange(path, texts[path], text) for path, text in changed.items()]


def write(ssh: Ssh, host: Host, urls: Sequence[str]) -> None:
    """Set --etcd-servers to ``urls`` in the API server's files, without a restart."""
    for change in find_changes(ssh, host, urls):
        if change.new != change.old:
            host_files.replace_for_service(ssh, host, change)
