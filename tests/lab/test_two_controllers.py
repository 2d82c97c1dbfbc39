"""Two controllers, each with a state directory of its own: a plan is never run on what the other one has changed."""

from __future__ import annotations

import os
import pty
import select
import subprocess
import time
from typing import TYPE_CHECKING

import pytest

from tests.lab.conftest import NAME, SCALER

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

QUESTION = "Do this?"
SECONDS = 120


class Terminal:
    """scaler at a terminal, with somebody who reads and answers."""

    def __init__(self, cluster: Cluster, *argv: str) -> None:
        self._ours, theirs = pty.openpty()
        environment = {**os.environ, **cluster.environment}
        self.process = subprocess.Popen([SCALER, *argv], stdin=theirs, stdout=theirs, stderr=theirs, env=environment)
        os.close(theirs)

    def answer(self, words: str) -> None:
        os.write(self._ours, words.encode())

    def read(self, until: str = "") -> str:
        """Return what is printed, up to and with ``until``, or to the end."""
        output, end = b"", time.monotonic() + SECONDS
        while not until or until.encode() not in output:
            assert select.select([self._ours], [], [], max(0.0, end - time.monotonic()))[0], output.decode()
            try:
                output += os.read(self._ours, 65536)
            except OSError:
                # A terminal that nobody has open any more.
                assert not until, output.decode()
                break
        return output.decode()


def test_what_another_controller_did_during_the_prompt_is_not_repeated(cluster: Cluster, tmp_path: Path) -> None:
    cluster.pristine()
    terminal = Terminal(cluster, "add-node", "n1", "--cluster", NAME)
    terminal.read(QUESTION)
    code, envelope = cluster.add("n1", SCALER_STATE_DIR=str(tmp_path))
    assert (code, envelope["data"]["added"]) == (0, ["n1"]), envelope
    before = cluster.processes("n1")
    terminal.answer("y\n")
    printed = terminal.read()
    assert terminal.process.wait(SECONDS) == 0, printed
    assert "planning again" in printed
    assert cluster.processes("n1") == before
