"""Output, documentation, Ansible tasks and test names are in the words of Kubernetes, etcd and systemd."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import TYPE_CHECKING

import scaler
from scripts.reference.commands import COMMANDS

if TYPE_CHECKING:
    from collections.abc import Iterator

SOURCES = Path(scaler.__file__).parent
ROOT = Path(__file__).parents[2]
DOCS = sorted([*ROOT.glob("*.md"), ROOT / "tests/released/README.md", *(ROOT / "docs").rglob("*.md")])
PLAYBOOKS = sorted((ROOT / "playbooks").rglob("*.yml"))
COINED = re.compile(
    r"\b(told|living|anew|taken back|given back|stands? firm|made it|sold "
    r"out|unfit|rehears\w+|voters?)\b",
    re.IGNORECASE,
)
# Public names, and what a cloud itself writes.
PUBLIC = re.compile(r"`[^`]*`|etcd's voters|/verify/secret/told|out of stock\|sold out")


def strings(path: Path) -> Iterator[tuple[int, str]]:
    """Yield the strings of a module that have several words, without its docstrings."""
    source = path.read_text(encoding="utf-8")
    nodes = list(ast.walk(ast.parse(source)))
    first = [node.body[0] for node in nodes if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef)]
    docstrings = {statement.value for statement in first if isinstance(statement, ast.Expr)}
    for node in nodes:
        if node in docstrings or not isinstance(node, ast.Constant):
            continue
        if isinstance(node.value, str) and " " in node.value.strip():
            yield node.lineno, node.value


def text_of(page: Path) -> Iterator[tuple[int, str]]:
    """Yield a page's lines without blocks of code."""
    code = False
    for number, line in enumerate(page.read_text(encoding="utf-8").splitlines(), 1):
        if line.lstrip().startswith("```"):
            code = not code
        elif not code:
            yield number, line


def texts() -> Iterator[tuple[str, str]]:
    """Yield each text that people read, with its place."""
    for name, command in COMMANDS.items():
        yield f"{name} --help", " ".join((command.help or "").split())
    # Migrations quote what releases have stored.
    for path in set(SOURCES.rglob("*.py")) - {SOURCES / "migrations" / "journals.py"}:
        yield from ((f"{path}:{line}", text) for line, text in strings(path))
    for path in (*DOCS, *PLAYBOOKS):
        yield from ((f"{path}:{line}", text) for line, text in text_of(path))
    for path in (ROOT / "tests").rglob("test_*.py"):
        for name in re.findall(r"def (test_\w+)", path.read_text("utf-8")):
            yield f"{path}::{name}", name.replace("_", " ")


def test_no_coined_word_is_in_a_text_for_people() -> None:
    found = list(texts())
    assert {"scaler add-node --help", "scaler add-master --help"} <= {place for place, text in found if text}
    assert [f"{place}: {text}" for place, text in found if COINED.search(PUBLIC.sub("", text))] == []


def test_the_name_of_a_task_starts_with_what_it_does() -> None:
    lines = [line for path in PLAYBOOKS for _, line in text_of(path)]
    assert [line for line in lines if re.search(r"- name: (Know|An?|The|What) ", line)] == []
