"""A token without a signature shows whether an API server, real or fake, has loaded its OIDC issuer."""

from __future__ import annotations

import ssl

import pytest
from pytest_httpserver import HTTPServer

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.kube import Kube
from scaler.control_plane.steps.abilities import why_not_loaded
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube
from tests.servers import kubernetes

pytestmark = [pytest.mark.cloud, pytest.mark.api_server]


def test_the_fake_server():
    kube = FakeKube(FakeClock())
    assert not why_not_loaded("https://127.0.0.1", kube)
    kube.without_issuers = {""}
    assert why_not_loaded("https://127.0.0.1", kube)


def test_a_real_server_has_loaded_its_issuer_once_that_answers(tmp_path):
    authority = kubernetes._certificate(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.pem", tmp_path / "server.key")
    (directory := tmp_path / "api").mkdir()
    with HTTPServer("127.0.0.1", ssl_context=tls) as issuer, kubernetes.etcd_member(tmp_path) as etcd:
        url = f"https://127.0.0.1:{issuer.port}"
        options = (f"--oidc-issuer-url={url}", "--oidc-client-id=site", f"--oidc-ca-file={authority}")
        with kubernetes.api_server(directory, etcd, *options) as server:
            kube = Kube.connect(server.kubeconfig)
            assert why_not_loaded(url, kube)
            discovery = {"issuer": url, "jwks_uri": f"{url}/keys"}
            issuer.expect_request("/.well-known/openid-configuration").respond_with_json(discovery)
            assert not wait_while(SystemClock(), lambda: why_not_loaded(url, kube), timeout=30, every=0.5)
