"""Send the signals for the operation ``api_server.pause``, which waits on a master.

They are plain commands, because the start of Python would use up much of a pause of a quarter of a second.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.timeouts import scaled_int
from scaler.host.change.api_server import PLACE

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh, SshResult
    from scaler.model.inventory import Host

WAIT_SECONDS = 10.0
_AWAIT = f"""
end=$(( $(date +%s) + $2 ))
until [ -e {PLACE}/$1 ]; do [ "$(date +%s)" -lt $end ] || exit 1; sleep 0.01; done
"""


def wait_until_ready(ssh: Ssh, host: Host) -> SshResult:
    """Wait until the operation waits for its signal."""
    return _run(ssh, host, _AWAIT, "ready")


def begin(ssh: Ssh, host: Host) -> SshResult:
    """Request the pause, and wait until it has begun."""
    return _run(ssh, host, f": > {PLACE}/hold && {_AWAIT}", "held")


def end(ssh: Ssh, host: Host) -> None:
    """End the pause, or the wait for it."""
    ssh.run(host, ["rm", "-f", f"{PLACE}/hold", f"{PLACE}/ready"])


def request_job(ssh: Ssh, host: Host, *arguments: str) -> bool:
    """Give systemd a job during the pause, and do not wait for it; return whether it was accepted."""
    return ssh.run(host, ["systemctl", "--no-block", *arguments]).status == 0


def _run(ssh: Ssh, host: Host, script: str, awaited: str) -> SshResult:
    argv = ["sh", "-c", script, "hold", awaited, str(scaled_int(WAIT_SECONDS))]
    return ssh.run(host, argv, timeout=WAIT_SECONDS + 10)
