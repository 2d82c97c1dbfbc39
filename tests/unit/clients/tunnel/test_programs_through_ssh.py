"""kubectl and hooks use the tunnel through a proxy that only they can use."""

from __future__ import annotations

import http.client
import json
import os
import signal
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import pytest

from scaler.access import kubectl
from scaler.clients.kube import manifests
from scaler.clients.tunnel.origins import is_own_address
from scaler.nodes.hooks import steps as hooks
from tests.servers import kubernetes

if TYPE_CHECKING:
    from tests.unit.clients.tunnel.private_site import PrivateSite


@pytest.fixture(scope="module")
def real_kubectl() -> Path:
    return kubernetes.programs_of("kubernetes") / "kubectl"


def program(site: PrivateSite, script: str) -> Path:
    path = site.directory / "program"
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    return path


def proxy_of_copy(site: PrivateSite) -> str:
    return str(json.loads((site.directory / "program.copy").read_text())["clusters"][0]["cluster"]["proxy-url"])


# These markers select the tests that may wait for a build of Kubernetes.
@pytest.mark.cloud
@pytest.mark.api_server
def test_the_real_kubectl_reaches_the_api(
    site: PrivateSite, real_kubectl: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    master = site.sshd("m1", "LogLevel DEBUG1")
    arguments = ["get", "--raw", "/version", f"--cache-dir={site.directory}"]
    assert kubectl.run(site.cluster(master), real_kubectl, arguments, pytest.fail) == 0
    assert "v1.30.0" in capfd.readouterr().out
    # The first connection is scaler's own probe.
    assert master.log.read_text().count("server_request_direct_tcpip") > 1


@pytest.mark.parametrize(("end", "status"), [("exit 42", 42), ("kill $PPID; exec tail -f /dev/null", -signal.SIGTERM)])
def test_kubectl_keeps_its_status_and_signals_and_the_proxy_ends_with_it(
    site: PrivateSite, end: str, status: int
) -> None:
    binary = program(site, f'cp "${{1#*=}}" "$0.copy"; (echo "$@"; env) > "$0.seen"; {end}')
    assert kubectl.run(site.cluster(site.sshd("m1")), binary, ["get", "nodes"], pytest.fail) == status
    proxy = urlsplit(proxy_of_copy(site))
    assert str(proxy.password) not in binary.with_suffix(".seen").read_text()
    with pytest.raises(ConnectionRefusedError):
        http.client.HTTPConnection("127.0.0.1", proxy.port).connect()


@pytest.mark.parametrize("headers", [{}, {"Proxy-Authorization": "Basic c2NhbGVyOg=="}])
def test_the_proxy_needs_its_password(site: PrivateSite, headers: dict[str, str]) -> None:
    with site.session(site.sshd("m1")).kube.connection.proxy_for_kubectl("") as url:
        client = http.client.HTTPConnection("127.0.0.1", urlsplit(url).port)
        client.set_tunnel(site.api.address, headers=headers)
        with closing(client), pytest.raises(OSError, match="407"):
            client.connect()


def test_manifests_are_applied_through_the_proxy(site: PrivateSite) -> None:
    manifests.apply(program(site, 'cp "${2#*=}" "$0.copy"'), site.session(site.sshd("m1")).kube, [])
    assert urlsplit(proxy_of_copy(site)).hostname == "127.0.0.1"


def test_a_hook_gets_a_kubeconfig_with_the_proxy(site: PrivateSite, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBECONFIG", str(site.kubeconfig))
    with hooks._environment(site.session(site.sshd("m1")).context_for_planning("add-node")) as environment:
        assert "proxy-url" in Path(environment["KUBECONFIG"]).read_text()


def test_knows_the_spellings_of_a_machine_s_own_address() -> None:
    assert all(map(is_own_address, ["127.0.0.1", "127.1.2.3", "::1", "::", "::ffff:127.0.0.1", "LocalHost."]))
    assert not any(map(is_own_address, ["10.0.0.1", "api.example.test"]))


def test_kubectl_gets_all_of_the_input_behind_a_proxy_command(site: PrivateSite) -> None:
    binary = program(site, 'cat > "$0.seen"')
    original = os.dup(0)
    site.stack.callback(os.close, original)
    site.stack.callback(os.dup2, original, 0)
    with Path(__file__).open("rb") as source:
        os.dup2(source.fileno(), 0)
    assert kubectl.run(site.behind_command(site.sshd("m1")), binary, ["apply", "-f", "-"], pytest.fail) == 0
    assert binary.with_suffix(".seen").read_bytes() == Path(__file__).read_bytes()
