"""Who is connected to an API server, and which one a kubelet uses, as the kernel and a real process show it."""

from __future__ import annotations

import os
import socket
import subprocess
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from scaler.clients.probes import running
from scaler.nodes import local_balancer
from tests.fakes.ssh import ThisMachine
from tests.pythons import HOST_PYTHON
from tests.unit.examples import M1

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@contextmanager
def process(name: str, *words: str) -> Iterator[int]:
    """Run a process that is called ``name`` and has these arguments."""
    script = "import sys; print(flush=True); sys.stdin.read()"
    argv = [name, "-c", script, *words]
    with subprocess.Popen(argv, executable=HOST_PYTHON, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as started:
        assert started.stdout
        started.stdout.readline()
        try:
            yield started.pid
        finally:
            started.communicate()


@pytest.mark.parametrize(
    ("family", "own", "client"),
    [(socket.AF_INET, "127.0.0.1", "127.0.0.2"), (socket.AF_INET6, "127.0.0.1", "127.0.0.2")],
    ids=["IPv4 socket", "IPv6 socket for both"],
)
def test_established_connections_to_the_api_servers_port_are_reported_with_both_addresses(
    family: socket.AddressFamily, own: str, client: str
) -> None:
    with socket.create_server(
        ("::" if family is socket.AF_INET6 else own, 0), family=family, dualstack_ipv6=family is socket.AF_INET6
    ) as server:
        port = server.getsockname()[1]
        with (
            process("kube-apiserver", f"--secure-port={port}") as pid,
            socket.create_connection((own, port), source_address=(client, 0)),
        ):
            assert running.inspect(ThisMachine([pid]), M1, etcd=False).api_connections == ((own, client),)


def test_the_kubeconfigs_of_kubelet_and_kube_proxy_are_reported_with_their_server_and_nothing_else(
    tmp_path: Path,
) -> None:
    for name in ("kubelet", "proxy"):
        cluster = f"clusters:\n- cluster:\n    server: https://{name}.example:6443\n"
        (tmp_path / f"{name}.kubeconfig").write_text(f"{cluster}users:\n- user:\n    client-key-data: c2VjcmV0\n")
    (tmp_path / "proxy.yaml").write_text(f"clientConnection:\n  kubeconfig: {tmp_path}/proxy.kubeconfig\n")
    with (
        process("kubelet", f"--kubeconfig={tmp_path}/kubelet.kubeconfig") as kubelet,
        process("kube-proxy", f"--config={tmp_path}/proxy.yaml") as proxy,
    ):
        seen = running.inspect(ThisMachine([kubelet, proxy]), M1, etcd=False)
    assert seen.kubeconfigs == {
        "kubelet": (f"{tmp_path}/kubelet.kubeconfig", "https://kubelet.example:6443"),
        "kube-proxy": (f"{tmp_path}/proxy.kubeconfig", "https://proxy.example:6443"),
    }
    assert "c2VjcmV0" not in seen.model_dump_json()


def test_status_and_add_master_read_repeated_flags_as_the_program_does() -> None:
    words = [
        "--etcd-servers=https://a:2379",
        "--etcd-servers",
        "https://b:2379",
        "--etcd-prefix=/a",
        "--etcd-prefix=/b",
    ]
    tokens = ["--enable-bootstrap-token-auth", "--enable-bootstrap-token-auth=false"]
    with process("kube-apiserver", *words, *tokens) as pid:
        status, master = running.inspect(ThisMachine([pid]), M1, etcd=False), running.read_flags(ThisMachine([pid]), M1)
    assert status.etcd_servers == master.etcd_servers == ("https://a:2379", "https://b:2379")
    assert master.components["kube-apiserver"]["etcd-prefix"] == "/b"
    assert status.refuses_tokens


def test_status_and_add_master_do_not_count_an_api_server_in_a_container() -> None:
    with process("kube-apiserver", "--etcd-servers=https://a:2379") as pid:
        other = f"lambda at: 'pid:[1]' if at == '/proc/{pid}/ns/pid' else readlink(at)"
        ssh = ThisMachine([pid], first=f"readlink = os.readlink; os.readlink = {other}")
        status, master = running.inspect(ssh, M1, etcd=False), running.read_flags(ssh, M1)
    assert (status.components, master.components) == ({}, {})
    assert master.pods["kube-apiserver"]["etcd-servers"] == "https://a:2379"


def test_a_port_is_listed_with_the_service_that_listens_there() -> None:
    unit = {'re.findall(r"/([^/\\\\n]+\\\\.service)", self.read("cgroup"))': '["kube-lb.service"]'}
    with socket.create_server(("127.0.0.1", 0)) as server:
        found = local_balancer.find(
            ThisMachine([os.getpid()], unit), M1, f"https://localhost:{server.getsockname()[1]}"
        )
    assert found == local_balancer.LocalBalancer("kube-lb.service", dedicated=False)
