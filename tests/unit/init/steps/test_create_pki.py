from __future__ import annotations

import base64
from typing import TYPE_CHECKING

import pytest
from cryptography import x509
from cryptography.x509.oid import NameOID
from ruamel.yaml import YAML

from scaler.clients.kube import kubeconfig
from scaler.clients.local.files import write_atomically
from scaler.errors import InputError
from scaler.init.steps.pki import CREATE_PKI as STEP
from scaler.pki.certificates import new_ca, new_service_account_key
from tests.fakes.clock import BEGIN
from tests.fakes.context import Fakes, host

if TYPE_CHECKING:
    from pathlib import Path

KEYS = ("ca.key", "etcd-ca.key", "front-proxy-ca.key", "sa.key", "encryption.yaml")


@pytest.fixture
def fakes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fakes:
    # With the one key of all other tests, a replaced key would go unnoticed.
    monkeypatch.setattr("scaler.init.steps.pki.new_service_account_key", new_service_account_key)
    created = Fakes(tmp_path, [host("m1", 1)])
    created.context.cluster.settings.admin_kubeconfig.unlink()
    return created


def make(fakes: Fakes) -> Path:
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    return fakes.context.cluster.settings.pki_dir


def test_only_the_owner_can_read_the_keys(fakes: Fakes) -> None:
    pki = make(fakes)
    modes = {path.name: path.stat().st_mode & 0o777 for path in pki.iterdir()}
    assert {modes[name] for name in KEYS} == {0o600}
    assert pki.stat().st_mode & 0o777 == 0o700
    assert fakes.context.cluster.settings.admin_kubeconfig.stat().st_mode & 0o777 == 0o600


def test_a_run_that_ended_after_the_key_of_a_ca_is_finished(fakes: Fakes) -> None:
    def write_until_key(path: Path, content: bytes, mode: int = 0o644) -> None:
        write_atomically(path, content, mode=mode)
        if path.name == "ca.key":
            raise KeyboardInterrupt

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr("scaler.init.steps.pki.write_atomically", write_until_key)
        with pytest.raises(KeyboardInterrupt):
            make(fakes)
    assert {path.name for path in make(fakes).glob("ca.*")} == {"ca.crt", "ca.key"}


def test_the_cas_are_distinct(fakes: Fakes) -> None:
    pki = make(fakes)
    keys = {(pki / f"{name}.key").read_bytes() for name in ("ca", "etcd-ca", "front-proxy-ca")}
    assert len(keys) == 3


def test_the_administrator_goes_through_the_load_balancer_and_is_signed_by_the_ca(fakes: Fakes) -> None:
    pki = make(fakes)
    path = fakes.context.cluster.settings.admin_kubeconfig
    admin = kubeconfig.read(path)
    assert admin.server == "https://10.0.0.5:6443"
    assert admin.ca == (pki / "ca.crt").read_bytes()
    user = YAML(typ="safe", pure=True).load(path.read_text())["users"][0]["user"]
    certificate = x509.load_pem_x509_certificate(base64.b64decode(user["client-certificate-data"]))
    groups = [each.value for each in certificate.subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)]
    assert groups == ["system:masters"]
    certificate.verify_directly_issued_by(x509.load_pem_x509_certificate(admin.ca))


def test_existing_files_are_kept_byte_for_byte(fakes: Fakes) -> None:
    pki = make(fakes)
    before = {path: path.read_bytes() for path in (*pki.iterdir(), fakes.context.cluster.settings.admin_kubeconfig)}
    make(fakes)
    assert {path: path.read_bytes() for path in before} == before


@pytest.mark.parametrize("name", ["ca.key", "ca.crt", "etcd-ca.key"])
def test_a_ca_without_its_key_or_certificate_is_refused_and_not_created_again(fakes: Fakes, name: str) -> None:
    pki = make(fakes)
    (pki / name).unlink()
    before = {path: path.read_bytes() for path in pki.iterdir()}
    with pytest.raises(InputError, match=f"{name} is missing"):
        STEP.apply(fakes.context, fakes.hosts)
    assert {path: path.read_bytes() for path in pki.iterdir()} == before


def test_a_key_that_others_may_read_is_refused_with_the_remedy(fakes: Fakes) -> None:
    pki = make(fakes)
    (pki / "ca.key").chmod(0o644)
    with pytest.raises(InputError, match=r"ca\.key .*0644") as caught:
        STEP.apply(fakes.context, fakes.hosts)
    assert caught.value.hint == f"chmod 600 {pki / 'ca.key'}"


def test_a_key_of_another_ca_is_refused(fakes: Fakes) -> None:
    pki = make(fakes)
    (pki / "ca.key").write_bytes(new_ca("another", BEGIN).key)
    with pytest.raises(InputError, match="does not belong to its certificate"):
        STEP.apply(fakes.context, fakes.hosts)


def test_a_missing_public_service_account_key_is_derived_from_the_private_one(fakes: Fakes) -> None:
    pki = make(fakes)
    public = (pki / "sa.pub").read_bytes()
    (pki / "sa.pub").unlink()
    make(fakes)
    assert (pki / "sa.pub").read_bytes() == public
    (pki / "sa.key").unlink()
    with pytest.raises(InputError, match=r"sa\.key .*missing"):
        make(fakes)
