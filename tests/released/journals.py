"""Read the journals of earlier releases."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.reboots import FakeReboots
from tests.released.shape import contains
from tests.unit.cli.commands import opened

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.run_summary import Run


@pytest.fixture
def fleet(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeReboots:
    plane = opened(FakeControlPlane(tmp_path, "w4", workers=3, balancers=1), monkeypatch, tmp_path)
    plane.fakes.playbooks.programs["prefetch.yml"] = lambda *_: ""
    plane.machines["w1"].files["/var/lib/scaler/worker.json"] = json.dumps({"claim": {"node": "w1"}})
    plane.fakes.kube.add_pod("web", "w1", "ReplicaSet/web")
    plane.fakes.kube.label(["w1"], {"team": "a"})
    return FakeReboots(plane)


def assert_read_whole(run: Run, journal: bytes) -> None:
    first, *later = map(json.loads, journal.rstrip(b"\0").splitlines())
    plan = first.pop("data")
    # Every drain respects annotations now.
    (plan.get("drain") or {}).pop("respect_annotations", None)
    assert contains(run.must_be_understood().model_dump(mode="json"), plan)
    assert contains([event.model_dump(mode="json") for event in run.events], [first, *later])
