"""An error names its host once."""

from __future__ import annotations

import pytest

from scaler.cli.output import outcome
from scaler.errors import StepError
from scaler.preflight import as_text, of_error


@pytest.mark.parametrize("message", ["n2 (root@10.0.0.2:22): SSH does not answer", "n2: root@10.0.0.2:22 is refused"])
def test_the_name_is_not_repeated_and_the_login_stays(message: str) -> None:
    texts = [
        str(outcome.error(None, {"n2": message})),
        as_text([of_error("n2", "unreachable", StepError(message))]),
        StepError(f"n1: its disk is full\nn2: {message}").message,
    ]
    assert [(text.count("n2"), "root@10.0.0.2:22" in text) for text in texts] == [(1, True)] * 3


def test_the_name_of_another_host_stays() -> None:
    message = "n2: n21 (root@10.0.0.21:22): SSH does not answer"
    assert str(outcome.error(None, {"n2": message})).endswith(message)
