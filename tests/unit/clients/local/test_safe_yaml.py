"""YAML that would take all time or memory is refused with its line; other YAML loads as usual."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st
from ruamel.yaml import YAML

from scaler.clients.local import safe_yaml
from scaler.errors import InputError
from tests.unit.examples import aliases

if TYPE_CHECKING:
    from collections.abc import Callable


def with_ruamel(where: str, content: str) -> object:
    return safe_yaml.load_with(YAML(pure=True), where, content)


LOADERS = [safe_yaml.load, safe_yaml.load_all, safe_yaml.compose, with_ruamel]


TOO_MUCH = {
    "aliases": (aliases("x", "[%s]", 10), "f:7: has more than 1,000,000 values"),
    "merge keys": (aliases("{a: b}", "{<<: [%s]}", 10), "f:7: has more than 1,000,000 values"),
    "long text": (aliases("x" * 100_000, "[%s]", 4), "f:4: has more than 1,000,000 values"),
    "lists": ("a: " + "[" * 200 + "]" * 200, "f:1: is nested more than 100 levels"),
    # Newer releases of libyaml notice this one first.
    "open lists": ("a: " + "[" * 100_000, "f:1: .*nest"),
    "maps": ("".join(f"{' ' * n}a:\n" for n in range(200)), "f:101: is nested more than 100 levels"),
    "nested aliases": (aliases("x", "[%s]", 2000, times=1), "f:101: is nested more than 100 levels"),
    "cycle": ("a: &a\n  b: *a\n", "f:2: is nested more than 100 levels"),
    "cycle by a merge key": ("a: &a\n  <<: *a\n", "f:2: is nested more than 100 levels"),
    "long number": ("a: 0x" + "f" * 5000, "f:1: has a number of more than 1000 digits"),
    "long number in base 60": ("a: 1" + ":1" * 5000, "f:1: has a number of more than 1000 digits"),
}


@pytest.mark.parametrize("load", LOADERS)
@pytest.mark.parametrize("case", TOO_MUCH)
def test_yaml_over_a_limit_is_refused_with_its_line(load: Callable[[str, str], object], case: str) -> None:
    content, message = TOO_MUCH[case]
    with pytest.raises(InputError, match=message):
        load("f", content)


def test_the_limits_apply_to_text_that_only_yaml_1_2_allows() -> None:
    assert with_ruamel("f", "a: &x.y 20:00\nb: *x.y\n") == {"a": "20:00", "b": "20:00"}
    with pytest.raises(InputError, match="more than 1,000,000 values"):
        with_ruamel("f", "a: &x.y 1\n" + aliases("x", "[%s]", 10))


def test_the_deepest_nesting_is_loaded() -> None:
    content = "[" * safe_yaml.MAX_DEPTH + "]" * safe_yaml.MAX_DEPTH
    assert str(safe_yaml.load("f", content)) == content
    assert str(with_ruamel("f", content)) == content


def test_5000_hosts_can_share_50_variables() -> None:
    shared = ", ".join(f"x_{n}: {n}" for n in range(50))
    content = f"shared: &s {{{shared}}}\n" + "".join(f"w{n}: {{<<: *s}}\n" for n in range(5000))
    assert safe_yaml.load("f", content)["w4999"]["x_49"] == 49


@pytest.mark.parametrize("value", ["!!int x", "!!bool x", "!!float ''", "{[a]: b}", "*a", "\x00"])
def test_a_value_that_cannot_be_built_is_an_input_error(value: str) -> None:
    with pytest.raises(InputError, match="not YAML"):
        safe_yaml.load("f", f"a: {value}")


@pytest.mark.parametrize("load", [safe_yaml.load, with_ruamel])
@pytest.mark.parametrize(
    "line",
    ["a:s3cr3t", "a: !s3cr3t x", "a: *s3cr3t", "a: !!int s3cr3t", "a: !!bool s3cr3t", "b: s3cr3t", "a: !s3cr3t!x y"],
)
def test_an_error_does_not_quote_a_value(load: Callable[[str, str], object], line: str) -> None:
    with pytest.raises(InputError) as refused:
        load("f", f"b: s3cr3t\n{line}\nc: !!int x\n")
    assert "s3cr3t" not in refused.value.message + refused.value.hint


def count(value: object) -> int:
    if isinstance(value, dict):
        return 1 + sum(1 + count(each) for each in value.values())
    return 1 + sum(map(count, value)) if isinstance(value, list) else 1


@settings(deadline=None, max_examples=50, derandomize=True)
@given(st.recursive(st.integers(), lambda inner: st.lists(inner) | st.dictionaries(st.text("ab"), inner), max_leaves=9))
def test_the_size_counts_each_alias_as_its_value(value: object) -> None:
    shared = [value, {"again": value}, value]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(safe_yaml, "MAX_VALUES", count(shared))
        assert safe_yaml.load("f", yaml.safe_dump(shared)) == shared
        patch.setattr(safe_yaml, "MAX_VALUES", count(shared) - 1)
        with pytest.raises(InputError, match="values"):
            safe_yaml.load("f", yaml.safe_dump(shared))


@settings(deadline=None, max_examples=200, derandomize=True)
@given(st.lists(st.sampled_from([*"[]{},:-?\n '", "&a ", "*a ", "<<: ", "a: ", "!!int ", "!!set ", "---\n", "1"])))
def test_any_text_is_loaded_or_is_an_input_error(parts: list[str]) -> None:
    for load in LOADERS:
        with suppress(InputError):
            load("f", "".join(parts))
