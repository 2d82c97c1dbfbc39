from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.model.redaction.forms import redact, secrets_in
from scaler.model.redaction.known import Secrets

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


@given(st.text(st.characters(exclude_categories=["Cs"]), max_size=20))
def test_a_value_from_vault_is_hidden_in_each_spelling(middle: str) -> None:
    secret = f"Zq1begin{middle}Zq2theend"
    known = Secrets()
    known.learn_encrypted({"x_any": secret}, [secret])
    assert "Zq" not in known.hide(f"{secret} {secret!r} {json.dumps(secret)}")


@given(st.text('ab1"{, ', min_size=1, max_size=5).filter(str.strip))
def test_a_short_value_from_vault_is_hidden_only_as_its_variable(secret: str) -> None:
    variables = {"etcd_config": {"pin": secret, "number": 73914628}, "kubelet_max_pods": 200}
    known = Secrets()
    known.learn_encrypted(variables, [secret, 73914628, 200])
    hidden = known.hide_json({"name": secret, secret: True, "variables": variables})
    assert hidden["variables"]["etcd_config"].pop("pin").strip() == "***"
    assert hidden == {"name": secret, secret: True, "variables": {**variables, "etcd_config": {"number": -1}}}
    assert known.hide(f"--pin={secret.strip()} on ab1") == "--pin=*** on ab1"


@pytest.mark.parametrize(
    "text",
    [
        "SHA256:uNiVztksCsDhcc0u9e8BujQXVUpKZIDTMczCvj3tD2s",
        "docker://localhost:5000/pause@sha256:0a0a",
        "https://[::1]:2379,ops@localhost",
        "ssh://git@localhost/inventory.git",
        "like http://USER:PASSWORD@HOST:PORT",
        "--token-auth-file=/etc/tokens.csv --authentication-token-webhook=true",
        "TOKEN=$(cat /etc/token) update",
        "worker.examplecompany12.test",
    ],
)
def test_output_keeps_what_only_resembles_a_secret(text: str) -> None:
    assert Secrets().hide(text) == text
