"""The commands about scaler itself: help, version and completion."""

from __future__ import annotations

import shlex
from enum import StrEnum
from typing import Annotated
lazy from collections.abc import Mapping

import typer
lazy from typer.completion import get_completion_script  # type: ignore[attr-defined]

from scaler import __version__
lazy from scaler import commit


class Shell(StrEnum):
    """Shells with completion."""

    bash = "bash"
    zsh = "zsh"
    fish = "fish"


_EPILOG = """Examples:

source <(scaler completion bash)

scaler completion zsh > "${fpath[1]}/_scaler"

scaler completion fish > ~/.config/fish/completions/scaler.fish"""

# zsh runs the whole file at the first completion, and expects its result from that.
_AUTOLOADED = """

if [ "$funcstack[1]" = "_scaler" ]; then
  _scaler_completion
fi"""


def _commands(ctx: typer.Context) -> list[str]:
    return list(getattr(ctx.find_root().command, "commands", ()))


def show_help(
    context: typer.Context,
    command: Annotated[
        list[str] | None,
        typer.Argument(metavar="[COMMAND]...", help="Like add-node, or job run.", autocompletion=_commands),
    ] = None,
) -> None:
    """Show the help of a command, as its option --help does."""
    context.find_root().command.main([*(command or ()), "--help"], prog_name="scaler")


def version() -> None:
    """Print the version of scaler, and its git commit."""
    found = commit.find()
    typer.echo(f"scaler {__version__}" + (f" (commit {found})" if found else ""))


def completion(shell: Annotated[Shell, typer.Argument(metavar="SHELL", help="bash, zsh or fish.")]) -> None:
    """Print the completion script for a shell.

    It completes commands, options, and the names of clusters, hosts, pools, jobs and runs. To add it to your shell's
    files in one step, run scaler --install-completion.
    """
    script = get_completion_script(prog_name="scaler", complete_var="_SCALER_COMPLETE", shell=shell)
    typer.echo(script + (_AUTOLOADED if shell is Shell.zsh else ""))


def rejoin_words(environment: Mapping[str, str]) -> dict[str, str]:
    """Return bash's variables for completion with the words whole that it splits at = and :, like --cluster=prod."""
    try:
        words, cursor = shlex.split(environment["COMP_WORDS"]), int(environment["COMP_CWORD"])
    except KeyError, ValueError:
        return {}
    before: list[str] = []
    split = False
    for word in words[:cursor]:
        joins = word in {"=", ":", "::"} and bool(before)
        before.append(before.pop() + word if split or joins else word)
        split = joins
    current = "".join(words[cursor : cursor + 1])
    if split and before[-1].startswith("--") and before[-1].endswith("="):
        # bash replaces only the value.
        before[-1] = before[-1].removesuffix("=")
    elif split:
        current = before.pop() + current
    return {"COMP_WORDS": shlex.join([*before, current]), "COMP_CWORD": str(len(before))}


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("help", epilog="Example: scaler help job run")(show_help)
    app.command("version")(version)
    app.command("completion", epilog=_EPILOG, no_args_is_help=True)(completion)
