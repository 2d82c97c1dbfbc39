"""Run commands on a fake cluster, in this process."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.engine.lease import Lease
from scaler.model.holder import Holder
from scaler.session import session as sessions
from tests.fakes.clock import BEGIN
from tests.fakes.session import FakeSession

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    import pytest
    from typer.testing import Result

    from scaler.model.inventory import Cluster
    from tests.fakes.control_plane import FakeControlPlane
    from tests.fakes.session import FakeSession


def opened(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch, directory: Path) -> FakeControlPlane:
    @contextmanager
    def client(_: Cluster) -> Iterator[FakeSession]:
        yield plane.session()

    monkeypatch.setenv("SCALER_STATE_DIR", str(directory / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: plane.session().cluster)
    monkeypatch.setattr(sessions, "opened", client)
    return plane


def invoke_cli(*argv: str) -> Result:
    return CliRunner().invoke(app, [*argv, "--cluster", "prod"])


def run_json(*argv: str) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(invoke_cli(*argv, "--output", "json").stdout)
    return found


class Operator:
    """Says yes to each plan; ``meanwhile`` is what another controller does before the first answer."""

    def __init__(self, live: FakeSession, meanwhile: Callable[[], object]) -> None:
        self.answers = 0
        self._live, self._meanwhile = live, meanwhile

    def confirm(self, *_: object, **__: object) -> None:
        self.answers += 1
        if self.answers == 1:
            holder = Holder(user="ops", host="ctl2", pid=7, since=BEGIN, doing="add-node", run="theirs")
            lease = Lease(self._live.kube, self._live.clock, "prod", holder, 60)
            lease.take(lambda _: False)
            self._meanwhile()
            lease.release()


def unfinished() -> list[Any]:
    return list(run_json("runs", "list", "--unfinished")["data"]["runs"])
