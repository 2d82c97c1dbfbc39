"""What scaler changes in an inventory in INI format, and that it changes nothing else."""

from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.inventory.editing.ini_file import IniFile
from tests.unit.inventory.files import Written

if TYPE_CHECKING:
    from pathlib import Path

MASTERS = "# Owned by ops.\n[masters]\nm1 ansible_host=192.0.2.11\n\n"
# What stands before "=>" becomes what stands after it when w2 joins the workers.
CASES = {
    "with its comments": """
[workers]
w1 ansible_host=192.0.2.21   # rack 1

# --- spare machines ---
[standby]
# w9 ansible_host=192.0.2.29
# the new HP
w2 ansible_host=192.0.2.22 x='a b'  # rack 2
w3
=>
[workers]
w1 ansible_host=192.0.2.21   # rack 1
# the new HP
w2 ansible_host=192.0.2.22 x='a b'  # rack 2

# --- spare machines ---
[standby]
# w9 ansible_host=192.0.2.29
w3
""",
    "an empty group": """
[workers]

[standby]
w2
=>
[workers]
w2

[standby]
""",
    "no such group": """
[standby]
w2:2222 ansible_user=ops

[all:vars]
x=1
=>
[standby]

[all:vars]
x=1

[workers]
w2:2222 ansible_user=ops
""",
    "variables in another group": """
[all]
w1 ansible_host=192.0.2.21
w2 ansible_host=192.0.2.22
[workers]
w1
[standby]
w2
=>
[all]
w1 ansible_host=192.0.2.21
w2 ansible_host=192.0.2.22
[workers]
w1
w2
[standby]
""",
    "a range": """
[workers]
w1
[standby]
w[2:5] ansible_user=ops  # spare
=>
[workers]
w1
w2 ansible_user=ops  # spare
[standby]
w[3:5] ansible_user=ops  # spare
""",
}


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize("mark", ["", "\ufeff"])
@pytest.mark.parametrize("case", CASES.values(), ids=CASES.keys())
def test_a_host_joins_the_workers_and_nothing_else_changes(tmp_path: Path, case: str, mark: str, line_end: str) -> None:
    before, after = ((mark + MASTERS + text).replace("\n", line_end) for text in case.removeprefix("\n").split("=>\n"))
    assert Written(tmp_path, before, standby="w2").move("w2") == after


def test_a_host_with_another_role_keeps_its_variables_there(tmp_path: Path) -> None:
    text = MASTERS + "[workers]\n# big\nw2 a=1 b='2 3'\n[loadbalancers]\nw2 a=1  # front\n"
    after = Written(tmp_path, text, workers="w2", loadbalancers="w2").leave("w2")
    assert after == MASTERS + "[workers]\n[loadbalancers]\n# big\nw2 b='2 3' a=1  # front\n"


def test_a_lost_host_is_removed_from_all_groups(tmp_path: Path) -> None:
    text = MASTERS + "[all]\nw2 a=1\n[workers]\nw1\nw2\n[rack1]\nw2"
    assert Written(tmp_path, text, workers="w1 w2").leave("w2", dead=True) == MASTERS + "[all]\n[workers]\nw1\n[rack1]"


NAMES = [f"h{number}" for number in range(1, 7)]
GROUPS = ("workers", "standby")


@st.composite
def inventories(draw: st.DrawFn) -> str:
    """Return an inventory as somebody may write it. Each line about a host has its name."""
    lines = [MASTERS.rstrip("\n")]
    places = {name: draw(st.sampled_from(GROUPS)) for name in NAMES}
    for group in GROUPS:
        lines += draw(st.sampled_from([[], [""], ["", f"; --- {group} ---"]]))
        lines += [f"[{group}]", *draw(st.sampled_from([[], ["# These wait.", ""], [""]]))]
        for name in (name for name, place in places.items() if place == group):
            lines += draw(st.sampled_from([[], [""], [f"# above {name}"], ["", f"; above {name}", f"# {name}!"]]))
            variables = draw(st.sampled_from(["", f" at={name}", f"  at='{name} # 1'   n=1"]))
            lines.append(name + variables + draw(st.sampled_from(["", f" # beside {name}"])))
    lines += draw(st.sampled_from([[], ["", "[workers:vars]", "a = 1 # no comment"], ["[k8s:children]", "workers"]]))
    text = "\n".join(lines) + draw(st.sampled_from(["", "\n", "\n\n"]))
    return draw(st.sampled_from(["", "\ufeff"])) + text.replace("\n", draw(st.sampled_from(["\n", "\r\n"])))


@settings(max_examples=60, deadline=None, derandomize=True)
@given(inventories(), st.lists(st.sampled_from(NAMES), min_size=1, max_size=5))
def test_whatever_moves_the_groups_are_right_and_other_lines_stay(
    tmp_path_factory: pytest.TempPathFactory, before: str, names: list[str]
) -> None:
    directory = tmp_path_factory.getbasetemp() / "ini"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    file, moved = Written(directory, before), re.compile(rf"\b({'|'.join(names)})\b")
    for name in names:
        old = IniFile(file.text)
        text = file.leave(name) if old.groups_of(name) == {"workers"} else file.move(name)
        new = IniFile(text)
        assert new.groups_of(name) == set(GROUPS) - old.groups_of(name)
        assert new.variables(name) == old.variables(name)
    lines, expected = (
        [line for line in text.splitlines(keepends=True) if not moved.search(line)] for text in (file.text, before)
    )
    # The last line may have had no line break.
    assert [line.rstrip("\r\n") for line in lines] == [line.rstrip("\r\n") for line in expected]
    assert sorted(file.text.split()) == sorted(before.split())
