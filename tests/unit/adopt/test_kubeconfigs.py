"""An administrator's kubeconfig works on this machine, and none of its secrets is ever shown."""

from __future__ import annotations

import base64
from datetime import UTC, datetime

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.adopt import kubeconfigs
from scaler.adopt.model import Administrator
from scaler.errors import InputError
from scaler.pki import certificates
from scaler.pki.certificates import CertificateSubject
from tests.unit.adopt.readings import error_of

CONFIG = """\
apiVersion: v1
kind: Config
clusters:
- {name: old, cluster: {server: "https://192.0.2.1:1"}}
- {name: k, cluster: {server: "https://127.0.0.1:6443", certificate-authority: ssl/ca.pem}}
users:
- {name: admin, user: {client-certificate: /ssl/admin.pem, client-key: /ssl/admin-key.pem}}
contexts:
- {name: c, context: {cluster: k, user: admin}}
current-context: c
"""
SECRET = "TOP-SECRET-KEY"


def encoded(text: bytes) -> str:
    return base64.b64encode(text).decode()


def administrator(
    text: str = CONFIG, key: bytes = SECRET.encode(), organization: str = "system:masters"
) -> Administrator:
    now = datetime.now(UTC)
    ca = certificates.new_ca("kubernetes", now)
    pair = certificates.issue(ca, CertificateSubject("admin", organization), [certificates.CLIENT], now)
    files = {"ssl/ca.pem": ca.certificate, "/ssl/admin.pem": pair.certificate, "/ssl/admin-key.pem": key}
    return Administrator.model_validate(
        {"path": "/root/.kube/config", "text": text, "files": {name: encoded(data) for name, data in files.items()}}
    )


def test_files_are_embedded_and_other_clusters_left_out() -> None:
    text = kubeconfigs.portable(administrator(), "10.0.0.1:6443")
    config = yaml.safe_load(text)
    assert [each["cluster"]["server"] for each in config["clusters"]] == ["https://10.0.0.1:6443"]
    assert set(config["users"][0]["user"]) == {"client-certificate-data", "client-key-data"}
    assert config["users"][0]["user"]["client-key-data"] == encoded(SECRET.encode())
    assert kubeconfigs.is_administrator(text)
    assert not kubeconfigs.is_administrator(kubeconfigs.portable(administrator(organization="dev"), "10.0.0.1:6443"))


def test_a_file_that_is_missing_is_named() -> None:
    with pytest.raises(InputError, match=r"/root/\.kube/config .*/ssl/admin-key\.pem"):
        kubeconfigs.portable(administrator(key=b""), "10.0.0.1:6443")


def test_keys_are_not_in_what_is_printed() -> None:
    assert SECRET not in repr(administrator(text=f"{CONFIG}# {SECRET}"))


@settings(derandomize=True, max_examples=80, deadline=None)
@given(at=st.integers(0, len(CONFIG)), length=st.integers(0, 60), put=st.text("{}[]:-&*!\n\t x", max_size=6))
def test_a_damaged_file_is_an_error_without_its_content(at: int, length: int, put: str) -> None:
    damaged = Administrator.model_validate(
        {"path": "/k", "text": f"{CONFIG[:at]}{put}{CONFIG[at + length :]}# {SECRET}", "files": {"ssl/ca.pem": "QQ=="}}
    )
    error = error_of(lambda: kubeconfigs.portable(damaged, "10.0.0.1:6443"))
    if error is not None:
        assert isinstance(error, InputError)
        assert SECRET not in str(error)
        assert error.__cause__ is None
