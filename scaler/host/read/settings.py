"""Read the files that scaler has installed on a host, for their comparison with the inventory."""

import base64
import contextlib
import glob
import grp
import os
import pwd
import re
import socket
import stat
import sys
import time
from typing import Dict, Iterable, List, Optional

from scaler.host.common import MAX_CONFIG_BYTES, RECORDS, Json, digest, output, read_bytes, read_text
from scaler.host.read.components import read as read_components
from scaler.host.read.components import version
from scaler.host.read.kept_files import directory_of
from scaler.host.read.records import (
    copy_of,
    listed_files,
    load,
    receipts,
    unedited_names,
    unfinished_settings,
    written_entries,
)
from scaler.host.timeouts import scaled

_PYTHON = "/usr/bin/python3"
_STARTED = "ExecMainStartTimestampMonotonic"
_ETCD_DATABASE = "/var/lib/etcd/data/member/snap/db"
# The query with which CoreDNS checks a name server: the NS records of the root. Any response counts.
_ROOT_QUERY = bytes.fromhex("5343 0000 0001 0000 0000 0000 00 0002 0001")
# Programs, private keys and kubeconfigs do not leave the host.
_NOT_SENT = re.compile(rb"\x00|PRIVATE KEY-----|(?:^|\n)kind: Config\b")


def read(profile: str, records: str = RECORDS) -> Json:
    """Return the components, and scaler's records and files; the script ``profile`` prints the host's profile."""
    setup = read_components()
    for path in listed_files(records):
        # The runc in the search path may be a package's.
        if os.path.basename(path) == "runc":
            setup["machine"]["runc"] = version(path)
    return {
        "setup": setup,
        "machine_id": read_text("/etc/machine-id").strip(),
        "profile": output("sh", "-c", profile).strip(),
        "python": _PYTHON if os.path.exists(_PYTHON) else sys.executable,
        "architecture": os.uname().machine,
        "cni_files": sorted(glob.glob("/etc/cni/net.d/*.conflist")),
        "etcd_bytes": os.path.getsize(_ETCD_DATABASE) if os.path.isfile(_ETCD_DATABASE) else 0,
        **read_records(records),
    }


def read_records(records: str) -> Json:
    """Return the receipts with their small files, and the state of interrupted runs."""
    listed = listed_files(records)
    entries = written_entries(records)
    paths_by_bundle = {}
    for receipt in receipts(records):
        bundle = os.path.splitext(os.path.basename(receipt))[0]
        paths_by_bundle[bundle] = list(load(receipt).get("files", ()))
    upgrades = glob.glob(os.path.join(glob.escape(records), "*.kept", "upgrade-*", "record"))
    missing = [path for path in entries if not os.path.exists(path)]
    return {
        "receipts": paths_by_bundle,
        "digests": {path: entry.get("sha256", "") for path, entry in entries.items() if path not in missing},
        "deleted": {path: _recorded_text(entries[path]) for path in missing if "text" in entries[path]},
        "upgrading": sorted(os.path.dirname(path).rpartition("/upgrade-")[2] for path in upgrades),
        "unfinished": unfinished_settings(records),
        "previous": {
            **_kept_texts(listed, directory_of("apply-node", records)),
            **_kept_texts(listed, directory_of("apply-apiserver", records)),
        },
        **read_files([path for path in listed if _is_small(path)], records),
    }


def read_files(paths: List[str], records: str = RECORDS) -> Json:
    """Return the state of those of ``paths`` that exist."""
    listed = listed_files(records)
    entries = written_entries(records)
    files = {}
    for path in filter(os.path.isfile, paths):
        entry = entries.get(path, {})
        file = _describe(path)
        file["secret"] = bool(entry.get("secret"))
        is_as_recorded = file["sha256"] == entry.get("sha256")
        if path in listed and not is_as_recorded and path not in unedited_names(os.path.realpath(path), records):
            file.update(edited=True, last_sha256=entry.get("sha256", ""), last_text=_recorded_text(entry))
        files[path] = file
    edited = [path for path in files if files[path].get("edited")]
    start_times = _start_times(records) if edited else {}
    for path in edited:
        files[path]["started_since"] = [unit for unit in start_times if start_times[unit] > os.path.getmtime(path)]
    return {"files": files}


def _start_times(records: str) -> Dict[str, float]:
    """Return when each running unit of the receipts has started, unless systemd has not read its present files."""
    boot_time = time.time() - time.monotonic()
    times = {}
    for receipt in receipts(records):
        for unit in load(receipt).get("units", ()):
            shown = output("systemctl", "show", "--property=ActiveState,NeedDaemonReload," + _STARTED, unit["name"])
            state = dict(re.findall(r"(\w+)=(.*)", shown))
            if state.get("ActiveState") == "active" and state.get("NeedDaemonReload") == "no":
                times[unit["name"]] = boot_time + int(state.get(_STARTED, 0)) / 1e6
    return times


def read_name_servers(addresses: List[str], port: int = 53) -> Json:
    """Return an ``error`` unless one of the name servers answers; each is queried up to twice."""
    errors = {}
    for address in addresses * 2:
        try:
            with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as client:
                client.settimeout(scaled(2))
                client.connect((address, port))
                client.send(_ROOT_QUERY)
                client.recv(512)
        except OSError as error:
            errors[address] = "%s: %s" % (address, error.strerror or error)
        else:
            return {"error": ""}
    return {"error": ", ".join(errors.values())}


def _describe(path: str) -> Json:
    status = os.stat(path)
    file = {
        "sha256": digest(path),
        "mode": "%04o" % stat.S_IMODE(status.st_mode),
        "owner": str(status.st_uid),
        "group": str(status.st_gid),
        "text": _text(path),
    }
    with contextlib.suppress(KeyError):
        file["owner"] = pwd.getpwuid(status.st_uid).pw_name
        file["group"] = grp.getgrgid(status.st_gid).gr_name
    return file


def _kept_texts(paths: Iterable[str], directory: str) -> Dict[str, str]:
    texts = {path: _text(copy_of(path, directory)) for path in paths}
    return {path: text for path, text in texts.items() if text}


def _is_small(path: str) -> bool:
    return os.path.isfile(path) and os.path.getsize(path) <= MAX_CONFIG_BYTES


def _text(path: str) -> Optional[str]:
    if not _is_small(path):
        return None
    content = read_bytes(path)
    return None if _NOT_SENT.search(content) else content.decode(errors="replace")


def _recorded_text(entry: Json) -> Optional[str]:
    return base64.b64decode(entry["text"]).decode(errors="replace") if "text" in entry else None
