from __future__ import annotations

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from scaler.errors import PreflightError
from scaler.model.backend_lines import backends, with_backends

ONE = {"m1": "10.0.0.1"}
TWO = {**ONE, "m2": "10.0.0.2"}
OTHERS = "\nbackend another-cluster\n server x 10.9.0.1:6443\nlisten ingress\n server m1 10.0.0.1:30080\n"
LINES = {
    "\tserver  k8s-01  10.0.0.1:6443 check inter 2s": "\tserver  m2  10.0.0.2:6443 check inter 2s",
    "  server m1:6443 max_fails=2; # first\r": "  server 10.0.0.2:6443 max_fails=2;\r",
}


@pytest.mark.parametrize("line", LINES)
def test_a_new_master_gets_a_line_like_the_others_and_nothing_else_changes(line: str) -> None:
    assert with_backends(f"backend any\n{line}{OTHERS}", ONE, TWO) == f"backend any\n{line}\n{LINES[line]}{OTHERS}"


@seed(1)
@given(st.text(), st.sampled_from(list(LINES)), st.text())
def test_every_change_can_be_undone_byte_for_byte(before: str, line: str, after: str) -> None:
    text = f"{before}\n#{line}\n{line}\n{after}"
    aside = with_backends(with_backends(text, ONE, TWO), TWO, TWO, ["10.0.0.1"])
    assert backends(aside, TWO) == ["10.0.0.2"]
    assert with_backends(aside, TWO, ONE) == text


def test_a_list_for_one_master_alone_is_not_guessed_about() -> None:
    with pytest.raises(PreflightError, match="different lists"):
        backends("backend a\nserver a m1:6443\nserver b m2:6443\nbackend b\nserver a m1:6443", TWO)
