from __future__ import annotations

import os
import sys
import time
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients.local import process
from scaler.clients.ssh import SshResult
from scaler.session.units.control import failing_units, log_excerpt
from tests.fakes.context import Fakes, host

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

pytestmark = pytest.mark.system

UNIT, NODE = "kube-proxy.service", host("n1", 11, python=sys.executable)
HARMLESS = 'E0301 02:00:00.1 7 server.go:256] "Configuration may be incomplete" err="nodePortAddresses is unset"'
FATAL = 'E0301 02:00:00.2 7 server.go:135] "Error running ProxyServer" err="open nf_conntrack_max: no such file"'
START = f"Started {UNIT} - Kubernetes proxy.\n{HARMLESS}\n"
CRASH = f"{START}{FATAL}\n{UNIT}: Main process exited, code=exited, status=1/FAILURE\n"


class LocalSsh:
    def __init__(self, programs: Path) -> None:
        self._env = {"PATH": f"{programs}:{os.environ['PATH']}"}

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del host
        return SshResult(*process.run(argv, stdin=stdin, timeout=timeout, env=self._env))


def running(directory: Path, *, restarts: int, seconds: float) -> StepContext:
    started = f"ExecMainStartTimestampMonotonic={(time.monotonic() - seconds) * 1e6:.0f}"
    state = f"Id={UNIT}\nActiveState=active\nSubState=running\nNRestarts={restarts}\n{started}\n"
    for name, output in {"systemctl": state, "journalctl": 3 * CRASH + START}.items():
        (directory / name).write_text(f"#!/bin/sh\ncat <<'END'\n{output}END\n")
        (directory / name).chmod(0o755)
    return replace(Fakes(directory, [NODE]).context, ssh=cast("Any", LocalSsh(directory)))


def test_a_unit_that_has_run_for_minutes_does_not_fail(tmp_path: Path) -> None:
    assert failing_units(running(tmp_path, restarts=3, seconds=180), NODE) == ""


def test_a_unit_that_keeps_restarting_fails_with_the_error_before_its_exit(tmp_path: Path) -> None:
    assert failing_units(running(tmp_path, restarts=3, seconds=0), NODE).endswith(FATAL)


@pytest.mark.parametrize(("restarts", "seconds"), [(3, 180), (0, 0)], ids=["long ago", "earlier installation"])
def test_an_old_exit_is_not_quoted(tmp_path: Path, restarts: int, seconds: float) -> None:
    assert log_excerpt(running(tmp_path, restarts=restarts, seconds=seconds), NODE, UNIT).endswith(HARMLESS)
