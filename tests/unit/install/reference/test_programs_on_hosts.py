"""Preflight knows what a program needs although it stays on the running node."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.errors import IntegrityError
from scaler.install.reference import binaries
from scaler.model.worker_model import Program
from tests.fakes.context import host
from tests.fakes.ssh import FakeMachine, FakeSsh, ThisMachine

if TYPE_CHECKING:
    from scaler.install.transfer import HostFile

pytestmark = pytest.mark.system

W1 = host("w1", 1)


@pytest.fixture(autouse=True)
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))


def test_a_program_that_is_inspected_on_its_host_needs_the_same_as_its_copy() -> None:
    content, ssh = Path("/bin/ls").read_bytes(), ThisMachine()
    program = Program(sha256=hashlib.sha256(content).hexdigest())
    assert binaries.needs(program) is None
    for _ in range(2):
        binaries.inspect_programs(ssh, W1, {"/bin/ls": program})
    inspected = binaries.needs(program)
    assert inspected
    assert inspected.glibc
    assert binaries.architecture({"/bin/ls": program}) == inspected.arch != ""
    assert (ssh.arguments.count("transfer.elf.read"), binaries.has_copy(program.sha256)) == (1, False)
    (binaries.directory() / program.sha256).write_bytes(content)
    assert binaries.needs(program) == inspected


def kubelet_on_w1(content: str) -> HostFile:
    digest, ssh = hashlib.sha256(b"kubelet").hexdigest(), FakeSsh({"w1": FakeMachine({}, files={"/k": content})})
    files = binaries.host_files([{"dest": "/k", "binary": digest, "sha256": digest}])
    (file,) = binaries.with_fetch(files, ssh, W1, lambda _: None)
    return file


def test_a_program_is_copied_when_this_machine_has_to_send_it() -> None:
    file = kubelet_on_w1("kubelet")
    assert not file.path.exists()
    file.fetch()
    assert file.path.read_text() == "kubelet"


def test_a_program_that_has_changed_on_its_host_is_not_kept() -> None:
    file = kubelet_on_w1("another kubelet")
    with pytest.raises(IntegrityError, match="w1"):
        file.fetch()
    assert not file.path.exists()


def test_a_damaged_copy_is_replaced() -> None:
    file = kubelet_on_w1("kubelet")
    file.fetch()
    file.path.write_text("kube")
    kubelet_on_w1("kubelet").fetch()
    assert file.path.read_text() == "kubelet"
