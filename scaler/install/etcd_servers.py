"""Change ``--etcd-servers`` where another installer wrote it, and restart or stop such an API server."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from scaler.errors import PreflightError, StepError
from scaler.gateways.ssh import host_files
from scaler.install.reference.component_files import find
from scaler.model import setting_lines

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

UNIT = "kube-apiserver.service"
# By default a stopping API server closes its port, and then waits a minute for watches, which never end by themselves.
# This script kills it 5 s after the port has closed, which leaves other requests time to finish.
_STOP_OR_RESTART = r"""
unit=kube-apiserver.service; pid=$(systemctl show --property=MainPID $unit | cut -d= -f2)
systemctl "$1" $unit & job=$!
left=50
while [ "$pid" != 0 ] && [ -d "/proc/$pid" ] && kill -0 $job 2> /dev/null; do
  [ $left = 50 ] && ss -ltnp | grep -q "pid=$pid," || left=$((left - 1))
  [ $left -gt 0 ] || kill -KILL "$pid"
  sleep 0.1
done
wait $job || exit
[ "$1" != stop ] || systemctl reset-failed $unit 2> /dev/null || true
"""


def find_changes(ssh: Ssh, host: Host, urls: Sequence[str]) -> list[host_files.FileChange]:
    """Return the file changes that set --etcd-servers to ``urls``; raises PreflightError if no file has the flag."""
    setup = find(ssh, host, ["kube-apiserver"])
    texts = {path: setup.text(path) for path in setup.files}
    changed = setting_lines.with_changes(texts, "etcd-servers", ",".join(urls))
    if not changed or UNIT not in setup.units:
        raise PreflightError(
            f"{host.name}: kube-apiserver.service is not running, or none of its files sets --etcd-servers",
            hint="set --etcd-servers in the unit, or in an environment file without secrets",
        )
    return [host_files.FileChange(path, texts[path], text) for path, text in changed.items()]


def write(ssh: Ssh, host: Host, urls: Sequence[str]) -> None:
    """Set --etcd-servers to ``urls`` in the API server's files, without a restart."""
    for change in find_changes(ssh, host, urls):
        if change.new != change.old:
            host_files.replace(ssh, host, change, then="systemctl daemon-reload")


def stop_or_restart_api_server(ssh: Ssh, host: Host, verb: Literal["stop", "restart"]) -> None:
    """Stop or restart an API server without waiting for watches; it must not be a load balancer's backend."""
    result = ssh.run(host, ["sh", "-c", _STOP_OR_RESTART, "end", verb], timeout=180)
    if result.status != 0:
        raise StepError(f"{host.name}: systemctl {verb} kube-apiserver: {result.err.strip()}")
