from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.autoscaler.model import MachineRequest
from scaler.autoscaler.state_file import StateFile, lock_server, state_path
from scaler.engine.journal import STATE_VARIABLE
from scaler.errors import InputError, LockedError, ScalerError
from tests.fakes.fleet import NOW

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.autoscaler.model import State

REQUEST = MachineRequest(host="web-2", group="web", since=NOW)


def add_request(state: State) -> State:
    return state.model_copy(update={"wishes": (*state.wishes, REQUEST)})


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STATE_VARIABLE, str(tmp_path))


def test_the_state_survives_a_restart_and_is_private() -> None:
    StateFile("prod").change(add_request)
    assert StateFile("prod").state.wishes == (REQUEST,)
    assert state_path("prod").stat().st_mode & 0o777 == 0o600


def test_an_unchanged_state_is_not_written() -> None:
    StateFile("prod").change(lambda state: state)
    assert not state_path("prod").exists()


def test_a_failed_write_changes_nothing() -> None:
    state_file = StateFile("prod")
    state_path("prod").mkdir(parents=True)
    with pytest.raises(ScalerError, match=str(state_path("prod"))):
        state_file.change(add_request)
    assert state_file.state.wishes == ()


def test_an_invalid_state_file_is_reported_and_kept() -> None:
    path = state_path("prod")
    path.parent.mkdir(parents=True)
    path.write_text('{"version": 2}')
    with pytest.raises(InputError, match=str(path)):
        StateFile("prod")
    assert path.read_text() == '{"version": 2}'


def test_a_cluster_has_one_server_on_a_machine() -> None:
    with lock_server("prod"), lock_server("other"), pytest.raises(LockedError), lock_server("prod"):
        pass
    with lock_server("prod"):
        pass
