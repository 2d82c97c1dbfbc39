"""A server on loopback that has releases in the layout of the projects' sites."""

from __future__ import annotations

import hashlib
import io
import tarfile
from typing import TYPE_CHECKING

from scaler.clients.local import releases

if TYPE_CHECKING:
    import pytest
    from pytest_httpserver import HTTPServer


def stand_in(httpserver: HTTPServer, monkeypatch: pytest.MonkeyPatch) -> HTTPServer:
    """Let ``httpserver``, which is empty at first, stand for the release sites."""
    monkeypatch.delenv(releases.OFFLINE, raising=False)
    monkeypatch.setattr(releases, "PAUSES", (0, 0, 0))
    for variable in releases.MIRRORS.values():
        monkeypatch.setenv(variable, httpserver.url_for(""))
    return httpserver


def serve(mirror: HTTPServer, path: str, data: bytes, sums: str, *, named: bool = True) -> None:
    """Serve ``data`` and its SHA-256, with or without its name."""
    digest, name = hashlib.sha256(data).hexdigest(), path.rpartition("/")[2]
    mirror.expect_request(path).respond_with_data(data)
    mirror.expect_request(sums).respond_with_data(f"{digest}  {name}\n" if named else digest)


def archive(*names: str) -> bytes:
    """Return an archive with these files; each has its own name as its content."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
        for name in names:
            info = tarfile.TarInfo(name)
            info.size = len(name)
            tar.addfile(info, io.BytesIO(name.encode()))
    return buffer.getvalue()
