"""What scaler changes in ``hosts.yml``, and that it changes nothing else."""

from __future__ import annotations

import os
import re
import shutil
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.errors import InputError
from tests.unit.inventory.files import Written

if TYPE_CHECKING:
    from pathlib import Path


HEAD = """\
# Our production cluster, owner: ops
---
all:
  children:
    masters: {hosts: {m1: {ansible_host: 192.0.2.11}}}
"""


SPARE = """\
    workers:
      hosts:
        w1: {ansible_host: 192.0.2.21}  # rack 1
    # --- spare machines ---
    standby:
      hosts:
        # the new HP
        w2: {ansible_host: "192.0.2.22"}  # rack 2
"""
JOINED = """\
    workers:
      hosts:
        w1: {ansible_host: 192.0.2.21}  # rack 1
        # the new HP
        w2: {ansible_host: "192.0.2.22"}  # rack 2
    # --- spare machines ---
    standby:
      hosts:
"""


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize("mark", ["", "\ufeff"])
@pytest.mark.parametrize("last", ["", "\n"])
def test_the_last_host_of_a_group_moves_with_its_comments_and_back(
    tmp_path: Path, line_end: str, mark: str, last: str
) -> None:
    before, after = (
        mark + (HEAD + text).removesuffix("\n").replace("\n", line_end) + last.replace("\n", line_end)
        for text in (SPARE, JOINED)
    )
    file = Written(tmp_path, before)
    assert file.move("w2") == after
    assert file.leave("w2") == before


def test_only_the_lines_of_a_lost_host_are_removed(tmp_path: Path) -> None:
    file = Written(tmp_path, HEAD + JOINED)
    assert file.leave("w2", dead=True) == HEAD + JOINED.replace(
        '        # the new HP\n        w2: {ansible_host: "192.0.2.22"}  # rack 2\n', ""
    )


# What stands before "=>" becomes what stands after it when w2 joins the workers.
CASES = {
    "no variables": """
workers: {hosts: {w1: }}
standby: {hosts: {w2: }}
=>
workers: {hosts: {w1: , w2: }}
standby: {hosts: {}}
""",
    "names only": """
workers: {hosts: {w1}}
standby: {hosts: {w2, w3}}
=>
workers: {hosts: {w1, w2: }}
standby: {hosts: {w3}}
""",
    "a group without hosts": """
workers:
standby: {hosts: {w2: {a: 1}}}
=>
workers:
  hosts:
    w2: {a: 1}
standby: {hosts: {}}
""",
    "no such group": """
standby: {hosts: {w2: {a: 1}}}
=>
standby: {hosts: {}}
workers:
  hosts:
    w2: {a: 1}
""",
    "JSON on one line": """
all: {"children": {"workers": {}, "standby": {"hosts": {"w2": {"a": "1"}}}}}
=>
all: {"children": {"workers": {hosts: {"w2": {"a": "1"}}}, "standby": {"hosts": {}}}}
""",
    "JSON on many lines": """
workers: {
  "hosts": {
    "w1": {}
  }
}
standby: {
  "hosts": {
    "w2": {},
    "w3": {}
  }
}
=>
workers: {
  "hosts": {
    "w1": {},
    "w2": {}
  }
}
standby: {
  "hosts": {
    "w3": {}
  }
}
""",
    "an empty group": """
workers: {}  # none
standby:
  hosts:
    w2:
=>
workers:  # none
  hosts:
    w2:
standby:
  hosts:
""",
    "empty hosts": """
workers:
  hosts: {}
standby:
  hosts: {w2: , w3: }
=>
workers:
  hosts:
    w2:
standby:
  hosts: {w3: }
""",
    "null hosts": """
workers:
  hosts: ~
standby:
  hosts: {w3: , w2: }
=>
workers:
  hosts:
    w2:
standby:
  hosts: {w3: }
""",
    "variables of the group": """
workers:
  vars: {a: 1}
standby: {hosts: {w2: }}
=>
workers:
  vars: {a: 1}
  hosts:
    w2:
standby: {hosts: {}}
""",
    "from lines into one line": """
workers: {hosts: {w1: }}
standby:
  hosts:
    # new
    w2:
      a: 'b # c'  # rack 2
      d: |
        e
=>
# new
# rack 2
workers: {hosts: {w1: , w2: {a: 'b # c', d: "e\\n"}}}
standby:
  hosts:
""",
    "four spaces, text of many lines, a host that is commented out": """
workers:
    hosts:
        w1:

standby:
    hosts:
        # w9: {a: 1}
        w2:
            a: >-
                b

                c
            # more

        # other
        w3:
=>
workers:
    hosts:
        w1:
        w2:
            a: >-
                b

                c
            # more

standby:
    hosts:
        # w9: {a: 1}

        # other
        w3:
""",
    "anchors and tags": """
all:
  vars: &v {a: 1}
workers:
standby:
  hosts:
    w2: *v
    w3: {<<: *v, b: !unsafe '{{ c }}'}
=>
all:
  vars: &v {a: 1}
workers:
  hosts:
    w2: *v
standby:
  hosts:
    w3: {<<: *v, b: !unsafe '{{ c }}'}
""",
    "a range": """
workers: {hosts: {"w[01:03]": }}
standby:
  hosts:
    w[1:5]:  # spare
=>
# spare
workers: {hosts: {"w[01:03]": , w2: }}
standby:
  hosts:
    w1:  # spare
    w[3:5]:  # spare
""",
    "comments in braces": """
workers: {hosts: {
  w1: {a: 1},  # rack 1
}}
standby: {hosts: {
  w2: {a: 2},  # rack 2
  w3: {a: 3},  # rack 3
}}
=>
workers: {hosts: {
  w2: {a: 2},
  w1: {a: 1},  # rack 1
}}
standby: {hosts: {
  # rack 2
  w3: {a: 3},  # rack 3
}}
""",
}


