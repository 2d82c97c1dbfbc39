"""The controller and hosts accept the certificates that kubectl accepts, and send nothing to other servers."""

from __future__ import annotations

import json
import socket
import sys
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any, cast

import pytest
from cryptography import x509

from scaler.clients.etcd import Etcdctl
from scaler.clients.kube import connection, resources
from scaler.clients.local.process import run
from scaler.clients.parallel import Threads
from scaler.clients.probes.certificates import HostCertificates
from scaler.clients.ssh import host_script, https
from scaler.errors import UnreachableError
from scaler.model.etcd import Member
from scaler.model.inventory import EtcdClient
from scaler.pki import alike, bundles
from scaler.pki.certificates import SERVER, Pair
from scaler.pki.renewal import Signer
from tests.fakes.ssh import ThisMachine
from tests.pythons import HOST_PYTHON
from tests.servers import tls
from tests.servers.certificates import (
    ADDRESS,
    CA,
    CASES,
    CONTROLLER_CASES,
    LENIENT_CASES,
    NAMES,
    NOW,
    Case,
    Presenter,
    client,
    sign,
)
from tests.unit.clients.kube.server import Server
from tests.unit.clients.ssh.here import HERE, Here, free, put, reached

if TYPE_CHECKING:
    from pathlib import Path

each_quirk = pytest.mark.parametrize("style", ["subject of the CA", "nsCertType"])


def request(server: Presenter, case: Case) -> https.Request:
    return https.Request(address=ADDRESS, port=server.server_port, name=case.name, ca=case.ca.decode())


def files(directory: Path, pair: Pair) -> dict[str, str]:
    put(directory, "ca", CA)
    put(directory, "own", pair)
    return {"ca_file": f"{directory}/ca.crt", "certificate": f"{directory}/own.crt", "key": f"{directory}/own.key"}


@pytest.mark.parametrize("case", CONTROLLER_CASES.values(), ids=CONTROLLER_CASES)
def test_the_controller_has_kubectls_verdict(tmp_path: Path, case: Case) -> None:
    with Presenter(tmp_path, case.served) as server:
        if case.fault:
            with pytest.raises(UnreachableError, match=f"not trusted: {server.address}.*CN=.*{case.fault}") as refused:
                client(server, case).cordon(["n1"])
            assert "load balancer" not in refused.value.hint
        else:
            client(server, case).cordon(["n1"])
    assert len(server.requests) == (0 if case.fault else 1)


@pytest.mark.long
@pytest.mark.parametrize("python", [HOST_PYTHON, sys.executable], ids=["oldest", "own"])
def test_a_host_has_kubectls_verdicts(tmp_path: Path, python: str) -> None:
    host = HERE.model_copy(update={"connection": HERE.connection.model_copy(update={"python": python})})
    with ExitStack() as stack:
        servers = [stack.enter_context(Presenter(tmp_path, case.served)) for case in CASES.values()]
        responses = https.send(Here(), host, list(map(request, servers, CASES.values(), strict=True)), seconds=60)
    for (name, case), server, response in zip(CASES.items(), servers, responses, strict=True):
        assert (response.status, bool(server.requests)) == ((0, False) if case.fault else (200, True)), name
        assert case.fault in response.error, name


@pytest.mark.long
@pytest.mark.parametrize("python", [HOST_PYTHON, sys.executable], ids=["oldest", "own"])
def test_a_host_has_the_controllers_verdict_where_openssl_is_more_lenient(tmp_path: Path, python: str) -> None:
    host = HERE.model_copy(update={"connection": HERE.connection.model_copy(update={"python": python})})
    cases = {name: case for name, case in (CONTROLLER_CASES | LENIENT_CASES).items() if name not in CASES}
    if python != sys.executable:
        # An old Python does not show the intermediate CA, which requires the policy.
        cases = {name: case for name, case in cases.items() if case.fault != "polic"}
    with ExitStack() as stack:
        servers = [stack.enter_context(Presenter(tmp_path, case.served)) for case in cases.values()]
        responses = https.send(Here(), host, list(map(request, servers, cases.values(), strict=True)), seconds=60)
    refused = [name for name, response in zip(cases, responses, strict=True) if response.error]
    assert refused == [name for name, case in cases.items() if case.fault]


def test_preflight_refuses_a_ca_without_basic_constraints(tmp_path: Path) -> None:
    case = CONTROLLER_CASES["CA without basic constraints"]
    with Presenter(tmp_path, case.served) as server:
        result = host_script.run(Here(), HERE, "probe.reach", {"endpoint": server.address, "ca": case.ca.decode()})
    assert case.fault in json.loads(result.out)["error"]


def test_an_ordinary_certificate_takes_one_handshake_and_one_command(tmp_path: Path) -> None:
    case, ssh = CASES["ordinary, valid"], ThisMachine()
    with Presenter(tmp_path, case.served) as server:
        client(server, case).version()
        https.send(ssh, HERE, [request(server, case)])
    assert (server.connections, ssh.arguments.count("https.send")) == (2, 1)


