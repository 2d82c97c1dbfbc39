"""The help of every command, and what a wrong option is answered with."""

from __future__ import annotations

import re

import pytest
from typer.core import TyperOption
from typer.testing import CliRunner

from scaler import assets
from scaler.cli.help_page import Heading, page_of
from scaler.cli.main import app
from scaler.cli.usage import SECTIONS
from scaler.errors import error_class
from tests.unit.cli.command_tree import COMMANDS, help_of


@pytest.mark.parametrize("path", COMMANDS)
def test_help_has_no_notation_of_the_parser(path: str) -> None:
    text = help_of(path).replace("${fpath[1]}", "")
    assert not re.findall(r"[{}]|\[\[|\]\]|<[a-z]|x[<>]=|\.\.\.\W*\.\.\.|\[(?:default|required|env var)", text)
    assert all(line.count("[") == line.count("]") for line in text.splitlines())


@pytest.mark.parametrize("columns", [50, 80])
@pytest.mark.parametrize("path", COMMANDS)
def test_nothing_is_cut_off_and_examples_stay_on_one_line(path: str, columns: int) -> None:
    command, text = COMMANDS[path], help_of(path, columns)
    sentences = [getattr(param, "help", "") for param in command.params]
    if path:
        sentences += [child.help.partition("\n\n")[0] for child in getattr(command, "commands", {}).values()]
    for sentence in sentences:
        assert sentence
        assert " ".join(sentence.split()) in " ".join(text.split())
    for example in re.findall(r"scaler .*", command.epilog or ""):
        assert f"{example}\n" in text


def test_help_has_each_command_in_one_section() -> None:
    names = sorted(name for names in SECTIONS.values() for name in names)
    assert names == sorted(path for path in COMMANDS if path and " " not in path)
    assert set(names) <= set(re.findall(r"[\w-]+", help_of("")))
    assert "Commands:" in help_of("runs")


def test_the_first_screen_begins_with_the_first_day_and_has_no_rare_command() -> None:
    lines = help_of("").splitlines()
    first_screen = "\n".join(lines[:24])
    assert re.findall(r"(?m)^  ([a-z-]+)  ", first_screen)[:3] == ["adopt", "add-node", "add-master"]
    assert not re.findall(r"\b(lab|defrag|lint|prefetch|unlock)\b", first_screen.replace(str(assets.DOCS), ""))
    assert len(lines) <= 40


def usual_part(path: str) -> str:
    return re.split(rf"\n\n(?:{'|'.join(Heading)}|Exit codes):\n", help_of(path))[0]


@pytest.mark.parametrize("path", COMMANDS)
def test_the_usual_part_of_the_help_fits_a_screen(path: str) -> None:
    assert len(usual_part(path).splitlines()) <= 40


@pytest.mark.parametrize("path", ["add-node", "remove-node", "replace-node", "scale", "add-master"])
def test_the_usual_part_has_nothing_about_clouds_or_losses(path: str) -> None:
    assert not re.findall(r"(?i)cloud|managed|\bACK|TKE|erased|--allow-|--force", usual_part(path))


@pytest.mark.parametrize("path", COMMANDS)
def test_exit_codes_are_a_table_of_codes_that_exist(path: str) -> None:
    page = page_of(COMMANDS[path])
    numbers = {int(number) for codes, _ in page.exit_codes for number in re.findall(r"\d+", codes)}
    assert {number for number in numbers - {0} if error_class(number).exit_code != number} == set()
    assert "Exit code " not in help_of(path)
    assert [meaning for _, meaning in page.exit_codes if re.search(r"\d: ", meaning)] == []


def test_the_path_of_the_documentation_stays_on_one_line() -> None:
    assert f"Documentation: {assets.DOCS}\n" in help_of("", 20)


def test_usage_shows_which_arguments_are_optional_and_repeat() -> None:
    assert help_of("add-node").startswith("Usage: scaler add-node [OPTIONS] [HOST...]\n")
    assert help_of("remove-node").startswith("Usage: scaler remove-node [OPTIONS] NODE...\n")
    assert help_of("adopt").startswith("Usage: scaler adopt [OPTIONS] [ADDRESS]\n")


@pytest.mark.parametrize(
    ("path", "heading", "options"),
    [
        ("add-node", "Managed clusters", "verify password-file key-pair security-group hostname resend"),
        ("add-node", "New hosts", "name user port key node-ip ssh-config prepare"),
        ("remove-node", "Managed clusters", "keep-instances autoscaler"),
        ("scale", "Managed clusters", "min max autoscaler rollback verify provider-picks"),
        ("certs renew", "Accepted losses and risks", "allow-runtime-restart"),
    ],
)
def test_options_stand_under_their_heading(path: str, heading: str, options: str) -> None:
    section = re.split(r"\n\S", help_of(path).partition(f"\n{heading}:")[2])[0]
    assert re.findall(r"(?m)^  --([a-z-]+)(?: \S+)?(?:  | / |$)", section) == options.split()


def test_every_option_that_accepts_a_loss_stands_under_that_heading() -> None:
    options = [param for command in COMMANDS.values() for param in command.params if isinstance(param, TyperOption)]
    accepting = [option for option in options if option.opts[0].startswith(("--allow-", "--force"))]
    assert {option.rich_help_panel for option in accepting} == {Heading.RISKS}


@pytest.mark.parametrize("line", ["nope", "--nope", "status --nope", "job nope", "remove-node -c prod", "add-node"])
def test_a_wrong_command_line_ends_with_3_and_not_as_partly_done(line: str) -> None:
    assert CliRunner().invoke(app, line.split()).exit_code == 3


@pytest.mark.parametrize("path", [path for path, each in COMMANDS.items() if "plan" in {p.name for p in each.params}])
def test_dry_run_suggests_plan(path: str) -> None:
    done = CliRunner().invoke(app, [*path.split(), "--dry-run"])
    assert done.exit_code == 3
    assert "--plan" in done.stderr


def test_plan_is_not_suggested_where_there_is_none() -> None:
    assert "--plan" not in CliRunner().invoke(app, ["status", "--dry-run"]).stderr


def test_a_number_out_of_range_is_refused_in_words() -> None:
    done = CliRunner().invoke(app, ["snapshot", "--cluster", "prod", "--keep", "0"])
    assert (done.exit_code, done.stderr.splitlines()[-1]) == (
        3,
        "Error: Invalid value for '--keep': must be a whole number, at least 1.",
    )


def test_an_option_that_takes_a_list_shows_that() -> None:
    assert "--dead-hosts HOST,... " in help_of("restore")
