"""Notice a change in the user's files that new hosts get, between a plan and its run."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from scaler.gateways.inventory import node_inputs
from scaler.gateways.local.files import sha256

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import CombinedPlan


def fingerprint_files(cluster: Cluster, plan: CombinedPlan) -> str:
    """Return a hash of the user's files that new hosts get; the plan itself has only their variables."""
    digests: dict[Path, str] = {}
    lines = []
    for part in plan.rounds:
        for host in part.joining:
            for path, source in _files_for(cluster, host, part.adds_to).items():
                if source not in digests:
                    digests[source] = _digest_of(source)
                lines.append(f"{host.name} {path} {digests[source]}")
    if not lines:
        return ""
    # The hash is slow, because the files may have passwords.
    return hashlib.scrypt("\n".join(sorted(lines)).encode(), salt=cluster.name.encode(), n=1 << 14, r=8, p=1).hex()


def _files_for(cluster: Cluster, host: Host, group: str) -> dict[str, Path]:
    """Return the user's files that ``host`` gets when it joins ``group``, by their paths on the host."""
    files: dict[str, Path] = {}
    if group in {"workers", "masters"}:
        files |= node_inputs.files_of(cluster, host, master=group == "masters")
    if group == "masters":
        files |= cluster.settings.kube_apiserver_files
    if group == "etcd" or (group == "masters" and cluster.has_stacked_etcd):
        files |= cluster.settings.etcd_files
    return files


def _digest_of(file: Path) -> str:
    try:
        return sha256(file)
    except OSError:
        # The round that needs the file reports that.
        return ""
