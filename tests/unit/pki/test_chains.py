"""CAs that are intermediates, and CA files with a chain or a bundle."""

from __future__ import annotations

import base64
import ssl
from codecs import BOM_UTF8
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import grpc
import pytest
from cryptography import x509
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler import assets
from scaler.autoscaler.externalgrpc.server import Certificates, listen
from scaler.clients.kube import kubeconfig
from scaler.clients.ssh import https
from scaler.control_plane.add import addition
from scaler.errors import InputError
from scaler.host.read import existing, probe
from scaler.init.steps import pki as pki_steps
from scaler.install import credentials
from scaler.nodes.credentials import ClusterIdentity
from scaler.nodes.join.steps import issue_credentials
from scaler.pki import alike
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, Pair, check_ca, issue
from scaler.pki.names import check_leaf
from scaler.status import collect
from tests.certificates import create_ca, saved_on_windows
from tests.fakes.context import Fakes, hosts
from tests.fakes.control_plane import FakeControlPlane
from tests.unit.pki.foreign import HERE, STRICT_HOST, Pki, serving

if TYPE_CHECKING:
    from pathlib import Path

NOW = datetime.now(UTC)
ROOT = create_ca("root")
CA, OTHER = create_ca("cluster", ROOT), create_ca("another cluster", ROOT)
EXPIRED = create_ca("cluster", ROOT, days=-1, renews=CA)
FORMS = {
    "alone": CA.certificate,
    "with its root": CA.certificate + ROOT.certificate,
    "behind others": ROOT.certificate + OTHER.certificate + CA.certificate,
    "renewed": EXPIRED.certificate + CA.certificate,
    "saved on Windows": saved_on_windows(OTHER, CA).removeprefix(BOM_UTF8),
}
LEAF = issue(CA, CertificateSubject("peer", addresses=("127.0.0.1",)), [SERVER, CLIENT], NOW)
every_form = pytest.mark.parametrize("bundle", FORMS.values(), ids=list(FORMS))
BETWEEN = st.sampled_from([b"", b"\n", b"subject=CN = x\n", "# Zürich\n".encode(), b"# \xfc\n", LEAF.key])


@settings(max_examples=30, derandomize=True, deadline=None)
@given(st.permutations([ROOT, CA, OTHER, EXPIRED]), BETWEEN, st.sampled_from([b"\n", b"\r\n"]))
def test_the_valid_certificate_of_the_key_signs_wherever_it_is(cas: list[Pair], between: bytes, end: bytes) -> None:
    ca = Pair(between.join(each.certificate for each in cas).replace(b"\n", end), CA.key)
    check_ca("ca", ca, NOW)
    check_leaf("leaf", issue(ca, CertificateSubject("leaf"), [CLIENT], NOW), CA.certificate, (), NOW)


def test_a_bundle_without_the_certificate_of_the_key_is_refused() -> None:
    with pytest.raises(InputError, match="does not belong"):
        check_ca("ca", Pair(ROOT.certificate + OTHER.certificate, CA.key), NOW)


def test_a_certificate_is_trusted_through_its_own_chain_and_only_if_that_leads_to_the_ca() -> None:
    chained = LEAF._replace(certificate=LEAF.certificate + CA.certificate)
    assert alike.issued_by(chained.certificate.decode(), ROOT.certificate.decode()) == CA.certificate.decode()
    check_leaf("leaf", chained, ROOT.certificate, (), NOW)
    for pair, ca in ((LEAF, ROOT), (chained._replace(certificate=chained.certificate + ROOT.certificate), OTHER)):
        with pytest.raises(InputError, match="not a certificate of this cluster's CA"):
            check_leaf("leaf", pair, ca.certificate, (), NOW)


def test_a_cluster_with_the_same_root_is_another_cluster() -> None:
    identity = ClusterIdentity((CA.certificate + ROOT.certificate).decode(), "")
    others = OTHER.certificate + ROOT.certificate, ROOT.certificate, CA.certificate, EXPIRED.certificate
    assert identity.matches([(each.decode(), "") for each in others]) == [False, False, True, True]


def of_script(text: str) -> dict[str, Any]:
    found: dict[str, Any] = {"__name__": "script"}
    exec(text.rstrip().removesuffix("main()"), found)  # noqa: S102 - our own file
    return found


