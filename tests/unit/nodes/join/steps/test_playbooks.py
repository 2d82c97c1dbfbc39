from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible.playbooks import NO_RESULT, UNREACHABLE, Lost
from scaler.clients.ssh import HostKeyError, SshResult, SudoError
from scaler.engine.host_context import PLAYBOOK_ATTEMPTS, run_playbook
from scaler.errors import ScalerError, UnreachableError
from tests.fakes.context import Fakes, hosts

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host

PLAYBOOK = "worker_install.yml"
LOST = Lost(f"{UNREACHABLE}: place the files: Failed to connect")


class Playing(Fakes):
    """Two hosts, and what each play of each of them was given; a host fails as ``plan`` says, a reason a play."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, hosts("n1", "n2"))
        self.reasons: dict[str, list[str]] = {}
        self.plays: list[tuple[str, dict[str, Any]]] = []
        self.answers: list[ScalerError | None] = []
        self.playbooks.programs[PLAYBOOK] = self._play
        self.ssh.programs.append(self._answer)

    def _play(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as the fake calls it
        del check
        self.plays.append((host.name, variables))
        reasons = self.reasons.get(host.name, [])
        return reasons.pop(0) if reasons else ""

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        del host, argv, stdin
        error = self.answers.pop(0) if self.answers else None
        if error:
            raise error
        return None

    def play(self) -> dict[str, str]:
        return run_playbook(self.context, PLAYBOOK, "workers", self.hosts, {})

    def names(self) -> list[str]:
        return [name for name, _ in self.plays]

    def operations(self, name: str) -> list[str]:
        return [variables["scaler_operation"] for played_on, variables in self.plays if played_on == name]


@pytest.fixture
def playing(tmp_path: Path) -> Playing:
    return Playing(tmp_path)


def away() -> UnreachableError:
    return UnreachableError("n1: SSH does not answer")


@pytest.mark.parametrize("why", [LOST, NO_RESULT])
def test_the_playbook_runs_again_only_on_a_host_that_reconnected(playing: Playing, why: str) -> None:
    playing.reasons["n1"] = [why]
    playing.answers = [away(), away(), away()]
    assert playing.play() == {}
    assert playing.names() == ["n1", "n2", "n1"]
    assert playing.clock.monotonic() == 3


def test_a_repeated_playbook_is_the_same_operation(playing: Playing) -> None:
    playing.reasons["n1"] = [LOST]
    playing.play()
    first, again = playing.operations("n1")
    assert first == again


def test_each_call_is_another_operation(playing: Playing) -> None:
    playing.play()
    playing.play()
    assert len(set(playing.operations("n1"))) == 2


def test_the_playbook_is_not_repeated_on_a_host_that_failed(playing: Playing) -> None:
    playing.reasons["n1"] = ["no space left on device"]
    assert playing.play() == {"n1": "no space left on device"}
    assert playing.names() == ["n1", "n2"]


def test_a_host_that_reboots_is_lost_while_it_goes_down_and_again_later(playing: Playing) -> None:
    playing.reasons["n1"] = [LOST, LOST]
    assert playing.play() == {}
    assert playing.names() == ["n1", "n2", "n1", "n1"]


def test_a_host_that_is_lost_repeatedly_fails(playing: Playing) -> None:
    playing.reasons["n1"] = [LOST] * 9
    assert playing.play() == {"n1": LOST}
    assert playing.names().count("n1") == PLAYBOOK_ATTEMPTS


def test_a_failure_after_the_reconnection_is_reported(playing: Playing) -> None:
    playing.reasons["n1"] = [LOST, "kubelet.service does not start"]
    assert playing.play() == {"n1": "kubelet.service does not start"}


def test_an_unreachable_host_is_waited_for_once_for_reconnect_seconds(playing: Playing) -> None:
    playing.reasons["n1"] = [LOST, LOST]
    playing.ssh.machines["n1"].unreachable = True
    assert playing.play() == {"n1": LOST}
    assert 60 <= playing.clock.monotonic() < 62
    assert playing.play() == {"n1": LOST}
    assert playing.clock.monotonic() < 62
    assert playing.names() == ["n1", "n2", "n1", "n2"]


def test_a_host_that_never_answered_is_not_waited_for(playing: Playing) -> None:
    playing.context.answered.discard("n1")
    playing.reasons["n1"] = [LOST]
    assert playing.play() == {"n1": LOST}
    assert (playing.clock.monotonic(), playing.names()) == (0, ["n1", "n2"])


def test_a_host_that_a_playbook_reached_has_answered(playing: Playing) -> None:
    playing.context.answered.clear()
    playing.reasons["n1"] = ["", LOST]
    assert playing.play() == {}
    assert playing.play() == {}
    assert playing.names() == ["n1", "n2", "n1", "n2", "n1"]


def test_a_host_that_comes_back_with_another_key_is_stopped_at_once(playing: Playing) -> None:
    playing.reasons["n1"] = [LOST]
    playing.answers = [away(), HostKeyError("n1: the host's key changed", hint="find out why")]
    assert playing.play() == {"n1": "n1: the host's key changed (find out why)"}
    assert playing.names() == ["n1", "n2"]
    assert playing.clock.monotonic() == 1


def test_a_host_on_which_sudo_fails_is_not_waited_for(playing: Playing) -> None:
    playing.answers = [SudoError("n1: no root")]
    with pytest.raises(SudoError):
        playing.context.ssh.run(playing.hosts[0], ["true"])
    assert playing.clock.monotonic() == 0
