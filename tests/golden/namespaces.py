"""An empty network namespace, for rules and devices."""

from __future__ import annotations

import re
import subprocess
from typing import TYPE_CHECKING

import pytest

from scaler.clients.host_sources import loader
from tests.pythons import HOST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Iterator


class Namespace:
    """A network of its own, with nobody in it."""

    def __init__(self, pid: int) -> None:
        self._enter = ["nsenter", "--net", "--target", str(pid)]

    def run(self, *argv: str, stdin: str = "") -> str:
        done = subprocess.run([*self._enter, *argv], input=stdin, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def start(self, *argv: str) -> subprocess.Popen[str]:
        return subprocess.Popen([*self._enter, *argv], stdout=subprocess.PIPE, text=True)

    def rules(self, program: str) -> list[str]:
        """Return all rules, and the chains that are not the kernel's own."""
        return [line for line in self.run(f"{program}-save").splitlines() if re.match(r"-A|:\S+ -", line)]

    def remove(self) -> str:
        program = loader("scaler_rules", 1) + "print(module.remove_chains({'f00d'}))"
        return self.run(HOST_PYTHON, "-", stdin=program).strip()


@pytest.fixture
def namespace() -> Iterator[Namespace]:
    sleeper = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo there; exec sleep 600"], stdout=subprocess.PIPE)
    assert sleeper.stdout is not None
    assert sleeper.stdout.readline() == b"there\n"
    yield Namespace(sleeper.pid)
    sleeper.kill()
    sleeper.wait()