@pytest.mark.parametrize("bundle", [*FORMS.values(), OTHER.certificate], ids=[*FORMS, "of another cluster"])
def test_the_scripts_on_hosts_trust_what_kubernetes_trusts(tmp_path: Path, bundle: bytes) -> None:
    pki, path = Pki(tmp_path), tmp_path / "kubeconfig"
    for name, content in (("peer.crt", LEAF.certificate), ("peer.key", LEAF.key), ("ca.crt", bundle)):
        (tmp_path / name).write_bytes(content)
    routes = of_script((assets.TEMPLATES / "routed" / "pod-routes.py").read_text(encoding="utf-8"))
    with serving(pki) as port:
        server = f"127.0.0.1:{port}"
        user = kubeconfig.embedded_user(*LEAF)
        path.write_bytes(kubeconfig.render(f"https://{server}", base64.b64encode(bundle).decode(), user))
        ca = kubeconfig.read(path).ca.decode()
        requests = [
            https.Request(address="127.0.0.1", port=port, path="/", ca=ca),
            https.Request(address="127.0.0.1", port=port, path="/", ca_file=str(tmp_path / "ca.crt")),
        ]
        trusted = [response.status == 200 for response in https.send(STRICT_HOST, HERE, requests)]
        trusted += [probe.reach(server, ca)["error"] == "", existing.probe_api(server, ca)["trusted"]]
        connection = routes["connect"](str(path))
        try:
            connection.connect()
        except ssl.SSLError:
            trusted.append(False)
        else:
            trusted.append(True)
        connection.close()
    assert trusted == [bundle != OTHER.certificate] * 5


@every_form
def test_the_autoscalers_server_accepts_clients_of_its_ca(tmp_path: Path, bundle: bytes) -> None:
    class Answers:
        def __getattr__(self, name: str) -> object:
            return None

    paths = Certificates(tmp_path / "server.crt", tmp_path / "server.key", tmp_path / "ca.crt")
    for path, content in zip(paths, (LEAF.certificate + CA.certificate, LEAF.key, bundle), strict=True):
        path.write_bytes(content)
    credentials = grpc.ssl_channel_credentials(ROOT.certificate, LEAF.key, LEAF.certificate)
    with (
        listen("127.0.0.1:0", paths, Answers(), lambda _: None) as port,
        grpc.secure_channel(f"127.0.0.1:{port}", credentials, [("grpc.enable_http_proxy", 0)]) as channel,
    ):
        call: Any = channel.unary_unary("/no/method")
        with pytest.raises(grpc.RpcError) as error:
            call(b"", timeout=20)
    assert error.value.code() is grpc.StatusCode.UNIMPLEMENTED


def put(directory: Path, bundle: bytes, key: bytes) -> None:
    directory.mkdir(exist_ok=True)
    (directory / "ca.crt").write_bytes(bundle)
    (directory / "ca.key").write_bytes(key)
    (directory / "ca.key").chmod(0o600)


def test_a_master_gets_files_that_kubernetes_reads_and_a_single_certificate_to_sign_with(tmp_path: Path) -> None:
    fakes = Fakes(tmp_path, hosts("m2"))
    cluster, target = fakes.context.cluster, fakes.context.secrets("m2")
    put(cluster.settings.pki_dir, BOM_UTF8 + ROOT.certificate.rstrip() + CA.certificate, BOM_UTF8 + CA.key)
    pki_steps.CREATE_PKI.apply(fakes.context, [])
    credentials.write(cluster, fakes.hosts[0], target, NOW)
    written = [(target / name).read_bytes() for name in ("ca.crt", "ca-signer.crt", "ca.key")]
    assert written == [ROOT.certificate + CA.certificate, CA.certificate, CA.key]


def rotating(tmp_path: Path, key: bytes) -> FakeControlPlane:
    """Return a cluster whose ca.crt has got a second CA, which the administrator's kubeconfig lacks."""
    plane = FakeControlPlane(tmp_path, "m2")
    old = credentials.read_pair(plane.settings.pki_dir, "ca")
    put(plane.settings.pki_dir, old.certificate + CA.certificate, key or old.key)
    return plane


def test_a_new_node_trusts_both_cas_of_a_rotation(tmp_path: Path) -> None:
    plane = rotating(tmp_path, b"")
    issue_credentials.ISSUE_CREDENTIALS.apply(plane.context, plane.new)
    assert (plane.context.secrets("m2") / "ca.crt").read_bytes() == (plane.settings.pki_dir / "ca.crt").read_bytes()


def test_no_master_gets_a_certificate_that_the_administrator_does_not_trust(tmp_path: Path) -> None:
    plane = rotating(tmp_path, CA.key)
    with pytest.raises(InputError, match=r"CN=cluster\b.* trust"):
        addition.inspect(plane.session(), plane.new, becomes="masters", progress=lambda _: None)


def test_status_reports_every_ca_of_a_bundle(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    ends = {each.ends for each in collect(rotating(tmp_path, b"").session()).certificates}
    assert x509.load_pem_x509_certificate(CA.certificate).not_valid_after_utc in ends
