"""What is found on a host before init, by real processes, ports and files of this machine."""

from __future__ import annotations

import json
import ssl
import subprocess
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.files import sha256
from scaler.init import existing
from scaler.pki.certificates import SERVER, CertificateSubject, issue, new_ca
from tests.fakes import context
from tests.fakes.ssh import ThisMachine
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host
    from scaler.pki.certificates import Pair

M1, E1, LB = context.host("m1", 1), context.host("e1", 2), context.host("lb1", 3)
OURS, THEIRS = (new_ca(name, datetime.now(UTC)) for name in ("prod-ca", "kubernetes"))


def rooted(root: Path, *pids: int) -> ThisMachine:
    """Return this machine with its files below ``root``, and only the processes ``pids``."""
    places = ("/etc/kubernetes", "/var/lib/etcd", "/var/lib/scaler", "/root/.kube")
    return ThisMachine(pids, {f'"{place}': f'"{root}{place}' for place in places})


class ApiServer(BaseHTTPRequestHandler):
    """Answers as an API server does to a stranger, with anonymous access off."""

    def do_GET(self) -> None:
        self.send_response(401)
        self.end_headers()
        self.wfile.write(b'{"kind":"Status","status":"Failure","reason":"Unauthorized","code":401}')

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the library's name
        pass


def served(ca: Pair, directory: Path) -> Iterator[int]:
    leaf = issue(ca, CertificateSubject("kube-apiserver", addresses=("127.0.0.1",)), [SERVER], datetime.now(UTC))
    file = directory / "server.pem"
    file.write_bytes(leaf.certificate + leaf.key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(file)
    with HTTPServer(("127.0.0.1", 0), ApiServer) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


@pytest.fixture
def theirs(tmp_path: Path) -> Iterator[int]:
    yield from served(THEIRS, tmp_path)


@pytest.fixture
def ours(tmp_path: Path) -> Iterator[int]:
    yield from served(OURS, tmp_path)


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """A host with nothing on it but an empty file system for etcd."""
    (tmp_path / "host/var/lib/etcd/lost+found").mkdir(parents=True)
    (tmp_path / "pki").mkdir()
    (tmp_path / "pki/ca.crt").write_bytes(OURS.certificate)
    return tmp_path / "host"


def cluster(root: Path, endpoint: int = 1) -> Cluster:
    known = context.cluster(root.parent, masters=(M1,), etcd=(E1,), loadbalancers=(LB,))
    # No inventory may say so, and no test may contact another machine.
    settings = known.settings.model_copy(update={"api_endpoint": f"127.0.0.1:{endpoint}"})
    return known.model_copy(update={"settings": settings})


def conflicts(root: Path, host: Host = M1, *, pid: int = 0, endpoint: int = 1) -> list[str]:
    known = cluster(root, endpoint)
    return list(existing.conflicts(existing.inspect(rooted(root, pid), host, known), host, known))


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def record(root: Path, bundle: str, cluster: str = "prod", ca: str = "") -> None:
    """Leave what an installation by scaler leaves."""
    claim = {"cluster": cluster, "node": "m1", "run": context.RUN, "ca": ca or sha256(root.parent / "pki/ca.crt")}
    write(root / f"var/lib/scaler/{bundle}.json", json.dumps({"files": {}, "units": [], "claim": claim}))


def test_a_new_host_has_no_conflict(root: Path) -> None:
    assert [conflicts(root, host) for host in (M1, E1, LB)] == [[], [], []]


def test_a_component_is_found_whatever_started_it(root: Path) -> None:
    with subprocess.Popen(["/opt/kube/bin/kube-apiserver", "60"], executable="/bin/sleep") as process:
        found = [conflicts(root, host, pid=process.pid) for host in (M1, E1, LB)]
        process.kill()
    assert found == [[naming("kube-apiserver", process.pid)]] * 3


def test_a_port_that_is_in_use_is_found(root: Path, theirs: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(existing, "PORTS", (theirs,))
    assert conflicts(root) == [naming("port", theirs)]
    assert conflicts(root, LB) == []


@pytest.mark.parametrize("path", ["member/snap/db", "default.etcd/member/wal/0.wal", "data/member/snap/db"])
def test_data_of_etcd_is_found(root: Path, path: str) -> None:
    write(root / "var/lib/etcd" / path, "data")
    assert conflicts(root, E1) == [naming(f"{root}/var/lib/etcd")]


@pytest.mark.long
@pytest.mark.parametrize("path", ["etc/kubernetes/admin.conf", "etc/kubernetes/admin.kubeconfig", "root/.kube/config"])
def test_a_kubeconfig_counts_if_its_cluster_answers(root: Path, theirs: int, path: str) -> None:
    text = (
        "clusters:\n- cluster:\n    certificate-authority: ca.pem\n    server: https://127.0.0.1:{}\n  name: theirs\n"
    )
    write(root / path, text.format(1))
    assert conflicts(root) == []
    write(root / path, text.format(theirs))
    assert conflicts(root) == [naming(f"{root}/{path}", f"127.0.0.1:{theirs}")]


def test_the_ca_of_another_cluster_is_found(root: Path) -> None:
    write(root / "etc/kubernetes/pki/ca.crt", THEIRS.certificate.decode())
    record(root, "master")
    assert conflicts(root) == [naming(existing.CA_FILE)]


def test_an_api_endpoint_that_answers_already_is_found_even_if_its_ca_was_copied_to_pki_dir(
    root: Path, ours: int
) -> None:
    assert naming(f"127.0.0.1:{ours}", "api_endpoint") in conflicts(root, endpoint=ours)


@pytest.mark.long
def test_what_scaler_installed_for_this_cluster_is_no_conflict(root: Path, ours: int) -> None:
    write(root / "var/lib/etcd/data/member/snap/db", "data")
    record(root, "master")
    record(root, "etcd")
    with subprocess.Popen(["/usr/local/bin/etcd", "60"], executable="/bin/sleep") as process:
        found = [conflicts(root, host, pid=process.pid, endpoint=ours) for host in (M1, E1, LB)]
        process.kill()
    assert found == [[], [], []]


def test_an_own_master_behind_the_endpoint_of_another_cluster_is_a_conflict(root: Path, theirs: int) -> None:
    record(root, "master")
    conflict = f"the API server at 127.0.0.1:{theirs} (api_endpoint) has a certificate of another CA"
    assert conflicts(root, endpoint=theirs) == [conflict]


@pytest.mark.parametrize(
    ("bundle", "cluster", "ca"),
    [("worker", "prod", ""), ("master", "staging", ""), ("master", "prod", "another"), ("master", "", "")],
    ids=["of a worker", "of another cluster", "of another CA", "by hand"],
)
def test_another_record_does_not_make_a_master_scalers_own(root: Path, bundle: str, cluster: str, ca: str) -> None:
    write(root / "var/lib/etcd/member/snap/db", "data")
    record(root, bundle, cluster, ca)
    assert conflicts(root) == [naming(f"{root}/var/lib/etcd")]