@each_quirk
@pytest.mark.parametrize("scheme", ["", "http", "https"])
def test_each_connection_is_verified_in_one_handshake_also_through_a_proxy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, style: str, scheme: str
) -> None:
    case = CASES[f"{style}, valid"]
    connection._tls.cache_clear()
    monkeypatch.setenv("SSL_CERT_FILE", str(tls.trusted(tmp_path / "proxy.pem")))
    monkeypatch.setattr("tests.unit.clients.kube.server.NAME", ADDRESS)
    with Presenter(tmp_path, case.served) as server, Server(tls=scheme == "https") as proxy:
        kube = client(server, case, scheme and f"{scheme}://{proxy.address}")
        assert kube.version() == "1.30.0"
        assert list(kube.watch(resources.NODES, seconds=1)) == [("ADDED", {})]
        assert kube.execute("default", "pod", ["true"], container="main") == "out"
        assert (server.connections, len(proxy.requests)) == (3, 3 if scheme else 0)
        server.present(CASES[f"{style}, self-signed"].served)
        with pytest.raises(UnreachableError, match="not signed by a trusted CA"):
            kube.version()
    assert len(server.requests) == 3


@each_quirk
def test_a_kubeconfig_without_a_ca_uses_the_systems(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, style: str
) -> None:
    case = CASES[f"{style}, valid"]._replace(ca=b"")
    monkeypatch.setattr(connection, "_tls", connection._tls.__wrapped__)
    with Presenter(tmp_path, case.served) as server:
        assert "not signed by a trusted CA" in client(server, case).why_not_ready()
        monkeypatch.setenv("SSL_CERT_FILE", files(tmp_path, CA)["ca_file"])
        assert client(server, case).version()


@pytest.mark.long
@pytest.mark.parametrize(("second", "status"), [("wildcard", 200), ("self-signed", 0)])
def test_a_host_has_a_certificate_verified_that_changes_between_runs(tmp_path: Path, second: str, status: int) -> None:
    case, other = CASES["nsCertType, valid"], CASES[f"nsCertType, {second}"]
    with Presenter(tmp_path, *[case.served] * 2, *[other.served] * 9) as server:
        assert https.send(Here(), HERE, [request(server, case)])[0].status == status
    assert bool(server.requests) == bool(status)


@pytest.mark.long
@each_quirk
def test_preflight_reaches_the_api_and_the_quota_of_etcd_is_read(tmp_path: Path, style: str) -> None:
    case = CASES[f"{style}, valid"]
    ca, certificate, key = files(tmp_path, case.served).values()
    own = EtcdClient(ca=ca, certificate=certificate, key=key)
    with Presenter(tmp_path, case.served) as server:
        result = host_script.run(Here(), HERE, "probe.reach", {"endpoint": server.address, "ca": case.ca.decode()})
        assert json.loads(result.out) == {"endpoint": server.address, "error": "", "version": "1.30.0"}
        member = Member.model_validate({"ID": 1, "clientURLs": [f"https://{server.address}"]})
        assert Etcdctl(cast("Any", Here()), [HERE], "/bin", "3.4.23", client=own).quota(member) == 9


@pytest.mark.long
@each_quirk
def test_members_of_etcd_reach_a_new_host_and_other_clients_do_not(tmp_path: Path, style: str) -> None:
    pairs = {name: CASES[f"{style}, {name}"].served for name in ("valid", "both usages", "self-signed", "expired")}
    pairs["server"] = sign("kubernetes", CA, x509.ExtendedKeyUsage([SERVER]))
    pinned = []
    for name, pair in pairs.items():
        put(tmp_path, name, pair)
        pinned += https.client_certificates(Here(), HERE, [HERE], files(tmp_path, pair))
    assert len(pinned) == 2
    own, ports = files(tmp_path, CASES[f"{style}, wildcard"].served), free(2)
    with Threads(1) as pool:
        heard = pool.submit(
            https.listen, Here(), HERE, ports, files=own, path="/", clients=1, seconds=60, pinned=pinned
        )
        assert reached(tmp_path, ports[0], "valid", "/") == ""
        assert reached(tmp_path, ports[1], "self-signed", "/")
        assert reached(tmp_path, ports[1], "both usages", "/") == ""
        assert len(heard.result()) == 2


@pytest.mark.long
@each_quirk
def test_such_a_certificate_is_renewed_and_copied_as_a_leaf_of_its_ca(tmp_path: Path, style: str) -> None:
    case = CASES[f"{style}, valid"]
    text, (leaf, ca) = case.served.certificate.decode(), bundles.certificates(case.served.certificate + case.ca)
    file = {"path": "/a", "certificates": [text, case.ca.decode()], "modified": 0, "used_by": []}
    found = HostCertificates.model_validate({"time": 0, "files": {"/a": file}}).certificates
    assert [each.entry.kind for each in found] == ["leaf", "ca"]
    assert alike.issued_by(text, text + case.ca.decode()) == case.ca.decode()
    renewed = Signer([ca], [leaf], lambda _: [case.served.key.decode(), CA.key.decode()], NOW).renew(leaf)
    for pair in (Pair(bundles.as_pem(renewed), case.served.key), alike.issue(text, CA, str, NOW)):
        with Presenter(tmp_path, pair) as server:
            assert https.send(Here(), HERE, [request(server, case)]) == [https.HttpResponse(status=200, pinned=True)]


