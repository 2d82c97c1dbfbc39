"""Keepalived's check, behind a load balancer that sends connections to masters that are not ready."""

from __future__ import annotations

import http.server
import ssl
import subprocess
import threading
from pathlib import Path

import pytest

from tests.pythons import HOST_PYTHON

SCRIPT = Path(__file__).parents[2] / "templates/keepalived/scaler-check-api.py"
HANGS = 0
CLOSES = 1


@pytest.fixture(scope="module")
def tls(tmp_path_factory: pytest.TempPathFactory) -> ssl.SSLContext:
    directory = tmp_path_factory.mktemp("tls")
    options = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api -keyout key -out crt"
    subprocess.run(["openssl", *options.split()], cwd=directory, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "crt", directory / "key")
    return context


@pytest.mark.parametrize(
    ("responses", "status"),
    [([200], 0), ([500, 500, 200], 0), ([CLOSES, 401], 0), ([HANGS, 200], 0), ([500], 1), ([HANGS], 1), ([], 1)],
)
def test_the_check_passes_if_any_master_is_ready(tls: ssl.SSLContext, responses: list[int], status: int) -> None:
    remaining = iter(responses)
    ended = threading.Event()

    class Master(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            response = next(remaining, responses[-1])
            if response == HANGS:
                ended.wait()
            elif response != CLOSES:
                self.send_response(response)
                self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Master, bind_and_activate=False) as server:
        server.server_bind()
        argv = [HOST_PYTHON, str(SCRIPT), f"*:{server.server_port}"]
        if not responses:
            assert subprocess.run(argv, check=False, timeout=10).returncode == status
            return
        server.server_activate()
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            assert subprocess.run(argv, check=False, timeout=10).returncode == status
        finally:
            ended.set()
            server.shutdown()
