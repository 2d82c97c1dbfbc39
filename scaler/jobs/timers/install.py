"""Install the jobs as systemd timers, update and remove them, or print lines for a crontab instead."""

from __future__ import annotations

import difflib
import os
import pwd
import shlex
import stat
from contextlib import suppress
from typing import TYPE_CHECKING, Literal, NamedTuple

from scaler.clients.ansible.templates import render
from scaler.clients.local import scaler_process, units
from scaler.clients.local.git import WorkTree
from scaler.clients.local.scaler_process import GRACE_SECONDS
from scaler.clients.timeouts import scaled
from scaler.errors import InputError
from scaler.jobs import last_valid
from scaler.jobs.actions import Certs, SaveSnapshot
from scaler.jobs.schedule import formats, time_zones
from scaler.jobs.targets import Mail
from scaler.jobs.timers import calendars, installed, search_path

if TYPE_CHECKING:
    from collections.abc import Iterable
    from datetime import datetime
    from pathlib import Path

    from scaler.access.service_user import ServiceUser
    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs

# Seconds after a job's limit to stop its command cleanly, read the cluster's status and send notifications.
CLEANUP_SECONDS = GRACE_SECONDS + 300
# The first version of systemd with LoadCredential=.
_CREDENTIALS = 247


class UnitChange(NamedTuple):
    """The change of one unit file."""

    path: Path
    what: Literal["write", "change", "remove", "keep", "in-use"]
    text: str = ""
    diff: str = ""


def changes(
    known: ClusterJobs, account: ServiceUser, directory: Path, now: datetime, moved_from: Path | None = None
) -> list[UnitChange]:
    """Return the changes after which ``directory`` has the units of all enabled jobs, and none of the others."""
    units.require_systemd()
    own = installed.own_files(known.cluster, known.directory, directory, moved_from)
    wanted: dict[Path, str] = {}
    for named in known.enabled:
        for name, text in _units(known, named, account, now).items():
            wanted[directory / name] = text
    found = [_change(known, path, text) for path, text in wanted.items()]
    outdated = [path for path in own if path not in wanted]
    return [*found, *removals(outdated)]


def removals(paths: Iterable[Path]) -> list[UnitChange]:
    """Return the changes that remove ``paths``."""
    return [UnitChange(path, "remove", diff=_diff(path, path.read_text(encoding="utf-8"), "")) for path in paths]


def _change(known: ClusterJobs, path: Path, text: str) -> UnitChange:
    if not path.exists():
        return UnitChange(path, "write", text, _diff(path, "", text))
    old = path.read_text(encoding="utf-8")
    if old == text:
        return UnitChange(path, "keep", text)
    if not units.is_of(known.cluster, old):
        raise InputError(f"{path} exists and was not written by scaler", hint="remove it, or rename the job")
    return UnitChange(path, "change", text, _diff(path, old, text))


def _diff(path: Path, old: str, new: str) -> str:
    names = (str(path) if old else "/dev/null", str(path) if new else "/dev/null")
    return "".join(difflib.unified_diff(old.splitlines(keepends=True), new.splitlines(keepends=True), *names))


def _units(known: ClusterJobs, named: NamedJob, account: ServiceUser, now: datetime) -> dict[str, str]:
    job, base = named.job, units.name(known.cluster, named.name)
    values = {
        "header": units.header(known.cluster),
        "description": units.escape(job.description or f"scaler job {named.name} of cluster {known.cluster}"),
        "source": str(known.path),
    }
    service = render(
        "job/job.service.j2",
        **values,
        exec_start=" ".join(map(units.argument, [*scaler_process.program(), *_job_arguments(known, named)])),
        **account.unit(
            reads=scaler_process.directories(),
            writes=[account.state, account.cache, *writable_paths(known, named)],
            optional=known.installer_directory,
        ),
        search_path=units.word(f"PATH={search_path.of(known, named, account.user)}"),
        own_manager=account.own_manager,
        credentials=credentials(named),
        mails=any(isinstance(target, Mail) for target in named.notify),
        start_seconds=start_seconds(named),
        stop_seconds=int(GRACE_SECONDS),
    )
    timer = render(
        "job/job.timer.j2",
        **values,
        calendars=calendars.of_job(known, named, now),
        random_delay=job.random_delay,
        persistent=job.missed == "catch-up",
    )
    return {f"{base}.service": service, f"{base}.timer": timer}


def start_seconds(named: NamedJob) -> int:
    """Return the seconds after which systemd stops the job."""
    return int(named.job.extra_wait + named.job.limit + scaled(CLEANUP_SECONDS))


def _job_arguments(known: ClusterJobs, named: NamedJob) -> list[str]:
    return ["job", "run", named.name, "--cluster", str(known.directory), "--scheduled"]


def writable_paths(known: ClusterJobs, named: NamedJob) -> list[Path]:
    """Return where the job writes, beside the directories of its user."""
    repository = WorkTree(known.directory).repository if named.job.commit else None
    places = (known.directory, known.jobs.metrics, _snapshots(named), repository)
    action = named.job.action
    renewed = known.credential_directories if isinstance(action, Certs) and action.renew else ()
    return [*filter(None, places), *(path for path in renewed if not path.is_relative_to(known.directory))]


def _snapshots(named: NamedJob) -> Path | None:
    """Return the directory of the job's snapshots, or None if it is below the state directory."""
    action = named.job.action
    return action.directory if isinstance(action, SaveSnapshot) else None


