"""A state directory whose disk becomes full or read-only."""

from __future__ import annotations

import errno
import os
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.engine.journal import state_dir

if TYPE_CHECKING:
    from collections.abc import Iterator

# The calls that fail on such a disk. As in the kernel, only those with a path name it in their error.
CALLS = {
    errno.ENOSPC: ("fsync", "posix_fallocate"),
    errno.EROFS: ("open", "mkdir", "unlink", "replace", "fsync", "posix_fallocate"),
}


@contextmanager
def failing(number: int, after: int = 0, below: str = "") -> Iterator[list[str]]:
    """Let all writes in the state directory fail but the first ones; yield the paths of those that have failed."""
    writes, failed = count(), list[str]()

    def guard(name: str) -> Any:
        real = getattr(os, name)

        def call(target: Any, *args: Any, **options: Any) -> Any:
            is_descriptor = isinstance(target, int)
            path = Path(f"/proc/self/fd/{target}").readlink() if is_descriptor else Path(os.fsdecode(target))
            only_reads = name == "open" and not args[0] & (os.O_WRONLY | os.O_RDWR)
            needs_no_space = number == errno.ENOSPC and path.is_dir()
            if (
                path.is_relative_to(state_dir() / below)
                and not (only_reads or needs_no_space)
                and next(writes) >= after
            ):
                failed.append(str(path))
                raise OSError(number, os.strerror(number), *([] if is_descriptor else [str(path)]))
            return real(target, *args, **options)

        return call

    with pytest.MonkeyPatch.context() as patched:
        for name in CALLS[number]:
            patched.setattr(os, name, guard(name))
        yield failed
