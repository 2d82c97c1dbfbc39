from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.engine.lease import Lease
from scaler.engine.lock import locked
from scaler.model.holder import Holder
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.clock import BEGIN
from tests.fakes.session import Opened, session
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from typer.testing import Result

    from tests.fakes.session import FakeSession


@pytest.fixture(autouse=True)
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    fake = session(tmp_path, context.hosts("n1"), standby=context.hosts("n1"))
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: fake.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(fake))
    return fake


def invoke_cli(*argv: str) -> Result:
    return CliRunner().invoke(app, ["unlock", *argv, "--cluster", "prod"])


def other(live: FakeSession) -> None:
    holder = Holder(user="ops", host="ctl2", pid=7, since=BEGIN, doing="remove-node n9", run="run-2")
    Lease(live.fakes.kube, live.fakes.clock, "prod", holder, 60).take(lambda _: False)


def test_a_free_cluster_has_no_locks_and_the_place_of_this_machines_is_named(tmp_path: Path) -> None:
    result = invoke_cli()
    assert result.exit_code == 0
    assert result.stdout.splitlines() == [naming("lock", "none", tmp_path / "state/prod"), naming("lease", "none")]


def test_both_holders_are_shown_and_nothing_is_released(live: FakeSession) -> None:
    other(live)
    with locked("prod", "add-node n8"):
        result = invoke_cli()
    assert result.exit_code == 0
    assert ": add-node n8\n" in result.stdout
    assert result.stdout == naming("lease", "ops", "ctl2", 7, "2026-03-01 02:00:00 UTC", "remove-node n9")
    assert live.fakes.kube.of("Lease")["scaler"]["spec"]["holderIdentity"]


def test_a_lease_that_lives_is_never_taken_out(live: FakeSession) -> None:
    other(live)
    result = invoke_cli("--i-checked", "--output", "json")
    envelope = json.loads(result.stdout)
    assert (result.exit_code, envelope["error"]["kind"]) == (6, "locked")
    assert live.fakes.kube.of("Lease")["scaler"]["spec"]["holderIdentity"]


def test_the_lease_of_a_killed_run_is_released_with_i_checked(live: FakeSession) -> None:
    other(live)
    live.fakes.clock.sleep(61)
    envelope = json.loads(invoke_cli("--i-checked", "--output", "json").stdout)
    assert envelope["ok"]
    assert envelope["data"]["removed"]
    assert envelope["data"]["lease"]["holder"]["host"] == "ctl2"
    assert not live.fakes.kube.of("Lease")["scaler"]["spec"].get("holderIdentity")


def test_nothing_is_taken_out_while_a_command_of_this_machine_works(live: FakeSession) -> None:
    other(live)
    live.fakes.clock.sleep(61)
    with locked("prod", "add-node n8"):
        result = invoke_cli("--i-checked")
    assert result.exit_code == 6
    assert live.fakes.kube.of("Lease")["scaler"]["spec"]["holderIdentity"]


def test_a_free_lease_is_not_released() -> None:
    envelope = json.loads(invoke_cli("--i-checked", "--output", "json").stdout)
    assert (envelope["ok"], envelope["data"]) == (True, {"lock": None, "lease": None, "removed": False})