@pytest.mark.parametrize("case", CASES.values(), ids=CASES.keys())
def test_a_host_joins_the_workers_however_the_groups_are_written(tmp_path: Path, case: str) -> None:
    before, after = case.removeprefix("\n").split("=>\n")
    assert Written(tmp_path, before).move("w2") == after


LEFT = """\
masters:
  hosts:
    m1: {a: 1}
    w2: {a: 2}  # rack 2
etcd:
  hosts:
    m1:
    w2: {b: 3}  # own disk
loadbalancers:
  hosts:
    w2:
rack1:
  hosts:
    w2:
"""


def test_a_host_with_another_role_keeps_its_variables_and_comments_there(tmp_path: Path) -> None:
    after = Written(tmp_path, LEFT).leave("w2", groups=("masters", "etcd"))
    kept = after.partition("loadbalancers:")[2].partition("rack1:")[0]
    assert yaml.safe_load(after)["loadbalancers"] == {"hosts": {"w2": {"a": 2, "b": 3}}}
    assert "# rack 2" in kept
    assert "# own disk" in kept
    assert "standby" not in after


def test_a_host_that_leaves_all_its_roles_is_on_standby_and_keeps_custom_groups(tmp_path: Path) -> None:
    groups = ("masters", "etcd", "loadbalancers")
    after = yaml.safe_load(Written(tmp_path, LEFT).leave("w2", groups=groups))
    assert after["standby"] == {"hosts": {"w2": {"a": 2, "b": 3}}}
    assert after["rack1"] == {"hosts": {"w2": None}}


def test_a_lost_host_is_removed_from_all_groups(tmp_path: Path) -> None:
    assert "w2" not in Written(tmp_path, LEFT).leave("w2", dead=True)


def test_a_new_master_comes_into_etcd_too_unless_that_has_the_masters(tmp_path: Path) -> None:
    text = "masters:\n  hosts:\n    m1:\netcd:\n  {}\nstandby:\n  hosts:\n    m2: {{a: 1}}\n"
    own = Written(tmp_path, text.format("hosts: {m1: }"), masters="m1", etcd="m1").move("m2", group="masters")
    assert yaml.safe_load(own)["etcd"] == {"hosts": {"m1": None, "m2": None}}
    same = Written(tmp_path, text.format("children: {masters: }"), masters="m1", etcd="m1").move("m2", group="masters")
    assert yaml.safe_load(same)["etcd"] == {"children": {"masters": None}}


@pytest.mark.parametrize(
    "text",
    [
        # w1 uses what is written at w2, which would come after it.
        "standby:\n  hosts:\n    w2: &two {a: 1}\n    w3: *two\nworkers:\n  hosts:\n    w1:\n",
        # Two groups are one map.
        "standby: &spare\n  hosts:\n    w2: {a: 1}\nloadbalancers: *spare\nworkers:\n",
    ],
)
def test_a_file_that_cannot_be_changed_safely_is_left_as_it_is(tmp_path: Path, text: str) -> None:
    file = Written(tmp_path, text)
    with pytest.raises(InputError, match=r"hosts\.yml: cannot be changed without .* it is left as it is") as caught:
        file.move("w2")
    assert caught.value.hint == "put w2 under 'workers' there, then run the same command"
    assert file.text == text


def test_mode_and_owner_stay_and_a_link_stays_a_link(tmp_path: Path) -> None:
    file = Written(tmp_path, HEAD + SPARE)
    real = tmp_path / "shared.yml"
    file.path.rename(real)
    file.path.symlink_to(real)
    real.chmod(0o660)
    if os.getuid() == 0:
        os.chown(real, 12, 34)
    before = real.stat()
    file.move("w2")
    after = real.stat()
    assert (after.st_mode, after.st_uid, after.st_gid) == (before.st_mode, before.st_uid, before.st_gid)
    assert file.path.is_symlink()
    assert after.st_ino != before.st_ino


