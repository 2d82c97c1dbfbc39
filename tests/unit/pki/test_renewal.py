from __future__ import annotations

import subprocess
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.pki import bundles
from scaler.pki.certificates import CLIENT, CertificateSubject, is_ca, issue
from scaler.pki.renewal import Signer
from tests.certificates import create_ca

if TYPE_CHECKING:
    from pathlib import Path

    from cryptography import x509

NOW = datetime.now(UTC)
LATER = NOW + timedelta(minutes=1)


def parsed(pem: bytes) -> x509.Certificate:
    return bundles.certificates(pem)[0]


@pytest.mark.parametrize("ca_extensions", ["basicConstraints=critical,CA:true\nsubjectKeyIdentifier=hash", ""])
def test_openssl_accepts_old_and_new_leaves_under_the_old_and_the_new_ca(tmp_path: Path, ca_extensions: str) -> None:
    """As Kubernetes' manual makes them: RSA, and the leaf names its CA's serial number; or a CA of version 1."""
    (tmp_path / "ca.ext").write_text(ca_extensions)
    (tmp_path / "leaf.ext").write_text("authorityKeyIdentifier=keyid,issuer:always\nsubjectAltName=IP:10.0.0.1,DNS:m1")

    def openssl(line: str) -> None:
        subprocess.run(["openssl", *line.split()], cwd=tmp_path, check=True, capture_output=True)

    openssl("req -new -newkey rsa:2048 -nodes -keyout ca.key -subj /C=CN/CN=kubernetes -out ca.csr")
    openssl("x509 -req -in ca.csr -signkey ca.key -days 9 -out ca.crt" + " -extfile ca.ext" * bool(ca_extensions))
    openssl("req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout leaf.key -subj /CN=m1 -out leaf.csr")
    openssl("x509 -req -in leaf.csr -CA ca.crt -CAkey ca.key -set_serial 2 -days 5 -extfile leaf.ext -out leaf.crt")
    ca, leaf = (parsed((tmp_path / f"{name}.crt").read_bytes()) for name in ("ca", "leaf"))
    signer = Signer([ca], [leaf], lambda _: [(tmp_path / name).read_text() for name in ("leaf.key", "ca.key")], NOW)
    signer.due |= {ca, leaf}
    for name, new in (("ca", signer.renew_ca(ca)), ("leaf", signer.renew(leaf))):
        assert (new.not_valid_after_utc > NOW + timedelta(days=364), is_ca(new)) == (True, name == "ca")
        (tmp_path / f"new-{name}.crt").write_bytes(bundles.as_pem(new))
    for name in ("ca.crt", "new-ca.crt"):
        openssl(f"verify -CAfile {name} -verify_hostname m1 leaf.crt new-leaf.crt")


def test_a_leaf_ends_with_its_intermediate_ca_which_only_the_root_can_renew() -> None:
    root = create_ca("root")
    own = create_ca("own", root, days=100)
    leaf = parsed(issue(own, CertificateSubject("m1"), [CLIENT], NOW).certificate)
    cas = [parsed(root.certificate), parsed(own.certificate)]
    signer = Signer(cas, [leaf], lambda _: [own.key.decode()], LATER)
    assert (signer.can_sign(leaf), signer.can_sign(cas[1])) == (True, False)
    assert signer.renew(leaf).not_valid_after_utc == cas[1].not_valid_after_utc
    longer = parsed(create_ca("own", root, days=900, renews=own).certificate)
    signer = Signer([*cas, longer], [leaf], lambda _: [own.key.decode()], LATER)
    assert signer.renew_ca(cas[1]) == longer
    assert signer.renew(leaf).not_valid_after_utc > NOW + timedelta(days=364)


def test_a_certificate_that_only_names_the_ca_is_not_signed() -> None:
    ca, forged = create_ca("kubernetes"), create_ca("kubernetes")
    leaf = parsed(issue(forged, CertificateSubject("admin", "system:masters"), [CLIENT], NOW).certificate)
    signer = Signer([parsed(ca.certificate)], [], lambda _: [ca.key.decode()], NOW)
    assert not signer.can_sign(leaf)
    with pytest.raises(InputError):
        signer.renew(leaf)
