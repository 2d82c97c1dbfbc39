"""The site of the tunnel's tests."""

from __future__ import annotations

from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from tests.unit.clients.tunnel.private_site import PrivateSite

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[PrivateSite]:
    monkeypatch.delenv("SCALER_API_TUNNEL")
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    with ExitStack() as stack:
        site = PrivateSite(tmp_path, stack)
        monkeypatch.setattr("socket.create_connection", site.connect_directly)
        # The whole site is on loopback, so only this name stands for a host's own address.
        for module in ("origins", "choice"):
            monkeypatch.setattr(f"scaler.clients.tunnel.{module}.is_own_address", lambda name: name == "localhost")
        yield site
