"""The quota of a member before etcd 3.6 is read from its metrics."""

from __future__ import annotations

import ssl
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import TYPE_CHECKING, Any, cast

import pytest
import trustme

from scaler.clients.etcd import Etcdctl
from scaler.model.etcd import Member
from scaler.model.inventory import EtcdClient
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.system


@pytest.mark.parametrize(("line", "quota"), [("etcd_server_quota_backend_bytes 8.589934592e+09", 8 << 30), ("", 0)])
def test_reads_the_quota_from_the_metrics_with_the_client_certificate(tmp_path: Path, line: str, quota: int) -> None:
    class Metrics(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = f"# TYPE etcd_server_quota_backend_bytes gauge\n{line}\n".encode() * (self.path == "/metrics")
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    ca, tls = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    leaf = ca.issue_cert("127.0.0.1")
    leaf.configure_cert(tls)
    ca.configure_trust(tls)
    tls.verify_mode = ssl.CERT_REQUIRED
    ca.cert_pem.write_to_path(tmp_path / "ca")
    leaf.private_key_and_cert_chain_pem.write_to_path(tmp_path / "own")
    client = EtcdClient(ca=f"{tmp_path}/ca", certificate=f"{tmp_path}/own", key=f"{tmp_path}/own")
    with HTTPServer(("127.0.0.1", 0), Metrics) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.handle_request, daemon=True).start()
        member = Member.model_validate({"ID": 1, "clientURLs": [f"https://127.0.0.1:{server.server_port}"]})
        etcd = Etcdctl(cast("Any", ThisMachine()), [host("m1", 1)], "/bin", "3.4.23", client=client)
        assert etcd.quota(member) == quota
