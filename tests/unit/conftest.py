"""What holds for all unit tests."""

from __future__ import annotations

import os
import socket
from functools import cache
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from scaler.clients import timeouts
from scaler.engine import lock
from scaler.init.steps import pki
from scaler.pki import certificates
from tests.fakes.dns import Dns

if TYPE_CHECKING:
    from collections.abc import Iterator

# An RSA key takes longer to create than the rest of a fake cluster.
_SERVICE_ACCOUNT_KEY = cache(certificates.new_service_account_key)


@pytest.fixture(autouse=True, scope="session")
def _no_power_cut() -> None:
    """Do not wait for the disk: thousands of journal entries are written here, and all are thrown away."""
    os.fsync = lambda fd: None  # noqa: ARG005 - the name is part of its type


@pytest.fixture(autouse=True)
def _quick_runs() -> Iterator[None]:
    """Give all clusters one key for tokens, and let no run search the processes of this machine for orphans."""
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(pki, "new_service_account_key", _SERVICE_ACCOUNT_KEY)
        patched.setattr(lock, "orphans", SimpleNamespace(kill_orphans=list))
        yield


@pytest.fixture(autouse=True)
def _default_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let no test inherit the timeout_factor of another test's inventory."""
    monkeypatch.delenv(timeouts.VARIABLE, raising=False)
    monkeypatch.setattr(timeouts, "_factor", 1.0)


@pytest.fixture(autouse=True)
def dns(monkeypatch: pytest.MonkeyPatch) -> Dns:
    """Return the records of the resolver; no other name resolves in a test."""
    records = Dns()
    monkeypatch.setattr(socket, "getaddrinfo", records.getaddrinfo)
    return records
