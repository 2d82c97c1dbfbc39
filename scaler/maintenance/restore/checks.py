"""Check in the plan that each member can take the restored data: its version, its disks and its quota."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.maintenance.restore.survey import UNCHANGED
from scaler.model.findings import Finding
from scaler.model.versions import parts

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.clients.probes.etcd_data import InstalledMember
    from scaler.model.etcd_data import DataSummary, MemberFiles

# A host holds two copies at a time. The third is a reserve for the member, which runs meanwhile.
_COPIES, _RESERVE = 2, 1
# A new log takes two files of 64 MB.
_LOG_BYTES = 128 << 20


def must_read_the_data(versions: Mapping[str, str], data: DataSummary) -> None:
    """Refuse members whose ``versions`` of etcd cannot start with ``data``, or cannot form a cluster."""
    for name, version in versions.items():
        if not parts(version):
            raise PreflightError(
                f"{name}: the program of etcd.service prints no version",
                hint=f"copy etcd there from another member; {UNCHANGED}",
            )
    minors = {name: parts(version)[1] for name, version in versions.items()}
    oldest, newest = min(minors, key=minors.__getitem__), max(minors, key=minors.__getitem__)
    if minors[newest] - minors[oldest] > 1:
        raise PreflightError(
            f"etcd {versions[oldest]} on {oldest} and {versions[newest]} on {newest} cannot form a cluster",
            hint=f"install the same version on all members; {UNCHANGED}",
        )
    if parts(data.storage_version)[:2] > parts(versions[oldest])[:2]:
        needed = data.storage_version.removesuffix(".0")
        raise PreflightError(
            f"{oldest} has etcd {versions[oldest]}, which cannot read data of etcd {needed}",
            hint=f"use a snapshot from before etcd's upgrade, or install etcd {needed} on each member; {UNCHANGED}",
        )


def must_have_room(name: str, files: MemberFiles, size_bytes: int) -> None:
    """Refuse a member with a disk that cannot take its part of the restored data."""
    # A restore that has stopped the member must be able to finish, even if some room was used up since.
    copies = _COPIES if files.awaits_swap else _COPIES + _RESERVE
    needed = {"copies": copies * size_bytes + _LOG_BYTES, "database": size_bytes, "log": _LOG_BYTES}
    for disk in files.disks:
        if disk.fault:
            raise PreflightError(f"{name}: {disk.path} {disk.fault}", hint=f"repair or mount that disk; {UNCHANGED}")
        if disk.free_bytes < needed[disk.holds]:
            raise PreflightError(
                f"{name}: {disk.free_bytes >> 20} MiB are free in {disk.path}; "
                f"the restore needs {needed[disk.holds] >> 20} MiB there",
                hint=f"free space there, but keep etcd's data; {UNCHANGED}",
            )


def quota_warnings(members: Mapping[str, InstalledMember], data: DataSummary) -> Iterator[Finding]:
    """Name data that may not fit; its final size is known only after the trial."""
    for name, member in members.items():
        if not member.has_quota_for(data.size_bytes):
            yield Finding.note(
                "data-may-exceed-quota",
                f"the data has {data.size_bytes >> 20} MiB, and the quota of {name} is {member.quota >> 20} MiB: "
                "if defragmenting frees too little, the restore fails before anything stops",
            )
