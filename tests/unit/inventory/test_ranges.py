"""Ranges of hosts have the hosts that Ansible finds in them."""

from __future__ import annotations

from ansible.errors import AnsibleError
from ansible.plugins.inventory import expand_hostname_range
from hypothesis import HealthCheck, given, reject, settings
from hypothesis import strategies as st

from scaler.inventory import ranges

BOUNDS = st.sampled_from(["", "0", "1", "3", "01", "09", "12", "-2", "1_0", "a", "c", "z", "B"])
RANGES = st.builds("[{}:{}{}]".format, BOUNDS, BOUNDS, st.sampled_from(["", ":2", ":-1"]))


@settings(deadline=None, max_examples=100, suppress_health_check=[HealthCheck.filter_too_much])
@given(st.lists(RANGES, min_size=1, max_size=2))
def test_a_range_has_the_same_hosts_as_for_ansible(parts: list[str]) -> None:
    pattern = f"w{'-'.join(parts)}.example"
    try:
        hosts = expand_hostname_range(pattern)
    except AnsibleError, ValueError:
        reject()
    assert ranges.expand(pattern) == hosts
    assert ranges.count(pattern, 10_000) >= len(hosts)


@given(st.text("[]:0129az-", max_size=12))
def test_any_name_can_be_counted(pattern: str) -> None:
    assert ranges.count(pattern, 100) >= 1
