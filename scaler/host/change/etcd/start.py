"""Give etcd's unit more time to start than its files do, whoever wrote them. A reboot undoes that."""

import contextlib
import glob
import os
import re
import subprocess
from typing import Iterator

from scaler.host.common import Json, link, output, processes

_UNITS = "/run/systemd/system"
# Drop-ins apply in the order of their names.
_DROP_IN = "zz-scaler-start.conf"
_DATABASE = "/member/snap/db"
_SECONDS = {"y": 31557600, "month": 2629800, "w": 604800, "d": 86400, "h": 3600, "min": 60, "s": 1}


def _open_databases() -> Iterator[str]:
    for process in processes(["etcd"]):
        for descriptor in glob.glob(process.path + "/fd/*"):
            if link(descriptor).endswith(_DATABASE):
                yield descriptor


def _timeout_seconds(unit: str) -> float:
    """Return the start timeout of ``unit``, which systemd prints like ``1min 30s``; 0 if it has none."""
    text = output("systemctl", "show", "--property=TimeoutStartUSec", unit)
    return sum(float(amount) * _SECONDS.get(name, 0) for amount, name in re.findall(r"([\d.]+)([a-z]+)", text))


def _drop_in(unit: str) -> str:
    return os.path.join(_UNITS, unit + ".d", _DROP_IN)


def read(unit: str, data: str) -> Json:
    """Return the start timeout, and the size of the database in the directory ``data``, or else of the open one."""
    size_bytes = 0
    for path in [data + _DATABASE] if data else _open_databases():
        with contextlib.suppress(OSError):
            size_bytes = max(size_bytes, os.path.getsize(path))
    return {"size_bytes": size_bytes, "seconds": _timeout_seconds(unit), "extended": os.path.exists(_drop_in(unit))}


def set_timeout(unit: str, seconds: int) -> Json:
    """Set the start timeout of ``unit``; with 0 seconds, that of its own files applies again."""
    path = _drop_in(unit)
    if seconds:
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as file:
            file.write("[Service]\nTimeoutStartSec=%d\n" % seconds)
    elif os.path.exists(path):
        os.remove(path)
    subprocess.check_call(["systemctl", "daemon-reload"])
    return {}
