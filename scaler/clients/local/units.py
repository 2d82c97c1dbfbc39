"""Find and write scaler's systemd unit files, quote text for them, and control systemd."""

from __future__ import annotations

import os
import pwd
import re
import shlex
import sys
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import platformdirs

from scaler.clients.local import scaler_process
from scaler.clients.local.files import write_atomically
from scaler.clients.local.process import ProcessError, run
from scaler.errors import InputError, ScalerError
from scaler.host import disk

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.local.process import Completed

SYSTEM = Path("/etc/systemd/system")
DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# The exit status of systemctl for a unit that it does not know.
_UNKNOWN_UNIT = 5
# The first version with the system call filter of scaler's services, @system-service.
OLDEST_SYSTEMD = 239


@cache
def systemd_version() -> int | None:
    """Return the version of this machine's systemd; None if it has none."""
    try:
        found = re.match(r"systemd (\d+)", run(["systemd-analyze", "--version"]).out)
    except ProcessError:
        return None
    return int(found[1]) if found else None


def require_systemd() -> None:
    """Raise InputError if this machine's systemd is too old for scaler's units."""
    version = systemd_version()
    if version is not None and version < OLDEST_SYSTEMD:
        raise InputError(
            f"this machine has systemd {version}; scaler's units need {OLDEST_SYSTEMD} or later",
            hint="install them on a newer machine, or start scaler without systemd",
        )


def own_directory() -> Path:
    """Return the directory of this user's own units."""
    return Path(platformdirs.user_config_path("systemd/user"))


def managers() -> dict[Path, SystemdManager]:
    """Return each directory that can have timers, with its systemd."""
    return {SYSTEM: SystemdManager(user=False), own_directory(): SystemdManager(user=True)}


def as_root() -> str:
    """Return how to repeat this command as root. The PATH of sudo lacks an installation by pipx or uv."""
    kept = ",".join(sorted(name for name in os.environ if name.startswith(("SCALER_", "ANSIBLE_VAULT_"))))
    options = [f"--preserve-env={kept}"] if kept else []
    arguments = sys.argv[1:]
    if arguments[:2] == ["job", "install"] and not any(word.startswith(("--as", "--user")) for word in arguments):
        # Otherwise root would run the jobs.
        arguments += ["--as", pwd.getpwuid(os.getuid()).pw_name]
    return f"run it as root: {shlex.join(['sudo', *options, *scaler_process.program(), *arguments])}"


def name(cluster: str, job: str) -> str:
    """Return the name of a job's units; names of clusters and jobs have no '_', so the two cannot be confused."""
    return f"scaler-job-{cluster}_{job}"


def header(cluster: str) -> str:
    """Return the first line of each file that is written for ``cluster``."""
    return f"# Written by scaler job install for cluster {cluster}; scaler job uninstall removes it. Do not edit."


def is_of(cluster: str, text: str) -> bool:
    """Return whether a file with this text was written for ``cluster``."""
    return text.partition("\n")[0] == header(cluster)


def word(text: str) -> str:
    """Quote a path or an assignment for a unit file."""
    quoted = text.replace("\\", "\\\\").replace('"', '\\"')
    return escape(f'"{quoted}"' if quoted != text or not quoted or any(c in quoted for c in " \t';") else quoted)


def argument(text: str) -> str:
    """Quote an argument of a command line; only there, systemd expands variables."""
    return word(text).replace("$", "$$")


def escape(text: str) -> str:
    """Escape % in ``text``, so that systemd finds no specifiers."""
    return text.replace("%", "%%")


def write(path: Path, text: str) -> None:
    """Write a unit file."""
    try:
        write_atomically(path, text.encode(), mode=0o644)
    except PermissionError as e:
        raise _refused(path) from e


def remove(path: Path) -> None:
    """Remove a unit file."""
    try:
        path.unlink(missing_ok=True)
    except PermissionError as e:
        raise _refused(path) from e
    disk.flush_parent(path)


def _refused(path: Path) -> InputError:
    return InputError(
        f"{path} is not writable for this user", hint=f"{as_root()}; a job's timers may also be your own: --user"
    )


def own(user: str, directories: Iterable[Path], *, mode: int) -> None:
    """Create missing ``directories`` for ``user``: a unit cannot create them, and does not start without them."""
    entry = pwd.getpwnam(user)
    for directory in directories:
        # Directories of root in the user's home would be in the way of other programs.
        in_home = [parent for parent in reversed(directory.parents) if parent.is_relative_to(entry.pw_dir)]
        for place in (*in_home[1:], directory):
            if not place.exists():
                try:
                    place.mkdir(parents=True)
                except PermissionError as e:
                    raise _refused(place) from e
                place.chmod(mode)
                if os.getuid() == 0:
                    os.chown(place, entry.pw_uid, entry.pw_gid)


def own_zone() -> str:
    """Return the name of this machine's time zone."""
    with suppress(OSError):
        path = str(Path("/etc/localtime").resolve())
        if "/zoneinfo/" in path:
            return path.partition("/zoneinfo/")[2]
    return "UTC"


class SystemdManager(NamedTuple):
    """The systemd manager that starts the jobs: that of the system, or of a user."""

    user: bool

    def reload(self) -> None:
        """Reload the unit files."""
        self._call("daemon-reload")

    def start(self, timers: Sequence[str]) -> None:
        """Start timers now, and enable them for each boot."""
        if timers:
            self._call("enable", "--now", *timers)
            self.flush_links()

    def restart(self, timers: Sequence[str]) -> None:
        """Restart active timers, so that they calculate their next time again."""
        if timers:
            self._call("restart", *timers)

    def stop(self, timers: Sequence[str]) -> None:
        """Stop timers now, and disable them for each boot."""
        if timers:
            self._call("disable", "--now", *timers)
            self.flush_links()

    def flush_links(self) -> None:
        """Flush the links that enable units; systemctl does not."""
        disk.flush_tree(own_directory() if self.user else SYSTEM)

    def runs(self, unit: str) -> bool:
        """Return whether the unit is running at this moment, also while it starts or stops."""
        result = self._systemctl("show", "--property=ActiveState", "--value", unit)
        return result.out.strip() in {"activating", "active", "deactivating", "reloading"}

    def run_once(self, unit: str) -> Completed:
        """Start a new service of Type=oneshot, and return the exit status of its command; -1 if it has none."""
        started = self._systemctl("start", unit)
        if started.status == _UNKNOWN_UNIT:
            self.reload()
            started = self._systemctl("start", unit)
        if not started.status:
            return started
        shown = self._systemctl("show", "--property=ExecMainStatus,Result", unit).out
        properties = dict(line.split("=", 1) for line in shown.splitlines())
        self._systemctl("reset-failed", unit)
        if properties.get("Result") == "timeout":
            raise ScalerError("the check timed out")
        return started._replace(status=int(properties.get("ExecMainStatus", 0)) or -1)

    def _call(self, *argv: str) -> None:
        result = self._systemctl(*argv)
        if result.status != 0:
            raise ScalerError(
                f"systemctl {' '.join((*self._own, *argv))}: {result.err.strip() or f'exit status {result.status}'}",
                hint="--print crontab needs no systemd; --directory DIR only writes the files",
            )

    def _systemctl(self, *argv: str) -> Completed:
        return run(["systemctl", *self._own, "--no-ask-password", *argv], check=False, timeout=120)

    @property
    def _own(self) -> tuple[str, ...]:
        return ("--user",) if self.user else ()
