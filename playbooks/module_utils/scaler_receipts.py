"""Record the files and units that a host had before a bundle, and restore the files."""

import contextlib
import hashlib
import json
import os
import shutil
import tempfile
from pathlib import Path
from typing import Any, Dict, List, Optional

from scaler_module import Module, remove
from scaler_units import unit_states


def read_receipt(path: Path) -> Optional[Dict[str, Any]]:
    """Return the receipt at ``path``, or None if it is missing or not valid JSON."""
    try:
        receipt: Dict[str, Any] = json.loads(path.read_text())
    except (FileNotFoundError, ValueError):
        return None
    return receipt


def check_claim(module: Module, claim: Dict[str, Any]) -> None:
    """Fail if the receipt's ``claim`` names another cluster or node than the request does."""
    requested = module.params["claim"]
    other = [
        key for key in ("cluster", "node") if requested.get(key) and claim.get(key, requested[key]) != requested[key]
    ]
    if other:
        whose = f"node {claim.get('node')} of cluster {claim.get('cluster')}"
        module.fail_json(msg=f"this host is {whose}; nothing was changed")


def record_files(receipt: Dict[str, Any], changed: List[Dict[str, Any]], kept: Path) -> None:
    """Add new files to ``receipt``, and copy the files that they replace into the directory ``kept``."""
    for file in changed:
        dest = Path(file["dest"])
        if file["dest"] in receipt["files"]:
            continue
        name = None
        if os.path.lexists(dest):
            name = kept_name(file["dest"])
            kept.mkdir(parents=True, exist_ok=True, mode=0o700)
            copy(dest, kept / name)
        receipt["files"][file["dest"]] = name


def record_units(receipt: Dict[str, Any], units: List[Dict[str, Any]]) -> None:
    """Add new units to ``receipt``, each with its current state."""
    known = [unit["name"] for unit in receipt["units"]]
    now = unit_states(units)
    for unit in units:
        if unit["name"] not in known:
            active, enabled = now[unit["name"]]
            receipt["units"].append({"name": unit["name"], "enabled": enabled, "active": active})


def write_receipt(path: Path, receipt: Dict[str, Any]) -> None:
    """Replace the receipt at ``path`` atomically."""
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_suffix(".new")
    with temporary.open("w") as out:
        json.dump(receipt, out, indent=1)
        out.flush()
        os.fsync(out.fileno())
    temporary.replace(path)


def kept_name(dest: str) -> str:
    """Return the name under which the file that was at ``dest`` before the bundle is kept."""
    return hashlib.sha256(dest.encode()).hexdigest()


def restore_files(files: Dict[str, Optional[str]], kept: Path, directories: List[str]) -> None:
    """Restore replaced files from the directory ``kept``; remove new files, and the ``directories`` that are empty."""
    for name, before in files.items():
        path = Path(name)
        if before is None:
            remove(path)
        elif os.path.lexists(kept / before):
            path.parent.mkdir(parents=True, exist_ok=True)
            copy(kept / before, path)
    shutil.rmtree(kept, ignore_errors=True)
    for directory in reversed(directories):
        # Another program may have put files there since. Then the directory stays.
        with contextlib.suppress(OSError):
            Path(directory).rmdir()


def copy(source: Path, target: Path) -> None:
    """Copy a symlink as a symlink, and a file with its owner, mode and times."""
    if source.is_symlink():
        remove(target)
        target.symlink_to(os.readlink(source))
        return
    descriptor, name = tempfile.mkstemp(dir=target.parent, prefix=f".{target.name[:200]}.")
    os.close(descriptor)
    shutil.copyfile(source, name)
    found = source.stat()
    os.chown(name, found.st_uid, found.st_gid)
    shutil.copystat(source, name)
    os.replace(name, target)
