"""Compare scaler's logins to a real sshd with those of OpenSSH, which gets Ansible's arguments."""

from __future__ import annotations

import os
import pwd
import shlex
import socket
import subprocess
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import pytest

from scaler.clients.local.files import private_directory
from scaler.clients.local.process import run
from scaler.clients.parallel import Threads
from scaler.clients.silence import is_silent
from scaler.clients.ssh import ParamikoSsh, config
from scaler.clients.ssh.openssh import prepare
from scaler.errors import UnreachableError
from scaler.inventory.hosts import Builder
from tests.messages import naming
from tests.servers.openssh import openssh, with_home

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Host

# The commands for a case's setup. At first, sshd accepts the file "key", and the certificates that "sign" writes.
COMMANDS = """
new() { file=$1; shift; rm -f $file; ssh-keygen -q -t ed25519 -N '' -f $file "$@"; }
allow() { cat "$@" > m1/authorized_keys; }
rekey() { new key "$@"; allow key.pub; }
lock() { ssh-keygen -p -a1 -N passphrase -f key "$@"; }
sign() { new ca; ssh-keygen -s ca -I test -n root "$@" key.pub; allow /dev/null; }
others() { for name; do new $name; ssh-add $name; done; }
defaults() { for kind in rsa ecdsa ed25519; do new .ssh/id_$kind; done; }
known() { echo "$1 $(cat $2.pub)" >> known_hosts; }
forget() { ssh-keygen -R "$ENTRY" -f known_hosts; }
cp m1/key m1/key.pub .
"""
RSA = "-t rsa -b 1024"


class Case(NamedTuple):
    """``keys`` are the files that the user names. scaler's ``error`` has these words; without any, it logs in."""

    setup: str = ""
    keys: str = "key"
    sshd: str = ""
    error: tuple[str, ...] = ()
    openssh_logs_in: bool = True


def refused(setup: str, *error: str, keys: str = "key", sshd: str = "") -> Case:
    return Case(setup, keys, sshd, error, openssh_logs_in=False)


CASES = {
    "passphrase, in the agent": Case("ssh-add key; lock"),
    "passphrase, no .pub": Case("ssh-add key; lock; rm key.pub"),
    "passphrase, PEM": Case(f"rekey {RSA}; ssh-add key; lock -m PEM"),
    "passphrase, behind other keys": Case("others a b c; ssh-add key; lock", sshd="MaxAuthTries 1"),
    "only the public key": Case("ssh-add key; rm key", "key.pub"),
    "PKCS#8, RSA": Case(f"rekey {RSA} -m PKCS8"),
    "PKCS#8, ECDSA": Case("rekey -t ecdsa -b 521 -m PKCS8"),
    "PEM with CRLF": Case(r"rekey -t ecdsa -m PEM; sed -i 's/$/\r/' key"),
    "default file": Case("mv key .ssh/id_ed25519", ""),
    "agent has stopped": Case("mv key .ssh/id_rsa; rm $SSH_AUTH_SOCK", ""),
    "agent declines another key": Case("new a; ssh-add -c a; ssh-add key", ""),
    "agent declines an accepted key": Case("new a; ssh-add -c a; ssh-add key; allow a.pub key.pub", ""),
    "agent behind default files": Case("defaults; ssh-add key", "", "MaxAuthTries 3"),
    "agent behind named files": Case("new a; new b; new c; ssh-add key", "a b c", "MaxAuthTries 1"),
    "agent has a Latin-1 comment": Case(r"rekey -C $(printf 'j\366rg'); ssh-add -q key", ""),
    "agent limits the destination": Case("known m1 m1/host_key; ssh-add -H known_hosts -h m1 key", ""),
    "file behind a full agent": Case("others a b c; mv key .ssh/id_rsa", "", "MaxAuthTries 2", openssh_logs_in=False),
    "two required keys": Case(
        "others a; ssh-add key; allow a.pub key.pub", "", "AuthenticationMethods publickey,publickey"
    ),
    "certificate beside the key": Case(f"rekey {RSA}; sign"),
    "certificate as identity": Case("sign; mv key-cert.pub signed", "signed key"),
    "certificate as identity, in the agent": Case("sign; ssh-add key; rm key", "key-cert.pub"),
    "certificate, key in the agent": Case("ssh-add key; sign; lock"),
    "RSA certificate in the agent": Case(f"rekey {RSA}; sign; ssh-add key", ""),
    "expired certificate": Case("sign -V 20200101:20200102; allow key.pub", sshd="MaxAuthTries 1"),
    "damaged certificate": Case("echo damaged > key-cert.pub"),
    "curve25519-sha256": Case(sshd="KexAlgorithms curve25519-sha256"),
    "old host key first": Case('forget; new a; known "$ENTRY" a; known "$ENTRY" m1/host_key'),
    "second type of host key": Case(
        f'forget; new a -t ecdsa; new b {RSA}; known "$ENTRY" a; known "$ENTRY" b; echo HostKey $PWD/b >> m1/config'
    ),
    "host pattern": Case("forget; known '[127.0.0.?]:*' m1/host_key"),
    "host without its port": Case("forget; known 127.0.0.1 m1/host_key"),
    "sntrup761": Case(
        sshd="KexAlgorithms sntrup761x25519-sha512@openssh.com", error=("paramiko", "sntrup761x25519", "KexAlgorithms")
    ),
    "umac": Case(sshd="MACs umac-128-etm@openssh.com", error=("paramiko", "umac-128", "MACs")),
    "host certificate": Case(
        'forget; new ca; ssh-keygen -s ca -h -I m1 -n 127.0.0.1 m1/host_key.pub; known "@cert-authority $ENTRY" ca; '
        "echo HostCertificate $PWD/m1/host_key-cert.pub >> m1/config",
        error=("paramiko", "@cert-authority", "scaler trust"),
    ),
    "chacha20": refused("", "paramiko", "chacha20", "Ciphers", sshd="Ciphers chacha20-poly1305@openssh.com"),
    "wrong key": refused("new key", "not accepted", "authorized_keys"),
    "missing key": refused("rm key key.pub", "no such file"),
    "damaged key": refused("echo damaged > key", "paramiko", "ssh-add"),
    "no key": refused("", "no key", keys=""),
    "passphrase, not in the agent": refused("lock", "has a passphrase", "ssh-add"),
    "agent declines": refused("ssh-add -c key", "ssh-agent", "does not sign", keys=""),
    "too many keys": refused("others a b c; ssh-add key", "Too many", keys="", sshd="MaxAuthTries 1"),
    "second factor": refused("", "asks for password", sshd="AuthenticationMethods publickey,password"),
    "changed host key": refused("new m1/host_key", "changed", "scaler trust"),
    "revoked host key": refused("known '@revoked *' m1/host_key", "revoked"),
    "negated host pattern": refused("forget; known '*,!*127.*' m1/host_key", "unknown host key"),
}


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """An empty home as the working directory, and an empty agent whose user confirms nothing."""
    for name, value in with_home(tmp_path).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(pwd, "getpwuid", lambda _: pwd.struct_passwd(("root", "x", 0, 0, "", str(tmp_path), "/bin/sh")))
    monkeypatch.chdir(tmp_path)
    Path(".ssh").mkdir()
    Path("askpass").write_text(f"#!/bin/sh\ntouch {tmp_path}/prompted\nexit 1")
    Path("askpass").chmod(0o755)
    config.forget()
    environment = os.environ | {"SSH_ASKPASS": f"{tmp_path}/askpass", "SSH_ASKPASS_REQUIRE": "force"}
    with private_directory() as private:
        monkeypatch.setenv("SSH_AUTH_SOCK", f"{private}/agent")
        command = ["ssh-agent", "-D", "-a", f"{private}/agent"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment) as agent:
            assert agent.stdout
            agent.stdout.readline()
            yield
            agent.terminate()


