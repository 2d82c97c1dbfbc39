"""Move the files of an earlier installation aside, and restore them.

Files are only renamed, so each stays on its file system with all its attributes. A directory stays, and is emptied:
it may be a link or a mount point, or containerd may watch it. The record of a run is written before any change.
"""

import contextlib
import ipaddress
import json
import os
import re
import time
from typing import Iterator, List

from scaler.host import disk
from scaler.host.change import files, kept_files
from scaler.host.change import units as services
from scaler.host.common import RECORDS, Json, read_text
from scaler.host.programs import exit_on, run_checked, systemctl
from scaler.host.read.node.earlier import REMOVAL, running
from scaler.host.read.units import is_active, is_enabled

DIRECTORY = RECORDS + "/aside"
RUNTIME = "containerd.service"


def record_removal(cluster_uid: str, machine_id: str) -> None:
    """Record that scaler has removed this machine from a cluster, and left another installer's files."""
    kept_files.forget_host(RECORDS)
    files.write_record(REMOVAL, {"version": 1, "cluster_uid": cluster_uid, "machine_id": machine_id, "at": time.time()})


def _record_path(run: str) -> str:
    return os.path.join(DIRECTORY, run + ".json")


def _read_record(run: str) -> Json:
    """Return the ``moves`` of a run as targets by source, and the former state of its ``units``."""
    stored = json.loads(read_text(_record_path(run)) or "{}")
    return {"version": 1, "moves": {}, "units": {}, "deleted_rules": [], **stored}


def _mount_points() -> List[str]:
    points = [line.split()[4] for line in read_text("/proc/self/mountinfo").splitlines()]
    return [re.sub(r"\\([0-7]{3})", lambda code: chr(int(code.group(1), 8)), point) for point in points]


def _file_system(directory: str, mounts: List[str]) -> str:
    """Return the top of the tree in which a file of ``directory`` can be renamed; ismount misses bind mounts."""
    while not (directory in mounts or os.path.ismount(directory)):
        directory = os.path.dirname(directory)
    return directory


def _entries(directory: str, mounts: List[str]) -> Iterator[str]:
    """Yield what to rename so that ``directory`` has no data; a mount point in it is emptied too."""
    for name in sorted(set(os.listdir(directory)) - disk.NO_DATA):
        path = os.path.join(directory, name)
        has_mount = os.path.ismount(path) or any((mount + "/").startswith(path + "/") for mount in mounts)
        if has_mount and os.path.isdir(path):
            yield from _entries(path, mounts)
        else:
            yield path


def _sources(path: str, mounts: List[str]) -> List[str]:
    """Return what to rename for ``path``. etcd's directory member counts as data even if it is empty."""
    parent, name = os.path.split(path)
    if os.path.isdir(path) and name != "member":
        return list(_entries(os.path.realpath(path), mounts))
    return [os.path.join(os.path.realpath(parent), name)] if os.path.lexists(path) else []


def _private_directory(source: str, mounts: List[str]) -> str:
    """Create and return the directory for what is moved aside on the file system of ``source``."""
    top = _file_system(os.path.dirname(source), mounts)
    is_beside_records = top == _file_system(os.path.realpath(DIRECTORY), mounts)
    directory = DIRECTORY if is_beside_records else os.path.join(top, disk.ASIDE)
    disk.make_directories(directory, 0o700)
    return directory


def _rename(source: str, target: str) -> None:
    disk.make_directories(os.path.dirname(target))
    os.rename(source, target)
    disk.flush_parent(target)
    disk.flush_parent(source)


def _clean_network(run: str, routes: List[str], rule_deletions: List[List[str]]) -> None:
    for route in routes:
        family = "-%d" % ipaddress.ip_network(route).version
        run_checked("ip", family, "route", "flush", "table", "all", "exact", route)
    record = _read_record(run)
    for command in rule_deletions:
        # A rule can be deleted only once.
        if command not in record["deleted_rules"]:
            run_checked(*command)
            record["deleted_rules"].append(command)
            files.write_record(_record_path(run), record)


def move(run: str, paths: List[str], units: List[str], routes: List[str], rule_deletions: List[List[str]]) -> None:
    """Disable ``units``, move ``paths`` aside under the name of the ``run``, and remove routes and NAT rules."""
    processes = running()
    if processes:
        exit_on("it runs " + ", ".join(processes))
    disk.make_directories(DIRECTORY, 0o700)
    record, mounts = _read_record(run), _mount_points()
    for unit in units:
        record["units"].setdefault(unit, {"active": is_active(unit), "enabled": is_enabled(unit)})
    for path in paths:
        for source in _sources(path, mounts):
            record["moves"][source] = os.path.join(_private_directory(source, mounts), run) + source
    files.write_record(_record_path(run), record)

    services.stop(units)
    for source, target in record["moves"].items():
        if os.path.lexists(source) and not os.path.lexists(target):
            _rename(source, target)
    _clean_network(run, routes, rule_deletions)
    systemctl("daemon-reload")
    # containerd still lists the sandboxes that a removal has deleted. Its other containers outlast a restart.
    if is_active(RUNTIME):
        exit_on(services.run_job("restart", RUNTIME))


def restore(run: str) -> Json:
    """Undo the ``move`` of a run; return the files that ``stay`` aside, since another installation has their place."""
    record = _read_record(run)
    aside = {source: target for source, target in record["moves"].items() if os.path.lexists(target)}
    if aside and running():
        return {"stay": sorted(aside.values())}
    stay = []
    for source, target in aside.items():
        with contextlib.suppress(OSError):
            # A service may have created the directory again.
            os.rmdir(source)
        if os.path.lexists(source):
            stay.append(target)
        else:
            _rename(target, source)
            _remove_empty_parents(target)
    if record["moves"]:
        systemctl("daemon-reload")
    for unit, state in record["units"].items():
        if state["enabled"]:
            exit_on(services.run_job("enable", unit))
        if state["active"]:
            exit_on(services.run_job("start", unit))
    if not stay:
        files.remove(_record_path(run))
        _remove_empty_parents(_record_path(run))
    return {"stay": sorted(stay)}


def _remove_empty_parents(path: str) -> None:
    with contextlib.suppress(OSError):
        os.removedirs(os.path.dirname(path))
