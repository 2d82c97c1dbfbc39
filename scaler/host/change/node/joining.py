"""Flush what the kubelet, the runtime and the network have written during a join; they do not do that themselves.

Until then, the record ``worker.joining`` has the ``boot_id`` of the join, and the UTC time ``since`` which it runs.
"""

import os
import re
import time
from typing import List

from scaler.host import disk
from scaler.host.change import files
from scaler.host.common import RECORDS, read_text
from scaler.host.read.records import load

_RECORD = "worker.joining"


def begin(records: str) -> None:
    since = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())
    files.write_record(os.path.join(records, _RECORD), {"version": 1, "boot_id": disk.boot_id(), "since": since})


def interrupted_since(records: str) -> str:
    """Return when the join began, if the host has booted before its end; otherwise an empty string."""
    record = load(os.path.join(records, _RECORD))
    return str(record["since"]) if record and record["boot_id"] != disk.boot_id() else ""


def forget(records: str) -> None:
    files.remove(os.path.join(records, _RECORD))


def flush(records: str = RECORDS) -> None:
    """Flush the file systems with the node's state and its images."""
    before = load(os.path.join(records, "worker.json")).get("before", {})
    disk.flush_file_systems([*before.get("wipe", ()), *before.get("filled_by_pods", ()), *_image_directories()])
    forget(records)


def _image_directories() -> List[str]:
    containerd = re.findall(r"(?m)^root *= *[\"'](/[^\"']+)", read_text("/etc/containerd/config.toml"))
    docker = re.findall(r'"data-root"\s*:\s*"([^"]+)', read_text("/etc/docker/daemon.json"))
    return ["/var/lib/containerd", "/var/lib/docker", *containerd, *docker]
