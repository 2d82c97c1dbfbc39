"""Run ``scaler job check`` as the timers would run their jobs, and decide which of its problems stop a command."""

from __future__ import annotations

import os
from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.clients.local import scaler_process, trial_service, units
from scaler.clients.local.process import last_words
from scaler.errors import ScalerError
from scaler.host.unit_files import ParsedUnit, parse_unit
from scaler.jobs import readiness
from scaler.jobs.readiness.access import CREDENTIALS
from scaler.jobs.readiness.files import GIVE_ACCESS
from scaler.jobs.readiness.result import (
    ABOUT_JOBS,
    CONNECTION,
    NEW_DIRECTORY,
    NOT_CHECKED,
    PERMISSION,
    JobCheck,
    Passed,
    as_action,
    from_json,
    not_checked,
    not_reached,
)
from scaler.jobs.timers import installed, search_path
from scaler.jobs.timers.compare import is_missing
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.access.service_user import ServiceUser
    from scaler.clients.local.process import Completed
    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs
    from scaler.jobs.timers.install import UnitChange

# The beginnings of the variables that can make a login work in a shell.
_LOGIN_VARIABLES = ("AWS_", "AZURE_", "GOOGLE_", "CLOUDSDK_", "ALIBABA_CLOUD_", "TENCENTCLOUD_", "SSH_AUTH_", "HTTPS_")
# If this command must not ask a metadata service for credentials, its check must not either.
_NO_METADATA = (
    "AWS_EC2_METADATA_DISABLED",
    "ALIBABA_CLOUD_ECS_METADATA_DISABLED",
    "AZURE_TOKEN_CREDENTIALS",
    "NO_GCE_CHECK",
)


def of_new_units(
    known: ClusterJobs, changes: Sequence[UnitChange], manager: units.SystemdManager | None, now: datetime
) -> list[JobCheck]:
    """Check units before they are written.

    Without ``manager`` they may be for another machine, and without a kubeconfig for a cluster that is not created yet.
    Then nothing is contacted, and only a denied permission is a refusal.
    """
    by_name = {change.path.name: change for change in changes}
    files = {}
    for named in known.enabled:
        change = by_name[f"{units.name(known.cluster, named.name)}.service"]
        files[named.name] = (change.path, change.text)
    if manager and _is_created(known):
        return [check for check in _of_units(known, files, now, manager) if check.cause != NEW_DIRECTORY]
    found = _of_units(known, files, now, None, offline=True)
    return [check if check.cause == PERMISSION else as_action(check) for check in found]


def of_crontab(known: ClusterJobs, account: ServiceUser, now: datetime) -> list[JobCheck]:
    """Check the lines of a crontab. Nothing is refused: an empty output would erase the user's crontab."""
    services = {}
    for named in known.enabled:
        variables = {**account.settings, "PATH": search_path.of(known, named, account.user)}
        services[named.name] = parse_unit(f"[Service]\nUser={account.user}", _setting(variables))
    return [as_action(check) for check in _of_services(known, services, now, None, offline=not _is_created(known))]


def of_installed(known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime) -> list[JobCheck]:
    """Check the installed timers of ``jobs``, without the checks that are the same for every user."""
    found, _ = of_timers(known, jobs, now)
    return [check for check in found if check.cause not in ABOUT_JOBS]


def of_timers(
    known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime, directory: Path | None = None
) -> tuple[list[JobCheck], list[NamedJob]]:
    """Check the installed units of ``jobs``, or those in ``directory``; also return the jobs that were not checked."""
    places: Mapping[Path, units.SystemdManager | None] = {directory: None} if directory else units.managers()
    missing = [named.name for named in jobs if named.job.enabled]
    found, checked = [], set[str]()
    for place, manager in places.items():
        files = {}
        for unit in installed.read(place):
            if unit.job in missing and unit.path.suffix == ".service" and unit.is_of(known.directory):
                files[unit.job] = (unit.path, "\n".join(unit.lines))
                missing.remove(unit.job)
        checks = _of_units(known, files, now, manager)
        found += checks
        if any(check.cause != NOT_CHECKED for check in checks):
            checked.update(files)
    if missing:
        what = f"the user, PATH and credentials of a timer, since this machine has none for {', '.join(missing)}"
        found.append(not_checked(what, "see scaler job install --plan"))
    return found, [named for named in jobs if named.name not in checked]


def _is_created(known: ClusterJobs) -> bool:
    return not isinstance(known.inventory, Cluster) or os.path.lexists(known.inventory.settings.admin_kubeconfig)


def _setting(variables: Mapping[str, str]) -> str:
    lines = [f"Environment={units.word(f'{name}={value}')}" for name, value in variables.items()]
    return "\n".join(["[Service]", *lines])


def _of_units(
    known: ClusterJobs,
    files: Mapping[str, tuple[Path, str]],
    now: datetime,
    manager: units.SystemdManager | None,
    *,
    offline: bool = False,
) -> list[JobCheck]:
    """Check the unit of each job, which is given by its path and its text."""
    try:
        services = {job: trial_service.with_drop_ins(path, text) for job, (path, text) in files.items()}
    except OSError as e:
        return [not_checked(f"the timers, since {e.filename} cannot be read", units.as_root())]
    if not files or offline or (manager and trial_service.can_use(manager)):
        return _of_services(known, services, now, manager, offline=offline)
    hint = units.as_root() if manager and not manager.user and os.getuid() else ""
    sandbox = not_checked("the sandbox of the units, since systemd cannot be asked to start one", hint)
    return [*_of_services(known, services, now, None, offline=False), sandbox]


