"""Record the files and units that a host had before a bundle, and restore the files."""

import contextlib
import json
import os
import shutil
from pathlib import Path
from typing import Any, Dict, List, Optional

from scaler_module import Module
from scaler_units import unit_states

from scaler.host import disk
from scaler.host.change.files import copy, remove, write
from scaler.host.read.records import kept_name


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
            disk.make_directories(kept, 0o700)
            copy(str(dest), str(kept / name))
        receipt["files"][file["dest"]] = name


def record_units(receipt: Dict[str, Any], units: List[Dict[str, Any]]) -> None:
    """Add new units to ``receipt``, each with its current state."""
    known = [unit["name"] for unit in receipt["units"]]
    now = unit_states(units)
    for unit in units:
        if unit["name"] not in known:
            active, enabled = now[unit["name"]]
            entry = {"name": unit["name"], "enabled": enabled, "active": active}
            if unit.get("foreign"):
                entry["foreign"] = True
            receipt["units"].append(entry)


def foreign_units(receipt: Dict[str, Any]) -> List[str]:
    """Return the user's units that outlive the bundle, since it has not created their unit files."""
    created = {Path(name).name for name, before in receipt["files"].items() if before is None}
    return [unit["name"] for unit in receipt["units"] if unit.get("foreign") and unit["name"] not in created]


def write_receipt(path: Path, receipt: Dict[str, Any]) -> None:
    """Replace the receipt at ``path`` atomically."""
    disk.make_directories(path.parent)
    # The keys are not sorted: sysctls are restored in their order.
    write(str(path), json.dumps(receipt, indent=1).encode(), mode=0o644)


def restore_files(files: Dict[str, Optional[str]], kept: Path, directories: List[str]) -> None:
    """Restore replaced files from the directory ``kept``; remove new files, and the ``directories`` that are empty."""
    for name, before in files.items():
        path = Path(name)
        if before is None:
            remove(path)
        elif os.path.lexists(kept / before):
            disk.make_directories(path.parent)
            copy(str(kept / before), name)
    shutil.rmtree(kept, ignore_errors=True)
    for directory in reversed(directories):
        # Another program may have put files there since. Then the directory stays.
        with contextlib.suppress(OSError):
            Path(directory).rmdir()
