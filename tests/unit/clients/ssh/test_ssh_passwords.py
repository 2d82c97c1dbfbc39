"""A host with passwords for SSH and sudo, reached by scaler's own SSH and by Ansible."""

from __future__ import annotations

import sys
from contextlib import closing
from typing import TYPE_CHECKING, Any

import pytest
from pydantic import SecretStr

from scaler.clients.ansible.playbooks import RunnerPlaybooks
from scaler.clients.ssh import LoginError, ParamikoSsh, SudoError
from tests.servers.sshd import PASSWORD, ROOT_PASSWORD, sshd

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.model.inventory import Host


@pytest.fixture(params=["sudo", "sudo-rs"])
def host(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Host]:
    with sshd(tmp_path) as served:
        if request.param == "sudo-rs":
            (tmp_path / "bin" / "rust").touch()
        yield served


def changed(host: Host, **more: Any) -> Host:
    return host.model_copy(update={"connection": host.connection.model_copy(update=more)})


@pytest.mark.parametrize("needs_password", [True, False])
def test_a_command_gets_its_input_and_not_the_password(tmp_path: Path, host: Host, *, needs_password: bool) -> None:
    if needs_password:
        (tmp_path / "bin" / "needs-password").touch()
    ssh = ParamikoSsh(tmp_path / "known_hosts")
    assert ssh.run(host, ["cat"], stdin="one\ntwo").out == "one\ntwo"
    ssh.fetch(host, str(tmp_path / "known_hosts"), tmp_path / "copy")
    assert (tmp_path / "copy").read_bytes() == (tmp_path / "known_hosts").read_bytes()
    ssh.close()


def test_a_wrong_password_for_sudo_is_tried_once(tmp_path: Path, host: Host) -> None:
    (tmp_path / "bin" / "needs-password").touch()
    ssh = ParamikoSsh(tmp_path / "known_hosts")
    for _ in range(2):
        with pytest.raises(SudoError, match="w1: ops cannot become root: the password is not accepted") as caught:
            ssh.run(changed(host, sudo_password=SecretStr("wrong")), ["true"])
    assert "ansible_become_password" in caught.value.hint
    assert (tmp_path / "bin" / "attempts").read_text() == "wrong\n"


def test_the_error_for_a_wrong_ssh_password_does_not_show_it(tmp_path: Path, host: Host) -> None:
    with pytest.raises(LoginError, match="the password is not accepted") as caught:
        ParamikoSsh(tmp_path / "known_hosts").run(changed(host, password=SecretStr("wrong one")), ["true"])
    assert caught.value.hint == "correct ansible_password"
    assert "wrong one" not in caught.value.message


@pytest.mark.ansible
def test_a_playbook_logs_in_and_becomes_root_with_the_passwords_below_a_long_directory(
    tmp_path: Path, host: Host
) -> None:
    (tmp_path / "bin" / "needs-password").touch()
    playbook = tmp_path / "play.yml"
    task = f"ansible.builtin.command: touch {tmp_path / 'done'}"
    playbook.write_text(f"- hosts: workers\n  tasks:\n    - name: Touch\n      {task}\n")
    private = tmp_path / ("too-long-for-a-socket" * 4)
    private.mkdir()
    host = changed(host, python=sys.executable)
    with closing(RunnerPlaybooks(tmp_path / "known_hosts", private)) as playbooks:
        run = playbooks.run(str(playbook), [host], {}, group="workers")["w1"]
    assert run.failure == ""
    assert (tmp_path / "done").exists()
    assert (tmp_path / "bin" / "attempts").read_text() == f"{ROOT_PASSWORD}\n"
    assert PASSWORD not in str(run.results)


def test_a_missing_password_is_reported_as_that(tmp_path: Path, host: Host) -> None:
    (tmp_path / "bin" / "needs-password").touch()
    with pytest.raises(SudoError, match="is required"):
        ParamikoSsh(tmp_path / "known_hosts").run(changed(host, sudo_password=None), ["true"])


@pytest.mark.parametrize("line", ["sudo: unable to resolve host w1", "sudo-rs: 'containerd': command not found"])
def test_other_messages_of_sudo_are_no_refusal(tmp_path: Path, host: Host, line: str) -> None:
    with closing(ParamikoSsh(tmp_path / "known_hosts")) as ssh:
        assert ssh.run(host, ["sh", "-c", 'echo "$0" >&2; exit 1', line]).status == 1


def playbook_failure(directory: Path, host: Host, **variables: str) -> str:
    playbook = directory / "play.yml"
    playbook.write_text("- hosts: workers\n  tasks:\n    - scaler_command: {argv: [id]}\n")
    with closing(RunnerPlaybooks(directory / "known_hosts", directory)) as playbooks:
        return playbooks.run(str(playbook), [host], variables, group="workers")["w1"].failure


@pytest.mark.ansible
def test_a_playbook_fails_at_once_with_a_wrong_password(tmp_path: Path, host: Host) -> None:
    (tmp_path / "bin" / "needs-password").touch()
    host = changed(host, sudo_password=SecretStr("wrong"))
    assert "Incorrect sudo password" in playbook_failure(tmp_path, host, ansible_become_method="sudo")
    assert (tmp_path / "bin" / "attempts").read_text().split() == ["wrong"]


@pytest.mark.ansible
def test_commands_and_playbooks_use_the_program_in_ansible_become_exe(tmp_path: Path, host: Host) -> None:
    (tmp_path / "bin" / "needs-password").touch()
    (tmp_path / "bin" / "sudo").rename(tmp_path / "bin" / "sudo.ws")
    host = changed(host, sudo_exe="sudo.ws")
    with closing(ParamikoSsh(tmp_path / "known_hosts")) as ssh:
        assert ssh.run(host, ["true"]).status == 0
    assert playbook_failure(tmp_path, host) == ""
    assert (tmp_path / "bin" / "attempts").read_text() == f"{ROOT_PASSWORD}\n" * 3


@pytest.mark.parametrize("password", [None, SecretStr(ROOT_PASSWORD)])
def test_a_missing_sudo_is_reported_as_that(tmp_path: Path, host: Host, password: SecretStr | None) -> None:
    with pytest.raises(SudoError, match="/no/sudo") as caught:
        ParamikoSsh(tmp_path / "known_hosts").run(changed(host, sudo_exe="/no/sudo", sudo_password=password), ["true"])
    assert "ansible_become_exe" in caught.value.hint
