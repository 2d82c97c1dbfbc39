from __future__ import annotations

import threading
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ansible.payload import SENT_AHEAD
from scaler.install.binaries import worker_binaries
from scaler.install.transfer import Transfer
from scaler.nodes import send_ahead
from scaler.nodes.join.steps.install_worker import INSTALL_WORKER
from scaler.nodes.join.steps.issue_credentials import ISSUE_CREDENTIALS
from scaler.nodes.join.steps.register_nodes import REGISTER_NODES
from tests.fakes.context import Fakes, hosts
from tests.messages import texts

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

AGENT = "transfer.agent.run"
ARCHIVE = f"{SENT_AHEAD}/payload.tar"


@pytest.fixture
def fakes(tmp_path: Path) -> Fakes:
    return Fakes(tmp_path, hosts("n1", "n2"))


def test_binaries_are_sent_while_credentials_are_issued_and_before_the_installation(
    fakes: Fakes, monkeypatch: pytest.MonkeyPatch
) -> None:
    issued, done = threading.Event(), list[str]()

    def run(transfer: Transfer, chosen: Sequence[Host], _worker: None) -> list[str]:
        assert issued.wait(30)
        done.extend(f"{file.digest} to {host.name}" for host in chosen for file in transfer._files)
        return ["it was slow"]

    monkeypatch.setattr(Transfer, "run", run)
    fakes.playbooks.installed.append(lambda playbook, _: done.append(playbook))
    assert REGISTER_NODES.apply(fakes.context, fakes.hosts) == ISSUE_CREDENTIALS.apply(fakes.context, fakes.hosts) == {}
    issued.set()
    assert INSTALL_WORKER.apply(fakes.context, fakes.hosts) == {}
    binaries = worker_binaries(fakes.context.cluster.settings)
    sent = [f"sha-of-{each.name} to {name}" for name in ("n1", "n2") for each in binaries]
    assert done == [*sent, "worker_install.yml", "worker_install.yml"]
    assert texts(fakes.context.findings) == ["it was slow"]


def test_a_failure_to_send_ahead_fails_no_host(fakes: Fakes) -> None:
    for step in (REGISTER_NODES, ISSUE_CREDENTIALS, INSTALL_WORKER):
        assert step.apply(fakes.context, fakes.hosts) == {}
    assert sorted(fakes.ssh.streams) == [("n1", AGENT), ("n2", AGENT)]


def test_a_host_that_an_earlier_run_has_registered_gets_its_files_at_the_installation(fakes: Fakes) -> None:
    fakes.kube.add_node("n1")
    REGISTER_NODES.apply(fakes.context, fakes.hosts)
    send_ahead.wait_for_transfers(fakes.context, fakes.hosts)
    assert fakes.ssh.streams == [("n2", AGENT)]
    ISSUE_CREDENTIALS.apply(fakes.context, fakes.hosts)
    INSTALL_WORKER.apply(fakes.context, fakes.hosts)
    assert ("n1", AGENT) in fakes.ssh.streams


def test_each_architecture_has_its_own_files_and_its_own_worker(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    amd, arm, w1, w2 = hosts("n1", "n2", "w1", "w2")
    arm, w2 = (each.model_copy(update={"arch": "arm64"}) for each in (arm, w2))
    fakes, runs = Fakes(tmp_path, (amd, arm), workers=(w1, w2)), set[tuple[str, ...]]()
    fakes.context.plan = fakes.context.plan.model_copy(update={"file_sources": {"amd64": "w1", "arm64": "w2"}})

    def run(transfer: Transfer, chosen: Sequence[Host], worker: Host) -> list[str]:
        runs.add((*(host.name for host in chosen), worker.name, transfer._files[0].path.parent.name))
        return []

    monkeypatch.setattr(Transfer, "run", run)
    send_ahead.start_for_nodes(fakes.context, fakes.hosts)
    send_ahead.wait_for_transfers(fakes.context, fakes.hosts)
    assert runs == {("n1", "w1", "linux-amd64"), ("n2", "w2", "linux-arm64")}


def test_undo_deletes_the_archive_and_only_warns_about_an_unreachable_host(fakes: Fakes) -> None:
    REGISTER_NODES.apply(fakes.context, fakes.hosts)
    for each in fakes.hosts:
        fakes.ssh.machines[each.name].files[ARCHIVE] = ""
    fakes.ssh.machines["n2"].unreachable = True
    for each in fakes.hosts:
        REGISTER_NODES.undo(fakes.context, each)
    assert ARCHIVE not in fakes.ssh.machines["n1"].files
    assert fakes.kube.of("Node") == {}
    (warning,) = texts(fakes.context.findings)
    assert warning.startswith("n2: ")
    assert SENT_AHEAD in warning
