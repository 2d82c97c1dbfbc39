"""Give etcd's unit more time to start than its files do, whoever wrote them. A reboot undoes that."""

import os

from scaler.host.change import files
from scaler.host.common import Json
from scaler.host.programs import run_checked
from scaler.host.read.etcd.start import drop_in


def set_timeout(unit: str, seconds: int) -> Json:
    """Set the start timeout of ``unit``; with 0 seconds, that of its own files applies again."""
    if seconds:
        _write_timeout(drop_in(unit), seconds)
    else:
        _remove_timeout(drop_in(unit))
    return {}


def set_unlimited(unit: str, *, unlimited: bool) -> None:
    """Disable the start timeout for the first start of a learner, or restore it."""
    path = drop_in(unit, "scaler-learner.conf")
    if unlimited:
        _write_timeout(path, 0)
    elif os.path.exists(path):
        _remove_timeout(path)


def _write_timeout(path: str, seconds: int) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    files.write(path, b"[Service]\nTimeoutStartSec=%d\n" % seconds, mode=0o644)
    run_checked("systemctl", "daemon-reload")


def _remove_timeout(path: str) -> None:
    files.remove(path)
    run_checked("systemctl", "daemon-reload")
