"""The variables with lookups are found in each kind of file."""

from __future__ import annotations

from pathlib import Path

import pytest

from scaler.inventory.definitions import find_lookups

VARIABLES = Path("group_vars/all.yml")
LOOKUP = "\"{{ lookup('env', 'POOL') }}\""


@pytest.mark.parametrize(
    ("label", "text"),
    [
        ("group_vars/all.yml", f"pool: {LOOKUP}\nzone: a\n"),
        ("host_vars/n1", f"pool: {{names: [{LOOKUP}]}}\n"),
        ("hosts/hosts.yml", f"all:\n  hosts:\n    n1:\n      pool: {LOOKUP}\n"),
        ("hosts/hosts.ini", f"[workers]\nn1 zone=a\n[workers:vars]\npool={LOOKUP}\n"),
    ],
)
def test_a_lookup_is_found(label, text):
    assert find_lookups({Path(label): text}) == {"pool"}


def test_a_variable_that_refers_to_a_lookup_counts_too():
    text = f"pool: '{{{{ second }}}}'\nsecond: '{{{{ first }}}}'\nfirst: {LOOKUP}\nzone: first\n"
    assert find_lookups({VARIABLES: text}) == {"pool", "second", "first"}


@pytest.mark.parametrize("text", ["", "$ANSIBLE_VAULT;1.1;AES256\n3132\n", "a: &x [*x]\n", "a: [", "#!/bin/sh\n"])
@pytest.mark.parametrize("label", ["hosts/hosts.yml", "host_vars/n1"])
def test_a_file_that_cannot_be_parsed_does_not_hide_the_others(label, text):
    assert find_lookups({Path(label): text, VARIABLES: f"pool: {LOOKUP}"}) == {"pool"}
