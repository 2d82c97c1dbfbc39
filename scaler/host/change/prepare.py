"""Install packages on a new host, and turn its swap off."""

import os
import re
import shlex
import shutil
import subprocess
from itertools import chain
from typing import Iterator, List

from scaler.host.change import files
from scaler.host.common import SYSTEM_PATH, Json, read_bytes
from scaler.host.read.boot import swap_units, zram_settings
from scaler.host.read.system import state
from scaler.host.timeouts import scaled

FSTAB = "/etc/fstab"
SWAP_LINE = re.compile(rb"(?m)^(?=[ \t]*[^#\s]\S*[ \t]+\S+[ \t]+swap(?!\S))")
# Debian's packages start these services with a sample configuration. They are disabled after the installation; scaler
# later starts the services that the host needs.
DAEMONS = ("bird.service", "haproxy.service", "nginx.service")
# No questions, and no restarts of other services.
UNATTENDED = {"DEBIAN_FRONTEND": "noninteractive", "NEEDRESTART_MODE": "l", "LC_ALL": "C"}
LOCK_SECONDS = 600


def run(argv: List[str]) -> Json:
    """Run a program; if it fails, return the command and the end of its output."""
    env = {**os.environ, **UNATTENDED, "PATH": SYSTEM_PATH}
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=env)
    end = " / ".join(done.stdout.decode(errors="replace").strip().splitlines()[-3:])
    return {"command": " ".join(map(shlex.quote, argv)), "output": end} if done.returncode else {}


def install(packages: List[str]) -> Iterator[Json]:
    unused = [unit for unit in DAEMONS if not any(state(unit))]
    if shutil.which("apt-get", path=SYSTEM_PATH):
        # A failed update of the package lists is reported only if the installation fails too.
        update = run(["apt-get", "-qq", "update"])
        options = ["-o", "DPkg::Lock::Timeout=%d" % scaled(LOCK_SECONDS), "-o", "Dpkg::Options::=--force-confold"]
        failed = run(["apt-get", "-qq", *options, "install", "--no-remove", "--no-install-recommends", *packages])
        yield failed and (update or failed)
    else:
        yield run(["dnf" if shutil.which("dnf", path=SYSTEM_PATH) else "yum", "install", "--assumeyes", *packages])
    yield from (run(["systemctl", "disable", "--now", unit]) for unit in unused if any(state(unit)))


def turn_swap_off() -> Iterator[Json]:
    # swapoff runs before any file changes: it fails if the swapped pages do not fit into memory.
    yield run(["swapoff", "--all"])
    fstab, count = SWAP_LINE.subn(b"# disabled by scaler: ", read_bytes(FSTAB))
    if count:
        files.write(os.path.realpath(FSTAB), fstab)
    yield from (run(["systemctl", "disable", unit]) for unit in swap_units())
    # systemd also finds swap partitions that fstab does not name.
    yield run(["systemctl", "mask", "swap.target", *(["dev-zram0.swap"] if zram_settings() else [])])


def apply(*, packages: List[str], swap_off: bool) -> Json:
    """Prepare the host; stop at the first command that fails, and return it."""
    failures = chain(install(packages) if packages else (), turn_swap_off() if swap_off else ())
    return next(filter(None, failures), {})
