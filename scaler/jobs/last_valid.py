"""Remember what a job needs of the last valid file once that is broken or edited: its targets and its schedule."""

from __future__ import annotations

import hashlib
import pwd
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from pydantic import ValidationError

from scaler.clients.local import units
from scaler.clients.local.files import write_atomically
from scaler.engine.journal import state_dir
from scaler.jobs.targets import Target
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.access.service_user import ServiceUser
    from scaler.jobs.model import Jobs

_KEPT_SCHEDULES = 10


class JobReporting(Value):
    """Who is notified about a job, how many records are kept, and the schedules and zones that its timer may have."""

    notify: tuple[Target, ...]
    keep: int
    schedules: tuple[tuple[str, str], ...] = ()


class Reporting(Value):
    """The part of a file of jobs that says how results are reported. It only refers to secrets."""

    version: Literal[1] = 1
    cluster: str
    metrics: Path | None
    notify: tuple[Target, ...]
    jobs: dict[str, JobReporting]

    @classmethod
    def of(cls, cluster: str, jobs: Jobs, earlier: Reporting | None = None, broken: Iterable[str] = ()) -> Reporting:
        """Return that part of ``jobs``, with their ``earlier`` schedules; ``broken`` jobs stay as they were."""
        unknown = JobReporting(notify=jobs.notify, keep=0)
        by_job = {name: earlier.for_job(name) if earlier else unknown for name in broken}
        for named in jobs.named():
            known = earlier.for_job(named.name).schedules if earlier else ()
            schedules = tuple(dict.fromkeys([(named.job.schedule, named.time_zone), *known]))[:_KEPT_SCHEDULES]
            by_job[named.name] = JobReporting(notify=named.notify, keep=named.job.keep, schedules=schedules)
        return cls(cluster=cluster, metrics=jobs.metrics, notify=jobs.notify, jobs=by_job)

    def for_job(self, name: str) -> JobReporting:
        """Return the settings of a job; one that is not in the file has the file's targets, and keeps all records."""
        return self.jobs.get(name) or JobReporting(notify=self.notify, keep=0)


def _file_name(directory: Path) -> str:
    # By the directory: the name of the cluster is in an inventory that may be broken.
    return f"last-valid-{hashlib.sha256(bytes(directory.absolute())).hexdigest()[:16]}.json"


def save(reporting: Reporting, directory: Path, account: ServiceUser | None = None) -> None:
    """Save the settings of the inventory in ``directory``, for this user or for ``account``."""
    state = account.state if account else state_dir()
    place, owner = state / reporting.cluster / "jobs", None
    if account:
        units.own(account.user, [state, place.parent, place], mode=0o700)
        user = pwd.getpwnam(account.user)
        owner = user.pw_uid, user.pw_gid
    write_atomically(place / _file_name(directory), reporting.model_dump_json().encode(), mode=0o600, owner=owner)


def load(directory: Path) -> Reporting | None:
    """Return the settings that were saved last for the inventory in ``directory``."""
    with suppress(OSError, ValidationError):
        # There are several if the cluster was renamed.
        if paths := list(state_dir().glob(f"*/jobs/{_file_name(directory)}")):
            return Reporting.model_validate_json(max(paths, key=lambda path: path.stat().st_mtime).read_bytes())
    return None
