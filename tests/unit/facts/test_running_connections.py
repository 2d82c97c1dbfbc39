"""Who is connected to an API server, and which one a kubelet uses, as the kernel and a real process show it."""

from __future__ import annotations

import socket
import subprocess
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from scaler.facts import running
from tests.pythons import HOST_PYTHON
from tests.unit.facts.scripts.test_running_script import M1, Here

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@contextmanager
def process(name: str, *words: str) -> Iterator[None]:
    """Run a process that is called ``name`` and has these arguments."""
    script = "import sys; print(flush=True); sys.stdin.read()"
    argv = [name, "-c", script, *words]
    with subprocess.Popen(argv, executable=HOST_PYTHON, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as started:
        assert started.stdout
        started.stdout.readline()
        try:
            yield
        finally:
            started.communicate()


@pytest.mark.parametrize(
    ("family", "own", "client"),
    [(socket.AF_INET, "127.0.0.1", "127.0.0.2"), (socket.AF_INET6, "127.0.0.1", "127.0.0.2")],
    ids=["IPv4 socket", "IPv6 socket for both"],
)
def test_established_connections_to_the_api_servers_port_are_told_with_both_addresses(
    family: socket.AddressFamily, own: str, client: str
) -> None:
    with socket.create_server(
        ("::" if family is socket.AF_INET6 else own, 0), family=family, dualstack_ipv6=family is socket.AF_INET6
    ) as server:
        port = server.getsockname()[1]
        with (
            process("kube-apiserver", f"--secure-port={port}"),
            socket.create_connection((own, port), source_address=(client, 0)),
        ):
            assert running.inspect(Here(), M1, etcd=False).api_connections == ((own, client),)


def test_the_kubeconfigs_of_kubelet_and_kube_proxy_are_told_with_their_server_and_nothing_else(tmp_path: Path) -> None:
    for name in ("kubelet", "proxy"):
        cluster = f"clusters:\n- cluster:\n    server: https://{name}.example:6443\n"
        (tmp_path / f"{name}.kubeconfig").write_text(f"{cluster}users:\n- user:\n    client-key-data: c2VjcmV0\n")
    (tmp_path / "proxy.yaml").write_text(f"clientConnection:\n  kubeconfig: {tmp_path}/proxy.kubeconfig\n")
    with (
        process("kubelet", f"--kubeconfig={tmp_path}/kubelet.kubeconfig"),
        process("kube-proxy", f"--config={tmp_path}/proxy.yaml"),
    ):
        seen = running.inspect(Here(), M1, etcd=False)
    assert seen.kubeconfigs == {
        "kubelet": (f"{tmp_path}/kubelet.kubeconfig", "https://kubelet.example:6443"),
        "kube-proxy": (f"{tmp_path}/proxy.kubeconfig", "https://proxy.example:6443"),
    }
    assert "c2VjcmV0" not in seen.model_dump_json()