def host_at(port: int, **variables: object) -> Host:
    own = {"node_ip": "192.0.2.11", "ansible_host": "127.0.0.1", "ansible_port": port}
    return Builder(Path("hosts.yml"), Path.cwd()).build("m1", own | variables)


def error_of_scaler(host: Host) -> UnreachableError | None:
    with closing(ParamikoSsh(Path("known_hosts"))) as ssh:
        try:
            assert ssh.run(host, ["echo", "in"]).out == "in\n"
        except UnreachableError as e:
            return e
    return None


def openssh_logs_in(host: Host) -> bool:
    variables = prepare([host], Path.cwd() / "known_hosts", Path("/long" * 20), {}).variables[host.name]
    argv = ["ssh", *shlex.split(" ".join(variables.values())), "-oBatchMode=yes", f"-p{host.connection.port}"]
    return run([*argv, "127.0.0.1", "true"], check=False).status == 0


def compare(case: Case, *, configured: bool, jump: bool) -> None:
    here = Path.cwd()
    keys = [here / name for name in case.keys.split()]
    variables: dict[str, object] = {}
    if configured or len(keys) > 1:
        Path("config").write_text("".join(f"IdentityFile {key}\n" for key in keys))
        variables["use_ssh_config"] = f"{here}/config"
    elif keys:
        variables["ansible_ssh_private_key_file"] = str(keys[0])
    with openssh(here, "m1", case.sshd, f"TrustedUserCAKeys {here}/ca.pub") as server:
        run(["sh", "-ec", COMMANDS + case.setup], env={"ENTRY": f"[127.0.0.1]:{server.port}"})
        if jump:
            # The server is its own jump host, so both logins meet the case.
            variables["ssh_jump"] = server.endpoint
        host = host_at(server.port, **variables)
        error = error_of_scaler(host)
        has_prompted = Path("prompted").exists()
        Path("prompted").unlink(missing_ok=True)
        assert openssh_logs_in(host) == case.openssh_logs_in
    assert bool(error) == bool(case.error), error
    assert has_prompted == Path("prompted").exists()
    if error:
        assert not is_silent(error), error
        assert error.with_hint == naming("m1", *case.error)


@pytest.mark.parametrize("name", CASES)
def test_scaler_logs_in_where_openssh_does(name: str) -> None:
    compare(CASES[name], configured=False, jump=False)


@pytest.mark.sampled(every=6)
@pytest.mark.parametrize("way", ["configuration", "jump host", "configuration and jump host"])
@pytest.mark.parametrize("name", CASES)
def test_the_way_to_the_host_makes_no_difference(name: str, way: str) -> None:
    compare(CASES[name], configured="configuration" in way, jump="jump" in way)


def test_a_host_that_allows_no_session_is_not_down() -> None:
    compare(refused("", "MaxSessions", sshd="MaxSessions 0"), configured=False, jump=False)


@pytest.mark.parametrize("line", ["SSH-2.0-OpenSSH_9.2", "Exceeded MaxStartups", "Not allowed at this time", ""])
def test_a_host_that_closes_the_connection_is_down_only_if_no_sshd_has_answered(line: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener, Threads(1) as pool:
        login = pool.submit(error_of_scaler, host_at(listener.getsockname()[1]))
        with listener.accept()[0] as client:
            client.recv(1024)
            client.sendall(f"{line}\r\n".encode())
        error = login.result()
    assert error
    assert is_silent(error) == (not line)
