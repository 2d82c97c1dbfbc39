"""Reduce the result of ``scaler status`` to the health that a job records, exports as metrics, and guards."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.jobs.history import CertificateExpiry, Health
from scaler.model.cloud_status import CloudStatus
from scaler.model.status import Status

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime


_DAY = 86400.0


def of_status(data: Mapping[str, Any]) -> Health | None:
    """Return the health in the ``data`` of ``scaler status``, for metrics and guards; None if there is no data."""
    if not data:
        return None
    fields = {key: value for key, value in data.items() if key not in {"problems", "later", "warnings"}}
    problems = tuple(each["message"] for each in data.get("problems") or () if not each.get("warning"))
    if "region" in fields:
        return _of_cloud(CloudStatus.model_validate(fields), problems)
    status = Status.model_validate(fields)
    members = [member.healthy for member in status.etcd.voting_members]
    known = [healthy for healthy in members if healthy is not None]
    return Health(
        api=status.api,
        nodes=None if status.nodes is None else len(status.nodes),
        ready=None if status.nodes is None else sum(node.ready for node in status.nodes),
        ready_nodes=None if status.nodes is None else frozenset(node.name for node in status.nodes if node.ready),
        voters=len(members) or None,
        healthy_voters=sum(known) if known else None,
        etcd_well=_is_etcd_healthy(status),
        certificates=_expiries(status, status.at),
        problems=problems,
        outdated_nodes=len(status.settings.outdated) if status.settings else None,
    )


def _is_etcd_healthy(status: Status) -> bool | None:
    """Return whether etcd has a leader and only healthy voting members; None if that is unknown."""
    members = [member.healthy for member in status.etcd.voting_members]
    if False in members:
        return False
    if not members or None in members:
        return None
    return bool(status.etcd.leader)


def _of_cloud(status: CloudStatus, problems: tuple[str, ...]) -> Health:
    ready = status.ready if status.pools is None or status.nodes is None else sum(pool.ready for pool in status.pools)
    return Health(api=status.api, nodes=status.nodes, ready=ready, ready_nodes=status.ready_nodes, problems=problems)


def _expiries(status: Status, now: datetime) -> tuple[CertificateExpiry, ...]:
    return tuple(
        CertificateExpiry(host=each.host, what=each.what, days=round(each.left(now).total_seconds() / _DAY, 2))
        for each in status.certificates
    )
