"""Keys of hosts get into known_hosts by their fingerprint, or out of another known_hosts; all other lines stay."""

from __future__ import annotations

from typing import TYPE_CHECKING

import paramiko
import pytest

from scaler.access import trust
from scaler.clients.ssh import ParamikoSsh, fingerprint
from scaler.errors import InputError, IntegrityError, PartialError, UnreachableError
from tests.messages import naming
from tests.unit import examples

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host

M1, W1, N1 = (paramiko.ECDSAKey.generate() for _ in range(3))
PRESENTED = {"m1": M1, "w1": W1}


def line(names: str, key: paramiko.PKey) -> str:
    return f"{names} {key.get_name()} {key.get_base64()}"


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    def present(_: ParamikoSsh, host: Host) -> paramiko.PKey:
        if host.name not in PRESENTED:
            raise UnreachableError(f"{host.name} shows no SSH host key")
        return PRESENTED[host.name]

    monkeypatch.setattr(ParamikoSsh, "host_key", present)
    path = tmp_path / "known_hosts"
    path.write_text(f"# ours\n{line('w1,192.0.2.21', N1)}\n{line('n2', N1)}\n")
    return examples.cluster(settings=examples.settings(known_hosts=path))


def written(cluster: Cluster) -> list[str]:
    return cluster.settings.known_hosts.read_text().splitlines()


def test_several_hosts_are_trusted_at_once_and_other_lines_stay(cluster: Cluster) -> None:
    chosen = trust.targets(cluster, ["m1", "w1"], None)
    keys = trust.trust(cluster, chosen, [fingerprint(M1), fingerprint(W1)])
    assert keys.error is None
    assert written(cluster) == ["# ours", line("n2", N1), line("192.0.2.11,m1", M1), line("192.0.2.21,w1", W1)]


def test_one_wrong_fingerprint_of_several_changes_nothing(cluster: Cluster) -> None:
    before = written(cluster)
    with pytest.raises(IntegrityError, match="w1 shows SHA256"):
        trust.trust(cluster, trust.targets(cluster, ["m1", "w1"], None), [fingerprint(M1), fingerprint(N1)])
    assert written(cluster) == before


def test_each_host_needs_its_own_fingerprint(cluster: Cluster) -> None:
    with pytest.raises(InputError, match="2 hosts, but 1 fingerprints"):
        trust.trust(cluster, trust.targets(cluster, ["m1", "w1"], None), [fingerprint(M1)])


def test_without_names_all_hosts_are_shown_and_those_that_do_not_answer_are_named(cluster: Cluster) -> None:
    before = written(cluster)
    keys = trust.show(cluster, trust.targets(cluster, [], None))
    assert keys.fingerprints == {"m1": (fingerprint(M1),), "w1": (fingerprint(W1),)}
    assert set(keys.missing) == {"lb1", "n1", "n2"}
    assert isinstance(keys.error, PartialError)
    assert keys.error.hint == naming("power", "sshd")
    assert written(cluster) == before


@pytest.mark.parametrize("names", [["n1"], ["n1", "n2"]])
def test_hosts_that_are_off_get_a_next_step(cluster: Cluster, names: list[str]) -> None:
    with pytest.raises(UnreachableError) as raised:
        trust.show(cluster, trust.targets(cluster, names, None))
    assert raised.value.message.splitlines() == [naming(name) for name in names]
    assert raised.value.hint == naming("power", "sshd")


@pytest.mark.parametrize("hashed", [False, True])
def test_keys_are_taken_from_another_known_hosts(cluster: Cluster, tmp_path: Path, *, hashed: bool) -> None:
    name = paramiko.HostKeys.hash_host("192.0.2.11") if hashed else "192.0.2.11"
    source = tmp_path / "mine"
    source.write_text(f"{line(name, M1)}\n@cert-authority *.x ssh-rsa AAAA\n{line('else', N1)}\n")
    keys = trust.import_keys(cluster, trust.targets(cluster, ["m1", "w1"], None), source)
    assert line("192.0.2.11,m1", M1) in written(cluster)
    assert line("w1,192.0.2.21", N1) in written(cluster)
    assert keys.missing == {"w1": naming(source, "w1", "192.0.2.21")}


@pytest.mark.parametrize("content", [None, b"\xff\xfe", b"nothing of use\n"])
def test_a_file_without_keys_is_refused_and_nothing_is_written(
    cluster: Cluster, tmp_path: Path, content: bytes | None
) -> None:
    before, source = written(cluster), tmp_path / "mine"
    if content is not None:
        source.write_bytes(content)
    with pytest.raises(InputError, match=str(source)):
        trust.import_keys(cluster, trust.targets(cluster, ["m1"], None), source)
    assert written(cluster) == before
