"""Leave unfinished runs on a fake cluster."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.change import host_plans
from scaler.cli.main import app
from scaler.clients.local.scaler_process import CommandResult, envelope
from scaler.engine import history
from scaler.engine.run import Engine
from scaler.session import session as sessions
from scaler.workers.add import planning as add_node
from tests.fakes import context
from tests.fakes.session import FakeSession, session
from tests.unit.cli.commands import invoke_cli, run_json
from tests.unit.engine.faults import KilledError, Killer

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Cluster

NEW = context.hosts("n1", "n2")


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    fake = session(tmp_path, NEW, standby=NEW, workers=(context.host("w1", 2),))

    @contextmanager
    def client(_: Cluster) -> Iterator[FakeSession]:
        fake.clock.sleep(1)
        fake.read_inventory()
        yield fake

    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: fake.cluster)
    monkeypatch.setattr(sessions, "opened", client)
    return fake


def killed(live: FakeSession, number: int, *names: str) -> Run:
    live.clock.sleep(1)
    chosen = [each for each in NEW if each.name in names]
    plan = add_node.prepare(live, chosen, keep_going=False, progress=lambda _: None).plan
    with pytest.raises(KilledError):
        host_plans.run(live, plan, [Killer("step-intent", number)])
    return history.runs("prod")[-1]


def envelope_of(*argv: str) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(invoke_cli(*argv, "--output", "json").stdout)
    return found


class InProcess:
    def run(self, argv: Sequence[str], **_: Any) -> CommandResult:
        result = CliRunner().invoke(app, argv, env={"SCALER_JOB": "night"}, catch_exceptions=False)
        return CommandResult(result.exit_code, envelope(result.stdout))


def unfinished() -> list[str]:
    return [each["run"] for each in run_json("runs", "list", "--unfinished")["data"]["runs"]]


def killed_before(step: str, *argv: str, job: str = "", cluster: str = "prod") -> str:
    apply = Engine._apply

    def kill(engine: Engine, spec: Any, hosts: Any) -> Any:
        if spec.step == step:
            engine._context.clock.sleep(1)
            raise KilledError
        return apply(engine, spec, hosts)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(Engine, "_apply", kill)
        patched.setenv("SCALER_JOB", job)
        with pytest.raises(KilledError):
            CliRunner().invoke(app, [*argv, "--yes", "--cluster", cluster])
    return history.runs("prod")[-1].name