NAMES = [f"h{number}" for number in range(1, 7)]
GROUPS = ("workers", "standby")


@st.composite
def inventories(draw: st.DrawFn) -> tuple[str, dict[str, dict[str, Any]]]:
    """Return an inventory as somebody may write it, and what it means. Each line of a host has its name."""
    meaning: dict[str, dict[str, Any]] = {group: {} for group in GROUPS}
    for name in NAMES:
        meaning[draw(st.sampled_from(GROUPS))][name] = None
    indent = draw(st.sampled_from(["  ", "    "]))
    lines = ["# Owned by ops.", *draw(st.sampled_from([[], ["---"]])), "all:", f"{indent}children:"]
    for group, hosts in meaning.items():
        if not hosts and draw(st.booleans()):
            continue
        lines += draw(st.sampled_from([[], [""], [f"{indent * 2}# --- {group} ---"]]))
        flow = draw(st.booleans())
        parts = []
        head = len(lines)
        lines += [f"{indent * 2}{group}:  # group", f"{indent * 3}hosts:"]
        for name in hosts:
            form = draw(st.sampled_from(["none", "flow", "block", "text"]))
            values = {"none": None, "flow": {"at": name, "n": 1}, "block": {"at": name, "n": "1"}}.get(
                form, {"at": name, "text": f"{name} # 1\n\n{name}: 2\n"}
            )
            hosts[name] = values
            parts.append(f"{name}: " + (f"{{at: {name}, n: {values['n']!r}}}" if values and "n" in values else ""))
            if flow:
                hosts[name] = values if values and "n" in values else None
                continue
            at = indent * 4
            lines += draw(
                st.sampled_from([[], [""], [f"{at}# above {name}"], ["", f"{at}# above {name}", f"{at}# {name}!"]])
            )
            beside = draw(st.sampled_from(["", f"  # beside {name}"]))
            lines += {
                "none": [f"{at}{name}:{beside}"],
                "flow": [f"{at}{name}: {{at: {name}, n: 1}}{beside}"],
                "block": [f"{at}{name}:{beside}", f'{at}{indent}"at": {name}', f"{at}{indent}n: '1'  # {name}"],
                "text": [
                    f"{at}{name}:{beside}", f"{at}{indent}text: |", f"{at}{indent}  {name} # 1", "",
                    f"{at}{indent}  {name}: 2", f"{at}{indent}# more of {name}", f"{at}{indent}at: {name}",
                ],
            }[form]  # fmt: skip
        if flow:
            lines[head:] = [f"{indent * 2}{group}: {{hosts: {{{', '.join(parts)}}}}}"]
    text = "\n".join(lines) + draw(st.sampled_from(["", "\n", "\n\n"]))
    text = text.replace("\n", draw(st.sampled_from(["\n", "\r\n"])))
    return draw(st.sampled_from(["", "\ufeff"])) + text, meaning


def others(text: str, moved: set[str]) -> list[str]:
    """Return the lines of ``text`` that are about neither ``moved`` hosts nor the groups that these go into."""
    about = re.compile(rf"({'|'.join(moved)})\b|^\s*({'|'.join(GROUPS)}|hosts):|text: \|")
    return [line for line in text.splitlines() if line.strip() and not about.search(line)]


@settings(max_examples=80, deadline=None, derandomize=True)
@given(
    inventories(),
    st.lists(st.tuples(st.sampled_from(NAMES), st.sampled_from(["join", "leave", "die"])), min_size=1, max_size=5),
)
def test_whatever_moves_the_groups_are_right_and_other_lines_stay(
    tmp_path_factory: pytest.TempPathFactory, inventory: tuple[str, dict[str, Any]], moves: list[tuple[str, str]]
) -> None:
    before, meaning = inventory
    directory = tmp_path_factory.getbasetemp() / "moves"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    file = Written(directory, before)
    moved = set()
    for name, how in moves:
        source, target = GROUPS if how == "leave" else reversed(GROUPS)
        if how == "die" and any(name in hosts for hosts in meaning.values()):
            file.leave(name, dead=True)
            for hosts in meaning.values():
                hosts.pop(name, None)
        elif name in meaning[source]:
            file.leave(name) if how == "leave" else file.move(name)
            meaning[target][name] = meaning[source].pop(name)
        else:
            continue
        moved.add(name)
        children = yaml.safe_load(file.text)["all"]["children"] or {}
        assert {group: (children.get(group) or {}).get("hosts") or {} for group in GROUPS} == meaning
    if moved:
        assert others(file.text, moved) == others(before, moved)
        assert set(re.findall(r"\r?\n|^\ufeff", file.text)) == set(re.findall(r"\r?\n|^\ufeff", before))
    else:
        assert file.text == before
