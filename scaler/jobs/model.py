"""Scheduled jobs, as defined by ``jobs.yaml`` in the directory of an inventory; the manual has each key's docstring."""

from __future__ import annotations

import re
import unicodedata
from datetime import time
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, model_validator

from scaler.jobs.actions import Action, AddNode, Apply, Certs, Defrag, Reboot, RemoveNode, Repair, SaveSnapshot, Scale
from scaler.jobs.dates import Dates
from scaler.jobs.paths import AbsolutePath
from scaler.jobs.schedule.time_zones import zones
from scaler.jobs.targets import Target
from scaler.model.base import Value, WrittenValue
from scaler.model.clouds import BINARY
from scaler.model.durations import Seconds

Day = Literal["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
DAYS: tuple[Day, ...] = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
_DAY_NAMES = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
# The name becomes part of the names of units, files and metrics.
JOB_NAME = re.compile(r"[a-z0-9](?:[-a-z0-9]{0,46}[a-z0-9])?")
_SECONDS_OF_A_DAY = 86400
_TIME_OF_DAY = re.compile(r"([01]\d|2[0-3]):[0-5]\d")
# Control characters, halves of characters, and ends of lines and paragraphs.
_NO_TEXT = {"Cc", "Cs", "Zl", "Zp"}
ONLY_MANAGED = {"min", "max", "autoscaler", "rollback", "verify", "keep_instances", "terminate_instances"}


def _zone(text: str) -> str:
    if text not in zones():
        raise ValueError("is not a time zone that this machine knows, like Europe/Berlin or UTC")
    return text


def _time_of_day(value: Any) -> Any:  # noqa: ANN401 - whatever YAML holds
    text = str(value)
    if not _TIME_OF_DAY.fullmatch(text):
        raise ValueError("is not a time of day, like 22:00, without a time zone")
    return time.fromisoformat(text)


def _days(value: Any) -> Any:  # noqa: ANN401 - whatever YAML holds
    """Return the days of a list or a text, which are written as in a schedule: Mon, monday, Mon..Fri, Sat,Sun."""
    items = value if isinstance(value, list | tuple) else [value]
    found: list[Day] = []
    for item in items:
        for part in str(item).split(","):
            found += _day_range(part)
    return tuple(dict.fromkeys(found))


def _day_range(text: str) -> tuple[Day, ...]:
    """Return one day, or the days of a range, which may cross the end of the week like Fri..Mon."""
    ends = [_day_number(name.strip()) for name in re.split(r"\.\.|-", text, maxsplit=1)]
    first, last = ends[0], ends[-1]
    return DAYS[first : last + 1] if first <= last else (*DAYS[first:], *DAYS[: last + 1])


def _day_number(name: str) -> int:
    for number, full in enumerate(_DAY_NAMES):
        if len(name) >= len(DAYS[number]) and full.startswith(name.lower()):
            return number
    raise ValueError(f"{name!r} is not a day, like Mon, or a range, like Mon..Fri")


def _one_line(text: str) -> str:
    line = " ".join(text.split())
    if not line or len(text.splitlines()) > 1 or any(unicodedata.category(character) in _NO_TEXT for character in line):
        raise ValueError("is not a line of text")
    return line


Zone = Annotated[str, AfterValidator(_zone)]
TimeOfDay = Annotated[time, BeforeValidator(_time_of_day)]
Line = Annotated[str, AfterValidator(_one_line)]


class Window(Value):
    """When a job may begin, in the job's time zone."""

    not_before: TimeOfDay = time(0, 0)
    """The job may start at or after this time."""
    not_after: TimeOfDay | None = None
    """The job must start before this time, by default midnight. An earlier time than ``not_before`` is the next day."""
    days: Annotated[tuple[Day, ...], BeforeValidator(_days)] = DAYS
    """The days on which the window opens, like ``[Mon, Tue]`` or ``Mon..Fri``."""

    @model_validator(mode="after")
    def _must_open(self) -> Window:
        if not self.days:
            raise ValueError("days is empty, so this job would never run")
        if self.not_after == self.not_before:
            raise ValueError("not_before and not_after are the same, so this job would never run")
        return self


class Guards(WrittenValue):
    """The conditions for a job to change anything."""

    max_change: int | None = Field(default=None, ge=1)
    """The maximum number of nodes that the job may add, remove or reboot."""
    min_ready: int | None = Field(default=None, ge=0)
    """The number of nodes that must stay Ready. It counts the whole cluster, so one pool can still go to zero."""
    no_unfinished: bool = True
    """Refuse a change that is blocked by an unfinished run of another job or of a person."""
    no_alert: tuple[str, ...] = ()
    """A command with its arguments, as a list. The job is refused unless the command exits with 0."""
    alert_timeout: Seconds = 30
    """The job is also refused if the command of ``no_alert`` takes longer than this."""


class OnFailure(WrittenValue):
    """What follows a failed action."""

    retry: int = Field(default=0, ge=0, le=20)
    """The number of retries. Wrong input and interruptions are not retried."""
    after: Seconds = 600
    """The time between tries. A retry starts only if the window, the guards and ``limit`` allow it."""
    then: Literal["leave", "roll-back"] = "leave"
    """``leave`` keeps an unfinished run for the job's next run. ``roll-back`` undoes it on a self-managed cluster."""


class Job(WrittenValue):
    """One job."""

    schedule: Line
    """When the job is due."""
    action: Action
    """What the job does."""
    description: Line = ""
    """One line of text."""
    time_zone: Zone | None = None
    """Replaces the file's time zone for this job."""
    random_delay: Seconds = 0
    """The maximum random delay of the timer."""
    missed: Literal["catch-up", "skip"] = "catch-up"
    """If the machine was off, ``catch-up`` runs the job after the boot, and ``skip`` waits for the next time."""
    window: Window | None = None
    """The hours and days in which the job may start."""
    skip_dates: Dates = ()
    """Dates on which the job is skipped, like ``[2027-08-02..2027-08-13]``, or ``[05-01]`` for every year."""
    guards: Guards = Guards()
    """Conditions that must hold before the job changes anything."""
    on_failure: OnFailure = OnFailure()
    """Whether to retry or roll back."""
    wait_lock: Seconds = 600
    """How long to wait while another command changes the cluster."""
    limit: Seconds = 7200
    """The maximum duration of the job, with its retries. The command then stops after its current step."""
    keep: int = Field(default=100, ge=1)
    """The number of the job's records to keep."""
    report: bool = False
    """Keep the HTML report of each run with the record."""
    enabled: bool = True
    """A disabled job gets no timer, and an installed timer skips it. You can still run it by hand."""
    commit: bool = False
    """Commit the change of the inventory with git."""
    notify: tuple[Target, ...] | None = None
    """Replaces the file's targets for this job."""

    @property
    def keeps_trying(self) -> bool:
        """Whether it tries again while the cluster is busy: a size stays due until a later one supersedes it."""
        return isinstance(self.action, Scale) and "wait_lock" not in self.model_fields_set

    @property
    def extra_wait(self) -> int:
        """The seconds for which it may wait for a busy cluster before its ``limit`` begins."""
        return _SECONDS_OF_A_DAY if self.keeps_trying and "limit" not in self.model_fields_set else 0

    @model_validator(mode="after")
    def _must_be_consistent(self) -> Job:
        if not self.limit:
            raise ValueError("limit 0s leaves no time to do anything")
        if self.on_failure.then == "roll-back" and isinstance(self.action, Apply):
            raise ValueError("action apply has no roll-back: to undo a change, revert the inventory")
        if self.on_failure.then == "roll-back" and not self.action.allows_rollback:
            raise ValueError(f"action {self.action.do} changes nothing that could be rolled back")
        if not self.action.changes and (self.guards.max_change or self.guards.min_ready):
            raise ValueError(f"action {self.action.do} changes no node: max_change and min_ready do not apply")
        return self

    @model_validator(mode="after")
    def _must_suit_cluster(self, info: ValidationInfo) -> Job:
        # The context has the kind of the inventory's cluster. Without a context, there is no check.
        kind = (info.context or {}).get("kind")
        why = why_unsupported(self.action, kind, rolls_back=self.on_failure.then == "roll-back") if kind else ""
        if why:
            raise ValueError(why)
        return self


class NamedJob(Value):
    """A job with its name and its effective settings: where it has none of its own, those for all jobs of the file."""

    name: str
    job: Job
    time_zone: str
    notify: tuple[Target, ...]


class Jobs(Value):
    """The whole file."""

    cluster: str | None = None
    """If it is set, scaler refuses the file in the inventory of another cluster."""
    time_zone: Zone = "UTC"
    """The time zone of schedules and windows, like ``Europe/Berlin``."""
    metrics: AbsolutePath | None = None
    """The directory of node_exporter's textfile collector. Without it, no metrics are written."""
    notify: tuple[Target, ...] = ()
    """The webhooks and mail addresses to notify."""
    jobs: dict[str, Job] = Field(default={})
    """The jobs by name. A name has at most 48 lower-case letters, digits and hyphens."""

    @model_validator(mode="after")
    def _must_have_valid_names(self) -> Jobs:
        for name in self.jobs:
            if not JOB_NAME.fullmatch(name):
                raise ValueError(
                    f"jobs.{name}: is not a job's name (lower case letters, digits and '-' inside, at most 48)"
                )
        return self

    def named(self) -> tuple[NamedJob, ...]:
        """Return every job with its effective settings, in the order of the file."""
        return tuple(
            NamedJob(
                name=name,
                job=job,
                time_zone=job.time_zone or self.time_zone,
                notify=self.notify if job.notify is None else job.notify,
            )
            for name, job in self.jobs.items()
        )


def why_unsupported(action: Action, kind: str, *, rolls_back: bool) -> str:
    """Return why a job cannot run ``action`` on a cluster of ``kind``, or an empty string if it can."""
    if kind == BINARY:
        return _why_only_managed(action)
    cluster = f"the cluster is of kind {kind}"
    why = ""
    match action:
        case Reboot() | Repair() | Apply() | SaveSnapshot() | Defrag() | Certs():
            why = f"action {action.do} is for self-managed clusters, and {cluster}"
        case AddNode():
            why = f"add-node takes hosts of self-managed clusters, and {cluster}; use scale with pool and to"
        case Scale() if action.workers is not None:
            why = f"scale with workers is for self-managed clusters, and {cluster}; use pool and to"
        case Scale(pool=None):
            why = f"scale without a pool is for self-managed clusters, and {cluster}; add pool"
        case Scale(partial=True):
            why = f"partial applies to hosts on standby, and {cluster}; leave it out"
        case RemoveNode(keep_binaries=True):
            why = f"keep_binaries is for self-managed clusters, and {cluster}; leave it out"
        case _ if rolls_back:
            why = f"on_failure: roll-back is for self-managed clusters, and {cluster}; scale has rollback: true"
    return why


def _why_only_managed(action: Action) -> str:
    keys = action.model_dump(include=ONLY_MANAGED, exclude_defaults=True)
    return f"{' and '.join(keys)}: for pools of managed clusters, and the cluster is of kind binary" if keys else ""
