"""lint says that etcd is open to nodes exactly if a real etcd answers a client that has only a kubelet's files."""

from __future__ import annotations

import base64
import socket
import ssl
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, NamedTuple

import pytest
import yaml
from cryptography import x509

from scaler.clients.probes.components import collect, read
from scaler.host import common
from scaler.host.read import components
from scaler.lab.tools import wait_until
from scaler.lint import etcd_trust
from tests.messages import naming
from tests.servers.certificates import IS_CA, sign
from tests.servers.kubernetes import _ports, _process, programs_of

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.lint.rules import LintFinding
    from scaler.pki.certificates import Pair

pytestmark = pytest.mark.api_server

VALID = (-3650, 36500)
ROOT, OTHER = (sign(name, None, IS_CA, days=VALID) for name in ("root", "other"))
KUBERNETES, SIBLING = (sign(name, ROOT, IS_CA, days=VALID) for name in ("kubernetes", "sibling"))
# It has the name of the kubelets' CA, but another key.
TWIN = sign("kubernetes", None, IS_CA, days=VALID)
KUBELET = sign("system:node:w1", KUBERNETES, x509.SubjectAlternativeName([x509.DNSName("localhost")]), days=VALID)
SERVER = sign("etcd", OTHER, days=VALID)
FIELDS = {"cert-allowed-cn": "allowed-cn", "cert-allowed-hostname": "allowed-hostname"}


class Case(NamedTuple):
    """The settings of one port, with the names that the peer port's flags have after ``peer-``."""

    is_open: bool
    trusted: tuple[Pair, ...] = ()
    more: tuple[tuple[str, object], ...] = ()
    scheme: str = "https"
    has_certificate: bool = True


CASES = {
    "one CA for all": Case(True, (KUBERNETES,), (("client-cert-auth", True),)),
    "its own CA": Case(False, (OTHER,), (("client-cert-auth", True),)),
    "its own CA without client-cert-auth": Case(False, (OTHER,), (("client-cert-auth", False),)),
    "several CAs": Case(True, (OTHER, KUBERNETES)),
    "a CA of the same name": Case(False, (TWIN,)),
    "an intermediate of the same root": Case(False, (SIBLING,)),
    "an intermediate with its root": Case(True, (SIBLING, ROOT)),
    "no trusted CA": Case(True),
    "plain HTTP": Case(True, (OTHER,), scheme="http"),
    "auto-tls": Case(True, (OTHER,), (("auto-tls", True),), has_certificate=False),
    "another host name": Case(False, (KUBERNETES,), (("cert-allowed-hostname", "etcd.test"),)),
    "the kubelet's host name": Case(True, (KUBERNETES,), (("cert-allowed-hostname", "localhost"),)),
}
PEER_CASES = {
    "another common name": Case(False, (KUBERNETES,), (("cert-allowed-cn", "etcd"),)),
    "the kubelet's common name": Case(True, (KUBERNETES,), (("cert-allowed-cn", "system:node:w1"),)),
}


def settings_of(case: Case, directory: Path) -> dict[str, object]:
    settings = dict(case.more)
    if case.has_certificate:
        (directory / "server.pem").write_bytes(b"".join(SERVER))
        settings |= dict.fromkeys(("cert-file", "key-file"), f"{directory}/server.pem")
    if case.trusted:
        (directory / "trusted.pem").write_bytes(b"".join(ca.certificate for ca in case.trusted))
        settings["trusted-ca-file"] = f"{directory}/trusted.pem"
    return settings


@contextmanager
def etcd(case: Case, port: str, form: str, directory: Path) -> Iterator[tuple[common.Process, int]]:
    """Run etcd with its settings as flags, variables or a file; yield it, and the number of the ``port``."""
    numbers = dict(zip(("client", "peer"), _ports(2), strict=True))
    general: dict[str, object] = {"data-dir": f"{directory}/data"}
    for name, number in numbers.items():
        general[f"listen-{name}-urls"] = f"{case.scheme if name == port else 'http'}://127.0.0.1:{number}"
    general["advertise-client-urls"] = general["listen-client-urls"]
    tls = settings_of(case, directory)
    flags = dict(general)
    for name, value in tls.items():
        flags[f"{port}-{name}" if port == "peer" or name in FIELDS else name] = value
    program = str(programs_of("etcd") / "etcd")
    section = {FIELDS.get(name, name): [value] if name in FIELDS else value for name, value in tls.items()}
    (directory / "etcd.yaml").write_text(yaml.safe_dump(general | {f"{port}-transport-security": section}))
    argv = {
        "flags": [program, *(f"--{name}={value}" for name, value in flags.items())],
        "variables": ["env", *(f"ETCD_{k.upper().replace('-', '_')}={v}" for k, v in flags.items()), program],
        "file": ["env", f"ETCD_CONFIG_FILE={directory}/etcd.yaml", program],
    }[form]
    log = directory / "log"
    with _process(argv, log) as process:
        wait_until(
            lambda: process.poll() is not None or "serving client traffic" in log.read_text(), "etcd", timeout=60
        )
        assert process.poll() is None, log.read_text()[-1000:]
        yield common.Process(str(process.pid)), numbers[port]


