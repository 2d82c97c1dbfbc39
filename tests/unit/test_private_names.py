"""The installed libraries have each private name that scaler uses.

Python reports no error if scaler overrides a method, or assigns to an attribute, that a library has dropped.
"""

from __future__ import annotations

import inspect
import socket
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import httpcore2
import httpx2
import paramiko
import pytest
import requests
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding
from httpcore2._backends.sync import SyncStream
from paramiko.agent import AgentSSH
from paramiko.auth_handler import AuthHandler
from sushy.connector import Connector
from typer._click.globals import get_current_context

if TYPE_CHECKING:
    from collections.abc import Iterator


@pytest.fixture
def transport() -> Iterator[paramiko.Transport]:
    near, far = socket.socketpair()
    with near, far:
        yield paramiko.Transport(near)


@pytest.mark.parametrize(
    ("owner", "name", "argument_count"),
    [
        (paramiko.Transport, "_send_user_message", 1),
        (paramiko.Transport, "_next_channel", 0),
        (paramiko.Transport, "_verify_key", 2),
        (AuthHandler, "_finalize_pubkey_algorithm", 1),
        (AuthHandler, "_parse_service_accept", 1),
        (AuthHandler, "_parse_userauth_info_request", 1),
        (AgentSSH, "_send_message", 1),
    ],
)
def test_paramiko_has_the_methods_that_scaler_calls_or_overrides(owner: type, name: str, argument_count: int) -> None:
    _self, *parameters = inspect.signature(getattr(owner, name)).parameters
    assert len(parameters) == argument_count


def test_paramiko_has_the_attributes_that_scaler_sets(transport: Any) -> None:
    assert "curve25519-sha256@libssh.org" in transport._kex_info
    assert "_conn" in vars(AgentSSH())


@pytest.mark.parametrize("proxy", [None, "http://127.0.0.1:3128", "socks5://127.0.0.1:1080"])
def test_a_transport_of_httpx_has_a_network_backend(proxy: str | None) -> None:
    transport: Any = httpx2.HTTPTransport(verify=False, proxy=proxy, trust_env=False)
    assert isinstance(transport._pool._network_backend, httpcore2.NetworkBackend)


def test_httpcore_wraps_a_socket_as_a_stream() -> None:
    with socket.socket() as raw:
        assert SyncStream(raw).get_extra_info("socket") is raw


def test_cryptography_keeps_the_length_of_a_salt() -> None:
    assert padding.PSS(padding.MGF1(hashes.SHA256()), salt_length=20)._salt_length == 20


def test_typer_has_its_copy_of_click() -> None:
    assert get_current_context(silent=True) is None


def test_a_connector_of_sushy_has_a_session_of_requests() -> None:
    assert isinstance(Connector("https://127.0.0.1")._session, requests.Session)


def test_the_client_of_aks_keeps_its_base_url() -> None:
    from azure.mgmt.containerservice import ContainerServiceClient  # noqa: PLC0415 - an SDK is slow to import

    credential: Any = SimpleNamespace(get_token=None)
    client = ContainerServiceClient(credential, "subscription", base_url="https://127.0.0.1")
    assert client._config.base_url == "https://127.0.0.1"
