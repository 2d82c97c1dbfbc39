"""Run one change of a host at a time, in a process that survives a lost connection."""

import fcntl
import os
import signal
import sys
import time
import traceback
from pathlib import Path
from typing import NoReturn

from scaler_module import Module, read

from scaler.host.change.units import run_job
from scaler.host.programs import TIMED_OUT, run
from scaler.host.timeouts import limit_text, scaled

SCOPE_SECONDS = 5.0


class Operation:
    """One change of this host: it holds the host's lock, runs once, and finishes even without a connection."""

    def __init__(self, module: Module, directory: Path, wait_seconds: float) -> None:
        self.module = module
        self.directory = directory
        self.wait_seconds = wait_seconds
        self.name: str = module.params["operation"]
        self.result = self.directory / f"{self.name}.json"
        self.detached = False
        self.unit = ""
        self.lock = -1

    def begin(self) -> None:
        """Wait for the host's lock; if this operation has already run, exit with its stored result."""
        self.directory.mkdir(mode=0o700, exist_ok=True)
        self.lock = os.open(self.directory, os.O_RDONLY | os.O_DIRECTORY)
        signal.signal(signal.SIGALRM, self.fail_on_timeout)
        signal.alarm(round(scaled(self.wait_seconds)))
        fcntl.flock(self.lock, fcntl.LOCK_EX)
        signal.alarm(0)
        for left in self.directory.iterdir():
            # A result that was never collected belongs to a run that has continued without it, or has ended.
            if left != self.result:
                left.unlink()
        if self.result.exists():
            self.exit_with_result(self.result.read_text())

    def fail_on_timeout(self, *_: object) -> NoReturn:
        """Fail because another operation has held the lock for too long."""
        self.module.fail_json(
            msg=f"another operation of scaler runs on this host for more than {limit_text(self.wait_seconds)}"
        )
        raise SystemExit(1)

    def outlive(self) -> None:
        """Continue in a child process that survives the connection; the parent waits and prints the child's result."""
        # Open the file before the fork: once the lock is free, another operation may remove it.
        partial = os.open(self.result.with_suffix(".new"), os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
        child = os.fork()
        if child:
            os.close(self.lock)
            # Continue after a hangup, to reap the child.
            signal.signal(signal.SIGHUP, signal.SIG_IGN)
            os.waitpid(child, 0)
            os.lseek(partial, 0, os.SEEK_SET)
            with os.fdopen(partial) as result:
                text = result.read()
            # Do not check the exit status: systemd may kill the child when its unit is stopped, after the result is
            # complete.
            if not text.endswith("}\n"):
                self.module.fail_json(msg="the change of this host was killed before its end")
            self.exit_with_result(text)
        self.detached = True
        os.setsid()
        nowhere = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):
            os.dup2(nowhere, descriptor)
        sys.stdout = os.fdopen(partial, "w")
        self.leave_the_session()

    def leave_the_session(self) -> None:
        """Move this process into its own scope unit: systemd may kill the processes of a login when it ends."""
        if not Path("/run/systemd/system").exists():
            return
        unit, own = f"scaler-{self.name}.scope", str(os.getpid())
        manager = ["org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"]
        # If systemd does not notice that the unit is empty, the stop ends with a timeout. Do not keep that as a failed
        # unit.
        properties = ["PIDs", "au", "1", own, "TimeoutStopUSec", "t", "1000000"]
        start = ["busctl", "call", *manager, "StartTransientUnit", "ssa(sv)a(sa(sv))", unit, "fail"]
        done = run([*start, "3", *properties, "CollectMode", "s", "inactive-or-failed", "0"], timeout=30)
        if done.returncode not in {0, TIMED_OUT}:
            # systemd has CollectMode from 236 on.
            done = run([*start, "2", *properties, "0"], timeout=30)
        why = done.stderr.strip()
        deadline = time.monotonic() + scaled(SCOPE_SECONDS)
        while not why and f"/{unit}" not in read(Path("/proc/self/cgroup")):
            if time.monotonic() > deadline:
                why = f"it is not in {unit} after {limit_text(SCOPE_SECONDS)}"
            time.sleep(0.002)
        self.unit = "" if why else unit
        if why:
            self.module.warn(f"this change has no unit of its own and may end with the connection: {why}")

    def end(self, error: BaseException) -> NoReturn:
        """Store the result atomically, and exit the child process."""
        try:
            if not isinstance(error, SystemExit):
                self.module.fail_json(msg=f"internal error: {error!r}", exception=traceback.format_exc())
        except SystemExit:
            pass
        finally:
            sys.stdout.flush()
            self.result.with_suffix(".new").replace(self.result)
            self.end_the_unit()
            os._exit(0)

    def end_the_unit(self) -> None:
        """Stop the scope unit: in a container with cgroup v1, systemd is not notified that the cgroup is empty."""
        if self.unit:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            run_job("stop --no-block", self.unit)

    def exit_with_result(self, text: str) -> NoReturn:
        """Print the result for Ansible, and exit; the result's file stays in case the connection is lost."""
        sys.stdout.write(text)
        sys.stdout.flush()
        raise SystemExit(0)
