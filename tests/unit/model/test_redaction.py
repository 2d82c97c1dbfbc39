from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.model.redaction import redact, secrets_in

BASE64 = "LS0tLS1CRUdJTiBSU0EgUFJJVkFURSBLRVktLS0tLQpNSUlF"
SECRETS = [
    ("-----BEGIN EC PRIVATE KEY-----\nMHcCAQEE\n-----END EC PRIVATE KEY-----", "MHcCAQEE"),
    ("token abcdef.0123456789abcdef was rejected", "0123456789abcdef"),
    ("proxyconnect https://ops:p@ss/word@proxy:3128", "ss/word"),
    ("Authorization: Bearer k8s-aws-v1.aHR0cHM6", "aHR0cHM6"),
    ("eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJrOHMifQ.c2ln", "eyJpc3Mi"),
    ("etcdctl --password=hunter2 get", "hunter2"),
    ('{"AccessKeySecret": "two words"}', "words"),
    ("AWS_SECRET_ACCESS_KEY=wJalr", "wJalr"),
    ("users:\n  password: hunter2\n", "hunter2"),
    ("auth_pass s3cr3t", "s3cr3t"),
    (f"client-key-data {BASE64}", BASE64),
]


@pytest.mark.parametrize(("text", "secret"), SECRETS)
@given(around=st.text("ab :=\n", max_size=12))
def test_a_secret_is_hidden_wherever_it_stands(text: str, secret: str, around: str) -> None:
    assert secret not in redact(f"{around}\n{text}\n{around}")


@pytest.mark.parametrize(
    "text",
    [
        "cannot create the bootstrap token: secrets is forbidden",
        "dial https://10.0.0.1:6443/readyz: connection refused",
        f"sha256:{'0a' * 32} differs",
        "/var/lib/kubelet/pods/volumes/kubernetes/projected/serviceaccount is full",
        "Basic authentication is not supported",
    ],
)
def test_a_reason_stays_readable(text: str) -> None:
    assert redact(text) == text


def test_secrets_of_variables_are_found_by_their_names() -> None:
    variables = {
        "keepalived_password": "letmein",
        "etcd_environment": ["GOMAXPROCS=123456", "VAULT_TOKEN=s.abcdef"],
        "containerd_proxy": "http://ops:hunter22@proxy",
        "kube_apiserver_extra_args": {"token-auth-file": "/etc/tokens.csv"},
    }
    assert set(secrets_in(variables)) == {"letmein", "s.abcdef", "hunter22"}
