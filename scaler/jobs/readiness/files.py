"""Check the files and programs that jobs need, as the present user. Nothing is contacted or written."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.kube.kubeconfig_export import export
from scaler.clients.local.places import cache_dir
from scaler.engine.journal import state_dir
from scaler.errors import InputError
from scaler.jobs import secrets
from scaler.jobs.actions import Certs, Reboot, SaveSnapshot
from scaler.jobs.check import edit_problems
from scaler.jobs.programs import programs_of_changes
from scaler.jobs.readiness.result import (
    JobCheck,
    as_action,
)
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs

GIVE_ACCESS = "give the user of the jobs access to it and to the directories above it"


def check(known: ClusterJobs, jobs: Sequence[NamedJob], search_path: str = "") -> Iterator[JobCheck]:
    """Yield the problems; ``search_path`` is the PATH of the jobs, if it is not the present one."""
    search_path = search_path or os.environ.get("PATH", os.defpath)
    for path in _read_files(known):
        if _is_unreadable(path):
            yield Finding.unmet("permission", f"{path} cannot be read", fix=GIVE_ACCESS)
    for path in dict.fromkeys(_written_directories(known, jobs)):
        yield from _check_directory(path)
    for program, purpose in programs(known, jobs).items():
        if not shutil.which(program, path=search_path):
            why = "is not executable" if "/" in program else f"is not on the PATH {search_path}"
            hint = "install it in /usr/local/bin, or name it by a full path that the user of the jobs can execute"
            yield Finding.unmet("program", f"{program}, {purpose}, {why}", fix=hint)
    for named in jobs:
        for error in edit_problems(named.job.action, known.inventory) if isinstance(known.inventory, Cluster) else ():
            yield Finding.unmet("inventory", f"job {named.name}: {error.message}", fix=error.hint)
    # A job also runs without its metrics and notifications.
    if known.jobs.metrics:
        yield from map(as_action, _check_directory(known.jobs.metrics))
    yield from _check_secrets(jobs)


def programs(known: ClusterJobs, jobs: Sequence[NamedJob]) -> dict[str, str]:
    """Return the programs that ``jobs`` start on this machine, each with its purpose."""
    found = {}
    for named in jobs:
        if named.job.guards.no_alert:
            found[named.job.guards.no_alert[0]] = f"the no_alert of job {named.name}"
        if named.job.commit:
            found["git"] = f"for the commit of job {named.name}"
    if known.inventory:
        with suppress(InputError, OSError):
            if plugin := export(known.inventory.settings.admin_kubeconfig, "scaler").plugin:
                found[plugin] = "the credential plugin of the kubeconfig"
    if known.inventory and any(named.job.action.changes for named in jobs):
        for program, purpose in programs_of_changes(known.inventory):
            found[str(known.directory / program) if "/" in program else program] = purpose
    return found


def _read_files(known: ClusterJobs) -> Iterator[Path]:
    if known.inventory:
        yield known.inventory.settings.admin_kubeconfig
    if isinstance(known.inventory, Cluster):
        yield known.inventory.settings.known_hosts


def _is_unreadable(path: Path) -> bool:
    try:
        path.open("rb").close()
    except OSError as e:
        return isinstance(e, PermissionError)
    return False


def _written_directories(known: ClusterJobs, jobs: Sequence[NamedJob]) -> Iterator[Path]:
    state = state_dir() / known.cluster
    yield state
    # A command with sudo may have left directories of root there.
    with suppress(PermissionError):
        yield from state.glob("*/")
        yield from state.glob("jobs/*/")
    if not isinstance(known.inventory, Cluster):
        return
    yield cache_dir()
    for action in (named.job.action for named in jobs):
        if action.changes and not isinstance(action, Reboot):
            yield known.directory
        elif isinstance(action, SaveSnapshot) and action.directory:
            yield action.directory
        elif isinstance(action, Certs) and action.renew:
            yield from known.credential_directories


def _check_directory(path: Path) -> Iterator[JobCheck]:
    existing = next(place for place in (path, *path.absolute().parents) if os.access(place, os.F_OK))
    if os.access(existing, os.W_OK | os.X_OK):
        return
    if existing != path and os.access(existing, os.X_OK):
        yield Finding.unmet("new-directory", f"{path} cannot be created", fix="create it for the user of the jobs")
    else:
        yield Finding.unmet("directory", f"{path} is not writable", fix=GIVE_ACCESS)


def _check_secrets(jobs: Sequence[NamedJob]) -> Iterator[JobCheck]:
    for target in dict.fromkeys(target for named in jobs for target in named.notify):
        for secret in target.secrets:
            try:
                # Only a service has credentials.
                if not secret.credential or secrets.DIRECTORY in os.environ:
                    secrets.read(secret)
            except InputError as e:
                yield Finding.action("notify", f"{target.display_name} cannot be notified: {e.message}", fix=e.hint)
