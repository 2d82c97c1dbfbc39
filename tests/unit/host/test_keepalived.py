"""Read the state of the check from a process that answers SIGUSR1 as Keepalived does."""

from __future__ import annotations

import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from tests.unit.host.sandbox import Sandbox

if TYPE_CHECKING:
    from pathlib import Path

OWN = 'script "/usr/bin/python3 /usr/local/libexec/scaler-check-api *:6443"'
OTHER_CHECK = """\
------< VRRP Topology >------
 VRRP Script = other
   Command = '/usr/bin/true'
   Status = GOOD
"""
CHECK = """\
 VRRP Script = api_is_ready
   Command = '/usr/bin/python3' '/usr/local/libexec/scaler-check-api' '*:6443'
   Insecure = no
   Status = GOOD
"""
KEEPALIVED = """\
import os, pathlib, signal, sys
if sys.argv[1]:
    dump = pathlib.Path(os.environ["TMPDIR"], "keepalived.data")
    signal.signal(signal.SIGUSR1, lambda *_: dump.write_text(sys.argv[1]))
print(flush=True)
sys.stdin.read()
"""


@pytest.mark.parametrize(
    ("configuration", "dump", "state"),
    [
        (OWN, OTHER_CHECK + CHECK, "passes"),
        (OWN, CHECK.replace("GOOD", "BAD") + OTHER_CHECK, "fails"),
        (OWN, OTHER_CHECK + CHECK.replace("= no", "= yes"), "disabled"),
        (OWN, OTHER_CHECK, "disabled"),
        pytest.param(OWN, OTHER_CHECK + CHECK[:20], "unknown", id="full disk"),
        (OWN, "another format", "unknown"),
        pytest.param(f"# {OWN}", OTHER_CHECK, "unknown", id="foreign"),
        pytest.param(OWN, "", "unknown", id="starting"),
    ],
)
def test_the_state_comes_from_a_new_dump(tmp_path: Path, configuration: str, dump: str, state: str) -> None:
    host = Sandbox(tmp_path, "/etc/keepalived/keepalived.conf")
    host.write("etc/keepalived/keepalived.conf", configuration)
    host.write("keepalived.data", OTHER_CHECK + CHECK)
    program = tmp_path / "keepalived"
    program.symlink_to(sys.executable)
    argv = [str(program), "-c", KEEPALIVED, dump]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={"TMPDIR": tmp_path}) as process:
        assert process.stdout
        process.stdout.readline()
        host.stand_in("systemctl", f"show*) echo MainPID={process.pid};;")
        assert host.read("balancers.keepalived.read") == {"state": state}
    assert process.returncode == 0
