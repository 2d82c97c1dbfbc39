"""A real API server on loopback: etcd and kube-apiserver as plain processes, from the lab's own store."""

from __future__ import annotations

import contextlib
import logging
import os
import socket
import ssl
import subprocess
import time
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING

import httpx2 as httpx
import pytest

from scaler.clients.local.store import cache_dir
from scaler.errors import ScalerError
from scaler.lab.components.store import architecture_here, fill
from tests.components import chosen_versions
from tests.servers.base import ApiNodes
from tests.servers.tls import certificate, trusted

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

TOKEN = "token-of-the-tests"
_SECONDS = 60


@dataclass(frozen=True)
class ApiServer:
    """Where it is, the kubectl and the kubeconfig for it, and its Nodes."""

    url: str
    kubectl: Path
    kubeconfig: Path
    nodes: ApiNodes
    pid: int


@contextlib.contextmanager
def running(directory: Path, *options: str) -> Iterator[ApiServer]:
    """Run an API server with its etcd in ``directory``; the store is filled first, which takes minutes once."""
    with etcd_member(directory) as etcd_url, api_server(directory, etcd_url, *options) as server:
        yield server


@contextlib.contextmanager
def etcd_member(directory: Path) -> Iterator[str]:
    """Run etcd in ``directory``, and yield its URL."""
    etcd = programs_of("etcd") / "etcd"
    client, peer = _ports(2)
    argv = [
        *(str(etcd), f"--data-dir={directory / 'etcd'}", "--unsafe-no-fsync", "--log-level=error"),
        *(f"--listen-client-urls=http://127.0.0.1:{client}", f"--advertise-client-urls=http://127.0.0.1:{client}"),
        *(f"--listen-peer-urls=http://127.0.0.1:{peer}", f"--initial-advertise-peer-urls=http://127.0.0.1:{peer}"),
        f"--initial-cluster=default=http://127.0.0.1:{peer}",
    ]
    with _process(argv, directory / "etcd.log"):
        yield f"http://127.0.0.1:{client}"


@contextlib.contextmanager
def api_server(directory: Path, etcd_url: str, *options: str) -> Iterator[ApiServer]:
    """Run an API server in ``directory`` for the etcd at ``etcd_url``."""
    binaries = programs_of("kubernetes")
    (secure,) = _ports(1)
    authority = _certificate(directory)
    (directory / "tokens.csv").write_text(f"{TOKEN},admin,1,system:masters\n")
    api = [
        str(binaries / "kube-apiserver"),
        f"--etcd-servers={etcd_url}",
        *("--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", f"--secure-port={secure}"),
        *(f"--tls-cert-file={directory / 'server.pem'}", f"--tls-private-key-file={directory / 'server.key'}"),
        *(
            f"--token-auth-file={directory / 'tokens.csv'}",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.9.0.0/24",
        ),
        "--service-account-issuer=https://kubernetes.default",
        f"--service-account-key-file={directory / 'server.key'}",
        f"--service-account-signing-key-file={directory / 'server.key'}",
        "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition",
        "--max-requests-inflight=400",
        # No Service has an address on loopback.
        "--endpoint-reconciler-type=none",
        *options,
    ]
    url = f"https://127.0.0.1:{secure}"
    with _process(api, directory / "api.log") as process:
        trust = ssl.create_default_context(cafile=str(authority))
        _must_answer(url, trust, process, directory / "api.log")
        kubeconfig = _kubeconfig(directory, url, authority)
        yield ApiServer(url, binaries / "kubectl", kubeconfig, ApiNodes(url, TOKEN, trust), process.pid)


def programs_of(component: str) -> Path:
    """Return the store's directory with the programs of etcd or Kubernetes; filling it takes minutes once."""
    if reason := _fill_store():
        (pytest.skip if os.environ.get("NO_LAB") else pytest.fail)(f"no API server can be built here: {reason}")
    return cache_dir() / "store" / component / f"v{chosen_versions()[component]}" / f"linux-{architecture_here()}"


@cache
def _fill_store() -> str:
    """Put etcd and Kubernetes into the store; return why that failed."""
    try:
        versions = {name: chosen_versions()[name] for name in ("etcd", "kubernetes")}
        fill(cache_dir() / "store", versions, progress=logging.getLogger(__name__).info)
    except ScalerError as e:
        return e.message
    return ""


@contextlib.contextmanager
def scheduler(server: ApiServer, directory: Path) -> Iterator[None]:
    """Run the scheduler of the same release for ``server``."""
    argv = [
        str(server.kubectl.with_name("kube-scheduler")),
        *(f"--kubeconfig={server.kubeconfig}", "--leader-elect=false", "--secure-port=0"),
        *("--kube-api-qps=1000", "--kube-api-burst=1000"),
    ]
    with _process(argv, directory / "scheduler.log"):
        yield


@contextlib.contextmanager
def controllers(server: ApiServer, directory: Path, *names: str, options: Sequence[str] = ()) -> Iterator[int]:
    """Run these controllers of the controller manager for ``server``, and yield its process ID."""
    argv = [
        str(server.kubectl.with_name("kube-controller-manager")),
        *(f"--kubeconfig={server.kubeconfig}", "--leader-elect=false", "--secure-port=0"),
        *(f"--controllers={','.join(names)}", "--kube-api-qps=1000", "--kube-api-burst=1000", *options),
    ]
    with _process(argv, directory / "controllers.log") as process:
        yield process.pid


@contextlib.contextmanager
def _process(argv: list[str], log: Path) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("wb") as out, subprocess.Popen(argv, stdout=out, stderr=out) as process:
        try:
            yield process
        finally:
            process.terminate()
            try:
                process.wait(timeout=10)
            except subprocess.TimeoutExpired:
                process.kill()


def _must_answer(url: str, trust: ssl.SSLContext, process: subprocess.Popen[bytes], log: Path) -> None:
    end = time.monotonic() + _SECONDS
    headers = {"Authorization": f"Bearer {TOKEN}"}
    with httpx.Client(verify=trust, trust_env=False, headers=headers) as client:
        while time.monotonic() < end and process.poll() is None:
            with contextlib.suppress(httpx.TransportError):
                ready = client.get(f"{url}/readyz").is_success
                # The Lease of runs lives there, and it is made a moment later.
                if ready and client.get(f"{url}/api/v1/namespaces/kube-system").is_success:
                    return
            time.sleep(0.1)
    raise AssertionError(log.read_text(errors="replace")[-3000:])


def _ports(count: int) -> list[int]:
    """Return ports that nobody listens on."""
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    found = [int(each.getsockname()[1]) for each in sockets]
    for each in sockets:
        each.close()
    return found


def _certificate(directory: Path) -> Path:
    """Write the server's certificate and key, which signs tokens too; return what clients are to trust."""
    certificate().private_key_and_cert_chain_pem.write_to_path(str(directory / "server.pem"))
    certificate().private_key_pem.write_to_path(str(directory / "server.key"))
    return trusted(directory / "roots.pem")


def _kubeconfig(directory: Path, url: str, authority: Path) -> Path:
    file = directory / "admin.kubeconfig"
    file.write_text(
        "apiVersion: v1\nkind: Config\ncurrent-context: admin\n"
        "contexts: [{name: admin, context: {cluster: c, user: u}}]\n"
        f"clusters: [{{name: c, cluster: {{server: '{url}', certificate-authority: '{authority}'}}}}]\n"
        f"users: [{{name: u, user: {{token: {TOKEN}}}}}]\n"
    )
    return file
