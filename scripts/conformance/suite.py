"""Run the suite on the lab's load balancer, which has no name server and reaches nothing beyond this machine."""

from __future__ import annotations

import shutil
import time
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer
from threading import Thread
from typing import TYPE_CHECKING

from scaler.lab.lab import find_hosts
from scaler.lab.leaf import put
from scripts.conformance import outcomes, programs, selection
from scripts.conformance.cluster import LAB, REUSABLE, SHARED, SHARED_ON_HOSTS
from scripts.conformance.images import REPO_LIST
from scripts.long import results

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

_HOURS = 6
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
    reported: set[str] = set()

    def record(found: dict[str, results.Result]) -> None:
        for test in found.keys() & tests:
            results.save(directory, test, found[test])
            if test not in reported:
                reported.add(test)
                progress(f"{len(reported)}/{len(tests)} {found[test].outcome}: {test}")

    progress(f"\nRunning {len(tests)} tests, log in {SHARED / _LOG}")
    try:
        with _receiving(str(host.subnet[1]), lambda body: record(outcomes.from_update(body))) as url:
            ginkgo = host.exec(_command(tests, jobs, url), timeout=(_HOURS + 1) * 3600, check=False)
    finally:
        log = shutil.copy(SHARED / _LOG, directory / time.strftime("suite-%Y%m%d-%H%M%S.log"))
        progress(f"The log is saved as {log}")
        host.exec(["systemctl", "stop", _UNIT], check=False)
    # The suite sends no update for a test that panics or times out, and may exit before it has sent the last one.
    if (SHARED / _REPORT).exists():
        record(outcomes.from_report((SHARED / _REPORT).read_bytes()))
        REUSABLE.touch()
    else:
        progress(f"ginkgo ended without a report: {ginkgo.err}")
    return ginkgo.status == 0


def _command(tests: Sequence[str], jobs: int, url: str) -> list[str]:
    """Return the command for ginkgo, which runs the serial tests by itself after all others."""
    return [
        *("systemd-run", f"--unit={_UNIT}", "--wait", "--collect", "--uid=root"),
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
        f"--progress-report-url={url}",
    ]


@contextmanager
def _receiving(address: str, on_update: Callable[[bytes], None]) -> Iterator[str]:
    """Yield a URL for the suite's updates. With them, even a run that is killed keeps its results."""

    class Handler(BaseHTTPRequestHandler):
        timeout = 10

        def do_POST(self) -> None:
            on_update(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response_only(HTTPStatus.NO_CONTENT)
            self.end_headers()

    with TCPServer((address, 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{address}:{server.server_address[1]}"
        finally:
            server.shutdown()
