"""Pause the API server while etcd's leader changes, or a member stops.

The operation starts first and then waits, so that all API servers are paused at almost the same time. It exchanges
signals with ``clients.ssh.api_pause`` through files in PLACE: it creates ``ready``, pauses the API server when
``hold`` appears, creates ``held``, and resumes the API server when ``hold`` is deleted.
"""

import os
import shutil
import signal
import time
from typing import Callable, Dict

from scaler.host.read.units import properties
from scaler.host.timeouts import scaled

PLACE = "/run/scaler-hold"


def pause(seconds: float, wait_seconds: float) -> Dict[str, bool]:
    """Wait for the signal, and pause the API server; scaler was ``late`` if the pause ended only after ``seconds``."""
    for number in (signal.SIGHUP, signal.SIGTERM, signal.SIGINT):
        signal.signal(number, signal.SIG_IGN)
    pid = int(properties("kube-apiserver.service", "MainPID")["MainPID"] or 0)
    shutil.rmtree(PLACE, ignore_errors=True)
    os.mkdir(PLACE, 0o700)
    _create("ready")
    _wait_until(lambda: _exists("hold") or not _exists("ready"), scaled(wait_seconds))
    late = _exists("hold") and not _pause_until_released(pid, seconds)
    shutil.rmtree(PLACE, ignore_errors=True)
    return {"late": late}


def _pause_until_released(pid: int, seconds: float) -> bool:
    """Pause the process ``pid``, unless that is 0; return whether scaler has released it within ``seconds``."""
    try:
        if pid:
            _resume_later(pid, seconds + 0.1)
            os.kill(pid, signal.SIGSTOP)
        _create("held")
        return _wait_until(lambda: not _exists("hold"), seconds)
    finally:
        if pid:
            os.kill(pid, signal.SIGCONT)


def _resume_later(pid: int, seconds: float) -> None:
    """Start a process that resumes ``pid`` even if this one is killed."""
    if os.fork():
        return
    try:
        os.setsid()
        os.closerange(0, 3)
        time.sleep(seconds)
        os.kill(pid, signal.SIGCONT)
    finally:
        os._exit(0)


def _exists(name: str) -> bool:
    return os.path.exists(os.path.join(PLACE, name))


def _create(name: str) -> None:
    open(os.path.join(PLACE, name), "w").close()


def _wait_until(condition: Callable[[], bool], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.005)
    return condition()
