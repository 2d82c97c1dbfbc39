"""TLS, credentials, plugins, proxies and lost connections, against a server on loopback."""

from __future__ import annotations

import base64
import json
import socket
import ssl
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import httpx2 as httpx
import pytest
import trustme

from scaler.clients.kube import (
    ExpiredError,
    Kube,
    NoAnswerError,
    PluginError,
    SilentServerError,
    UnauthorizedError,
    connection,
    kubeconfig,
    pool,
    resources,
)
from scaler.clients.parallel import run_each
from scaler.errors import InputError
from tests.fakes.clock import FakeClock
from tests.servers.tls import authority
from tests.unit.clients.kube.server import HANG, NAME, Server

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path


def encoded(blob: trustme.Blob) -> str:
    return base64.b64encode(blob.bytes()).decode()


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[Server]:
    # So that no connection expires on a busy machine, and none is left from another test.
    monkeypatch.setattr(pool, "LIFETIME_SECONDS", 60)
    monkeypatch.setattr(pool, "_IDLE", [])
    with Server() as running:
        yield running


@pytest.fixture
def connect(server: Server, tmp_path: Path) -> Callable[..., Kube]:
    """Write a kubeconfig with this user and these changes of its cluster, and return its client."""

    def write(user: Any = None, cluster: Any = None, **how: Any) -> Kube:
        usual = {"server": f"https://{server.address}", "tls-server-name": NAME, "certificate-authority": "ca.pem"}
        config = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": usual | (cluster or {})}],
            "users": [{"name": "u", "user": user or {"token": "t"}}],
        }
        (tmp_path / "ca.pem").write_bytes("# \u00e4\n".encode() + authority().cert_pem.bytes())
        (tmp_path / "config").write_text(json.dumps(config))
        return Kube(connection.ApiConnection(tmp_path / "config", **how), FakeClock())

    return write


def plugin(directory: Path, script: str = "", version: str = "v1", **status: str) -> dict[str, Any]:
    """Return a user whose plugin runs ``script``, or prints ``status`` with the number of its run for RUN."""
    (directory / "status").write_text(json.dumps({"status": status}))
    counting = f'cd {directory}; echo >>runs; sed "s/RUN/$PREFIX$(wc -l <runs)/" status'
    (directory / "plugin").write_text(f"#!/bin/sh\n{script or counting}\n")
    (directory / "plugin").chmod(0o755)
    env = [{"name": "PREFIX", "value": "t"}]
    return {"exec": {"apiVersion": f"client.authentication.k8s.io/{version}", "command": "./plugin", "env": env}}


