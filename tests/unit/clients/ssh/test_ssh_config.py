"""paramiko and Ansible take the way of an SSH configuration, to OpenSSH's sshd on loopback."""

from __future__ import annotations

import os
import pwd
import random
import select
import shlex
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ansible.playbooks import RunnerPlaybooks
from scaler.clients.local.files import private_directory
from scaler.clients.local.process import run
from scaler.clients.ssh import HostKeyError, JumpHostError, LoginError, ParamikoSsh, SudoError, config
from scaler.clients.ssh.hops import hop_of, with_real_login
from scaler.clients.ssh.openssh import prepare
from scaler.errors import UnreachableError
from scaler.inventory.hosts import Builder
from scaler.lab.tools import within
from scaler.model.ssh_ways import Jump, SshWay
from tests.servers.openssh import OpenSshd, new_key, openssh, with_home
from tests.servers.sshd import PASSWORD, sshd

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Host

RELAY = """#!/bin/bash
[ "$TICKET" = "it's 100%" ] || { echo "please log in" >&2; exit 1; }
exec 3<>"/dev/tcp/$1/$2"
cat <&3 & exec cat >&3
"""
PLAYBOOK = "[{hosts: all, tasks: [{name: read, raw: 'echo $SERVER$SSH_AUTH_SOCK'}]}]"


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the test's directory the home and the working directory."""
    for name, value in with_home(tmp_path).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(pwd, "getpwuid", lambda _: pwd.struct_passwd(("root", "x", 0, 0, "", str(tmp_path), "/bin/sh")))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    monkeypatch.setenv("TICKET", "it's 100%")
    monkeypatch.chdir(tmp_path)
    Path(".ssh").mkdir()
    Path("relay").write_text(RELAY)
    Path("relay").chmod(0o755)
    config.forget()


@pytest.fixture
def m1(tmp_path: Path) -> Iterator[OpenSshd]:
    with openssh(tmp_path, "m1", f"TrustedUserCAKeys {tmp_path}/ca.pub") as server:
        yield server


@pytest.fixture
def bastion(tmp_path: Path) -> Iterator[OpenSshd]:
    with openssh(tmp_path, "bastion") as server:
        yield server


@pytest.fixture
def agent(monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, str]]:
    """An agent at $AGENT, and the environment for ssh-add."""
    with (
        private_directory() as private,
        subprocess.Popen(["ssh-agent", "-D", "-a", f"{private}/agent"], stdout=subprocess.PIPE) as process,
    ):
        assert process.stdout
        process.stdout.readline()
        monkeypatch.setenv("AGENT", f"{private}/agent")
        yield {"SSH_AUTH_SOCK": f"{private}/agent"}
        process.terminate()


def listed(**variables: object) -> Host:
    return Builder(Path("hosts.yml"), Path.cwd()).build("m1", {"node_ip": "192.0.2.11", **variables})


def configured(*blocks: str, **variables: object) -> Host:
    Path(".ssh/config").write_text("\n".join(blocks))
    return listed(use_ssh_config="default", **variables)


def by_paramiko(host: Host) -> str:
    with closing(ParamikoSsh(Path("known_hosts"))) as ssh:
        return ssh.run(host, ["printenv", "SERVER"]).out.strip()


def by_openssh(host: Host) -> str:
    """Run ssh with the arguments that Ansible gets."""
    variables = prepare([host], Path.cwd() / "known_hosts", Path("/long" * 20), {}).variables[host.name]
    login = with_real_login(host).connection
    argv = ["ssh", *shlex.split(" ".join(variables.values())), "-oBatchMode=yes", f"-p{login.port}", login.address]
    return run([*argv, "printenv SERVER"], check=False).out.strip()


@pytest.mark.ansible
def test_ansible_and_paramiko_follow_a_chain_and_ignore_the_rest(
    m1: OpenSshd, bastion: OpenSshd, tmp_path: Path, agent: dict[str, str]
) -> None:
    Path("play.yml").write_text(PLAYBOOK)
    Path(".ssh/more").write_text(bastion.block("ProxyCommand ./relay %h %p", alias="Gate"))
    m1.key_file.rename("key of root")
    with openssh(tmp_path, "inner") as inner, private_directory() as private:
        host = configured(
            f"Include more\nRemoteCommand false\nRequestTTY force\nForwardAgent {agent['SSH_AUTH_SOCK']}",
            inner.block("ProxyJump Gate"),
            m1.block('IdentityFile "~/key of %r"'),
            "Match originalhost m1\nProxyJump inner",
        )
        assert by_paramiko(host) == "m1"
        with closing(RunnerPlaybooks(tmp_path / "known_hosts", private)) as playbooks:
            result = playbooks.run(str(tmp_path / "play.yml"), [host], {}, group="masters")["m1"]
        assert result.failure == ""
        assert result.results["read"]["stdout"].strip() == "m1"
        assert (bastion.logins, inner.logins) == (2, 2)


