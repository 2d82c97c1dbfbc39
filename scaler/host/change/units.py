"""Start, stop, restart and reload systemd units.

By default a stopping API server closes its port, and then waits a minute for watches, which never end by themselves.
So it is killed GRACE_SECONDS after its port has closed, which leaves other requests time to finish.
"""

import contextlib
import os
import signal
import threading
import time
from typing import Iterator, List

from scaler.host.change.loaders import load
from scaler.host.change.reloads import run_verified
from scaler.host.common import LISTEN, RECORDS, Json, Process, sockets
from scaler.host.programs import error_of, exit_on, run, systemctl
from scaler.host.read.records import listed_files
from scaler.host.read.units import LOADERS, is_active, load_state, main_pid, properties
from scaler.host.timeouts import scaled

APISERVER = "kube-apiserver.service"
GRACE_SECONDS = 5.0
_STOPS = ("stop", "disable --now")
_RELOADS = ("reload", "reload-or-restart")


def run_job(verb: str, *units: str) -> str:
    """Run systemctl with a ``verb`` like ``restart`` or ``disable --now``; return its error, or an empty string."""
    if verb in _RELOADS:
        (unit,) = units
        return run_verified(unit, lambda: error_of(systemctl(verb, unit)))
    if APISERVER not in units or verb not in (*_STOPS, "restart"):
        return error_of(systemctl(*verb.split(), *units))
    with _killing_after_grace(APISERVER, spare_listener=True):
        error = error_of(systemctl(*verb.split(), *units))
    if verb in _STOPS and not error:
        # A unit whose process was killed counts as failed.
        systemctl("reset-failed", APISERVER)
    return error


def begin_job(verb: str, unit: str, seconds: float) -> str:
    """Start, restart or reload ``unit``, and return why that failed; still starting after ``seconds`` is no failure."""
    error = run_job(verb + " --no-block", unit)
    if error:
        return error
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        state = properties(unit, "Job", "ActiveState", "SubState")
        # A unit without a job is active or has failed, though systemd may start it again by itself.
        if state.get("Job", "0") in ("", "0"):
            return "" if state["ActiveState"] == "active" else "it is %(ActiveState)s (%(SubState)s)" % state
        time.sleep(0.1)
    return ""


@contextlib.contextmanager
def _killing_after_grace(unit: str, *, spare_listener: bool, seconds: float = GRACE_SECONDS) -> Iterator[None]:
    """Kill the present process of ``unit`` if it is slow to exit during the block.

    With ``spare_listener``, the grace period begins when the process has closed its ports.
    """
    process = Process(str(main_pid(unit)))
    job_ended = threading.Event()

    def watch() -> None:
        deadline = time.monotonic() + scaled(seconds)
        while not job_ended.wait(0.2) and process.read("cmdline"):
            if spare_listener and _listens(process):
                deadline = time.monotonic() + scaled(seconds)
            elif time.monotonic() > deadline:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(process.pid), signal.SIGKILL)

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        job_ended.set()
        watcher.join()


def _listens(process: Process) -> bool:
    listening = {socket.name for socket in sockets(LISTEN)}
    return not listening.isdisjoint(process.open_files())


def start_verb(unit: str) -> str:
    """Return the verb that leaves ``unit`` enabled and running; ``enable`` always reloads systemd."""
    return "start" if systemctl("is-enabled", unit).stdout.strip() == "enabled" else "enable --now"


def start(units: List[str]) -> None:
    """Enable and start ``units`` in this order; skip a unit that does not exist, as ``stop`` does."""
    for unit in units:
        if load_state(unit) != "not-found":
            exit_on(run_job(start_verb(unit), unit))


def stop(units: List[str]) -> None:
    """Stop and disable ``units`` in this order; units in /etc cannot be masked."""
    for unit in units:
        if load_state(unit) != "loaded":
            continue
        exit_on(run_job("disable --now", unit))
        if is_active(unit):
            raise SystemExit(unit + " still runs")


def terminate(unit: str, *, wait: bool) -> None:
    """Stop ``unit``, and leave it enabled."""
    exit_on(run_job("stop" if wait else "stop --no-block", unit))


def stop_only_api_server() -> str:
    """Stop the API server without which the API is away, with little time for its last requests; return the error."""
    with _killing_after_grace(APISERVER, spare_listener=True, seconds=1.0):
        return error_of(systemctl("stop", APISERVER))


def start_later(unit: str, seconds: int) -> None:
    """Start ``unit`` after ``seconds``, unless the host reboots before."""
    exit_on(error_of(run(["systemd-run", "--collect", "--on-active=%d" % seconds, "systemctl", "start", unit])))


def restart(name: str, unit: str, *, has_begun: bool = False) -> Json:
    """Restart the ``unit`` of the component ``name``, or await a restart that ``has_begun``; return the ``error``.

    An old process that is slow to exit is killed, except etcd: a kubelet that is starting ignores SIGTERM.
    """
    if unit in LOADERS:
        return {"error": load(unit, listed_files(RECORDS))}
    systemctl("reset-failed", unit)
    if has_begun:
        return {"error": run_job("start", unit)}
    # run_job itself watches an API server whose unit has the usual name.
    if name == "etcd" or unit == APISERVER:
        return {"error": run_job("restart", unit)}
    with _killing_after_grace(unit, spare_listener=name == "kube-apiserver"):
        return {"error": run_job("restart", unit)}


def kill_and_restart(unit: str) -> None:
    """Restart ``unit`` without a grace period."""
    systemctl("kill", "--signal=KILL", unit)
    exit_on(run_job("restart", unit))


def reload(unit: str) -> None:
    exit_on(run_job("reload", unit))


def reload_or_start(unit: str) -> Json:
    """Reload ``unit``, or start it if it does not run; return systemctl's ``error``."""
    systemctl("reset-failed", unit)
    return {"error": run_job("reload-or-restart", unit)}
