"""Run the suite on the lab's load balancer, which has no name server and reaches nothing beyond this machine."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from typing import TYPE_CHECKING

from scaler.errors import LabError
from scaler.lab.lab import find_hosts
from scaler.lab.leaf import put
from scripts.conformance import outcomes, programs, selection
from scripts.conformance.cluster import LAB, REUSABLE, SHARED, SHARED_ON_HOSTS
from scripts.conformance.images import REPO_LIST
from scripts.long import results

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

_HOURS = 6
_STOP_SECONDS = 180
_UNIT = "conformance"
_LOG = "suite.log"
_REPORT = "suite.json"


def run(tests: Sequence[str], built: Path, directory: Path, jobs: int, progress: Callable[[str], None]) -> bool:
    """Run ``tests`` once, and save their results and the log in ``directory``. Return whether ginkgo succeeded."""
    (host,) = (host for host in find_hosts(LAB.name) if host.name == "lb1")
    for program in (built / "ginkgo", built / "e2e.test", programs.in_store("kubernetes", "kubectl")):
        put(program, SHARED)
    REUSABLE.unlink(missing_ok=True)
    (SHARED / _REPORT).unlink(missing_ok=True)
    (SHARED / _LOG).write_text("")
    progress(f"\nRunning {len(tests)} tests. Each dot is a test that has passed.")
    with subprocess.Popen(["tail", "--follow", "--lines=+1", f"--pid={os.getpid()}", SHARED / _LOG]) as tail:
        try:
            ginkgo = host.exec(_command(tests, jobs), timeout=(_HOURS + 1) * 3600, check=False)
        except KeyboardInterrupt:
            progress("\nStopping the suite. Wait for it to save its results.")
            raise
        finally:
            tail.terminate()
            host.exec(["systemctl", "stop", _UNIT], timeout=2 * _STOP_SECONDS, check=False)
            log = _save(tests, directory)
            progress(f"\nThe log is saved as {log}")
    if not (SHARED / _REPORT).exists():
        raise LabError(f"ginkgo ended without a report: {ginkgo.err}", hint=f"read {log}")
    REUSABLE.touch()
    return ginkgo.status == 0


def _save(tests: Sequence[str], directory: Path) -> Path:
    """Save the results of ``tests`` and the log; return the path of the log."""
    if (SHARED / _REPORT).exists():
        found = outcomes.from_report((SHARED / _REPORT).read_bytes())
        for test in found.keys() & tests:
            results.save(directory, test, found[test])
    return shutil.copyfile(SHARED / _LOG, directory / time.strftime("suite-%Y%m%d-%H%M%S.log"))


def _command(tests: Sequence[str], jobs: int) -> list[str]:
    """Return the command for ginkgo, which runs the serial tests by itself after all others."""
    return [
        *("systemd-run", f"--unit={_UNIT}", "--wait", "--collect", "--uid=root"),
        # After SIGINT, ginkgo still writes its report.
        *("--property=KillSignal=SIGINT", f"--property=TimeoutStopSec={_STOP_SECONDS}"),
        f"--working-directory={SHARED_ON_HOSTS}",
        f"--property=StandardOutput=append:{SHARED_ON_HOSTS / _LOG}",
        f"--setenv=KUBE_TEST_REPO_LIST={SHARED_ON_HOSTS}/registry/{REPO_LIST}",
        *(f"{SHARED_ON_HOSTS}/ginkgo", "--no-color", "--silence-skips", f"--timeout={_HOURS}h"),
        f"--procs={min(jobs, len(tests))}",
        f"--json-report={_REPORT}",
        # systemd expands variables in arguments.
        f"--focus={selection.pattern(tests).replace('$', '$$')}",
        *("./e2e.test", "--", "--provider=skeleton", "--disable-log-dump"),
        f"--kubeconfig={SHARED_ON_HOSTS}/kubeconfig",
        f"--kubectl-path={SHARED_ON_HOSTS}/kubectl",
    ]
