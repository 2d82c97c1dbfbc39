"""Run ``scaler remove-node`` on a fake cluster with three workers."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.kube import resources
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.leaving import inhabit
from tests.fakes.playbooks import Placed
from tests.fakes.session import Opened, session

if TYPE_CHECKING:
    from pathlib import Path

    from typer.testing import Result

    from tests.fakes.session import FakeSession

WORKERS = context.hosts("n1", "n2", "w1")


@pytest.fixture(autouse=True)
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    live = session(tmp_path, WORKERS, workers=WORKERS)
    live.fakes.kube.delete(resources.NODES, ["w1"])
    inhabit(live.fakes, tmp_path, "n1", "n2", "w1")
    live.cluster = live.fakes.context.cluster
    for name in ("n1", "n2", "w1"):
        live.fakes.playbooks.hosts[name] = Placed()
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: live.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(live))
    return live


def invoke_cli(*argv: str) -> Result:
    return CliRunner().invoke(app, ["remove-node", *argv, "--cluster", "prod"])
