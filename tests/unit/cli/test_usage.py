"""The help of every command, and what a wrong option is answered with."""

from __future__ import annotations

import re

import pytest
from typer.testing import CliRunner

from scaler import assets
from scaler.cli.main import app
from scaler.cli.usage import SECTIONS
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
    sentences += [child.help.partition("\n\n")[0] for child in getattr(command, "commands", {}).values()]
    for sentence in sentences:
        assert sentence
        assert " ".join(sentence.split()) in " ".join(text.split())
    for example in re.findall(r"scaler .*", command.epilog or ""):
        assert f"{example}\n" in text


def test_help_has_each_command_in_one_section() -> None:
    assert sorted(name for names in SECTIONS.values() for name in names) == sorted(
        path for path in COMMANDS if path and " " not in path
    )
    titles = re.findall(r"^(\w[\w ]*):$", help_of(""), re.MULTILINE)
    assert titles == [
        "Options",
        "Workers",
        "Maintain",
        "Control plane",
        "API endpoint",
        "Inspect",
        "Automate",
        "Set up",
    ]
    assert "Commands:" in help_of("runs")


def test_the_path_of_the_documentation_stays_on_one_line() -> None:
    assert f"Documentation: {assets.DOCS}\n" in help_of("", 20)


def test_usage_shows_which_arguments_are_optional_and_repeat() -> None:
    assert help_of("add-node").startswith("Usage: scaler add-node [OPTIONS] [HOST...]\n")
    assert help_of("remove-node").startswith("Usage: scaler remove-node [OPTIONS] NODE...\n")
    assert help_of("adopt").startswith("Usage: scaler adopt [OPTIONS] [ADDRESS]\n")


@pytest.mark.parametrize(
    ("path", "kind", "options"),
    [
        ("add-node", "Managed", {"count", "autoscaler", "rollback", "verify"}),
        ("remove-node", "Managed", {"autoscaler"}),
        ("remove-node", "Self-managed", {"dead", "keep-binaries"}),
        ("scale", "Managed", {"autoscaler", "rollback", "verify", "provider-picks", "min", "max"}),
        ("scale", "Self-managed", {"workers", "partial"}),
    ],
)
def test_options_for_one_kind_of_cluster_are_marked(path: str, kind: str, options: set[str]) -> None:
    assert set(re.findall(rf"^  --([a-z-]+)(?: \S+)?\s+{kind} cluster:", help_of(path), re.MULTILINE)) == options


@pytest.mark.parametrize("path", [path for path, each in COMMANDS.items() if "plan" in {p.name for p in each.params}])
def test_dry_run_suggests_plan(path: str) -> None:
    done = CliRunner().invoke(app, [*path.split(), "--dry-run"])
    assert done.exit_code == 2
    assert "--plan" in done.stderr


def test_plan_is_not_suggested_where_there_is_none() -> None:
    assert "--plan" not in CliRunner().invoke(app, ["status", "--dry-run"]).stderr


def test_a_number_out_of_range_is_refused_in_words() -> None:
    done = CliRunner().invoke(app, ["add-node", "--cluster", "prod", "--count", "0"])
    assert (done.exit_code, done.stderr.splitlines()[-1]) == (
        2,
        "Error: Invalid value for '--count': must be a whole number, at least 1.",
    )


def test_the_commands_for_etcd_data_are_listed_under_the_control_plane() -> None:
    section = help_of("").partition("Control plane:")[2].partition("\n\n")[0]
    assert {"snapshot", "restore", "defrag"} <= set(re.findall(r"^  (\S+)", section, re.MULTILINE))


def test_an_option_that_takes_a_list_shows_that() -> None:
    assert "--dead-hosts HOST,... " in help_of("restore")
