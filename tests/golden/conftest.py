"""The half of the bundle that runs on a host, for tests in this process."""

from __future__ import annotations

import importlib
import json
import os
import signal
from typing import TYPE_CHECKING, Any

import pytest

from tests.golden.modules import call

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path
    from types import ModuleType


@pytest.fixture
def module(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ModuleType]:
    """Return the module, whose operations are in a directory of this machine's own."""
    made = importlib.import_module("scaler_bundle")
    monkeypatch.setattr(made, "RUNNING", tmp_path / "running")
    # This process is in nobody's session that might end.
    monkeypatch.setattr(made.Operation, "leave_the_session", lambda _: None)
    before = {number: signal.getsignal(number) for number in (signal.SIGHUP, signal.SIGALRM)}
    yield made
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.fixture
def asked(
    tmp_path: Path, module: ModuleType, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Any:
    """Return a function that asks the module for ``state`` and returns what it tells Ansible; nothing outlives it."""
    begun: list[Any] = []
    begin = module.Operation.begin

    def noted(operation: Any) -> None:
        begun.append(operation)
        begin(operation)

    monkeypatch.setattr(module.Operation, "begin", noted)
    monkeypatch.setattr(module.Operation, "outlive", lambda _: None)
    numbers = iter(range(100))

    def run(*files: dict[str, Any], state: str = "cached", check_mode: bool = False, **more: Any) -> dict[str, Any]:
        args = {"files": list(files), "receipt": str(tmp_path / "r.json"), "state": state, **more}
        call(module, {**args, "operation": f"op-{next(numbers)}"}, check_mode=check_mode)
        # As the end of its process does.
        while begun:
            os.close(begun.pop().lock)
        reply: dict[str, Any] = json.loads(capsys.readouterr().out)
        return reply

    return run
