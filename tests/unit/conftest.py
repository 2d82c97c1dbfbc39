"""What holds for all unit tests."""

from __future__ import annotations

import os
import socket

import pytest

from tests.fakes.dns import Dns


@pytest.fixture(autouse=True, scope="session")
def _no_power_cut() -> None:
    """Do not wait for the disk: thousands of journal entries are written here, and all are thrown away."""
    os.fsync = lambda fd: None  # noqa: ARG005 - the name is part of its type


@pytest.fixture(autouse=True)
def dns(monkeypatch: pytest.MonkeyPatch) -> Dns:
    """Return the records of the resolver; no other name resolves in a test."""
    records = Dns()
    monkeypatch.setattr(socket, "getaddrinfo", records.getaddrinfo)
    return records