def test_sends_a_token_from_a_file_below_the_servers_path(connect: Any, server: Server, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("secret\n")
    assert connect({"tokenFile": "token"}, {"server": f"https://{server.address}/k8s/c/"}).version() == "1.30.0"
    assert server.requests == [("/k8s/c/version", "Bearer secret", False)]


def test_presents_a_client_certificate_of_the_kubeconfig_or_a_plugin(
    connect: Any, server: Server, tmp_path: Path
) -> None:
    issued = authority().issue_cert("admin")
    certificate, key = issued.cert_chain_pems[0].bytes(), issued.private_key_pem.bytes()
    connect(kubeconfig.embedded_user(certificate, key)).version()
    connect(plugin(tmp_path, clientCertificateData=certificate.decode(), clientKeyData=key.decode())).version()
    assert server.requests == [("/version", None, True)] * 2


def test_a_new_connection_does_not_change_the_tls_context_that_other_threads_read(
    connect: Any, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    changes: list[list[str]] = []
    monkeypatch.setattr(ssl.SSLContext, "set_alpn_protocols", lambda _, protocols: changes.append(protocols))
    connection._tls.cache_clear()
    for _ in range(3):
        connect().patch(resources.NODES, "n1", {})
    assert (len(set(server.ports)), changes) == (3, [["http/1.1"]])


@pytest.mark.parametrize(
    "cluster", [{"tls-server-name": ""}, {"certificate-authority-data": encoded(trustme.CA().cert_pem)}]
)
def test_refuses_another_name_or_ca_unless_the_kubeconfig_allows_it(connect: Any, server: Server, cluster: Any) -> None:
    with pytest.raises(SilentServerError, match="certificate verify failed"):
        connect(cluster=cluster).version()
    assert server.requests == []
    assert connect(cluster={**cluster, "insecure-skip-tls-verify": True}).version()


def test_follows_a_changed_kubeconfig_and_reaches_single_servers(connect: Any, server: Server) -> None:
    kube = connect()
    kube.version()
    with Server() as other:
        connect(cluster={"server": f"https://{other.address}"})
        kube.version()
        kube.at(server.address).version()
    assert (len(server.requests), len(other.requests)) == (2, 1)


def test_an_unusable_kubeconfig_is_wrong_input(connect: Any, tmp_path: Path) -> None:
    for kube in (Kube.connect(tmp_path / "absent"), connect(kubeconfig.embedded_user(b"no certificate", b"no key"))):
        with pytest.raises(InputError, match=str(tmp_path)):
            kube.version()


def test_an_expired_certificate_is_named(connect: Any, server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    server.statuses = [401, 401]
    with pytest.raises(UnauthorizedError) as rejected:
        connect().version()
    assert rejected.value.kind == "kube"
    # Unlike an API server, Python's ends the handshake for such a certificate.
    old = authority().issue_cert("admin", not_after=datetime(2020, 1, 2, tzinfo=UTC))
    monkeypatch.setattr(kubeconfig, "client_certificate", lambda _: old.cert_chain_pems[0].bytes())
    with pytest.raises(ExpiredError, match="2020-01-02"):
        connect().version()


def test_repeats_a_read_and_a_write_after_a_lost_connection(connect: Any, server: Server) -> None:
    server.statuses = [0, 503, 200, 0, 503, 200]
    assert connect().version()
    connect().cordon(["w1"])
    assert len(server.requests) == 6


@pytest.mark.parametrize("fault", [0, HANG])
def test_repeats_a_write_that_was_not_sent(
    connect: Any, server: Server, monkeypatch: pytest.MonkeyPatch, fault: int
) -> None:
    monkeypatch.setattr(connection, "_CONNECT_SECONDS", 2)
    server.handshakes = [fault]
    connect().cordon(["w1"])
    assert (server.handshakes, len(server.requests)) == ([], 1)


def test_gives_up_a_write_that_cannot_be_sent(connect: Any, server: Server) -> None:
    server.handshakes = [0] * 9
    for kube, left in ((connect(), 5), (connect().within(20), 4)):
        with pytest.raises(SilentServerError):
            kube.cordon(["w1"])
        assert (len(server.handshakes), server.requests) == (left, [])


def test_repeats_a_throttled_write_and_never_a_probe(connect: Any, server: Server) -> None:
    server.statuses = [429, 200, 503]
    connect().cordon(["w1"])
    assert connect().why_not_ready()
    assert len(server.requests) == 3


def test_reads_share_a_connection_and_each_write_and_probe_has_its_own(connect: Any, server: Server) -> None:
    kube = connect()
    kube.version()
    kube.cordon(["w1", "w2"])
    kube.why_not_ready()
    connect().version()
    assert server.ports[0] == server.ports[-1]
    assert len(set(server.ports)) == 4


@pytest.mark.parametrize("fault", [0, HANG, 429, 500, 503])
def test_a_stale_connection_does_not_fail_a_read_that_is_tried_once(
    connect: Any, server: Server, monkeypatch: pytest.MonkeyPatch, fault: int
) -> None:
    kube = connect().within(600)
    kube.version()
    monkeypatch.setattr(connection, "_STALE_SECONDS", 0.1 if fault == HANG else 60)
    server.statuses = [fault]
    assert kube.version() == "1.30.0"
    assert server.ports[0] == server.ports[1] != server.ports[2]
    assert server.closed.acquire(timeout=20)


def test_closes_a_connection_after_its_lifetime_without_another_request(
    connect: Any, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pool, "LIFETIME_SECONDS", 0.1)
    kube = connect()
    kube.version()
    assert server.closed.acquire(timeout=20)


def test_a_new_client_certificate_gets_a_new_connection(connect: Any, server: Server) -> None:
    connect().version()
    issued = authority().issue_cert("admin")
    connect(kubeconfig.embedded_user(issued.cert_chain_pems[0].bytes(), issued.private_key_pem.bytes())).version()
    assert [presented for _, _, presented in server.requests] == [False, True]


def test_only_a_timeout_is_no_answer(connect: Any) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        kube = connect().at(f"127.0.0.1:{silent.getsockname()[1]}").within(0.1)
        with pytest.raises(NoAnswerError):
            kube.must_be_ready()
    with pytest.raises(SilentServerError) as refused:
        kube.within(20).must_be_ready()
    assert not isinstance(refused.value, NoAnswerError)


@pytest.mark.parametrize("version", ["v1", "v1beta1"])
def test_runs_a_plugin_once_for_all_threads_and_again_after_a_401(
    connect: Any, server: Server, tmp_path: Path, version: str
) -> None:
    kube = connect(plugin(tmp_path, version=version, token="RUN"))
    assert set(run_each("abcd", lambda _: kube.version()).values()) == {"1.30.0"}
    server.statuses = [401, 401]
    with pytest.raises(UnauthorizedError):
        kube.version()
    assert [token for _, token, _ in server.requests] == ["Bearer t1"] * 5 + ["Bearer t2"]


def test_runs_a_plugin_again_when_its_token_expires(connect: Any, server: Server, tmp_path: Path) -> None:
    kube = connect(plugin(tmp_path, token="RUN", expirationTimestamp="2020-01-01T00:00:00Z"))
    kube.version()
    kube.version()
    assert [token for _, token, _ in server.requests] == ["Bearer t1", "Bearer t2"]


@pytest.mark.parametrize(
    ("script", "cause"),
    [
        ("echo secret; echo expired >&2; exit 1", "expired"),
        ("echo secret", "no ExecCredential"),
        ("exec sleep 9", "no answer"),
    ],
)
def test_a_failing_plugin_is_a_credentials_error(
    connect: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str, cause: str
) -> None:
    monkeypatch.setattr(connection, "PLUGIN_SECONDS", 0.2 if "sleep" in script else 60)
    with pytest.raises(PluginError, match=cause) as failed:
        connect(plugin(tmp_path, script)).version()
    assert (failed.value.kind, failed.value.exit_code) == ("credentials", 14)
    assert "secret" not in failed.value.message.removeprefix(f"the credential plugin {tmp_path}")


def test_uses_proxy_url_always_and_proxy_variables_on_request(
    connect: Any, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "is_loopback", lambda _: False)
    with Server(tls=False) as proxy:
        monkeypatch.setenv("https_proxy", proxy.address)
        monkeypatch.setenv("no_proxy", "")
        connect().version()
        assert proxy.requests == []
        connect(proxy_variables=True).version()
        connect(cluster={"proxy-url": f"http://user:password@{proxy.address}"}).version()
    assert [path for path, _, _ in proxy.requests] == [server.address] * 2


@pytest.mark.parametrize(
    ("host", "no_proxy", "direct"),
    [
        (NAME, "other.test, .example.test", True),
        (NAME, "ample.test", False),
        (NAME, f"{NAME}:6443", True),
        (NAME, f"{NAME}:443", False),
        (NAME, "*", True),
        ("192.0.2.7", "192.0.2.0/24", True),
        ("192.0.2.7", "198.51.100.0/24", False),
        ("127.0.0.1", "", True),
    ],
)
def test_no_proxy_takes_domains_ports_and_networks(
    monkeypatch: pytest.MonkeyPatch, host: str, no_proxy: str, *, direct: bool
) -> None:
    monkeypatch.setenv("https_proxy", "http://proxy.test:3128")
    monkeypatch.setenv("no_proxy", no_proxy)
    assert (connection._proxy_for(httpx.URL(f"https://{host}:6443")) is None) is direct
