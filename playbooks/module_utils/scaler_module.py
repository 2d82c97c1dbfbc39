"""What scaler's modules use in place of AnsibleModule, which needs a newer Python than many hosts have."""

import json
import os
import sys
from pathlib import Path
from typing import Any, Dict, List, NoReturn

from scaler.host.programs import printable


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
        valid = json.loads(printable(text))
        # On a line of its own, since a login's greeting may lack its line break.
        sys.stdout.write("\n" + json.dumps(valid) + "\n")
        sys.stdout.flush()
        raise SystemExit(status)


def read(path: Path) -> str:
    """Return the content of a file of the kernel, in which paths are decoded as Python decodes their names."""
    return os.fsdecode(path.read_bytes())
