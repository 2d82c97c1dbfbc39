"""Find the commands in hints, and complete them so that they run as printed.

The code that writes a hint does not know how the user named the cluster, so ``--cluster`` is added here. A command is
the last thing in its clause: it ends at a semicolon, a comma before a space, a parenthesis or the end of the line.
"""

from __future__ import annotations

import re
import shlex
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from typer.core import TyperGroup

if TYPE_CHECKING:
    from collections.abc import Iterator

    from typer._click import Command, Context

# The keys of results whose text can have a command for the user.
_HINT_KEYS = frozenset(
    {"hint", "fix", "next", "instead", "warnings", "later", "left", "failed", "problems", "error", "reason"}
)
_OTHER_PROGRAMS = ("etcdctl", "journalctl", "systemctl", "ssh-keygen", "chmod", "chown", "sudo", "pip", "pipx", "uv")
_START_OF_WORD = r"(?<![^\s(])"
_END_OF_WORD = r"(?![\w-])"
_WORD = r"""(?:'[^'\n]*'|"[^"\n]*"|[^\s;(),.:'"]|[,.:](?=\S)|(?<= )\.)+"""

# The commands that are running: one, or none. Threads print hints too, so this is no context variable.
_running_command_contexts: list[Context] = []


@contextmanager
def complete_for(context: Context) -> Iterator[None]:
    """Record ``context`` as the running command during the block, so that hints can name its cluster."""
    _running_command_contexts.append(context)
    try:
        yield
    finally:
        _running_command_contexts.pop()


def _root_command() -> Command:
    """Return the top-level command "scaler", which has all others as subcommands; a command must be running."""
    running_context = _running_command_contexts[-1]
    root_context = running_context.find_root()
    return root_context.command


def commands(text: str) -> Iterator[re.Match[str]]:
    """Return a match for each shell command that ``text`` suggests, with its arguments.

    A command begins with "scaler" and a subcommand, with another known program, or with the variable for etcdctl.
    """
    beginnings = []
    if _running_command_contexts:
        root = _root_command()
        subcommands = getattr(root, "commands", ())
        beginnings = [f"scaler {name}" for name in subcommands]
    beginnings += [*_OTHER_PROGRAMS, "ETCDCTL_API=3"]
    any_beginning = "|".join(beginnings)
    program_pattern = f"{_START_OF_WORD}(?:{any_beginning}){_END_OF_WORD}"
    arguments_pattern = f"(?: {_WORD})*"
    return re.finditer(program_pattern + arguments_pattern, text)


def add_cluster_option(text: str) -> str:
    """Return ``text`` with the user's cluster in each command of scaler that needs one and names none."""
    cluster = _given_cluster()
    if not cluster:
        return text
    # From the last command to the first, so that the positions of the others stay valid.
    for command in reversed(list(commands(text))):
        before = text[: command.start()]
        after = text[command.end() :]
        # In a message like "scaler status: no such option", the command is not a suggestion.
        if not after.startswith(":"):
            text = before + _with_cluster(command.group(), cluster) + after
    return text


def for_relative_size(hint: str, plan: object) -> str:
    """Return ``hint`` with the absolute size of the confirmed ``plan``, if the command would apply a +N or -N again."""
    given_size = _given_size()
    planned_size = _planned_size(plan)
    if planned_size is None or not given_size.startswith(("+", "-")):
        return hint
    if pool := _given_options().get("pool"):
        command = f"scaler scale --pool {shlex.quote(pool)} --to {planned_size}"
    else:
        command = f"scaler scale --workers {planned_size}"
    advice = f"{given_size} would be applied again, so repeat the command with the absolute size: {command}"
    return f"{hint}\n{advice}" if hint else advice


def in_data(value: Any, *, key: str = "") -> Any:  # noqa: ANN401 - any JSON value
    """Return the JSON ``value`` of ``key`` with the user's cluster in its hints; other text stays as it is."""
    is_hint = key in _HINT_KEYS
    if isinstance(value, dict) and is_hint:
        # All text below the key of a hint counts as a hint.
        return {name: in_data(item, key=key) for name, item in value.items()}
    if isinstance(value, dict):
        return {name: in_data(item, key=name) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [in_data(item, key=key) for item in value]
    if isinstance(value, str) and is_hint:
        return add_cluster_option(value)
    return value


def _given_options() -> dict[str, Any]:
    """Return the options and arguments of the running command, by name."""
    if not _running_command_contexts:
        return {}
    running_context = _running_command_contexts[-1]
    return running_context.params


def _given_cluster() -> str:
    """Return the cluster of the running command as the user named it; empty if it has none."""
    options = _given_options()
    # Only adopt has --refresh. It names its cluster by --directory or --name.
    is_adopt = "refresh" in options
    if not is_adopt:
        return options.get("cluster") or ""
    if options["directory"]:
        return str(Path(options["directory"]).absolute())
    return options["name"] or ""


def _given_size() -> str:
    """Return the size that the running command requests with --to or --workers, like 10 or +3."""
    options = _given_options()
    return str(options.get("to") or options.get("workers") or "")


def _planned_size(plan: object) -> int | None:
    """Return the size that a plan sets, if any: a plan for hosts has it in ``sizing``, one for a pool in ``wants``."""
    size: int | None = None
    if sizing := getattr(plan, "sizing", None):
        size = sizing.wanted
    elif wants := getattr(plan, "wants", None):
        size = wants.size
    return size


def _with_cluster(command: str, cluster: str) -> str:
    """Return ``command`` with the options that name ``cluster``; they go before a ``--``, if it has one."""
    before_dashes, dashes, after_dashes = command.partition(" -- ")
    for word in _missing_cluster_options(before_dashes.split(" "), cluster):
        before_dashes += " " + shlex.quote(word)
    return before_dashes + dashes + after_dashes


def _missing_cluster_options(words: list[str], cluster: str) -> list[str]:
    """Return the options that the command in ``words`` needs to name ``cluster``; none if it names one already."""
    options = {word.partition("=")[0] for word in words}
    if words[:2] == ["scaler", "adopt"]:
        # Only with --refresh does adopt refer to a cluster that scaler knows already.
        needs_name = "--refresh" in options and "--name" not in options
        return _adopt_options(cluster) if needs_name else []
    # The first word can be sudo.
    is_scaler = "scaler" in words[:2]
    has_cluster_option = "--cluster" in options or "-c" in options
    if is_scaler and not has_cluster_option and _accepts_cluster(words):
        return ["--cluster", cluster]
    return []


def _adopt_options(cluster: str) -> list[str]:
    """Return the options of adopt for ``cluster``, which is a name or a path."""
    is_path = "/" in cluster or Path(cluster).is_file() or cluster == "."
    if is_path:
        return ["--name", Path(cluster).resolve().name, "--directory", cluster]
    return ["--name", cluster]


def _accepts_cluster(words: list[str]) -> bool:
    """Return whether the command that ``words`` call has the option --cluster."""
    command = _root_command()
    scaler_position = words.index("scaler")
    after_scaler = words[scaler_position + 1 :]
    # Descend through groups, like "job", to the command.
    for word in after_scaler:
        if isinstance(command, TyperGroup) and word in command.commands:
            command = command.commands[word]
    return any(param.name == "cluster" for param in command.params)
