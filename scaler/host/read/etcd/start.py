"""Read how long etcd's unit may take to start, and the size of its database."""

import contextlib
import glob
import os
import re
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


def drop_in(unit: str, name: str = _DROP_IN) -> str:
    """Return the path of a drop-in that lasts until the next boot."""
    return os.path.join(_UNITS, unit + ".d", name)


def read(unit: str, data: str) -> Json:
    """Return the start timeout, and the size of the database in the directory ``data``, or else of the open one."""
    size_bytes = 0
    for path in [data + _DATABASE] if data else _open_databases():
        with contextlib.suppress(OSError):
            size_bytes = max(size_bytes, os.path.getsize(path))
    return {"size_bytes": size_bytes, "seconds": _timeout_seconds(unit), "extended": os.path.exists(drop_in(unit))}
