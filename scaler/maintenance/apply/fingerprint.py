"""Notice a change in the user's files that new hosts get, between a plan and its run."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from scaler.clients.local.files import sha256
from scaler.inventory import node_inputs

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import CombinedPlan


def fingerprint_files(cluster: Cluster, plan: CombinedPlan) -> str:
    """Return a hash of the user's files that new hosts get; the plan itself has only their variables."""
    digests: dict[Path, str] = {}
    lines = []
    for part in plan.rounds:
        for host in part.joining:
            for path, source in node_inputs.files_in_group(cluster, host, part.adds_to).items():
                if source not in digests:
                    digests[source] = _digest_of(source)
                lines.append(f"{host.name} {path} {digests[source]}")
    if not lines:
        return ""
    # The hash is slow, because the files may have passwords.
    return hashlib.scrypt("\n".join(sorted(lines)).encode(), salt=cluster.name.encode(), n=1 << 14, r=8, p=1).hex()


def _digest_of(file: Path) -> str:
    try:
        return sha256(file)
    except OSError:
        # The round that needs the file reports that.
        return ""
