from __future__ import annotations

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from scaler.model.iptables import Packet, dropped_by

PACKET = Packet("10.0.0.1", "10.0.0.2", "eth0", 10250)
PASSES = {
    "-p tcp -m multiport --dports 22,10000:10300 -j ACCEPT": True,
    '-s 10.0.0.0/8 -m comment --comment "not -j DROP" -j ACCEPT': True,
    "-m set --match-set nodes src -j ACCEPT": True,
    "-i eth+ -j site\n-A site -j ACCEPT": True,
    "! -s 10.0.0.0/8 -j ACCEPT": False,
    "-i lo -j ACCEPT": False,
    "-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT": False,
    "-p tcp -m tcp --dport 22 -j ACCEPT": False,
    "-j site\n-A site -j RETURN\n-A site -j ACCEPT": False,
}


@pytest.mark.parametrize("rule", PASSES)
def test_the_policy_drops_only_what_no_rule_may_accept(rule: str) -> None:
    assert dropped_by(f":INPUT DROP [0:0]\n-A INPUT {rule}", "INPUT", PACKET) == (
        "" if PASSES[rule] else "-P INPUT DROP"
    )


@seed(1)
@given(st.lists(st.sampled_from([*" ".join(PASSES).split(" "), "\n-A INPUT", "INPUT", "DROP", "::/0"]) | st.text()))
def test_any_text_has_a_verdict_that_is_one_of_its_rules(words: list[str]) -> None:
    rules = " ".join(["-A INPUT", *words])
    assert dropped_by(rules, "INPUT", PACKET) in rules
