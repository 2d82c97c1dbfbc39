from __future__ import annotations

import shutil
import socket
import threading
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.clients import ssh
from scaler.clients.ansible.playbooks import RunnerPlaybooks
from scaler.clients.clock import wait_while
from scaler.clients.kube import Kube
from scaler.clients.ssh import ParamikoSsh, https, openssh
from scaler.errors import InputError, UnreachableError
from scaler.init.steps.first_hosts import WAIT_FOR_API
from scaler.session.session import read_any
from tests.fakes.clock import FakeClock
from tests.fakes.context import Fakes, hosts
from tests.servers.sshd import sshd

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Host


@pytest.fixture(autouse=True)
def _ten_times(tmp_path: Path) -> None:
    read_example(tmp_path / "ten", "10")


@pytest.fixture
def silent_port() -> Iterator[int]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with sshd(tmp_path) as served:
        yield served


@pytest.fixture
def client(tmp_path: Path) -> Iterator[ParamikoSsh]:
    with closing(ParamikoSsh(tmp_path / "known_hosts")) as gateway:
        yield gateway


def read_example(directory: Path, factor: str, name: str = "example") -> None:
    shutil.copytree(Path(__file__).parents[3] / "inventories" / name, directory / name)
    with (directory / name / "group_vars" / "all.yml").open("a") as file:
        file.write(f"timeout_factor: {factor}\n")
    read_any(str(directory / name))


def waited(timeout: float) -> float:
    clock = FakeClock()
    wait_while(clock, lambda: True, timeout=timeout, every=1)
    return clock.monotonic()


@pytest.mark.parametrize("name", ["example", "example-cloud"])
def test_the_inventory_scales_built_in_timeouts(tmp_path: Path, name: str) -> None:
    read_example(tmp_path, "2.5", name)
    assert waited(60) == 150


def test_the_environment_replaces_the_inventory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_TIMEOUT_FACTOR", "3")
    read_example(tmp_path, "2")
    assert waited(60) == 180


@pytest.mark.parametrize("factor", ["0", "101", ".nan", "10s", "true"])
def test_a_wrong_factor_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, factor: str) -> None:
    with pytest.raises(InputError, match=r"timeout_factor.*from 1 to 100"):
        read_example(tmp_path, factor)
    monkeypatch.setenv("SCALER_TIMEOUT_FACTOR", factor)
    with pytest.raises(InputError, match="SCALER_TIMEOUT_FACTOR"):
        read_example(tmp_path / "valid", "2")


def test_a_step_reports_the_limit_that_applied(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = Fakes(tmp_path, hosts("n1"))
    monkeypatch.setattr(fakes.kube, "why_not_ready", lambda: "HTTP 500")
    assert "600 s (timeout_factor=10)" in WAIT_FOR_API.apply(fakes.context, fakes.hosts)["n1"]
    assert fakes.clock.monotonic() == 600


def test_a_closed_port_is_retried_for_reconnect_seconds_only(client: ParamikoSsh, host: Host) -> None:
    clock = FakeClock()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(UnreachableError) as caught:
            ssh.run_with_retries(client, clock, at(host, closed.getsockname()[1]), ["true"], timeout=1, retry_seconds=3)
    assert clock.monotonic() == 3
    assert "Connection refused" in caught.value.message
    assert "timeout_factor" not in caught.value.message + caught.value.hint


def at(host: Host, port: int) -> Host:
    return host.model_copy(update={"connection": host.connection.model_copy(update={"port": port})})


@pytest.mark.parametrize("slow", ["greeting", "password"])
def test_a_slow_login_is_no_refusal(
    client: ParamikoSsh, host: Host, silent_port: int, monkeypatch: pytest.MonkeyPatch, slow: str
) -> None:
    ended = threading.Event()
    monkeypatch.setattr(ssh.login, "CONNECT_TIMEOUT", 0.05)
    monkeypatch.setattr("tests.servers.sshd._Login.check_auth_password", lambda *_: ended.wait(60))
    with pytest.raises(UnreachableError) as caught:
        client.run(at(host, silent_port) if slow == "greeting" else host, ["true"])
    ended.set()
    assert caught.value.kind == "unreachable"
    assert "login timed out after 0.5 s (timeout_factor=10)" in caught.value.message


def test_a_slow_command_has_its_limit_and_a_remedy(client: ParamikoSsh, host: Host) -> None:
    with pytest.raises(ssh.LostError, match=r"0\.1 s \(timeout_factor=10\)") as caught:
        client.run(host, ["sleep", "5"], timeout=0.01)
    assert "timeout_factor" in caught.value.hint


def test_scripts_on_hosts_have_the_factor(client: ParamikoSsh, host: Host, silent_port: int) -> None:
    (response,) = https.send(client, host, [https.Request(address="127.0.0.1", port=silent_port)], seconds=0.01)
    assert response.error == "timed out after 0.1 s (timeout_factor=10)"


def test_a_request_to_the_api_is_scaled_once(tmp_path: Path, silent_port: int) -> None:
    (tmp_path / "config").write_text(
        "current-context: c\ncontexts: [{name: c, context: {cluster: c, user: u}}]\n"
        "users: [{name: u, user: {token: t}}]\n"
        f"clusters: [{{name: c, cluster: {{server: 'https://127.0.0.1:{silent_port}'}}}}]\n"
    )
    assert "0.1 s (timeout_factor=10)" in Kube.connect(tmp_path / "config").within(0.01).why_not_ready()


def test_ansible_logs_in_with_the_factor(tmp_path: Path) -> None:
    arguments = openssh.prepare(hosts("n1"), tmp_path, tmp_path, {}).variables["n1"]["ansible_ssh_args"]
    assert {"ConnectTimeout=80", "ServerAliveCountMax=30"} <= set(arguments.split())


@pytest.mark.ansible
def test_a_slow_login_of_ansible_has_its_limit(
    tmp_path: Path, host: Host, silent_port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(openssh, "_CONNECT_SECONDS", 0.1)
    playbook = tmp_path / "true.yml"
    playbook.write_text("- {hosts: workers, tasks: [{scaler_command: {argv: [id]}}]}\n")
    with closing(RunnerPlaybooks(tmp_path / "known_hosts", tmp_path)) as playbooks:
        run = playbooks.run(str(playbook), [at(host, silent_port)], {}, group="workers")[host.name]
    assert run.lost
    assert "1 s (timeout_factor=10)" in run.failure
