"""Every command in a hint, a warning or an example runs as printed."""

from __future__ import annotations

import ast
import json
import re
import shlex
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import typer
from hypothesis import given
from hypothesis import strategies as st
from typer.core import TyperArgument
from typer.testing import CliRunner

import scaler
from scaler.cli import lab
from scaler.cli.main import app
from scaler.cli.output import hints
from tests.unit.cli.command_tree import ROOT, during, parsed

if TYPE_CHECKING:
    from collections.abc import Iterator

    from typer._click import Command

SOURCE = Path(scaler.__file__).parent
# What stands for a field of an f-string: a name, a number and a path alike.
SAMPLE = "7"
# Fields that hold more than one value.
FIELDS = {"option": "--cluster 7", "options": "--fingerprint 7", "which": "max", "COMMANDS[other]": "remove-etcd"}
FIELDS |= {"named": "--loadbalancer 7", "even": " --allow-even"}
# Text that names the program that wrote a file or a metric, and suggests nothing.
LABELS = re.compile(r"# |gauge: |scaler job 7 of cluster |scaler (lab|adopt)( 7)?$")
# The commands check these themselves, after the parser.
NEEDS_ONE_OF = {
    "add-node": ("hosts",),
    "runs prune": ("older_than", "keep"),
    "scale": ("to", "workers", "at_least", "at_most", "least", "most"),
    "pool autoscale": ("least", "most", "off"),
}
# A word after "scaler" that is no verb of a sentence: it has a hyphen or an option, or it ends a suggestion.
UNKNOWN = re.compile(r"(?:(?<![\w/.-])scaler (?=\w+-|\w+ --)|: scaler (?=\w+(?: 7)*(?:$|;)))([a-z][a-z-]*)")
# "kubectl logs and exec fail" is about kubectl, "kubectl get nodes: timeout" is its error.
BARE_KUBECTL = re.compile(
    r"(?<!scaler )\bkubectl (?:-n|get|describe|delete|create|label|taint|annotate|apply|edit|patch|(?:un)?cordon|drain"
    r"|rollout|certificate)\b(?![^;,:]*: ?$)"
)


def texts(source: str) -> Iterator[tuple[int, str]]:
    """Yield each string of a module with its line, except docstrings; a field becomes a sample."""
    nodes = list(ast.walk(ast.parse(source)))
    skipped = {node.value for node in nodes if isinstance(node, ast.Expr)}
    skipped |= {part for node in nodes if isinstance(node, ast.JoinedStr) for part in node.values}
    for node in nodes:
        if isinstance(node, ast.JoinedStr):
            yield node.lineno, "".join(map(_part, node.values))
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in skipped:
            yield node.lineno, re.sub(r"(?<!\$)\{\w+\}", SAMPLE, node.value)


def _part(part: ast.expr) -> str:
    if isinstance(part, ast.FormattedValue):
        return FIELDS.get(ast.unparse(part.value), SAMPLE)
    assert isinstance(part, ast.Constant)
    return str(part.value)


def mistakes(text: str, *, example: bool = False) -> Iterator[str]:
    """Yield why the commands in ``text`` do not run; only an ``example`` has names of its own, and its cluster."""
    with during("status --cluster 7"):
        text = text if example else hints.add_cluster_option(text)
        found = [each[0].removeprefix("sudo ") for each in hints.commands(text)]
    own = [command for command in found if command.startswith("scaler ")]
    if len(own) != len(re.findall(rf"(?<![\w/.$-])scaler (?:{'|'.join(ROOT.commands)})(?![\w-])", text)):
        yield f"{text}: a command is in quotes, or inside another"
    unknown = {found[1] for found in UNKNOWN.finditer(text)} - set(ROOT.commands)
    if unknown:
        yield f"{text}: there is no command {unknown}"
    if BARE_KUBECTL.search(text):
        yield f"{text}: write scaler kubectl -- ..."
    for command in own:
        if why := _mistake(command.partition(" > ")[0].partition(" | ")[0], example=example):
            yield f"{command}: {why}"


def _mistake(command: str, *, example: bool) -> str:
    if "…" in command or "..." in command:
        return "is incomplete"
    words = [re.sub(r"^[A-Z_]+$", SAMPLE, word) for word in shlex.split(command)[1:]]
    if "--help" in words:
        words, example = ["help", *words[: words.index("--help")]], True
    try:
        context = parsed(words)
    except typer.TyperException as e:
        return f"{type(e).__name__}: {str(e)[:80]}"
    name = context.command_path.removeprefix("scaler ")
    if name in NEEDS_ONE_OF and not any(context.params[each] for each in NEEDS_ONE_OF[name]):
        return f"needs one of {NEEDS_ONE_OF[name]}"
    values = [context.params[param.name] for param in context.command.params if isinstance(param, TyperArgument)]
    given = [str(each) for value in values for each in (value if isinstance(value, list | tuple) else [value]) if each]
    if name == "lab do" and given[0] in lab._verbs():
        del given[0]
    prose = [word for word in given if word.isalpha()]
    prose += [word for word in context.args if word in {"and", "or", "then", "to", "the"}]
    return f"takes {prose} for arguments" if prose and not example else ""


