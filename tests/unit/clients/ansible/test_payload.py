from __future__ import annotations

import gzip
import hashlib
import tarfile
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ansible.payload import pack
from scaler.clients.local.places import CACHE_VARIABLE
from scaler.clients.parallel import Threads
from scaler.errors import IntegrityError

if TYPE_CHECKING:
    from pathlib import Path

DIGEST = hashlib.sha256(b"kubelet").hexdigest()


@pytest.fixture
def binary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path / "cache"))
    (tmp_path / "kubelet").write_bytes(b"kubelet")
    return tmp_path / "kubelet"


def test_all_hosts_share_one_archive(binary: Path, tmp_path: Path) -> None:
    with Threads(8) as pool:
        (path,) = set(pool.map(lambda _: pack({DIGEST: binary}, tmp_path, host_has_zstd=False), range(8)))
    assert list(tmp_path.glob("*.tar")) == [path]
    with tarfile.open(path) as archive:
        member = archive.extractfile(f"{DIGEST}.gz")
        assert member
        assert gzip.decompress(member.read()) == b"kubelet"


def test_a_binary_that_does_not_match_its_digest_is_not_packed(binary: Path, tmp_path: Path) -> None:
    binary.write_bytes(b"changed")
    with pytest.raises(IntegrityError):
        pack({DIGEST: binary}, tmp_path, host_has_zstd=True)
    assert [*tmp_path.glob("*.tar"), *(tmp_path / "cache" / "packed").iterdir()] == []
