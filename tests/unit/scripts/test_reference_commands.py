"""The page of the commands has all that their help has."""

from __future__ import annotations

import re

import pytest

from scaler import assets
from scaler.cli import lab
from scaler.cli.help_page import page_of
from scripts.reference import commands
from scripts.reference.commands import COMMANDS
from scripts.reference.pages import REFERENCE
from tests.unit.cli import command_tree

PAGE = (REFERENCE / "commands.md").read_text(encoding="utf-8")
SECTIONS = dict(re.findall(r"(?ms)^### `(scaler [a-z -]+)`$(.*?)(?=^##|\Z)", PAGE))


def plain(text: str) -> str:
    return " ".join(text.replace("`", "").split())


def test_the_page_has_the_blocks_of_the_code() -> None:
    assert [name for name, block in commands.blocks().items() if block not in PAGE] == [], "run: make reference"


def test_every_command_has_a_section_and_no_other() -> None:
    runnable = {f"scaler {path}" for path, each in command_tree.COMMANDS.items() if not hasattr(each, "commands")}
    assert set(SECTIONS) == runnable


@pytest.mark.parametrize("name", COMMANDS)
def test_a_section_has_the_text_the_options_and_the_exit_codes_of_the_help(name: str) -> None:
    page = page_of(COMMANDS[name])
    texts = [*page.description, *(text for section in page.sections for text in section.paragraphs)]
    texts += [f"| {number} | {meaning} |" for number, meaning in page.exit_codes]
    texts += [param.opts[0] for param in COMMANDS[name].params if param not in page.arguments]
    assert [text for text in texts if text not in plain(SECTIONS[name])] == []


def test_each_link_within_the_page_has_one_heading() -> None:
    anchors = [plain(heading).lower().replace(" ", "-") for heading in re.findall(r"(?m)^#+ (.+)", PAGE)]
    assert {link for link in re.findall(r"\]\(#(.+?)\)", PAGE) if anchors.count(link) != 1} == set()


def test_a_page_that_the_help_names_becomes_a_link() -> None:
    assert str(assets.DOCS) not in PAGE
    assert "(../how-to/install-and-upgrade.md)" in SECTIONS["scaler upgrade"]


def test_every_verb_of_the_lab_is_explained() -> None:
    assert [verb for verb in lab._verbs() if not re.search(rf"\b{verb}", SECTIONS["scaler lab do"])] == []
