"""Output, documentation, Ansible tasks and test names are in the words of Kubernetes, etcd and systemd."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

import scaler

if TYPE_CHECKING:
    from collections.abc import Iterator

SOURCES = Path(scaler.__file__).parent
ROOT = Path(__file__).parents[2]
DOCS = sorted([*ROOT.glob("*.md"), ROOT / "tests/released/README.md", *(ROOT / "docs").rglob("*.md")])
COINED = re.compile(
    r"\b(told|living|anew|taken back|given back|stands? firm|made it|sold "
    r"out|unfit|rehears\w+|voters?)\b",
    re.IGNORECASE,
)
# Public names, and what a cloud itself writes.
PUBLIC = re.compile(r"`[^`]*`|etcd's voters|/verify/secret/told|out of stock\|sold out")


def sentences(path: Path) -> Iterator[tuple[int, str]]:
    """Yield the texts of a module that people read: not its docstrings, but those of commands are their help."""
    tree = ast.parse(path.read_text(encoding="utf-8"))
    named = (ast.Module, ast.ClassDef, ast.FunctionDef)
    inside = {
        id(node.body[0].value)
        for node in ast.walk(tree)
        if isinstance(node, named) and isinstance(node.body[0], ast.Expr)
        if not (path.parent.name == "cli" and isinstance(node, ast.FunctionDef) and "--help" in _options(node))
    }
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in inside:
            yield node.lineno, node.value


def _options(function: ast.FunctionDef) -> str:
    """Return ``--help`` for a command, which has the option --output or is run by Typer alone."""
    names = {argument.arg for argument in function.args.args}
    return "--help" if {"output", "cluster"} & names and not function.name.startswith("_") else ""


def text_of(page: Path) -> Iterator[tuple[int, str]]:
    """Yield a page's lines without blocks of code."""
    code = False
    for number, line in enumerate(page.read_text(encoding="utf-8").splitlines(), 1):
        if line.lstrip().startswith("```"):
            code = not code
        elif not code:
            yield number, line


@pytest.mark.parametrize("path", sorted(SOURCES.rglob("*.py")), ids=lambda path: str(path.relative_to(SOURCES)))
def test_no_coined_word_is_in_what_scaler_prints(path: Path) -> None:
    assert [
        f"{line}: {text}"
        for line, text in sentences(path)
        if " " in text.strip() and COINED.search(PUBLIC.sub("", text))
    ] == []


@pytest.mark.parametrize("page", DOCS, ids=lambda page: str(page.relative_to(ROOT)))
def test_no_coined_word_is_in_the_documentation(page: Path) -> None:
    assert [f"{line}: {text}" for line, text in text_of(page) if COINED.search(PUBLIC.sub("", text))] == []


def test_no_coined_word_is_in_a_playbook() -> None:
    lines = [line for path in (ROOT / "playbooks").rglob("*.yml") for line in path.read_text("utf-8").splitlines()]
    assert [line for line in lines if COINED.search(PUBLIC.sub("", line))] == []
    # A task's name starts with what it does.
    assert [line for line in lines if re.search(r"- name: (Know|An?|The|What) ", line)] == []


def test_no_coined_word_is_in_the_name_of_a_test() -> None:
    files = [path for path in (ROOT / "tests").rglob("test_*.py") if "released" not in path.parts]
    names = [(path, name) for path in files for name in re.findall(r"def (test_\w+)", path.read_text("utf-8"))]
    assert [f"{path.relative_to(ROOT)}::{name}" for path, name in names if COINED.search(name.replace("_", " "))] == []
