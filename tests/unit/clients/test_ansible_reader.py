"""The process that has Ansible loaded."""

import subprocess
import sys
from pathlib import Path

PROGRAM = """
from scaler.clients.ansible_reader.client import READERS
READERS.start()
print(READERS._server.process.pid)
"""


def test_it_has_ended_when_scaler_has():
    # systemd kills what a job leaves behind, and reports that in the job's log.
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True)
    assert not Path("/proc", done.stdout.strip()).exists()