def _of_services(
    known: ClusterJobs,
    services: Mapping[str, ParsedUnit],
    now: datetime,
    manager: units.SystemdManager | None,
    *,
    offline: bool,
) -> list[JobCheck]:
    """Check the service of each job; those with the same settings share one process."""
    groups: dict[tuple[object, ...], list[str]] = {}
    for job, service in services.items():
        groups.setdefault((_is_reproduced(service, manager), *trial_service.settings(service)), []).append(job)
    found = []
    for jobs in groups.values():
        service = services[jobs[0]]
        try:
            user = trial_service.user_of(service)
        except KeyError:
            message = f"the timers' user {service.value('User')} does not exist"
            return [Finding.unmet("user", message, fix="choose another one: scaler job install --as USER")]
        if os.getuid() not in {0, user.pw_uid}:
            return [not_checked(f"whether user {user.pw_name} can run the jobs", units.as_root())]
        if offline and user.pw_uid == os.getuid():
            path = trial_service.environment(service)["PATH"]
            checks = readiness.check_offline(known, list(map(known.find, jobs)), now, path)
        else:
            checks = list(_run_check(known, jobs, service, manager, offline=offline))
        found += [_explain(check, service, manager) for check in checks]
    return list(dict.fromkeys(found))


def _run_check(
    known: ClusterJobs, jobs: Sequence[str], service: ParsedUnit, manager: units.SystemdManager | None, *, offline: bool
) -> Iterator[JobCheck]:
    for program in service.command({})[:1]:
        if program.text.startswith("/") and "%" not in program.text and is_missing(program.text):
            yield Finding.unmet("program", f"{program.text} does not exist", fix="update the units: scaler job install")
    argv = [*scaler_process.program(), "job", "check", *jobs, "--cluster", str(known.directory), "--output", "json"]
    argv.append("--offline" if offline else "--no-timers")
    inherited = parse_unit(_setting({name: os.environ[name] for name in _NO_METADATA if name in os.environ}))
    service = ParsedUnit([*inherited.directives, *service.directives])
    try:
        if manager:
            yield from _read_result(trial_service.run_in_systemd(service, argv, manager), known, service)
        else:
            yield from _read_result(trial_service.run_directly(service, argv), known, service)
    except ScalerError as e:
        yield not_reached("whether the jobs can run", e)


def _read_result(done: Completed, known: ClusterJobs, service: ParsedUnit) -> Iterator[JobCheck]:
    envelope = scaler_process.envelope(done.out)
    if envelope and "checks" in envelope.data:
        yield from map(from_json, envelope.data["checks"])
    elif envelope and envelope.error:
        if trial_service.run_directly(service, ["test", "-r", str(known.path)]).status:
            yield Finding.unmet("permission", f"{known.path} cannot be read", fix=GIVE_ACCESS)
        else:
            yield Finding.unmet("inventory", envelope.error.message, fix=envelope.error.hint)
    elif done.status == trial_service.NOT_EXECUTED or 0 < done.status < trial_service.FIRST_OF_SYSTEMD:
        message = f"{scaler_process.program()[0]} cannot be executed: {last_words(done.out or done.err)}"
        hint = "install scaler and its Python where that user can read them, like /opt; or choose a user with --as"
        yield Finding.unmet("permission", message, fix=hint)
    else:
        hint = "check the files that its drop-ins and credentials name; see journalctl -u 'scaler_check_*'"
        yield Finding.unmet("unit", f"the service does not start: {last_words(done.err)}", fix=hint)


def _is_reproduced(service: ParsedUnit, manager: units.SystemdManager | None) -> bool:
    """Return whether the check gets all credentials that the job gets."""
    commands = [directive for directive in service.directives if directive.key.startswith("ExecStart")]
    if len(commands) > 1:
        return False
    needs_systemd = any("%" in value for value in service.values("Environment"))
    is_readable = os.getuid() == 0 or all(os.access(path, os.R_OK) for path in service.environment_files())
    return bool(manager) or (is_readable and not needs_systemd)


def _explain(check: JobCheck, service: ParsedUnit, manager: units.SystemdManager | None) -> JobCheck:
    """Return ``check`` with the timer's user, and with what the timer lacks of this shell."""
    if check.cause in {*ABOUT_JOBS, NOT_CHECKED}:
        return check
    check = replace(check, message=f"as the timer's user {trial_service.user_of(service).pw_name}: {check.message}")
    if isinstance(check, Passed) or check.cause not in {CREDENTIALS, CONNECTION}:
        return check
    if not _is_reproduced(service, manager):
        return as_action(replace(check, fix="a drop-in may provide that, but this check cannot apply all of it"))
    own = {*trial_service.environment(service), *_NO_METADATA}
    lacking = sorted(name for name in os.environ.keys() - own if name.upper().startswith(_LOGIN_VARIABLES))
    is_unit = bool(service.values("ExecStart"))
    hints = [check.fix]
    if lacking:
        where = "in a drop-in in scaler-job-.service.d" if is_unit else "above the jobs in the crontab"
        hints.append(f"the timer lacks this shell's {', '.join(lacking)}: set what it needs {where}")
    if manager and service.values("ProtectHome") and check.cause == CREDENTIALS:
        hints.append("the unit has its own /tmp, and writes to the home directory only with ReadWritePaths=")
    return replace(check, fix="; ".join(filter(None, hints)))
