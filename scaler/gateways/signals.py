"""Send a signal to a process of this machine, and not to another one that has reused its ID."""

from __future__ import annotations

import errno
import os
import signal
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


def send_if(pid: int, number: int, holds: Callable[[], bool]) -> bool:
    """Send signal ``number`` to ``pid`` if ``holds``; return whether it was sent. Raises OSError."""
    descriptor = _descriptor(pid)
    try:
        if not holds():
            return False
        if descriptor is None:
            os.kill(pid, number)
        else:
            signal.pidfd_send_signal(descriptor, number)
        return True
    finally:
        if descriptor is not None:
            os.close(descriptor)


def _descriptor(pid: int) -> int | None:
    """Return a descriptor that always refers to this process.

    Return None with a kernel before 5.3, as on RHEL 8, and with a Python that was built for such kernels, as by conda.
    """
    try:
        return os.pidfd_open(pid) if hasattr(os, "pidfd_open") else None
    except OSError as e:
        # A container's seccomp profile answers an unknown call with EPERM.
        if e.errno in {errno.ENOSYS, errno.EPERM}:
            return None
        raise
