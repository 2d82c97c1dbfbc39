"""How scaler logs in to a host that is given by its address, and what it advises if it cannot."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from typer.testing import CliRunner

from scaler.access import trust
from scaler.cli.main import app
from scaler.clients.ssh import HostKeyError, LoginError, ParamikoSsh
from scaler.errors import InputError, UnreachableError
from scaler.inventory import writing
from scaler.model.inventory import Connection
from scaler.session import session as sessions
from scaler.workers.add import planning as add_node
from tests.fakes import context
from tests.fakes.session import Opened, session
from tests.servers.sshd import sshd
from tests.unit.inventory.files import write

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host


def chosen(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *argv: str, **login: Any) -> tuple[Cluster, Host]:
    """Run add-node for an address, on a cluster whose hosts all have ``login``; return the host that it examines."""
    live = session(tmp_path, (), masters=(context.host("m1", 1, **login),), workers=(context.host("w1", 2, **login),))
    found: list[Host] = []

    def prepare(_: object, hosts: Sequence[Host], **__: object) -> None:
        found.extend(hosts)
        raise InputError("examined")

    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: live.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(live))
    monkeypatch.setattr(add_node, "prepare", prepare)
    CliRunner().invoke(app, ["add-node", "10.0.0.17", "--name", "n7", *argv, "--cluster", "prod"])
    return live.cluster, found[0]


def test_it_gets_the_login_of_the_inventory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    login = {"user": "ops", "port": 2222, "key": tmp_path / "key", "jump": "10.0.0.9:22", "sudo_password": "secret"}
    _, host = chosen(tmp_path, monkeypatch, **login)
    assert host.connection == Connection.model_validate({"address": "10.0.0.17", **login})


def test_options_override_that_and_are_written_even_if_they_are_the_defaults(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster, host = chosen(tmp_path, monkeypatch, "--user", "root", "--port", "22", user="ops", port=2222)
    write(cluster.directory, {"group_vars/workers.yml": "ansible_user: ops\nansible_port: 2222"})
    cluster = cluster.model_copy(update={"settings": cluster.settings.model_copy()})
    writing.move(cluster, [host], "workers")
    written = yaml.safe_load(cluster.hosts_file.read_text())["all"]["children"]["workers"]["hosts"]["n7"]
    assert written == {"ansible_host": "10.0.0.17", "ansible_user": "root", "ansible_port": 22}


@pytest.mark.parametrize("key", [None, "missing", "no-key"])
def test_a_key_that_cannot_be_used_is_not_blamed_on_sshd(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, key: str | None
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    (tmp_path / "no-key").write_text("text")
    with sshd(tmp_path) as host, pytest.raises(UnreachableError) as refused:  # noqa: PT012
        connection = host.connection.model_copy(update={"password": None, "key": key and tmp_path / key})
        ParamikoSsh(tmp_path / "known_hosts").run(host.model_copy(update={"connection": connection}), ["true"])
    assert isinstance(refused.value, LoginError)
    assert "--key for a host that no inventory has yet" in refused.value.hint


def test_the_advised_trust_command_finds_the_host(tmp_path: Path) -> None:
    cluster = context.cluster(tmp_path, known_hosts=tmp_path / "trusted")
    with sshd(tmp_path) as host, sessions.opened(cluster) as opened:
        with pytest.raises(HostKeyError) as refused:
            opened.ssh.run(host, ["true"])
        target, *options = shlex.split(refused.value.hint.partition("scaler trust ")[2])
        given = dict(zip(options[::2], options[1::2], strict=True))
        assert target == "127.0.0.1"
        trust.trust(cluster, trust.targets(cluster, [target], int(given["--port"])), [given["--fingerprint"]])
        assert opened.ssh.run(host, ["true"]).status == 0
