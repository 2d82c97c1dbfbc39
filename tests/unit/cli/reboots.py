"""Fake clusters whose hosts reboot."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.reboots import FakeReboots
from tests.unit.cli.commands import invoke_cli, opened
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from pathlib import Path

Fleet = Callable[..., FakeReboots]
WORKERS, MASTERS = ["w1", "w2", "w3"], ["m1", "m2", "m3"]


@pytest.fixture
def fleet_of(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fleet:
    def build(**shape: Any) -> FakeReboots:
        plane = FakeControlPlane(tmp_path, **{"workers": 3, "balancers": 1, **shape})
        return FakeReboots(opened(plane, monkeypatch, tmp_path))

    return build


def kill_at(fleet: FakeReboots, moment: str, *argv: str) -> None:
    def kill(event: str) -> None:
        if event == moment:
            raise KilledError

    fleet.heard = kill
    with pytest.raises(KilledError):
        invoke_cli("reboot", *argv, "--yes")
    fleet.heard = lambda _: None
    fleet.clock.sleep(1)
