"""What the first commands after ``adopt`` need: the SSH keys of new hosts, and the programs of a master."""

from __future__ import annotations

import hashlib
import json
from collections import defaultdict
from typing import TYPE_CHECKING, Any

import paramiko
import pytest

from scaler.access import trust
from scaler.clients import kube
from scaler.clients.ssh import SshResult
from scaler.clients.ssh.known_hosts import keys_of
from scaler.install.masters import Addition, Installation
from scaler.install.reference import binaries
from scaler.install.reference.master_installer import ReferenceMasters
from scaler.inventory import reading
from scaler.model.inventory import Connection, Host
from scaler.pki.names import names_in
from scaler.session import session
from tests.fakes.ssh import request_of
from tests.unit.adopt.commands import KUBEASZ, adopt, start
from tests.unit.adopt.guides import M1, N3, Hosts

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["start"]
KEY, OTHER_KEY = paramiko.ECDSAKey.generate(), paramiko.ECDSAKey.generate()


def line(name: str, key: paramiko.PKey = KEY) -> str:
    return f"{name} {key.get_name()} {key.get_base64()}\n"


@pytest.mark.parametrize("name", [N3, f"{M1},{N3}", paramiko.HostKeys.hash_host(N3)], ids=["plain", "list", "hashed"])
def test_a_key_in_the_given_file_is_trusted_until_it_is_replaced(start: Any, tmp_path: Path, name: str) -> None:
    start(KUBEASZ)
    given = tmp_path / "given"
    given.write_text(line(name))
    adopt(f"--known-hosts={given}")
    cluster = reading.read(tmp_path / "prod")
    assert keys_of(cluster.settings.known_hosts, N3) == [KEY]
    given.write_text(line(N3, OTHER_KEY))
    trust.import_keys(cluster, trust.targets(cluster, [N3], None), given)
    assert keys_of(cluster.settings.known_hosts, N3) == [OTHER_KEY]


@pytest.mark.parametrize("names", [[N3, "@revoked *"], [f"# {N3}"], [f"@cert-authority {N3}"], [f"*,!{N3}"]])
def test_only_plain_valid_keys_are_copied(start: Any, tmp_path: Path, names: list[str]) -> None:
    start(KUBEASZ)
    (tmp_path / "given").write_text("".join(map(line, names)))
    adopt(f"--known-hosts={tmp_path / 'given'}")
    assert KEY.get_base64() not in (tmp_path / "prod/known_hosts").read_text()


def test_the_users_own_file_is_not_copied_unasked(start: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    start(KUBEASZ)
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/known_hosts").write_text(line(N3))
    adopt()
    assert keys_of(tmp_path / "prod/known_hosts", N3) == []


class WithPrograms(Hosts):
    """Hosts with a program for each component; its content is its path."""

    def _files(self, name: str, request: dict[str, Any]) -> dict[str, Any]:
        found = super()._files(name, request)
        paths = [argv[0] for argv in found["commands"].values()]
        self.machines[name].files |= {path: path for path in paths}
        return found | {"programs": {path: hashlib.sha256(path.encode()).hexdigest() for path in paths}}

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        if argv[-1] == "transfer.elf.read":
            return SshResult(0, json.dumps({"programs": {path: {} for path in request_of(stdin)["paths"]}}), "")
        if argv[-1] == "running.commands":
            return SshResult(0, json.dumps({"components": self._commands(host.name)}), "")
        if argv[-1] == "parity.read":
            return SshResult(0, json.dumps({"sources": {"192.0.2.0/24": "192.0.2.200"}}), "")
        return super()._answer(host, argv, stdin)


def copied_programs() -> set[str]:
    return {path.read_text() for path in binaries.directory().iterdir() if not path.suffix}


def test_a_masters_program_is_copied_only_when_the_run_needs_it(
    start: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    start(KUBEASZ)
    adopt()
    monkeypatch.setattr(session, "ParamikoSsh", lambda *_: WithPrograms(KUBEASZ))
    new = Host(name="n3", connection=Connection(address=N3))
    with session.opened(reading.read(tmp_path / "prod")) as live:
        masters, addition = live.installer.masters, Addition([new], "masters", {}, defaultdict(frozenset), 0)
        masters.prepare_build(live, kube.inspect(live.kube), addition, print)
        assert copied_programs() == set()
        files = masters.binaries(live.context_for_planning("add-master"), new, "masters")
        next(file for file in files if file.dest == "/bin/etcd").fetch()
    assert copied_programs() == {"/bin/etcd"}


def test_a_new_members_source_is_in_its_peer_certificate(
    start: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    start(KUBEASZ)
    adopt()
    monkeypatch.setattr(session, "ParamikoSsh", lambda *_: WithPrograms(KUBEASZ))
    new = Host(name="n3", connection=Connection(address=N3))
    with session.opened(reading.read(tmp_path / "prod")) as live:
        masters, addition = live.installer.masters, Addition([new], "masters", {}, defaultdict(frozenset), 0)
        masters.prepare_build(live, kube.inspect(live.kube), addition, print)
    assert isinstance(masters, ReferenceMasters)
    certificate = masters._reference.credentials["n3"][masters.etcd_tls(peer=True)["certificate"]]
    assert "192.0.2.200" in names_in(certificate)


def test_a_new_master_keeps_no_key_of_an_earlier_installation(
    start: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    start(KUBEASZ)
    adopt()
    monkeypatch.setattr(session, "ParamikoSsh", lambda *_: WithPrograms(KUBEASZ))
    new = Host(name="n3", connection=Connection(address=N3))
    with session.opened(reading.read(tmp_path / "prod")) as live:
        masters, addition = live.installer.masters, Addition([new], "masters", {}, defaultdict(frozenset), 0)
        moved_aside = masters.prepare_build(live, kube.inspect(live.kube), addition, print).leftovers
        installation = Installation(new, "masters", tmp_path, "", [f"https://{M1}:2379"], 0, dict, int)
        bundle = masters.variables(live.cluster, installation, live.clock.now())["scaler_model"]
    kept = {file["dest"] for file in bundle["files"] if file.get("keep")}.difference(moved_aside)
    assert kept.intersection(masters.etcd_tls(peer=True).values()) == set()
