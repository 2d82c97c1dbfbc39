"""What scaler's modules use in place of AnsibleModule, which needs a newer Python than many hosts have."""

import contextlib
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any, Dict, List, NoReturn, Optional, Sequence

NOT_FOUND, TIMED_OUT = 127, 124
# The program that loads the module on a host sets it.
TIMEOUT_FACTOR = 1.0


class Module:
    """One run of a module: its arguments, which the controller has validated, and its result."""

    def __init__(self, request: Dict[str, Any]) -> None:
        self.params: Dict[str, Any] = request["params"]
        self.check_mode: bool = request["check_mode"]
        self.diff: bool = request["diff"]
        self.warnings: List[str] = []

    def warn(self, text: str) -> None:
        """Add a warning to the result."""
        self.warnings.append(text)

    def exit_json(self, **result: object) -> NoReturn:
        """Print the result, and end."""
        self._end(result, 0)

    def fail_json(self, msg: str, **result: object) -> NoReturn:
        """Print the result of a failure, and end."""
        self._end({**result, "failed": True, "msg": msg}, 1)

    def _end(self, result: Dict[str, object], status: int) -> NoReturn:
        # Names of files and the output of programs may have bytes that are not UTF-8.
        text = json.dumps({**result, "warnings": self.warnings}, ensure_ascii=False)
        valid = json.loads(text.encode("utf-8", "surrogateescape").decode("utf-8", "replace"))
        # On a line of its own, since a login's greeting may lack its line break.
        sys.stdout.write("\n" + json.dumps(valid) + "\n")
        sys.stdout.flush()
        raise SystemExit(status)


def scaled(seconds: float) -> float:
    """Return a timeout, multiplied by ``timeout_factor``; ``run`` does that itself."""
    return seconds * TIMEOUT_FACTOR


def limit_text(seconds: float) -> str:
    """Return the timeout that applies for ``seconds``, for messages."""
    return f"{scaled(seconds):g} s (timeout_factor={TIMEOUT_FACTOR:g})"


def run(argv: Sequence[str], *, timeout: Optional[float] = None, stdin: str = "") -> "subprocess.CompletedProcess[str]":
    """Run a program and return its output. One that is missing or too slow fails, with the reason in ``stderr``."""
    try:
        return subprocess.run(
            argv,
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="surrogateescape",
            timeout=timeout and scaled(timeout),
            check=False,
        )
    except OSError as e:
        return subprocess.CompletedProcess(argv, NOT_FOUND, "", str(e))
    except subprocess.TimeoutExpired:
        return subprocess.CompletedProcess(argv, TIMED_OUT, "", f"{argv[0]} timed out after {limit_text(timeout or 0)}")


def read(path: Path) -> str:
    """Return the content of a file of the kernel, in which paths are decoded as Python decodes their names."""
    return os.fsdecode(path.read_bytes())


def remove(path: Path) -> None:
    """Remove a file if it exists."""
    with contextlib.suppress(FileNotFoundError):
        path.unlink()
