from __future__ import annotations

import pytest

from scaler.model.redaction.commands import words_of
from scaler.model.redaction.known import SECRETS


def shown(line: str) -> str:
    SECRETS.learn_command(words_of(line))
    return SECRETS.hide(line)


@pytest.mark.parametrize(
    "line",
    [
        "apt-get update && DEBIAN_FRONTEND=noninteractive apt-get -y dist-upgrade",
        "mkdir -p /var/lib/x; dnf install -y kernel-core 2>&1 >/dev/null",
        'sh -c "/usr/local/bin/patch --since 1.33.4 $VERSION"',
    ],
)
def test_an_ordinary_command_stays_readable(line: str) -> None:
    assert shown(line) == line


@pytest.mark.parametrize(
    ("line", "secret"),
    [
        ("curl -u ops:lowercase localhost", "lowercase"),
        ("mysql -pS3cretWord", "S3cretWord"),
        ("sshpass -p lowercase ssh", "lowercase"),
        ("register --activation-key=lowercase", "lowercase"),
        ("pro attach C1a2b3c4d5", "C1a2b3c4d5"),
        ("echo 'a!B:c/9' | login", "a!B"),
        ("curl 'https://localhost/T0/Xy12345678", "Xy12345678"),
    ],
)
def test_a_possible_secret_is_hidden(line: str, secret: str) -> None:
    assert secret not in shown(line)
