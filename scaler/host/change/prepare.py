"""Install packages on a new host, and turn its swap off."""

import os
import re
import shlex
import shutil
import subprocess
import time
from itertools import chain
from typing import Iterator, List, NamedTuple, Optional

from scaler.host import disk
from scaler.host.change import files
from scaler.host.common import SYSTEM_PATH, Json, read_bytes
from scaler.host.distribution import choose_family
from scaler.host.read.boot import swap_commands
from scaler.host.read.system import read_release, state
from scaler.host.timeouts import limit_text, scaled

FSTAB = "/etc/fstab"
SWAP_LINE = re.compile(rb"(?m)^(?=[ \t]*[^#\s]\S*[ \t]+\S+[ \t]+swap(?!\S))")
# Debian's packages start these services with a sample configuration. They are disabled after the installation; scaler
# later starts the services that the host needs.
DAEMONS = ("bird.service", "haproxy.service", "nginx.service")
# No questions, no restarts of other services, and no translated messages.
UNATTENDED = {"DEBIAN_FRONTEND": "noninteractive", "NEEDRESTART_MODE": "l", "LC_ALL": "C", "LANGUAGE": "C"}
# On a new machine, automatic updates may hold a lock for minutes. This limit is for all locks together.
LOCK_SECONDS = 600
RETRY_SECONDS = 2.0
# No package manager waits by itself: apt would wait only for dpkg's locks, and dnf and yum without a limit.
INSTALL = {
    "apt-get": "-qq -o DPkg::Lock::Timeout=0 -o Dpkg::Options::=--force-confold "
    "install --no-remove --no-install-recommends",
    "dnf": "install --assumeyes --setopt=exit_on_lock=True",
    "yum": "install --assumeyes --setopt=exit_on_lock=True",
    "zypper": "--non-interactive install",
}
# apt, yum and rpm have no exit status for a busy lock.
LOCKED = re.compile(
    "Could not get lock"  # apt
    "|locked by"  # dpkg, debconf, dnf 4, zypper
    "|holding the yum lock"
    "|Failed to obtain rpm transaction lock"  # dnf 5
    "|transaction lock on .*Resource temporarily unavailable"  # rpm
)
REPORTED_LINES = 8
# After a power cut during an installation, apt does nothing until this command has run.
FINISH_DPKG = "dpkg --configure -a"
# rpm and the scripts of packages do not flush their files.
SYSTEM_DIRECTORIES = ("/etc", "/usr", "/var/lib")


class _Result(NamedTuple):
    """A program that has ended."""

    command: str
    status: int
    output: str


def execute(argv: List[str]) -> _Result:
    command = " ".join(map(shlex.quote, argv))
    env = {**os.environ, **UNATTENDED, "PATH": SYSTEM_PATH}
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=env)
    return _Result(command, done.returncode, done.stdout.decode(errors="replace").strip())


def failure_of(result: _Result) -> Json:
    """Return the command and the end of its output; nothing after a success."""
    return {"command": result.command, "output": last_lines(result.output)} if result.status else {}


def last_lines(output: str) -> str:
    return " / ".join(output.splitlines()[-REPORTED_LINES:])


def run(argv: List[str]) -> Json:
    return failure_of(execute(argv))


def retry_while_locked(argv: List[str], deadline: float) -> _Result:
    """Run a package manager, and again while another process holds one of its locks."""
    while True:
        result = execute(argv)
        if not result.status or not LOCKED.search(result.output):
            return result
        if time.monotonic() >= deadline:
            return result._replace(output=result.output + "\nstill locked after " + limit_text(LOCK_SECONDS))
        time.sleep(RETRY_SECONDS)


def choose_manager(systems: Json, operating_system: str) -> str:
    """Return the package manager of the host's family in ``systems``, or else any that is installed."""
    release = read_release()
    ids_by_family = {name: system["ids"] for name, system in systems.items()}
    family = choose_family(ids_by_family, operating_system, release["os_id"], release["os_like"])
    preferred = list(systems[family]["install"][:1]) if family else []
    if preferred == ["dnf"]:
        preferred.append("yum")
    return next((name for name in (*preferred, *INSTALL) if shutil.which(name, path=SYSTEM_PATH)), "")


def install(manager: str, packages: List[str]) -> Iterator[Json]:
    """Install ``packages``, and yield the failure of each command."""
    if not manager:
        yield {"command": "command -v " + " ".join(INSTALL), "output": "none of %s is installed" % ", ".join(INSTALL)}
        return
    unused = [unit for unit in DAEMONS if not any(state(unit))]
    deadline = time.monotonic() + scaled(LOCK_SECONDS)
    update = retry_while_locked(["apt-get", "-qq", "update"], deadline) if manager == "apt-get" else None
    argv = [manager, *INSTALL[manager].split(), *packages]
    result = retry_while_locked(argv, deadline)
    if result.status and FINISH_DPKG in result.output:
        # It fails for a package that is half unpacked, which apt then installs again.
        retry_while_locked([*FINISH_DPKG.split(), "--force-confold"], deadline)
        result = retry_while_locked(argv, deadline)
    failure = failure_of(result)
    # A broken source matters only if the installation fails too. For one that is unreachable, apt exits with 0.
    if failure and update and update.output:
        failure["output"] += "; before that, apt-get update reported: " + last_lines(update.output)
        failure["command"] = "%s; %s" % (update.command, failure["command"])
    yield failure
    yield from (run(["systemctl", "disable", "--now", unit]) for unit in unused if any(state(unit)))
    disk.flush_file_systems(SYSTEM_DIRECTORIES)


def turn_swap_off() -> Iterator[Json]:
    # swapoff runs before any file changes: it fails if the swapped pages do not fit into memory.
    yield run(["swapoff", "--all"])
    fstab, count = SWAP_LINE.subn(b"# disabled by scaler: ", read_bytes(FSTAB))
    if count:
        files.write(os.path.realpath(FSTAB), fstab)
    yield from map(run, swap_commands())
    disk.flush_file_systems([os.path.dirname(FSTAB)])


def apply(*, packages: List[str], swap_off: bool, systems: Optional[Json] = None, operating_system: str = "") -> Json:
    """Prepare the host; stop at the first command that fails, and return it."""
    manager = choose_manager(systems or {}, operating_system)
    failures = chain(install(manager, packages) if packages else (), turn_swap_off() if swap_off else ())
    return next(filter(None, failures), {})
