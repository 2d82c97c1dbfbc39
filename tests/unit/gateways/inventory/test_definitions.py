"""The text of a variable is found in any version of a file."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.gateways.inventory import definitions

VARIABLES = Path("group_vars/all.yml")
WORDS = st.text("ab1 :#-", max_size=4)
VALUES = st.recursive(
    WORDS | st.integers(0, 9), lambda inner: st.lists(inner) | st.dictionaries(WORDS, inner), max_leaves=5
)
PIECES = st.sampled_from(
    ["a", ": ", "\n", "  ", "[", "]", "&x ", "*x", "<<", "!vault ", "hosts", "vars", "=", "'", "- "]
)


@settings(max_examples=60, derandomize=True, deadline=None)
@given(VALUES, VALUES)
def test_definitions_are_equal_if_their_values_are_whatever_the_layout(first, second):
    block = definitions.read({VARIABLES: yaml.safe_dump({"x_value": first})})
    for value in (first, second):
        flow = "# A comment.\n" + yaml.safe_dump({"x_value": value}, default_flow_style=True, sort_keys=False)
        assert (definitions.read({VARIABLES: flow}) == block) == (value == first)


@settings(max_examples=200, derandomize=True, deadline=None)
@given(st.lists(PIECES, max_size=12), st.sampled_from(["hosts/hosts.yml", "hosts/hosts.ini", "host_vars/n1"]))
def test_a_broken_file_in_an_old_commit_does_not_hide_the_others(pieces, label):
    assert "pool" in definitions.read({Path(label): "".join(pieces), VARIABLES: "pool: web"})


@pytest.mark.parametrize("text", ["$ANSIBLE_VAULT;1.1;AES256\n3132\n", "a: &x [*x]\n", "a: ["])
def test_a_file_that_cannot_be_parsed_counts_as_a_whole(text):
    assert list(definitions.read({VARIABLES: text})) == [definitions.UNREADABLE]


def test_a_hosts_variable_stays_the_same_when_the_host_moves():
    spare, worker = (
        definitions.read({Path("hosts/hosts"): f"[{group}]\nn1 pool=web\n"}) for group in ("standby", "workers")
    )
    assert (spare["pool"] == worker["pool"], spare[definitions.GROUPS] == worker[definitions.GROUPS]) == (True, False)