def answers_a_kubelet(scheme: str, number: int, directory: Path) -> bool:
    (directory / "kubelet.pem").write_bytes(KUBELET.certificate + KUBERNETES.certificate + KUBELET.key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(directory / "kubelet.pem")
    with suppress(OSError), ExitStack() as stack:
        connection = stack.enter_context(socket.create_connection(("127.0.0.1", number), 30))
        if scheme == "https":
            connection = stack.enter_context(context.wrap_socket(connection))
        connection.sendall(b"GET /version HTTP/1.0\r\n\r\n")
        return b" 200 " in connection.recv(100)
    return False


def installed(described: common.Json) -> etcd_trust.Installed:
    unit = collect.Unit.model_validate(described)
    component = read.of_unit(unit.component, unit.files, environment={}, configs=unit.configs, argv=unit.argv)
    return etcd_trust.Installed(component, unit)


def lint(process: common.Process, number: int, monkeypatch: pytest.MonkeyPatch) -> list[LintFinding]:
    """Check etcd as if the port ``number`` were on the network; the tests listen only on loopback."""
    monkeypatch.setattr(etcd_trust, "_is_local", lambda url: not url.endswith(f":{number}"))
    chain = (KUBELET.certificate + KUBERNETES.certificate).decode()
    kubelet = installed({"component": "kubelet", "files": [], "argv": ["kubelet"], "client_chain": chain})
    member = installed(components.describe_container(process))
    return etcd_trust.check("m1", member, etcd_trust.kubelet_certificates([kubelet]))


TABLE = [("client", name) for name in CASES] + [("peer", name) for name in CASES | PEER_CASES]


@pytest.mark.sampled(every=7)
@pytest.mark.parametrize("form", ["flags", "variables", "file"])
@pytest.mark.parametrize(("port", "name"), TABLE)
def test_lint_reports_exactly_the_ports_that_answer_a_kubelet(
    port: str, name: str, form: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    case = (CASES | PEER_CASES)[name]
    with etcd(case, port, form, tmp_path) as (process, number):
        assert answers_a_kubelet(case.scheme, number, tmp_path) == case.is_open
        assert [each.message for each in lint(process, number, monkeypatch)] == [naming(port)] * case.is_open


@pytest.mark.parametrize("embedded", [False, True])
def test_a_host_reports_the_certificates_of_its_units_without_keys(tmp_path: Path, *, embedded: bool) -> None:
    pem = KUBELET.certificate + KUBERNETES.certificate + KUBELET.key
    (tmp_path / "client.pem").write_bytes(pem)
    user = (
        f"client-certificate-data: {base64.b64encode(pem).decode()}" if embedded else "client-certificate: client.pem"
    )
    (tmp_path / "kubeconfig").write_text(f"users:\n- user:\n    {user}\n")
    (tmp_path / "ca.pem").write_bytes(b"".join(ROOT))

    def describe(name: str, *lines: str) -> etcd_trust.Installed:
        described = components.describe(name, [{"path": "/unit", "text": "\n".join(["[Service]", *lines])}], None)
        assert "PRIVATE" not in str(described)
        return installed(described)

    kubelet = describe("kubelet", f"ExecStart=/no/kubelet --kubeconfig={tmp_path}/kubeconfig")
    member = describe(
        "etcd",
        "ExecStart=/no/etcd --listen-peer-urls https://192.0.2.1:2380 --peer-cert-file /peer.pem",
        f'Environment="ETCD_PEER_TRUSTED_CA_FILE={tmp_path}/ca.pem"',
    )
    (finding,) = etcd_trust.check("m1", member, etcd_trust.kubelet_certificates([kubelet]))
    assert (finding.file, finding.line, finding.message) == ("/unit", 3, naming("peer port", "CN=root"))
