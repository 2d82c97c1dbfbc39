"""Replace the directories of an etcd member on the disks where they are."""

import os
import shutil

from scaler.host import disk
from scaler.host.read.etcd.directories import PARTIAL, Swap, files_in


def move_to_its_disk(swap: Swap) -> None:
    """Bring the restored files to ``swap.staged``, so that only renames are left for the time after the stop."""
    if not swap.by_file or not os.path.isdir(swap.restored):
        return
    if not os.path.isdir(swap.staged):
        _move_files(swap.restored, swap.staged + PARTIAL)
        disk.flush_tree(swap.staged + PARTIAL)
        disk.move(swap.staged + PARTIAL, swap.staged)
    shutil.rmtree(swap.restored)


def replace(swap: Swap, suffix: str) -> None:
    """Keep the member's files in ``swap.old``, and put the staged ones in their place; this can be repeated."""
    old = swap.old(suffix)
    if not os.path.isdir(swap.staged):
        return
    if not swap.by_file:
        if os.path.lexists(swap.current):
            os.rename(swap.current, old)
        os.rename(swap.staged, swap.current)
        return
    # Once the old directory has its name, all files in the member's directory are restored ones.
    if not os.path.isdir(old):
        _move_files(swap.current, old + PARTIAL)
        os.rename(old + PARTIAL, old)
    _move_files(swap.staged, swap.current)
    os.rmdir(swap.staged)


def _move_files(source: str, target: str) -> None:
    os.makedirs(target, mode=0o700, exist_ok=True)
    for path in files_in(source):
        shutil.move(path, os.path.join(target, os.path.basename(path)))
