"""On a terminal, scaler asks for a host key and for a sudo password. The host is a server on loopback."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local import terminal
from scaler.clients.ssh import ParamikoSsh, SudoError
from scaler.clients.ssh.known_hosts import keys_of
from scaler.model.inventory import Host
from tests.servers.sshd import ROOT_PASSWORD, sshd
from tests.terminal import at_terminal
from tests.unit.inventory.files import VARIABLES, write

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("command", ["trust n1", "add-node n1"])
@pytest.mark.parametrize("answer", ["y", "n"])
def test_u10_a_new_host_key_is_confirmed_at_a_prompt(tmp_path: Path, command: str, answer: str) -> None:
    with sshd(tmp_path) as server:
        port = server.connection.port
        hosts = f"[masters]\n192.0.2.1\n[standby]\nn1 ansible_host=127.0.0.1 node_ip=192.0.2.2 ansible_port={port}\n"
        write(tmp_path / "prod", {"hosts": hosts, "group_vars/all.yml": VARIABLES})
        argv = [*command.split(), "--cluster", "./prod"]
        _, shown = at_terminal(
            argv, {r"own keys\? \[y/N\]": answer}, cwd=tmp_path, env={"SCALER_STATE_DIR": str(tmp_path)}
        )
    assert "n1 (127.0.0.1) has the SSH host key SHA256:" in shown
    assert bool(keys_of(tmp_path / "prod/known_hosts", f"[127.0.0.1]:{port}")) is (answer == "y")


@pytest.mark.parametrize(("needs_password", "typed"), [(True, ROOT_PASSWORD), (True, "wrong"), (False, "")])
def test_u6_a_missing_sudo_password_is_prompted_for_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, typed: str, *, needs_password: bool
) -> None:
    prompts: list[str] = []

    def ask(prompt: str) -> str:
        prompts.append(prompt)
        return typed

    monkeypatch.setattr(terminal, "takes_answers", lambda: True)
    monkeypatch.setattr(terminal, "ask_password", ask)
    with sshd(tmp_path) as server, closing(ParamikoSsh(tmp_path / "known_hosts")) as ssh:
        if needs_password:
            (tmp_path / "bin/needs-password").touch()
        host = Host(name="w1", connection=server.connection.model_copy(update={"sudo_password": None}))
        for _ in range(2):
            if typed == "wrong":
                with pytest.raises(SudoError, match="not accepted"):
                    ssh.run(host, ["true"])
            else:
                assert ssh.run(host, ["echo", "done"]).out == "done\n"
    assert prompts == ["sudo password of ops on w1"] * needs_password
