"""What a user sets beside scaler's variables arrives in files and units as it was written."""

from __future__ import annotations

import yaml
from hypothesis import given
from hypothesis import strategies as st

from scaler.clients.ansible.extra_settings import with_fields, with_flags
from scaler.clients.probes.components import read
from scaler.clients.probes.components.model import Text

UNIT = """\
[Service]
ExecStartPre=/bin/true
ExecStart=/usr/local/bin/kube-apiserver \\
  --authorization-mode=Node,RBAC \\
  --profiling=false \\
  --v=2
Restart=always
"""


def flags(unit: str) -> dict[str, list[str]]:
    """Read the unit's flags by scaler's own reader of units, which other installers' units go through."""
    found: dict[str, list[str]] = {}
    component = read.of_unit("kube-apiserver", [Text(path="/u", text=unit)], environment={}, configs={})
    for flag in component.flags:
        found.setdefault(flag.name, []).append(flag.value)
    return found


def test_empty_settings_change_no_byte() -> None:
    assert with_flags(UNIT, {}) == UNIT
    assert with_fields("# a comment\na: 1\n", {}) == "# a comment\na: 1\n"


def test_a_flag_comes_in_place_of_the_same_one_or_beside_the_others() -> None:
    given = {"v": 4, "oidc-issuer-url": "https://a.example", "profiling": True, "api-audiences": ["a", "b"]}
    assert flags(with_flags(UNIT, given)) == {
        "authorization-mode": ["Node,RBAC"],
        "v": ["4"],
        "oidc-issuer-url": ["https://a.example"],
        "profiling": ["true"],
        "api-audiences": ["a", "b"],
    }


def test_null_takes_a_flag_out_and_the_rest_of_the_unit_stays() -> None:
    unit = with_flags(UNIT, {"authorization-mode": None, "v": None})
    assert flags(unit) == {"profiling": ["false"]}
    assert unit.startswith("[Service]\nExecStartPre=/bin/true\nExecStart=/usr/local/bin/kube-apiserver \\\n")
    assert unit.endswith("--profiling=false\nRestart=always\n")


@given(st.text(st.characters(codec="utf-8", exclude_categories=["C", "Z"], include_characters=" "), min_size=1))
def test_any_value_of_a_flag_stays_that_text(value: str) -> None:
    assert flags(with_flags(UNIT, {"oidc-username-prefix": value}))["oidc-username-prefix"] == [value]


def test_a_line_break_is_written_as_systemd_reads_it() -> None:
    assert '"--a=b\\nc"' in with_flags(UNIT, {"a": "b\nc"})


def test_maps_are_merged_lists_are_replaced_and_null_takes_a_field_out() -> None:
    own = "authentication: {anonymous: {enabled: false}, webhook: {enabled: true}}\nclusterDNS: [a]\nfailSwapOn: true\n"
    given = {"authentication": {"webhook": {"cacheTTL": "1m"}}, "clusterDNS": ["b"], "failSwapOn": None}
    assert yaml.safe_load(with_fields(own, given)) == {
        "authentication": {"anonymous": {"enabled": False}, "webhook": {"enabled": True, "cacheTTL": "1m"}},
        "clusterDNS": ["b"],
    }


def test_null_in_a_map_that_the_file_does_not_have_is_no_field() -> None:
    assert yaml.safe_load(with_fields("a: 1\n", {"b": {"c": None, "d": 2}})) == {"a": 1, "b": {"d": 2}}