def test_a_copy_keeps_the_key_ids_by_which_openssl_tells_it_from_its_ca(tmp_path: Path) -> None:
    ids = x509.SubjectKeyIdentifier(b"leaf"), x509.AuthorityKeyIdentifier(b"ca", None, None)
    case = Case(alike.issue(sign("kubernetes", CA, NAMES, *ids).certificate.decode(), CA, str, NOW), CA.certificate)
    with Presenter(tmp_path, case.served) as server:
        assert https.send(Here(), HERE, [request(server, case)]) == [https.HttpResponse(status=200)]


def test_a_host_reports_a_refused_certificate_apart_from_its_remedy(tmp_path: Path) -> None:
    case = CASES["nsCertType, expired"]
    with Presenter(tmp_path, case.served) as server:
        result = host_script.run(Here(), HERE, "probe.reach", {"endpoint": server.address, "ca": case.ca.decode()})
    reach = json.loads(result.out)
    assert "expired" in reach["error"]
    assert reach["remedy"] not in reach["error"]


def test_the_systems_cas_may_be_in_directories(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    case = CASES["nsCertType, valid"]._replace(ca=b"")
    (tmp_path / "cas/folder").mkdir(parents=True)
    (tmp_path / "cas/ca.pem").write_bytes(CA.certificate)
    (tmp_path / "cas/damaged.pem").write_text("-----BEGIN CERTIFICATE-----\nA\n-----END CERTIFICATE-----")
    monkeypatch.setenv("SSL_CERT_DIR", f"{tmp_path}/missing:{tmp_path}/cas")
    monkeypatch.setattr(connection, "_tls", connection._tls.__wrapped__)
    with Presenter(tmp_path, case.served) as server:
        assert client(server, case).version()


def test_a_ca_with_serial_number_0_as_from_kubeadm_causes_no_warning(tmp_path: Path) -> None:
    put(tmp_path, "ca", CA)
    create = ["openssl", "req", "-x509", "-key", f"{tmp_path}/ca.key", "-subj", "/CN=kubernetes", "-set_serial", "0"]
    chains = [[sign("apiserver", CA, NAMES).certificate.decode()], [run(create, timeout=60).out]]
    code = f"""
import datetime
from scaler.clients import trust
from cryptography import x509
x509.load_pem_x509_certificate({chains[1][0].encode()!r})
print(trust.find_fault(*{chains}, "{ADDRESS}", datetime.datetime.now(datetime.UTC)))
"""
    done = run([sys.executable, "-c", code], timeout=60)
    assert (done.out, done.err) == ("None\n", "")


def test_a_proxy_with_only_a_common_name_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    case = CASES["common name"]
    monkeypatch.setenv("SSL_CERT_FILE", files(tmp_path, CA)["ca_file"])
    with Presenter(tmp_path, case.served) as proxy:
        why = client(proxy, case, f"https://localhost:{proxy.server_port}").why_not_ready()
    assert "the proxy answered with a certificate that is refused" in why


@pytest.mark.parametrize("case", LENIENT_CASES.values(), ids=LENIENT_CASES)
def test_a_certificate_that_cryptography_cannot_read_has_kubectls_verdict(tmp_path: Path, case: Case) -> None:
    with Presenter(tmp_path, case.served) as server:
        kube = client(server, case)
        for _ in range(2):
            if case.fault:
                with pytest.raises(UnreachableError, match=f"not trusted: .*{case.fault}"):
                    kube.cordon(["n1"])
            else:
                kube.cordon(["n1"])
    assert len(server.requests) == (0 if case.fault else 2)


def test_an_unreadable_certificate_beside_the_path_changes_no_verdict(tmp_path: Path) -> None:
    case = CONTROLLER_CASES["nsSGC"]
    chain = case.served.certificate + LENIENT_CASES["unsorted organizations"].ca
    with Presenter(tmp_path, Pair(chain, case.served.key)) as server:
        assert case.fault in client(server, case).why_not_ready()


def test_a_server_with_an_unreadable_certificate_counts_as_reached(tmp_path: Path) -> None:
    case = LENIENT_CASES["unsorted organizations"]
    client_tls = connection._tls(case.ca, b"", verify=True)
    with Presenter(tmp_path, case.served, CASES["ordinary, valid"].served) as server:
        client_tls.identify(socket.create_connection((ADDRESS, server.server_port)), ADDRESS)
        with pytest.raises(OSError, match="not signed by a trusted CA"):
            client_tls.identify(socket.create_connection((ADDRESS, server.server_port)), ADDRESS)
