"""Check that the file systems for binaries and pods are writable, have enough free space, and may run programs."""

from __future__ import annotations

import re
import shlex
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any

from scaler.model import containerd_config, reservations
from scaler.model.docker import docker_of
from scaler.model.findings import Finding, FindingKind
from scaler.model.resources import ONE
from scaler.preflight import Check, HostFinding, NewHost, Shortfall, cni_plugins, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.facts import Space
    from scaler.model.inventory import Cluster, Host
    from scaler.model.worker_model import WorkerModel

MIB = 1 << 20
# Binaries need their size twice, since new ones are staged beside the old ones. Below the kubelet's own eviction
# threshold, a node is useless.
NEEDED = {
    "/usr/local/bin": 600 * MIB,
    "/etc": 16 * MIB,
    "/var/lib/kubelet": 1024 * MIB,
    "/var/lib/containerd": 1024 * MIB,
    "/var/lib/etcd": 1024 * MIB,
}
_INODES = 10_000
# The kubelet's defaults for evictionHard.
_EVICTION = {
    "nodefs.available": "10%",
    "imagefs.available": "15%",
    "nodefs.inodesFree": "5%",
    "imagefs.inodesFree": "5%",
}
_DATA = "/var/lib/etcd"


def paths(cluster: Cluster, host: Host, model: WorkerModel | None, *, master: bool = False) -> list[str]:
    """Return the directories to measure."""
    variables = cluster.variables_of(host, master=master)
    measured = [cluster.settings.bin_dir, "/etc", *_node_directories(cluster, variables, model), _DATA]
    return list(dict.fromkeys([*measured, *_program_directories(cluster, host, model)]))


def _program_directories(cluster: Cluster, host: Host, model: WorkerModel | None) -> list[str]:
    """Return the other directories from which a node runs programs; only noexec is checked there."""
    programs = model.programs if model else ()
    directories = [cni_plugins.directory_of(cluster, host), *(str(PurePosixPath(path).parent) for path in programs)]
    return [each for each in directories if each != cluster.settings.bin_dir]


def _node_directories(cluster: Cluster, variables: dict[str, Any], model: WorkerModel | None) -> dict[str, str]:
    """Return the directories of kubelet and runtime, with the kubelet's names for their file systems."""
    kubelet_root = model.kubelet.root_dir if model else "/var/lib/kubelet"
    return {kubelet_root: "nodefs", _runtime_root(cluster, variables, model): "imagefs"}


def _runtime_root(cluster: Cluster, variables: dict[str, Any], model: WorkerModel | None) -> str:
    """Return the directory in which Docker or containerd keeps its images."""
    if docker := docker_of(model, cluster.settings.kubernetes_version):
        return docker.data_root
    config = model.texts.get(containerd_config.PATH, "") if model else ""
    root = re.search(r"(?m)^root *= *[\"'](/[^\"']+)", config)
    return root[1] if root else containerd_config.root_of(variables)


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that the directories for binaries, pods, images and etcd are writable, have room, and can run programs."""
    node_directories = _node_directories(subject.cluster, subject.variables, subject.model)
    program_directories = _program_directories(subject.cluster, subject.host, subject.model)
    yield from _noexec(subject, node_directories, program_directories)

    skipped = set(program_directories)
    if not subject.has_member:
        skipped.add(_DATA)
    if subject.becomes == "etcd":
        skipped.update(node_directories)
    for space in subject.facts.spaces:
        if space.path in skipped:
            continue
        file_system = node_directories.get(space.path, "")
        violations = [*_free_space(space, file_system), *_access(subject, space, file_system)]
        yield from violations[:1]
        yield from _eviction(subject, space, file_system)


def _noexec(subject: NewHost, node_directories: dict[str, str], program_directories: list[str]) -> Iterator[Finding]:
    """Yield one violation for each file system from which programs or containers could not start."""
    effects = {subject.cluster.settings.bin_dir: "no component could start"}
    volumes = {path for path, name in node_directories.items() if name == "nodefs"}
    if subject.is_node:
        effects |= dict.fromkeys([*(node_directories.keys() - volumes), *program_directories], "no pod could start")
        effects |= dict.fromkeys(volumes, "pods could not run programs from their volumes")
    mounts: dict[str, str] = {}
    for space in sorted(subject.facts.spaces, key=lambda space: space.path in volumes):
        if space.noexec and space.path in effects:
            mounts.setdefault(space.mount_point or space.path, space.path)
    for mount, path in mounts.items():
        yield Finding(
            unmet_unless(path in volumes, FindingKind.action),
            "noexec",
            f"{path} is mounted noexec: {effects[path]}",
            f"remove noexec from /etc/fstab, and run: mount -o remount,bind,exec {shlex.quote(mount)}",
        )


def _free_space(space: Space, name: str) -> Iterator[Finding]:
    needed = NEEDED.get(space.path, NEEDED["/var/lib/kubelet" if name else "/usr/local/bin"])
    if space.dangling:
        yield Finding.unmet(
            "dangling-link",
            f"{space.dangling}: the link's target does not exist",
            fix="mount its disk, or create that directory",
        )
    if not space.writable:
        yield Finding.unmet(
            "read-only-disk", f"{space.path} is on a read-only file system", fix="remount it read-write"
        )
    if space.free < needed:
        yield Finding.unmet(
            "disk-full",
            f"{space.path} has {space.free // MIB} MiB free, {needed // MIB} MiB are needed",
            fix="free or add space",
        )
    if space.inodes and space.free_inodes < _INODES:
        yield Finding.unmet(
            "inodes-exhausted",
            f"{space.path} has {space.free_inodes} free inodes, {_INODES} are needed",
            fix="delete files there (df -i)",
        )


def _access(subject: NewHost, space: Space, name: str) -> Iterator[Finding]:
    if space.closed and subject.has_member and not name:
        yield Finding.unmet(
            "directory-closed",
            f"the user etcd needs {space.path}, and cannot enter {space.closed}",
            fix=f"chmod o+x {space.closed}",
        )
    if space.volatile and name != "imagefs":
        yield Finding(
            unmet_unless(space.path != _DATA, FindingKind.action),
            "directory-in-memory",
            f"{space.path} is in memory: a reboot empties it",
            "put it on a disk",
        )


def _eviction(subject: NewHost, space: Space, name: str) -> Iterator[Finding]:
    own = subject.kubelet_config.get("evictionHard")
    merged = not isinstance(own, dict) or subject.kubelet_config.get("mergeDefaultEvictionSettings")
    hard = (_EVICTION if merged else {}) | (own if isinstance(own, dict) else {})
    soft = subject.kubelet_config.get("evictionSoft")
    limits_by_field = {"evictionHard": hard, "evictionSoft": soft if isinstance(soft, dict) else {}}
    for signal, what, free, total in (
        (f"{name}.available", "space", space.free, space.size),
        (f"{name}.inodesFree", "inodes", space.free_inodes, space.inodes),
    ):
        for field, limits in limits_by_field.items():
            limit = str(limits.get(signal))
            lacking = reservations.threshold(limit, total * ONE) - free * ONE
            if total and lacking > 0:
                yield HostFinding(
                    FindingKind.unmet,
                    "below-eviction-threshold",
                    f"{space.path} has {100 * free // total}% of its {what} free: "
                    f"the kubelet evicts pods below {limit}",
                    f"free or add {what}, or lower {signal} in the kubelet's {field}",
                    shortfall=Shortfall(signal, lacking),
                )


CHECKS = [Check("disk", _check)]
