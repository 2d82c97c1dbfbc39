"""Find and format the next jobs for ``scaler status``, from jobs.yaml alone."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.local.scaler_process import runs_as_job
from scaler.errors import InputError
from scaler.model.findings import Finding
from scaler.session.inventories import directory_of
lazy from scaler.jobs import config_file
lazy from scaler.jobs.service import ClusterJobs
lazy from scaler.jobs.timers import calendars

if TYPE_CHECKING:
    from datetime import datetime

_SHOWN = 3


class NextJobs(NamedTuple):
    """The next time of each enabled job, the earliest first; or the ``findings`` why the times are unknown."""

    times: tuple[tuple[datetime, str], ...] = ()
    findings: tuple[Finding, ...] = ()

    @property
    def data(self) -> dict[str, Any]:
        """The key ``jobs`` of the JSON result, if there are any."""
        jobs = [{"job": name, "next": time.isoformat()} for time, name in self.times]
        return {"jobs": jobs} if jobs else {}

    @property
    def summary(self) -> str:
        """The first jobs in one line; empty if there are none."""
        parts = [f"{name} {time:%a %Y-%m-%d %H:%M} UTC" for time, name in self.times[:_SHOWN]]
        if others := self.times[_SHOWN:]:
            parts.append(f"and {len(others)} more")
        return "; ".join(parts)


def read(given: str, cluster: str, kind: str, now: datetime) -> NextJobs:
    """Return the next jobs of ``cluster``, which the user has named as ``given``; a broken file is a finding."""
    # A job reads the result as the cluster's state alone, and reports a broken file itself.
    if runs_as_job():
        return NextJobs()
    try:
        directory = directory_of(given)
    except InputError:
        # An inventory without a directory of its own has no jobs.
        return NextJobs()
    try:
        if config_file.find(directory) is None:
            return NextJobs()
        known = ClusterJobs(cluster, directory, config_file.read(directory, cluster, kind))
        times = calendars.next_times_of(known, known.enabled, now, 1)
    except InputError as e:
        first_error = e.message.partition("\n")[0]
        message = f"the next jobs are unknown: {first_error}"
        return NextJobs(findings=(Finding.action("invalid-jobs", message, fix="see all errors: scaler job list"),))
    return NextJobs(tuple(sorted((due[0], name) for name, due in times.items() if due)))
