from __future__ import annotations

from typing import TYPE_CHECKING
from unittest.mock import Mock

import paramiko
from paramiko.hostkeys import HostKeyEntry

from scaler.clients.ssh.known_hosts import keys_of

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

KEY, OTHER = paramiko.ECDSAKey.generate(), paramiko.ECDSAKey.generate()
LONGER = paramiko.ECDSAKey.generate(bits=384)


def line(names: str, key: paramiko.PKey) -> str:
    return f"{names} {key.get_name()} {key.get_base64()}\n"


def test_a_host_has_the_first_key_of_each_type_from_its_own_lines(tmp_path: Path) -> None:
    file = tmp_path / "known_hosts"
    others = ("10.0.0.11", "[10.0.0.1]:2222", "#old,10.0.0.1", "@revoked 10.0.0.1", "|1|damaged|x")
    file.write_text(
        "".join(line(names, OTHER) for names in others)
        + "\n10.0.0.1 ssh-ed25519 cut-short\n"
        + line("n1,10.0.0.1", KEY)
        + line("10.0.0.1", OTHER)
        + line(paramiko.HostKeys.hash_host("10.0.0.1"), LONGER)
    )
    assert keys_of(file, "10.0.0.1") == [KEY, LONGER]
    assert keys_of(file, "[10.0.0.1]:2222") == [OTHER]
    assert keys_of(file, "10.0.0.2") == keys_of(tmp_path / "missing", "10.0.0.1") == []


def test_keys_of_other_hosts_are_not_parsed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file, parse = tmp_path / "known_hosts", Mock(wraps=HostKeyEntry.from_line)
    file.write_text("".join(line(f"w{number}", KEY) for number in range(500)))
    monkeypatch.setattr(HostKeyEntry, "from_line", parse)
    assert keys_of(file, "w7") == [KEY]
    assert parse.call_count == 1