def credentials(named: NamedJob) -> list[str]:
    """Return the values of LoadCredential= for the job's secrets."""
    secrets = [secret for target in named.notify for secret in target.secrets if secret.credential]
    lines = [f"{each.credential}:{each.file}" if each.file else str(each.credential) for each in secrets]
    return list(dict.fromkeys(lines))


def check_credentials(known: ClusterJobs, account: ServiceUser) -> None:
    """Raise InputError if this machine's systemd has no credentials, and a job cannot read a secret without them."""
    version = units.systemd_version()
    if version is None or version >= _CREDENTIALS:
        return
    for named in known.jobs.named():
        for secret in (secret for target in named.notify for secret in target.secrets):
            if named.job.enabled and secret.credential and not (secret.file and _may_read(account.user, secret.file)):
                raise InputError(
                    f"{known.path}: jobs.{named.name}: credential {secret.credential} needs systemd {_CREDENTIALS}, "
                    f"this machine has {version}",
                    hint=f"use {{file: {secret.file or 'PATH'}}}, with a file that user {account.user} can read",
                )


def _may_read(user: str, path: Path) -> bool:
    """Return whether ``user`` may read a secret, as its owner or by its group: the service has no capabilities."""
    entry = pwd.getpwnam(user)
    try:
        file = path.stat()
    except OSError:
        return False
    if file.st_uid == entry.pw_uid:
        return bool(file.st_mode & stat.S_IRUSR)
    return bool(file.st_mode & stat.S_IRGRP) and file.st_gid in os.getgrouplist(user, entry.pw_gid)


def apply(
    known: ClusterJobs, account: ServiceUser, planned: Iterable[UnitChange], manager: units.SystemdManager | None
) -> list[UnitChange]:
    """Write and remove the unit files, and return what was done. ``manager`` then starts the timers."""
    done = _remove_units(planned, manager)
    for change in done:
        if change.what in {"write", "change"}:
            units.write(change.path, change.text)
    if manager is None:
        # The units may be for another machine.
        with suppress(OSError):
            last_valid.save(known.reporting, known.directory)
        return done
    units.own(account.user, [account.cache], mode=0o700)
    last_valid.save(known.reporting, known.directory, account)
    snapshots = [_snapshots(named) for named in known.jobs.named()]
    units.own(account.user, filter(None, snapshots), mode=0o700)
    # node_exporter runs as another user.
    units.own(account.user, filter(None, [known.jobs.metrics]), mode=0o755)
    if any(change.what != "keep" for change in done):
        manager.reload()
    # Start unchanged timers too: they may have been stopped by hand.
    manager.start(_timers(done, "write", "change", "keep"))
    manager.restart(_timers(done, "change"))
    return done


def uninstall(planned: Iterable[UnitChange], manager: units.SystemdManager | None) -> list[UnitChange]:
    """Stop the timers and remove the files; return what was done."""
    done = _remove_units(planned, manager)
    if manager and done:
        manager.reload()
    return done


def _remove_units(planned: Iterable[UnitChange], manager: units.SystemdManager | None) -> list[UnitChange]:
    """Stop the timers of removed jobs, remove their unit files, and return what was done.

    The file of a running service stays. Without it, systemd would forget the time limit and stop it after 90 s.
    """
    planned = list(planned)
    if manager:
        manager.stop(_timers(planned, "remove"))
        in_use = {change.path for change in planned if change.what == "remove" and manager.runs(change.path.name)}
        planned = [change._replace(what="in-use") if change.path in in_use else change for change in planned]
    for change in planned:
        if change.what == "remove":
            units.remove(change.path)
    return planned


def _timers(planned: Iterable[UnitChange], *what: str) -> list[str]:
    return [change.path.name for change in planned if change.what in what and change.path.suffix == ".timer"]


def crontab(known: ClusterJobs, account: ServiceUser) -> str:
    """Return lines for a crontab that run the jobs. Raise InputError if cron does not support a job's settings."""
    lines = [f"# Jobs of cluster {known.cluster}, by scaler job install --print crontab from {known.path}"]
    for named in known.jobs.named():
        job = named.job
        if not job.enabled:
            continue
        try:
            due = formats.for_cron(job.schedule)
        except InputError as e:
            raise InputError(
                f"{known.path}: jobs.{named.name}: {e.message}",
                hint=e.hint or "change its schedule, or install the jobs as systemd timers",
            ) from e
        local_zone = units.own_zone()
        if named.time_zone != local_zone and not {named.time_zone, local_zone} <= time_zones.UTC_NAMES:
            raise InputError(
                f"{known.path}: jobs.{named.name}: its time zone is {named.time_zone}, but cron here uses {local_zone}",
                hint=f"set time_zone: {local_zone}, or install the jobs as systemd timers",
            )
        variables = shlex.join(f"{name}={value}" for name, value in account.settings.items())
        # The crontab's own PATH still counts.
        variables += f' PATH={shlex.quote(search_path.of(known, named, account.user))}:"$PATH"'
        command = shlex.join([*scaler_process.program(), *_job_arguments(known, named)])
        unsupported = [f"random_delay {job.random_delay}s"] if job.random_delay else []
        unsupported += ["missed: catch-up"] if job.missed == "catch-up" else []
        lines.append(f"# {named.name}" + (f" (cron has no {', no '.join(unsupported)})" if unsupported else ""))
        lines.append(f"{due} env {variables} {command}".replace("%", "\\%"))
    return "\n".join([*lines, ""])