@pytest.mark.ansible
def test_ansibles_proxy_command_gets_scalers_environment(m1: OpenSshd, tmp_path: Path) -> None:
    Path("play.yml").write_text(PLAYBOOK)
    arguments = f"-o ProxyCommand='./relay %h {m1.port}'"
    host = listed(
        ansible_host=m1.address, ansible_port=1, ansible_private_key_file=m1.key_file, ansible_ssh_args=arguments
    )
    Path("known_hosts").write_text(f"[{m1.address}]:1 {m1.host_key}\n")
    assert by_paramiko(host) == "m1"
    with private_directory() as private, closing(RunnerPlaybooks(tmp_path / "known_hosts", private)) as playbooks:
        assert playbooks.run(str(tmp_path / "play.yml"), [host], {}, group="masters")["m1"].failure == ""
    assert "relay" not in host.model_dump_json()


@pytest.mark.ansible
def test_no_connection_of_ansible_outlives_the_command(m1: OpenSshd, bastion: OpenSshd, tmp_path: Path) -> None:
    Path("play.yml").write_text(PLAYBOOK)
    with private_directory() as private, closing(RunnerPlaybooks(tmp_path / "known_hosts", private)) as playbooks:
        assert playbooks.run(str(tmp_path / "play.yml"), [m1.host(bastion)], {}, group="masters")["m1"].failure == ""
        assert (m1.connections, bastion.connections) == (1, 1)
    assert within(10, lambda: m1.connections == bastion.connections == 0)


def test_without_a_request_neither_reads_the_configuration(m1: OpenSshd) -> None:
    Path(".ssh/config").write_text(f"ProxyCommand false\nIdentityFile {m1.key_file}\n")
    assert by_paramiko(m1.host()) == by_openssh(m1.host()) == "m1"


@pytest.mark.parametrize("proxy", ["ProxyJump bastion", "ProxyCommand ssh -q -W %h:%p %r@bastion"])
@pytest.mark.parametrize("unknown", ["m1", "bastion"])
def test_only_the_inventory_has_the_host_keys(m1: OpenSshd, bastion: OpenSshd, proxy: str, unknown: str) -> None:
    Path("known_hosts").rename(".ssh/known_hosts")
    Path("known_hosts").write_text((bastion if unknown == "m1" else m1).known_hosts_line)
    host = configured(
        "StrictHostKeyChecking no\nKnownHostsCommand /bin/cat %d/.ssh/known_hosts", bastion.block(), m1.block(proxy)
    )
    with pytest.raises(HostKeyError) as caught:
        by_paramiko(host)
    assert f"scaler trust {unknown} " in caught.value.hint
    assert (by_openssh(host), m1.logins) == ("", 0)


def test_a_host_key_alias_is_the_name_in_known_hosts(m1: OpenSshd) -> None:
    Path("known_hosts").write_text(f"first {m1.host_key}\n")
    host = configured(m1.block("HostKeyAlias First"))
    assert by_paramiko(host) == by_openssh(host) == "m1"


@pytest.mark.parametrize("place", ["beside the key", "CertificateFile", "agent"])
def test_a_certificate_logs_in(m1: OpenSshd, agent: dict[str, str], place: str) -> None:
    m1.authorized_keys.write_text("")
    new_key(Path("ca"))
    run(["ssh-keygen", "-s", "ca", "-I", "test", "-n", "root", f"{m1.key_file}.pub"])
    if place == "agent":
        run(["ssh-add", str(m1.key_file)], env=agent)
    if place != "beside the key":
        Path(f"{m1.key_file}-cert.pub").rename("signed")
    host = configured(m1.block("CertificateFile ~/signed" if place == "CertificateFile" else "IdentityAgent $AGENT"))
    assert by_paramiko(host) == by_openssh(host) == "m1"


def test_identities_only_takes_just_the_named_key_from_the_agent(m1: OpenSshd, agent: dict[str, str]) -> None:
    other = new_key(Path("other"))
    run(["ssh-add", "other", str(m1.key_file)], env=agent)
    run(["ssh-keygen", "-p", "-a1", "-N", "passphrase", "-f", str(m1.key_file)])
    Path(f"{m1.key_file}.pub").unlink()
    host = configured(m1.block("IdentityAgent ${AGENT}", "IdentitiesOnly yes"))
    assert by_paramiko(host) == by_openssh(host) == "m1"
    m1.authorized_keys.write_text(other)
    with pytest.raises(LoginError):
        by_paramiko(host)
    assert by_openssh(host) == ""


def test_a_user_of_the_configuration_needs_sudo(tmp_path: Path) -> None:
    with sshd(tmp_path) as server:
        Path("bin/needs-password").touch()
        Path(".ssh/config").write_text(f"HostName 127.0.0.1\nUser ops\nPort {server.connection.port}\n")
        with pytest.raises(SudoError, match="ops cannot become root"):
            by_paramiko(listed(use_ssh_config=True, ansible_password=PASSWORD))


