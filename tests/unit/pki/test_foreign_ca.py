"""CAs that scaler did not make: without key usage, as openssl makes them, or with another kind of key identifier."""

from __future__ import annotations

import base64
import hashlib
import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler import assets
from scaler.clients.local.process import run
from scaler.clients.parallel import Threads
from scaler.clients.ssh import host_script, https
from scaler.pki.certificates import SERVER, CertificateSubject, issue
from tests.servers.autoscaler import free_port
from tests.unit.pki.foreign import HERE, NOW, STRICT, STRICT_HOST, Pki, foreign_ca, serving

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("identifier", [None, hashlib.sha256(b"a key, hashed as Go 1.25 does").digest()[:20]])
def test_openssl_takes_a_certificate_of_a_ca_that_names_its_key_in_its_own_way(
    tmp_path: Path, identifier: bytes | None
) -> None:
    ca = foreign_ca(identifier)
    (tmp_path / "ca.crt").write_bytes(ca.certificate)
    (tmp_path / "server.crt").write_bytes(issue(ca, CertificateSubject("m2"), [SERVER], NOW).certificate)
    assert run(["openssl", "verify", "-CAfile", "ca.crt", "server.crt"], cwd=tmp_path).out == "server.crt: OK\n"


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    return Pki(tmp_path)


@pytest.mark.long
def test_a_host_reaches_the_api_through_a_certificate_of_such_a_ca(pki: Pki) -> None:
    with serving(pki) as port:
        result = host_script.run(STRICT_HOST, HERE, "probe.reach", {"endpoint": f"127.0.0.1:{port}", "ca": pki.ca})
    assert json.loads(result.out)["error"] == ""


def test_members_of_etcd_with_certificates_of_such_a_ca_reach_each_other(pki: Pki) -> None:
    port = free_port()
    names = {"ca_file": "ca.crt", "certificate": "peer.crt", "key": "peer.key"}
    files = {key: f"{pki.directory}/{name}" for key, name in names.items()}
    request = https.Request(address="127.0.0.1", port=port, path="/new", **files)
    with Threads(1) as pool:
        listener = pool.submit(https.listen, STRICT_HOST, HERE, [port], files=files, path="/new", clients=1, seconds=20)
        while not listener.done() and (error := https.send(STRICT_HOST, HERE, [request])[0].error):
            assert "refused" in error  # it does not listen yet
    assert listener.result() == [("127.0.0.1", port)]


def test_routes_to_pods_are_read_from_an_api_server_with_such_a_ca(pki: Pki) -> None:
    script = (assets.TEMPLATES / "routed" / "pod-routes.py").read_text(encoding="utf-8")
    found: dict[str, Any] = {"__name__": "pod_routes"}
    exec(STRICT + script.rstrip().removesuffix("main()"), found)  # noqa: S102 - our own file
    data = {
        "certificate-authority-data": pki.ca.encode(),
        "client-certificate-data": pki.pair.certificate,
        "client-key-data": pki.pair.key,
    }
    with serving(pki) as port:
        lines = [
            f"server: https://127.0.0.1:{port}",
            *(f"{k}: {base64.b64encode(v).decode()}" for k, v in data.items()),
        ]
        kubeconfig = pki.directory / "kubeconfig"
        kubeconfig.write_text("\n".join(lines))
        connection = found["connect"](str(kubeconfig))
        connection.request("GET", "/")
        assert connection.getresponse().status == 200
        connection.close()
