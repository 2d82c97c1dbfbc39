"""A managed cluster whose API is reachable only through the operator's proxy, with a credential plugin."""

from __future__ import annotations

import json
import select
import socket
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import pytest
import yaml

from tests.servers.kubernetes import TOKEN
from tests.servers.tls import BEHIND_PROXY

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.servers.rig import Rig

pytestmark = [pytest.mark.cloud, pytest.mark.parametrize("server", ["tke"], indirect=True)]

EXEC_VERSION = "client.authentication.k8s.io/v1"
CREDENTIAL = json.dumps({"apiVersion": EXEC_VERSION, "kind": "ExecCredential", "status": {"token": TOKEN}})
SCALE = ("scale", "--pool", "web", "--to", "4", "--yes")


@pytest.fixture
def proxy(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """Run a proxy that has a tunnel to the API server only, and set it in the operator's environment."""
    resolve = socket.getaddrinfo

    def resolve_loopback(host: str, *args: Any, **options: Any) -> Any:
        if host != "127.0.0.1":
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return resolve(host, *args, **options)

    class Tunnel(BaseHTTPRequestHandler):
        def do_CONNECT(self) -> None:
            if self.path != f"{BEHIND_PROXY}:443":
                self.send_error(403)
                return
            with socket.create_connection(("127.0.0.1", urlsplit(rig.api.url).port)) as api, suppress(OSError):
                self.send_response(200)
                self.end_headers()
                peers = {api: self.connection, self.connection: api}
                while data := (source := select.select(list(peers), [], [])[0][0]).recv(65536):
                    peers[source].sendall(data)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_loopback)
    with ThreadingHTTPServer(("127.0.0.1", 0), Tunnel) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.05,), daemon=True).start()
        url = f"http://127.0.0.1:{listener.server_port}"
        rig.environment |= {"HTTPS_PROXY": url, "NO_PROXY": "127.0.0.1"}
        yield url
        listener.shutdown()


def use_plugin(rig: Rig, script: str) -> None:
    """Give the cluster a kubeconfig with the server behind the proxy, and ``script`` as its credential plugin."""
    plugin = rig.home / "plugin"
    plugin.write_text(f"#!/bin/sh\n{script}\n")
    plugin.chmod(0o755)
    config = yaml.safe_load(rig.api.kubeconfig.read_text())
    config["clusters"][0]["cluster"]["server"] = f"https://{BEHIND_PROXY}"
    config["users"][0]["user"] = {"exec": {"apiVersion": EXEC_VERSION, "command": str(plugin)}}
    rig.kubeconfig = rig.home / "kubeconfig"
    rig.kubeconfig.write_text(json.dumps(config))
    rig.write_inventory()


def test_the_api_and_the_credential_plugin_use_the_operators_proxy(rig: Rig, proxy: str) -> None:
    calls = rig.home / "calls"
    use_plugin(rig, f"echo \"$HTTPS_PROXY\" >> {calls}; echo '{CREDENTIAL}'")
    assert len(rig.run(*SCALE)["data"]["added"]) == 1
    assert calls.read_text().splitlines() == [proxy]


@pytest.mark.usefixtures("proxy")
def test_a_failing_credential_plugin_is_a_credentials_error(rig: Rig) -> None:
    use_plugin(rig, "echo 'the login has expired' >&2; exit 1")
    error = rig.run(*SCALE, exit_code=14)["error"]
    assert error["kind"] == "credentials"
    assert "the login has expired" in error["message"]
    assert rig.sizes() == []


@pytest.mark.usefixtures("proxy")
def test_status_does_not_report_nodes_as_not_ready_if_it_cannot_read_them(rig: Rig) -> None:
    use_plugin(rig, "echo 'the login has expired' >&2; exit 1")
    data = rig.run("status", exit_code=4)["data"]
    assert (data["api"], data["nodes"], len(data["pools"])) == (False, None, 1)
    assert all("the login has expired" in problem["message"] for problem in data["problems"])
