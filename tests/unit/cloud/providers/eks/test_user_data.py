"""Labels of nodegroups in the forms of user data."""

from __future__ import annotations

import base64
import gzip
from email.mime.multipart import MIMEMultipart
from email.mime.text import MIMEText

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.cloud.providers.eks.copies import pool_labels

pytestmark = pytest.mark.cloud

KEY = "eks.amazonaws.com/nodegroup"


def read(data: bytes) -> dict[str, str]:
    return pool_labels(base64.b64encode(data).decode(), "web")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"bootstrap.sh prod --kubelet-extra-args '--node-labels=a=b,{KEY}=web --max-pods=17'", {KEY: "web"}),
        (f'[settings.kubernetes.node-labels]\r\n"{KEY}" = "web"\r\n', {KEY: "web"}),
        (f'flags:\n- "--node-labels={KEY}=older"', {KEY: "older"}),
        (f'export GROUP="web"\nkubelet --node-labels={KEY}=${{GROUP}}', {KEY: "web"}),
        (f"GROUP=$(read-tag)\nkubelet --node-labels=team=web,{KEY}=$GROUP", {}),
        (f"  # --node-labels={KEY}=web", {}),
        (f"--node-labels={KEY}-image=ami-1,pool=web", {}),
    ],
)
def test_finds_a_fixed_label_in_each_encoding(text: str, expected: dict[str, str]) -> None:
    multipart = MIMEMultipart(_subparts=[MIMEText(text, "x-shellscript", "utf-8")]).as_bytes()
    for data in (text.encode(), multipart):
        assert read(data) == read(gzip.compress(data)) == expected


@settings(derandomize=True, max_examples=100, deadline=None)
@given(st.sampled_from([b"", b"\x1f\x8b\x08", b"Content-Type: multipart/mixed; boundary="]), st.binary(), st.text())
def test_other_data_has_no_label(start: bytes, data: bytes, text: str) -> None:
    assert read(start + data) == pool_labels(text, "web") == {}
