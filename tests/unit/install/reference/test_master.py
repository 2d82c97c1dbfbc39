from __future__ import annotations

from datetime import UTC, datetime

import pytest
import trustme
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa

from scaler.control_plane.etcd.health import addition_refusal
from scaler.errors import PreflightError
from scaler.install.reference import master
from scaler.install.reference.component_files import ComponentFiles, FoundFile
from scaler.install.reference.master import Part
from scaler.install.reference.master_bundle import master_files, member_files
from scaler.model import setting_lines
from scaler.model.etcd import EtcdState, Member, MemberStatus
from scaler.pki import alike
from scaler.pki.certificates import Pair, alternative_names
from tests.fakes.ssh import FakeSsh
from tests.unit.examples import N1, N2


def part(command: str, text: str) -> Part:
    commands = {command.split(maxsplit=1)[0]: tuple(command.split())}
    return Part(N1, ComponentFiles(units=(), commands=commands, files={"/f": FoundFile(text=text)}, kubeconfigs={}))


@pytest.mark.parametrize(
    "text",
    [
        "  --etcd-servers=LIST \\\n  --etcd-servers-overrides=/events#https://e:2379",
        'OPTS="--v=2 --etcd-servers=LIST"\r\n# --etcd-servers=https://old:2379',
        "exec kube-apiserver --etcd-servers 'LIST' --v 2",
        'ENDPOINTS="LIST"\nExecStart=x --etcd-servers=${ENDPOINTS}',
    ],
)
def test_etcd_servers_are_changed_where_they_stand(text: str) -> None:
    old = {"/f": text.replace("LIST", "https://a:2379,https://b:2379"), "/other": "--v=2"}
    assert setting_lines.with_changes(old, "etcd-servers", "https://c:2379") == {
        "/f": text.replace("LIST", "https://c:2379")
    }


def test_the_issuer_of_tokens_keeps_the_first_masters_address() -> None:
    issuer = f"--service-account-issuer=https://{N1.address}:6443"
    texts = master_files(part("kube-apiserver", f"--bind-address={N1.address} {issuer}"), N2, ())
    assert texts == {"/f": f"--bind-address={N2.address} {issuer}"}


@pytest.mark.parametrize(
    ("command", "text"), [("etcd --name=etcd-1", "--name=etcd-1"), ("etcd --config-file=/f", "name: a")]
)
def test_a_member_never_founds_a_cluster_and_keeps_the_tuning(command: str, text: str) -> None:
    tuning = "quota-backend-bytes: 8589934592\nelection-timeout: 2000"
    written = "\n".join(member_files(part(command, f"{text}\n{tuning}"), N2, "a=x,n2=y").values())
    assert all(each in written for each in ("existing", "a=x,n2=y", f"n2\n{tuning}"))


@pytest.mark.parametrize(("quota", "refused"), [(0, True), (8 << 30, False)])
def test_the_size_of_the_database_is_compared_with_the_members_quota(quota: int, *, refused: bool) -> None:
    status = MemberStatus.model_validate(
        {"header": {"member_id": 1}, "version": "3.5.9", "dbSize": 3 << 30, "leader": 1}
    )
    state = EtcdState(members=(Member(id=1, name="a"),), status={1: status}, healthy=frozenset({1}), quota=quota)
    assert bool(addition_refusal(state, ())) is refused


def test_the_quota_that_a_member_reports_counts_before_the_inventorys() -> None:
    status = MemberStatus.model_validate({"dbSize": 1800 << 20, "dbSizeQuota": 8 << 30, "leader": 1})
    state = EtcdState(members=(Member(id=1, name="a"),), status={1: status}, healthy=frozenset({1}))
    assert addition_refusal(state, ()) is None
    small = {1: status.model_copy(update={"quota": 2 << 30})}
    assert addition_refusal(state.model_copy(update={"status": small, "quota": 8 << 30}), ())


@pytest.mark.parametrize(
    ("command", "text", "expected"),
    [
        ("etcd --quota-backend-bytes=5", "--quota-backend-bytes=5", "--quota-backend-bytes=9"),
        ("etcd --config-file=/f", "name: a", "\nquota-backend-bytes: 9\n"),
        ("etcd", "", "ETCD_QUOTA_BACKEND_BYTES=9"),
    ],
)
def test_a_copy_of_a_member_gets_the_largest_quota(command: str, text: str, expected: str) -> None:
    assert expected in "".join(member_files(part(command, text), N2, "", 9).values())


def test_a_certificate_has_the_references_subject_names_lifetime_and_kind_of_key() -> None:
    ca = trustme.CA(key_type=trustme.KeyType.RSA)
    like = ca.issue_cert("api.example", "n1", N1.address, key_type=trustme.KeyType.RSA).cert_chain_pems[0].bytes()
    signer = Pair(ca.cert_pem.bytes(), ca.private_key_pem.bytes())
    pair = alike.issue(
        like.decode(), signer, lambda name: part("etcd", "").replace_identity(name, N2), datetime.now(UTC)
    )
    old, new = map(x509.load_pem_x509_certificate, (like, pair.certificate))
    assert (new.subject, new.not_valid_after_utc) == (old.subject, old.not_valid_after_utc)
    assert isinstance(new.public_key(), rsa.RSAPublicKey)
    assert new.public_key() != old.public_key()
    assert {"api.example", "n2", N2.address} <= set(alternative_names(pair.certificate.decode()))
    assert alike.issued_by(pair.certificate.decode(), signer.certificate.decode())


@pytest.mark.parametrize(
    ("components", "running"), [(["etcd"], []), (master.CONTROL_PLANE, []), (master.CONTROL_PLANE, ["kube-scheduler"])]
)
def test_a_stopped_component_is_the_only_obstacle(
    monkeypatch: pytest.MonkeyPatch, components: list[str], running: list[str]
) -> None:
    units = tuple(f"{name}.service" for name in running)
    setup = ComponentFiles(units=units, commands={name: (name,) for name in running}, files={}, kubeconfigs={})
    monkeypatch.setattr(master, "find", lambda *_, **__: setup)
    with pytest.raises(PreflightError, match=f"no {components[0]} runs") as refusal:
        master.read(FakeSsh({}), N1, components)
    assert "TLS" not in refusal.value.message
