"""The parts of the long tests. A part is one run of pytest, so its files share their cluster."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

# Files that use the same cluster. Any other file of tests/lab is a part by itself.
MERGED = {
    "main_flows": "job join removal three_masters",
    "maintenance": "routine traffic upgrade",
    "joining": "admission bastion bundle like_old_nodes lost_connection new_address node_system ordinary_hosts "
    "peer_without_certificate refusals registry_login systems transfer two_controllers untested",
    "leaving": "drain_starts_pods evicted_workloads host_returned removed_nodes workers_leave workloads",
    "failures": "existing_clusters interrupted unfinished",
    "automation": "autoscaler certs_job cloud_pools externalgrpc next_spare power renewal standby",
    "inspection": "benchmark kube many_hosts status verify",
    "second_lab": "cluster_history cronjob lint reboot",
    "masters": "api_clients leader_leaves lost_load_balancer master_faults masters_grow",
}
# Emulated machines need the whole machine for over an hour. These parts run only with ALL=1, or by name.
ON_REQUEST = ("ipvs_and_ipip", "machines", "power_cuts")


class Part(NamedTuple):
    """Files of tests that run together."""

    name: str
    files: tuple[Path, ...]


def name_of(file: Path) -> str:
    """Return the name of a file of tests: verify for test_verify.py."""
    return file.stem.removeprefix("test_")


def find(tests: Path) -> list[Part]:
    """Return the parts in the directory ``tests``. Outside of the lab, each directory is one part."""
    merged = {name: part for part, names in MERGED.items() for name in names.split()}
    files: dict[str, list[Path]] = {}
    for file in sorted(tests.rglob("test_*.py")):
        if re.search(r"mark\.(cloud|lab|long|sampled)", file.read_text(encoding="utf-8")):
            directory, name = file.relative_to(tests).parts[0], name_of(file)
            files.setdefault(merged.get(name, name) if directory == "lab" else directory, []).append(file)
    return [Part(name, tuple(found)) for name, found in sorted(files.items())]


def select(parts: Sequence[Part], names: Sequence[str]) -> list[Part]:
    """Return the parts with ``names``, in that order. The name of a file selects only that file of its part."""
    selected: dict[str, list[Path]] = {}
    for name in names:
        found = [(part, file) for part in parts for file in part.files if name in {part.name, name_of(file)}]
        if not found:
            raise LookupError(f"there is no part {name}; the parts are: {' '.join(part.name for part in parts)}")
        for part, file in found:
            selected.setdefault(part.name, []).append(file)
    return [Part(name, tuple(sorted(set(files)))) for name, files in selected.items()] if names else list(parts)
