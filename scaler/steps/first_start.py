"""Disable systemd's start timeout for the first start of a new etcd member; every later start has it.

etcd reports that it is ready only when it has the leader's data, and gigabytes take longer than systemd's 90 s. The
timeout is disabled in /run, for this start only: when a master boots, its API server waits for the end of etcd's start.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

_DIRECTORY = "/run/systemd/system/etcd.service.d"
_UNLIMITED = f"""
mkdir -p {_DIRECTORY} && printf '[Service]\\nTimeoutStartSec=0\\n' > {_DIRECTORY}/scaler-learner.conf &&
systemctl daemon-reload
"""
# daemon-reload would restore the timeout of a start in progress, so run this only after the start has ended.
_FILE = f"{_DIRECTORY}/scaler-learner.conf"
_LIMITED = f"[ ! -e {_FILE} ] || {{ rm {_FILE} && systemctl daemon-reload; }}"


def unlimited(context: StepContext, host: Host) -> None:
    """Disable the timeout of etcd's next start on ``host``; raises StepError if that fails."""
    _run(context, host, _UNLIMITED)


def limited(context: StepContext, host: Host) -> None:
    """Restore the timeout of etcd's starts on ``host``; raises StepError if that fails."""
    _run(context, host, _LIMITED)


def _run(context: StepContext, host: Host, script: str) -> None:
    result = context.ssh.run(host, ["sh", "-c", script], timeout=60)
    if result.status != 0:
        raise StepError(f"{host.name}: the limit of etcd's start cannot be set: {result.err.strip()}")