def all_commands(command: Command = ROOT) -> Iterator[Command]:
    yield command
    for child in getattr(command, "commands", {}).values():
        yield from all_commands(child)


@pytest.mark.long
def test_every_command_in_the_source_runs_as_printed() -> None:
    examples = [command.epilog for command in all_commands() if command.epilog]
    wrong = [why for text in examples for why in mistakes(text, example=True)]
    for path in sorted(SOURCE.rglob("*.py")):
        for line, text in texts(path.read_text(encoding="utf-8")):
            in_help = path.parent.name == "cli" and any(text[:40] in each for each in examples)
            if not LABELS.match(text) and not in_help and re.search("scaler |kubectl ", text):
                wrong += [f"{path.relative_to(SOURCE)}:{line}: {why}" for why in mistakes(text)]
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize(
    "hint",
    [
        "scaler runs resume goes on",
        "scaler runs resume first",
        "scaler runs forget 7",
        "scaler runs",
        "scaler add-worker 7",
        "start again: scaler reset",
        "scaler status --everything",
        "scaler remove-master --dead",
        "scaler remove-node takes it away",
        "return to it with scaler scale --to",
        "set the size with scaler scale",
        "scaler trust 7 --fingerprint …",
        "see `scaler status`",
        "scaler add-node 7 or scaler remove-node 7",
        "if it is repaired: kubectl uncordon 7",
    ],
)
def test_a_hint_that_does_not_run_is_found(hint: str) -> None:
    assert list(mistakes(hint))


@pytest.mark.parametrize(
    ("line", "hint", "printed"),
    [
        ("status -c b", "scaler runs resume", "scaler runs resume --cluster b"),
        ("status -c 'my dir/b'", "see: scaler status; or wait", "see: scaler status --cluster 'my dir/b'; or wait"),
        ("status -c b", "(scaler verify n1), scaler init.", "(scaler verify n1 --cluster b), scaler init --cluster b."),
        ("status -c b", "scaler kubectl -- logs p -c x", "scaler kubectl --cluster b -- logs p -c x"),
        ("status -c b", "sudo scaler job install", "sudo scaler job install --cluster b"),
        ("status -c b", "scaler verify --checks a,b, then", "scaler verify --checks a,b --cluster b, then"),
        ("status -c b", "scaler adopt --refresh", "scaler adopt --refresh --name b"),
        ("status -c /srv/b", "scaler adopt --refresh", "scaler adopt --refresh --name b --directory /srv/b"),
        ("adopt 10.0.0.1 --name b", "scaler status", "scaler status --cluster b"),
        ("adopt 10.0.0.1 --name b --directory /srv/x", "scaler status", "scaler status --cluster /srv/x"),
    ],
)
def test_a_command_gets_the_cluster_as_the_user_named_it(line: str, hint: str, printed: str) -> None:
    with during(line):
        assert hints.add_cluster_option(hint) == printed


@pytest.mark.parametrize(
    "text",
    [
        "scaler status --cluster other",
        "scaler trust --cluster=.",
        "scaler inventory new x",
        "scaler lab up",
        "scaler needs a file",
        "'scaler status' is no name",
        "scaler status: exit code 4",
        "cluster-autoscaler status",
    ],
)
def test_other_text_is_not_changed(text: str) -> None:
    with during("status -c b"):
        assert hints.add_cluster_option(text) == text


@given(st.lists(st.sampled_from(["scaler", " status", " runs", " list", " -- ", *" ;,.:()'\"\nx"])).map("".join))
def test_nothing_but_the_cluster_is_ever_added(text: str) -> None:
    with during("status -c b"):
        assert hints.add_cluster_option(text).replace(" --cluster b", "") == text


def test_only_the_hints_of_a_result_are_completed() -> None:
    with during("status -c b"):
        data = hints.in_data({"description": "scaler status", "later": {"n1": "scaler status"}})
    assert data == {"description": "scaler status", "later": {"n1": "scaler status --cluster b"}}


@pytest.mark.ansible
def test_the_hint_of_an_error_runs_for_a_cluster_that_is_given_by_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    place = tmp_path / "my cluster"
    shutil.copytree(SOURCE.parent / "inventories" / "example", place)
    argv = ["runs", "show", "20260301", "--cluster", str(place)]
    hint = json.loads(CliRunner().invoke(app, [*argv, "-o", "json"]).stdout)["error"]["hint"]
    assert f"next:  {hint}\n" in CliRunner().invoke(app, argv).stderr
    assert CliRunner().invoke(app, shlex.split(hint.partition("scaler ")[2])).exit_code == 0
