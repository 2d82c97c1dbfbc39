"""Run the operator's command before a reboot, reboot, and shut down.

A request has the boot ID that it is meant for, so a repetition after a lost connection never acts on the next boot.
"""

import fcntl
import os
import subprocess

from scaler.host.change import files
from scaler.host.common import Json, read_text
from scaler.host.programs import error_of, exit_on, run_checked, systemctl, use_locale_of_login

BOOT_ID = "/proc/sys/kernel/random/boot_id"
LOG = "/var/log/scaler-reboot.log"
# Followed by "lock", or by the name of a run for the exit status of its command.
_STATE = "/run/scaler-reboot."


def run_command(boot_id: str, run: str, seconds: int, command: str) -> Json:
    """Run a shell command once in a run; return its exit ``status``, and the end of its ``output``."""
    if read_text(BOOT_ID).strip() != boot_id:
        return {"status": 1, "output": "the host rebooted while it ran"}
    with open(_STATE + "lock", "w") as lock:
        # A repetition waits here, and returns the first result.
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not read_text(_STATE + run):
            files.write(_STATE + run, b"%d\n" % _run_logged(command, seconds))
        return {"status": int(read_text(_STATE + run)), "output": _end_of_log()}


def _run_logged(command: str, seconds: int) -> int:
    """Return the exit status of ``command``, as a shell reports it."""
    use_locale_of_login()
    argv = ["timeout", "--kill-after=30", str(seconds), "sh", "-c", command]
    # Without a UTF-8 locale, Python 3.6 encodes only ASCII by itself.
    encoded = [word.encode("utf-8", "surrogateescape") for word in argv]
    # The output goes to a file, so that a lost connection does not kill a package manager.
    with open(os.open(LOG, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as log:
        status = subprocess.call(encoded, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    return status if status >= 0 else 128 - status


def _end_of_log() -> str:
    # The command may have deleted old logs.
    if not os.path.exists(LOG):
        return ""
    with open(LOG, "rb") as log:
        log.seek(max(0, os.path.getsize(LOG) - 1000))
        return b"".join(log.readlines()[-5:]).decode(errors="replace")


def reboot(boot_id: str) -> None:
    """Request a reboot, unless the host has rebooted already."""
    if read_text(BOOT_ID).strip() != boot_id:
        return
    with open(_STATE + "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise SystemExit("the command of an earlier run is still running") from None
    error = error_of(systemctl("reboot"))
    if error and systemctl("is-system-running").stdout.strip() != "stopping":
        exit_on(error)


def shut_down() -> None:
    run_checked("systemctl", "poweroff")
