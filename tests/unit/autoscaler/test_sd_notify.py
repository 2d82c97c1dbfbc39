from __future__ import annotations

import socket
from typing import TYPE_CHECKING

import pytest

from scaler.autoscaler.server import NOTIFY_VARIABLE, notify

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("abstract", [False, True])
def test_notifies_systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, abstract: bool) -> None:
    name = f"@scaler-test-{tmp_path.name}" if abstract else str(tmp_path / "notify")
    monkeypatch.setenv(NOTIFY_VARIABLE, name)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as client:
        client.bind("\0" + name[1:] if abstract else name)
        assert notify("READY=1")
        assert client.recv(100) == b"READY=1"


def test_does_not_notify_without_a_socket(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(NOTIFY_VARIABLE, raising=False)
    assert not notify("READY=1")
