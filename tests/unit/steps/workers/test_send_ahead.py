from __future__ import annotations

import threading
from typing import TYPE_CHECKING

import pytest

from scaler.errors import ScalerError
from scaler.gateways.ansible.payload import SENT_AHEAD
from scaler.install.binaries import worker_binaries
from scaler.steps.workers import send_ahead
from scaler.steps.workers.install_worker import INSTALL_WORKER
from scaler.steps.workers.issue_credentials import ISSUE_CREDENTIALS
from scaler.steps.workers.register_nodes import REGISTER_NODES
from tests.fakes.context import Fakes, hosts

if TYPE_CHECKING:
    from pathlib import Path

ARCHIVE = f"{SENT_AHEAD}/payload.tar"


@pytest.fixture
def fakes(tmp_path: Path) -> Fakes:
    return Fakes(tmp_path, hosts("n1", "n2"))


def test_binaries_are_sent_while_credentials_are_issued_and_before_the_installation(fakes: Fakes) -> None:
    issued, played = threading.Event(), list[str]()

    def record(playbook: str, _host: str) -> str:
        assert issued.wait(30)
        played.append(playbook)
        return ""

    fakes.playbooks.fail = record
    assert REGISTER_NODES.apply(fakes.context, fakes.hosts) == ISSUE_CREDENTIALS.apply(fakes.context, fakes.hosts) == {}
    issued.set()
    assert INSTALL_WORKER.apply(fakes.context, fakes.hosts) == {}
    assert played == [send_ahead.PLAYBOOK] * 2 + ["worker_install.yml"] * 2
    assert fakes.playbooks.sent["n1"] == [each.path for each in worker_binaries(fakes.context.cluster.settings)]


def test_a_failure_to_send_ahead_fails_no_host(fakes: Fakes) -> None:
    def crash(*_: object) -> str:
        raise ScalerError("playbook worker_send.yml did not run")

    fakes.playbooks.programs[send_ahead.PLAYBOOK] = crash
    for step in (REGISTER_NODES, ISSUE_CREDENTIALS, INSTALL_WORKER):
        assert step.apply(fakes.context, fakes.hosts) == {}


def test_nothing_is_sent_ahead_to_a_host_that_an_earlier_run_may_have_installed(fakes: Fakes) -> None:
    fakes.kube.add_node("n1")
    REGISTER_NODES.apply(fakes.context, fakes.hosts)
    send_ahead.finish(fakes.context, fakes.hosts)
    assert set(fakes.playbooks.sent) == {"n2"}


def test_undo_deletes_the_archive_and_only_warns_about_an_unreachable_host(fakes: Fakes) -> None:
    REGISTER_NODES.apply(fakes.context, fakes.hosts)
    for each in fakes.hosts:
        fakes.ssh.machines[each.name].files[ARCHIVE] = ""
    fakes.ssh.machines["n2"].unreachable = True
    for each in fakes.hosts:
        REGISTER_NODES.undo(fakes.context, each)
    assert ARCHIVE not in fakes.ssh.machines["n1"].files
    assert fakes.kube.of("Node") == {}
    (warning,) = fakes.context.warnings
    assert warning.startswith("n2 ")
    assert SENT_AHEAD in warning
