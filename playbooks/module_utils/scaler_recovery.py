"""Clean up after a power cut during the installation of a bundle, or during a node's join."""

import contextlib
import json
import os
from pathlib import Path
from typing import Any, Collection, Dict, List

from scaler_pods import ctr, end_pods, remove_containers
from scaler_receipts import read_receipt
from scaler_staging import remove_accounts

from scaler.host.change import files, written
from scaler.host.change.units import run_job
from scaler.host.digests import digest_of
from scaler.host.read.records import listed_files, load

# In the kubelet's directory, these have the pods' volumes.
_VOLUMES = ("pods", "plugins")


def clean_up_staging(intent_path: Path, receipt_path: Path) -> None:
    """Remove what an interrupted installation has created without a receipt, and record the files that it placed."""
    intent = load(str(intent_path))
    if not intent:
        return
    receipt = read_receipt(receipt_path) or {}
    for target in intent["targets"]:
        for path in files.staged_versions(target):
            files.remove(path)
    placed = [name for name in receipt.get("files", ()) if name in intent["digests"]]
    placed = [name for name in placed if digest_of(Path(name)) == intent["digests"][name]]
    written.record_contents(placed, str(receipt_path.parent))

    def unrecorded(kind: str) -> List[str]:
        return [name for name in intent[kind] if name not in receipt.get(kind, ())]

    remove_accounts(unrecorded("users"), unrecorded("groups"))
    if not receipt_path.exists():
        files.remove_directory(str(receipt_path.with_suffix(".kept")))
    files.remove(intent_path)
    for directory in sorted(unrecorded("directories"), reverse=True):
        with contextlib.suppress(OSError):
            Path(directory).rmdir()


def discard_unflushed(receipt: Dict[str, Any], records: str, since: str) -> None:
    """Stop the kubelet, and remove what a join that began at ``since`` may have left empty.

    A kubelet does not start with an empty certificate, and containerd never checks a layer that it has unpacked.
    """
    for unit in receipt["units"]:
        if "kubelet" in unit["name"]:
            run_job("stop", unit["name"])
        elif unit["name"].startswith("containerd"):
            run_job("start", unit["name"])
    remove_containers()
    end_pods()
    _remove_layers(since)
    before = receipt["before"]
    known = {*before["paths"], *map(os.path.realpath, listed_files(records))}
    for directory in before["wipe"]:
        if Path(directory).name not in _VOLUMES:
            _remove_empty_files(os.path.realpath(directory), known)


def _remove_layers(since: str) -> None:
    """Remove the layers that were unpacked after ``since``; containerd unpacks them again for the next pod."""
    parents = {}
    for key, *_ in _table("snapshots", "ls"):
        snapshot = json.loads(ctr("snapshots", "info", key) or "{}")
        if snapshot.get("Created", "") >= since:
            parents[key] = snapshot.get("Parent")
    if not parents:
        return
    while parents:
        topmost = sorted(parents.keys() - set(parents.values()))
        ctr("snapshots", "rm", *topmost)
        parents = {key: parent for key, parent in parents.items() if key not in topmost}
    # With discard_unpacked_layers, nothing is left to unpack, and the kubelet must pull the image again.
    for name, *status, unpacked in _table("images", "check"):
        if "incomplete" in status and unpacked == "false":
            ctr("images", "rm", name)


def _table(*argv: str) -> List[List[str]]:
    """Return the words in each row of a table that ctr prints."""
    return [line.split() for line in ctr(*argv).splitlines()[1:]]


def _remove_empty_files(top: str, known: Collection[str]) -> None:
    for directory, below, names in os.walk(top):
        below[:] = [name for name in below if name not in _VOLUMES]
        for name in names:
            path = Path(directory, name)
            if str(path) not in known and _is_empty(path):
                files.remove(path)


def _is_empty(path: Path) -> bool:
    """Return whether ``path`` is a file without data; some file systems keep its size, and return zeros."""
    if path.is_symlink() or not path.is_file():
        return False
    return not any(block.strip(b"\0") for block in files.blocks_of(str(path)))
