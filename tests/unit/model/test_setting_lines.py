from __future__ import annotations

import shlex

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from scaler.model.setting_lines import with_changes, with_field, with_new_flag

URLS = st.lists(st.integers(1, 254).map("https://10.0.0.{}:2379".format), min_size=1, max_size=5)
OTHER = st.text(st.characters(max_codepoint=255))


@given(
    lists=st.tuples(URLS, URLS),
    around=st.tuples(OTHER, OTHER),
    equals=st.sampled_from(["=", " ", "  ", "\t"]),
    quote=st.sampled_from(["", '"', "'"]),
    comma=st.sampled_from([",", ",\\\n", ",\\\r\n"]),
)
def test_only_the_value_changes(
    lists: tuple[list[str], list[str]], around: tuple[str, str], equals: str, quote: str, comma: str
) -> None:
    def file(value: str) -> dict[str, str]:
        return {"/f": f"{around[0]} \n--etcd-servers{equals}{quote}{value}{quote} {around[1]}"}

    old, new = comma.join(lists[0]), ",".join(lists[1])
    assert with_changes(file(old), "etcd-servers", new) == file(new)


@pytest.mark.parametrize("value", ["${ONE},${TWO}", "$ONE,$TWO", "${ONE}:2379"])
def test_a_variable_with_a_part_of_the_list_is_left_alone(value: str) -> None:
    assert with_changes({"/unit": f"--etcd-servers={value}", "/env": "ONE=a\nTWO=b"}, "etcd-servers", "c") == {}


@given(
    before=st.lists(st.sampled_from(["--a=1", "--b 2", "--c='x y'", "--etcd-servers-overrides=o"]), max_size=3),
    neighbour=st.sampled_from(["--etcd-servers=u", "--etcd-servers u", '"--etcd-servers=u"', "--etcd-servers='u'"]),
    separator=st.sampled_from([" ", " \\\n  ", " \\\n", " \\\n\t"]),
)
def test_a_new_flag_is_one_more_word(before: list[str], neighbour: str, separator: str) -> None:
    line = separator.join(["ExecStart=/bin/api", *before, neighbour, "--last"])
    changed = with_new_flag({"/unit": f"# --etcd-servers=old\n{line}"}, "etcd-cafile", "/ca", before="etcd-servers")
    assert changed["/unit"] == "# --etcd-servers=old\n" + line.replace(
        neighbour, f"--etcd-cafile=/ca{separator}{neighbour}"
    )


@pytest.mark.parametrize("quote", ['"', "'"])
def test_a_new_flag_stays_inside_a_variable_with_flags(quote: str) -> None:
    files = {"/env": f"ARGS={quote}--etcd-servers=u --b{quote}\n", "/other": "--b"}
    changed = with_new_flag(files, "etcd-cafile", "/ca", before="etcd-servers")
    assert {path: shlex.split(text) for path, text in changed.items()} == {
        "/env": ["ARGS=--etcd-cafile=/ca --etcd-servers=u --b"]
    }


@given(
    parts=st.permutations(["name: a\n", "# Peers.\n", "peer:\n  file: p\n", "\n", "url:\n"]),
    section=st.sampled_from(["", "tls:\n", "tls: {}\n", "tls: # Why.\n    # Old.\n    file:\n\n    auto: false\n"]),
    place=st.integers(0, 5),
    newline=st.sampled_from(["\n", "\r\n"]),
)
def test_only_the_field_changes(parts: list[str], section: str, place: int, newline: str) -> None:
    text = "".join([*parts[:place], section, *parts[place:]]).rstrip("\n").replace("\n", newline)
    wanted = yaml.safe_load(text)
    wanted |= {"tls": {**(wanted.get("tls") or {}), "file": "/f", "auth": True}, "url": "https://[::1]:1", "new": "n"}
    changed = with_field(with_field(text, "tls", "file", "/f"), "tls", "auth", "true")
    changed = with_field(with_field(changed, "", "url", "https://[::1]:1"), "", "new", "n")
    assert yaml.safe_load(changed) == wanted
    assert changed.count("#") == text.count("#")
