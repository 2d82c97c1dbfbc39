"""Compare the installed timers with the jobs. Only files are read, and the user of the jobs may be another one."""

from __future__ import annotations

import re
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from scaler.clients.local import units
from scaler.jobs.targets import Mail
from scaler.jobs.timers import calendars, install, installed
from scaler.model.findings import Finding
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from datetime import datetime

    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs
    from scaler.jobs.timers.installed import JobUnit

TimerState = Literal["installed", "missing", "outdated", "disabled", "unneeded"]
_PROBLEMS: dict[TimerState, tuple[str, str]] = {
    "missing": ("no timer on this machine starts {jobs}", "unless cron or CronJobs do that"),
    "outdated": ("outdated timers: {jobs}", "to update them"),
    "disabled": ("timers that are disabled in systemd: {jobs}", "to enable them"),
    "unneeded": ("timers of jobs that are disabled or deleted: {jobs}", "to remove them"),
}
# A replacement for a time that the clock skips. Which of them a timer has depends on when it was installed.
_SINGLE_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d ")


def states(known: ClusterJobs, now: datetime, directory: Path | None = None) -> dict[str, TimerState]:
    """Return the state of the timer of each enabled job, and of each other timer of the inventory."""
    timers: dict[str, JobUnit] = {}
    services: dict[str, JobUnit] = {}
    for place in [directory] if directory else [units.own_directory(), units.SYSTEM]:
        own = [unit for unit in installed.read(place) if unit.is_of(known.directory)]
        timers |= {unit.job: unit for unit in own if unit.path.suffix == ".timer"}
        services |= {unit.job: unit for unit in own if unit.path.suffix == ".service"}
    enabled = [named for named in known.jobs.named() if named.job.enabled]
    wanted = {named.name: calendars.of_job(known, named, now, years=1) for named in enabled if named.name in timers}
    found: dict[str, TimerState] = dict.fromkeys(timers, "unneeded")
    for named in enabled:
        timer, unit = timers.get(named.name), services.get(named.name)
        if not (timer and unit):
            found[named.name] = "missing"
        elif not (_timer_matches(timer, named, wanted[named.name]) and _service_matches(unit, known, named)):
            found[named.name] = "outdated"
        elif not directory and not (timer.path.parent / "timers.target.wants" / timer.path.name).exists():
            found[named.name] = "disabled"
        else:
            found[named.name] = "installed"
    return found


def findings(timers: Mapping[str, TimerState]) -> Iterator[Finding]:
    """Yield a finding for the timers that have the same problem."""
    for problem, (text, purpose) in _PROBLEMS.items():
        if jobs := [job for job, state in timers.items() if state == problem]:
            message = text.format(jobs=shown(host_list(jobs, "jobs")))
            yield Finding.action("timers-differ", message, fix=f"{purpose}: scaler job install")


def _timer_matches(timer: JobUnit, named: NamedJob, expressions: Sequence[str]) -> bool:
    written = set(timer.values("OnCalendar"))
    return (
        written.issuperset(expressions)
        and all(map(_SINGLE_TIME.match, written.difference(expressions)))
        and timer.values("RandomizedDelaySec") == [f"{named.job.random_delay}s"]
        and (timer.values("Persistent") == ["yes"]) == (named.job.missed == "catch-up")
    )


def _service_matches(unit: JobUnit, known: ClusterJobs, named: NamedJob) -> bool:
    """Return whether the service has what the job needs; the action itself is read at each run."""
    writes = {units.word(str(path)) for path in install.writable_paths(known, named)}
    if any(isinstance(target, Mail) for target in named.notify):
        writes.add("-/var/spool")
    is_sandboxed = bool(unit.values("ProtectSystem"))
    programs = [shlex.split(command)[0] for command in unit.values("ExecStart")]
    return (
        unit.cluster == known.cluster
        and unit.values("TimeoutStartSec") == [str(install.start_seconds(named))]
        and unit.values("LoadCredential") == install.credentials(named)
        and (not is_sandboxed or writes.issubset(unit.values("ReadWritePaths")))
        and not any(map(is_missing, programs))
    )


def is_missing(program: str) -> bool:
    """Return whether a program is known not to exist."""
    try:
        return not Path(program).exists()
    except PermissionError:
        return False
