"""Connections from a host, with the real operation on this machine's loopback."""

from __future__ import annotations

import socket
import time

from scaler.model.destinations import ApiServerSettings
from scaler.nodes.join import connections
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

M1 = host("m1", 1)

# A resolver that knows one name, and never answers for another.
RESOLVER = """
import socket, time
real = socket.getaddrinfo
def resolve(name, *more, **named):
    if name == "slow.test":
        time.sleep(60)
    if name == "both.test":
        return real("127.0.0.2", *more, **named) + real("127.0.0.1", *more, **named)
    if name.endswith(".test"):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    return real(name, *more, **named)
socket.getaddrinfo = resolve
"""


def test_says_why_each_connection_fails_within_one_timeout() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        names = ["127.0.0.1", "both.test", "127.0.0.2", "unknown.test", *["slow.test"] * 20]
        start = time.monotonic()
        found = connections.probe(ThisMachine(first=RESOLVER), M1, [(name, port) for name in names], 0.5)
    assert time.monotonic() - start < 9
    assert [each.error for each in found[:4]] == ["", "", "Connection refused", "Name or service not known"]
    assert found[1].addresses == ("127.0.0.1", "127.0.0.2")
    assert found[4].error.startswith("timed out after")


def test_an_issuer_is_loaded_from_its_discovery_url() -> None:
    config = """
    jwt:
    - issuer: {url: "https://a.test", audiences: [k]}
    - issuer: {url: "https://b.test", discoveryURL: "https://c.test/discovery"}
    """
    assert ApiServerSettings(authentication_config=config).issuers == ["https://a.test", "https://c.test/discovery"]
    assert ApiServerSettings(oidc_issuer="https://a.test").issuers == ["https://a.test"]
