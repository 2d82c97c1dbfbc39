"""The part "start": ``scaler --help`` beside an interpreter that does nothing."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.samples import Sample

if TYPE_CHECKING:
    from benchmarks.samples import Recorder

_COMMANDS = {
    "python": [sys.executable, "-c", "pass"],
    "help": [str(Path(sys.executable).with_name("scaler")), "--help"],
}
_PER_ROUND = 20


def measure(recorder: Recorder, rounds: int) -> None:
    """Start each in turn, after one start that fills the caches."""
    for argv in _COMMANDS.values():
        _time(argv)
    for case in recorder.turns(rounds, list(_COMMANDS) * _PER_ROUND):
        recorder.add(case, "", _time(_COMMANDS[case]), quiet=True)


def _time(argv: list[str]) -> Sample:
    load, began = os.getloadavg()[0], time.monotonic()
    # Without a timeout: with one, Python polls for the end of the process, which takes milliseconds.
    subprocess.run(argv, stdout=subprocess.DEVNULL, check=True)
    return Sample(seconds=time.monotonic() - began, load=load)
