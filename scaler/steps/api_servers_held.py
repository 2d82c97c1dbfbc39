"""Pause the API servers while etcd's leader changes, so that no write is in progress at that moment.

During the change, the leader drops the writes that other members forward to it, without an error (etcd's raft,
``leadTransferee``): clients notice only after 7 s. An API server that is paused for this moment, a quarter of a second,
sends its writes a little later instead. Other clients of etcd are not paused.
"""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.ssh import on_each
from scaler.gateways.threads import Threads

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.gateways.ssh import SshResult
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

# No API server is paused for longer, even if scaler is killed or loses the connection.
SECONDS = 0.4
WAIT_SECONDS = 10.0
PLACE = "/run/scaler-hold"
# The script starts first and then waits, so that all API servers are paused at almost the same time. If the script is
# killed, its child process resumes the API server.
HOLD = f"""
import os, shutil, signal, subprocess, sys, time
place, seconds, patience = "{PLACE}", {SECONDS}, {WAIT_SECONDS}
def there(name):
    return os.path.exists(os.path.join(place, name))
def mark(name):
    open(os.path.join(place, name), "w").close()
def until(condition, seconds):
    end = time.monotonic() + seconds
    while not condition() and time.monotonic() < end:
        time.sleep(0.005)
    return condition()
for each in (signal.SIGHUP, signal.SIGTERM, signal.SIGINT):
    signal.signal(each, signal.SIG_IGN)
show = ["systemctl", "show", "--property=MainPID", "kube-apiserver.service"]
pid = int(subprocess.run(show, stdout=subprocess.PIPE, check=True).stdout.split(b"=")[-1] or 0)
shutil.rmtree(place, ignore_errors=True)
os.mkdir(place, 0o700)
mark("ready")
until(lambda: there("hold") or not there("ready"), patience)
if there("hold"):
    if pid and os.fork() == 0:
        os.setsid()
        for open_file in (0, 1, 2):
            os.close(open_file)
        time.sleep(seconds + 0.1)
        os.kill(pid, signal.SIGCONT)
        os._exit(0)
    try:
        if pid:
            os.kill(pid, signal.SIGSTOP)
        mark("held")
        print("freed" if until(lambda: not there("hold"), seconds) else "late")
    finally:
        if pid:
            os.kill(pid, signal.SIGCONT)
shutil.rmtree(place, ignore_errors=True)
"""
AWAIT = f"""
end=$(( $(date +%s) + {WAIT_SECONDS:.0f} ))
until [ -e {PLACE}/$1 ]; do [ "$(date +%s)" -lt $end ] || exit 1; sleep 0.01; done
"""
HOLD_NOW = f": > {PLACE}/hold && {AWAIT}"


@contextmanager
def api_servers_held(context: StepContext, hosts: Sequence[Host]) -> Iterator[None]:
    """Pause the API servers of ``hosts`` while the block runs, for at most SECONDS; report hosts where this fails."""
    with Threads(len(hosts) or 1) as pool:
        holding = {host.name: pool.submit(_hold, context, host) for host in hosts}
        try:
            failures = _on_all(context, hosts, AWAIT, "ready") or _on_all(context, hosts, HOLD_NOW, "held")
            if failures:
                context.say(f"writes that meet the change of etcd's leader may fail: {failures}")
            yield
        finally:
            on_each(hosts, lambda host: context.ssh.run(host, ["rm", "-f", f"{PLACE}/hold", f"{PLACE}/ready"]))
        late = [name for name, item in holding.items() if item.result() == "late"]
    if late:
        context.say(f"API servers were held for {SECONDS:g} s only, and the leader changed later: {', '.join(late)}")


def _hold(context: StepContext, host: Host) -> str:
    try:
        return context.ssh.run(host, [host.connection.python, "-c", HOLD], timeout=WAIT_SECONDS + 10).out.strip()
    except ScalerError as e:
        return e.message


def _on_all(context: StepContext, hosts: Sequence[Host], script: str, name: str) -> str:
    def run(host: Host) -> SshResult:
        return context.ssh.run(host, ["sh", "-c", script, "hold", name], timeout=WAIT_SECONDS + 10)

    results = on_each(hosts, run)
    reasons = {
        host: item.message if isinstance(item, ScalerError) else item.err.strip() or "it is not held in time"
        for host, item in results.items()
        if isinstance(item, ScalerError) or item.status != 0
    }
    return "; ".join(f"{host}: {why}" for host, why in reasons.items())
