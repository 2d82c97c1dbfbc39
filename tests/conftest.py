"""What holds for all tests: the same examples each time, and the writers' figures at the end."""

from __future__ import annotations

import gc
import os
import re
import shutil
import tempfile
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer.testing
from hypothesis import settings
from xdist.scheduler import LoadScopeScheduling

from scaler.cloud.providers import kinds
from tests.declared_plans import undeclared
from tests.lab.writing import FIGURES
from tests.named_hosts import named_hosts

if TYPE_CHECKING:
    import pytest

__all__ = ["named_hosts", "undeclared"]

# A busy machine is no reason for a property to fail.
settings.register_profile("same", deadline=None, derandomize=True)
# SCALER_TEST_EXAMPLES=new looks for what no example has shown yet.
settings.register_profile("new", deadline=None)
settings.load_profile(os.environ.get("SCALER_TEST_EXAMPLES", "same"))

# No test asks a download site: what the lab's cache lacks is built.
os.environ["SCALER_OFFLINE"] = "1"

# CliRunner would build all commands again for each call, which takes as long as most commands do.
vars(typer.testing)["_get_command"] = cache(typer.main.get_command)

# By default the garbage collector runs after every 700 new objects.
gc.set_threshold(50_000)

_PROVIDER = re.compile(rf"(?:/test_|\[)({'|'.join(kinds())})(?=[]_.-])")
# These run scaler_bundle on this machine, where each operation deletes the results of the others.
_ON_THIS_MACHINE = ("tests/golden/test_bundle_played.py", "tests/golden/test_edited_files.py")
# It starts first, or one process would be idle at the end.
_LONGEST = "tests/lab/test_adopt.py"


class OneProviderEach(LoadScopeScheduling):  # type: ignore[misc]
    """Keeps the tests of one cloud in one process, which makes its server and its API server once; others by file."""

    def _split_scope(self, nodeid: str) -> str:
        if nodeid.startswith(_ON_THIS_MACHINE):
            return "this machine"
        found = _PROVIDER.search(nodeid)
        return found[1] if found else nodeid.partition("::")[0]

    def _assign_work_unit(self, node: Any) -> None:
        if _LONGEST in self.workqueue:
            self.workqueue.move_to_end(_LONGEST, last=False)
        super()._assign_work_unit(node)


def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> LoadScopeScheduling | None:
    """Let each process of ``--dist loadscope`` work on one cloud at a time."""
    return OneProviderEach(config, log) if config.getoption("dist") == "loadscope" else None


def pytest_configure(config: pytest.Config) -> None:
    """Let the writers of all processes of this session write their figures to one file."""
    if not hasattr(config, "workerinput"):
        os.environ[FIGURES] = str(Path(tempfile.mkdtemp(prefix="scaler-test-")) / "figures")


def pytest_collection_finish() -> None:
    """Keep the garbage collector from reading the modules and tests again and again: they stay until the end."""
    gc.collect()
    gc.freeze()


def pytest_unconfigure(config: pytest.Config) -> None:
    """Remove that file."""
    if not hasattr(config, "workerinput"):
        shutil.rmtree(Path(os.environ.pop(FIGURES)).parent)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the figures of the writers that ran while clusters changed."""
    figures = Path(os.environ[FIGURES])
    if figures.exists():
        terminalreporter.section("writers")
        terminalreporter.write(figures.read_text())