def test_the_inventory_wins_but_scalers_defaults_do_not() -> None:
    text = "Host m1\nUser ops\nPort 2222\nProxyJump gate"
    login = with_real_login(configured(text)).connection
    assert (login.user, login.port, login.needs_sudo) == ("ops", 2222, True)
    hop = hop_of(configured(text, ansible_user="root", ansible_port=22, ansible_ssh_args="-J none").connection)
    assert (hop.user, hop.port, hop.via) == ("root", 22, None)
    assert str(hop_of(configured(text, ssh_jump="other:2200").connection).via) == "root@other:2200"


@pytest.mark.parametrize(
    ("text", "kind", "cause"),
    [
        ("Host a\nProxyJump b\nHost *\nProxyJump a", JumpHostError, "m1 through a through b through a"),
        ("Prot 22", JumpHostError, "line 1: Bad configuration option: prot"),
        ("ProxyCommand ./missing", JumpHostError, "missing"),
        ("ProxyCommand env TICKET=hunter2 ./relay", UnreachableError, "please log in"),
        ("ProxyCommand head -c1 >/dev/null", UnreachableError, "SSH does not answer: the connection was closed;"),
    ],
)
def test_a_way_that_does_not_work_is_explained(text: str, kind: type[UnreachableError], cause: str) -> None:
    with pytest.raises(kind, match=cause) as caught:
        by_paramiko(configured(text))
    assert "hunter2" not in caught.value.message


def test_a_refused_key_is_named(m1: OpenSshd) -> None:
    m1.authorized_keys.write_text(new_key(Path("other")))
    with pytest.raises(LoginError, match=f"the key is not accepted: .*{m1.key_file}"):
        by_paramiko(configured(m1.block()))


@pytest.mark.parametrize("has_other_key", [False, True])
def test_a_missing_identity_file_is_named(m1: OpenSshd, *, has_other_key: bool) -> None:
    m1.key_file.unlink()
    new_key(Path("other"))
    with pytest.raises(LoginError, match=f"{m1.key_file}: no such file"):
        by_paramiko(configured(m1.block("IdentityFile ~/other" if has_other_key else "")))


def test_a_missing_key_of_a_jump_host_is_named_without_sshs_default_files(m1: OpenSshd, bastion: OpenSshd) -> None:
    proxy = f"ProxyCommand ssh -i /missing -p {bastion.port} -W %h:%p {bastion.address}"
    with pytest.raises(LoginError, match=r"log in with: /missing: no such file$"):
        by_paramiko(configured(m1.block(proxy)))


def test_a_proxy_command_ends_when_scaler_is_killed() -> None:
    os.mkfifo("alive")
    start = "from scaler.clients.ssh.proxy_command import ProxySocket; link = ProxySocket('sleep 60 >alive'); input()"
    with (
        subprocess.Popen([sys.executable, "-c", start], stdin=subprocess.PIPE) as scaler,
        Path("alive").open() as alive,
    ):
        scaler.kill()
        assert select.select([alive], [], [], 20)[0]


@pytest.mark.parametrize("seed", range(20))
def test_a_way_is_read_as_it_was_written(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311 - seeded
    paths = [None, Path("/keys/a"), Path("/jane's keys/ü; #b")]
    file = chance.choice(paths)
    jumps = [
        Jump(
            address=chance.choice(["a", "192.0.2.1", "2001:db8::1"]),
            port=chance.choice([None, 22, 2200]),
            user=chance.choice([None, "jane@corp.example", "CORP\\jane"]),
            key=chance.choice(paths[: 1 + seed % 3]),
            config=file,
        )
        for _ in range(chance.randint(2, 5))
    ]
    way = SshWay(config=file, jumps=tuple(jumps))
    assert listed(**way.variables).connection.way == way


@pytest.mark.parametrize(
    "text",
    [
        "Host Prod-*\nUser ops\nPort 2222",
        "Host Prod-*\nUser ops\nHost *-M?\nPort 2222",
        "Host PROD-*\nUser other\nHost prod-*\nUser ops\nPort 2222",
        "Host * !Prod-*\nUser other\nHost *\nUser ops\nPort 2222",
    ],
)
def test_a_pattern_with_capitals_matches(text: str) -> None:
    assert str(hop_of(configured(text, ansible_host="Prod-M1").connection)) == "ops@prod-m1:2222"


def test_a_running_control_master_is_neither_used_nor_ended(m1: OpenSshd) -> None:
    with private_directory() as private:
        host = configured(m1.block("ControlMaster auto", f"ControlPath {private}/m1", "UserKnownHostsFile known_hosts"))
        argv = ["ssh", "m1", "echo ready; cat"]
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as master:
            assert master.stdout
            master.stdout.readline()
            assert by_paramiko(host) == by_openssh(host) == "m1"
            assert m1.logins == 3
            run(["ssh", "-O", "check", "m1"])
