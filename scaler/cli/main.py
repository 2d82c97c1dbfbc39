"""Define the command line: the modules of this package have a ``register`` for commands, or a group ``commands``."""

from __future__ import annotations

import gc
import os
import sys
from io import TextIOWrapper
from pathlib import Path

import typer
from typer.completion import install_callback

from scaler import assets
from scaler.cli import lazy, usage
from scaler.cli.about import version
from scaler.discovery import find_modules

ALLOCATIONS_PER_COLLECTION = 20_000

app = typer.Typer(
    name="scaler",
    help="Grow and shrink Kubernetes clusters safely.",
    epilog=(
        "For a running cluster: scaler adopt ADDRESS --name prod\n\n"
        "For a new cluster: scaler inventory new prod\n\n"
        f"For a managed cluster: {assets.page('how-to/scale-a-managed-cluster.md')}\n\n"
        f"Documentation: {assets.DOCS}"
    ),
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _print_version(requested: bool) -> None:
    """Print the version and exit, if --version is given."""
    if requested:
        # The option prints the same text as the command "scaler version".
        version()
        raise typer.Exit


@app.callback()
def _root(
    show_version: bool = typer.Option(
        False, "--version", callback=_print_version, is_eager=True, help="Show the version and exit."
    ),
    install_completion: bool = typer.Option(
        False, "--install-completion", callback=install_callback, help="Install completion for the current shell."
    ),
) -> None:
    """Grow and shrink Kubernetes clusters safely."""


for _register in find_modules("scaler.cli", "register").values():
    _register(app)
for _group in find_modules("scaler.cli", "commands").values():
    app.add_typer(_group)
usage.apply_to(app)


def main() -> None:
    """Run the command line, whatever the encoding of its output, and also for a user without a home directory."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        # The stream was closed at the start. Otherwise the next file, like a journal, would get its descriptor.
        if getattr(sys, name) is None:
            setattr(sys, name, Path(os.devnull).open(mode, encoding="utf-8"))  # noqa: SIM115 - open until the exit
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="replace")
    try:
        Path.home()
    except RuntimeError:
        # A user in a container may have no home. Without HOME, some programs create a directory called "~".
        os.environ["HOME"] = "/"
    # By default, garbage collection takes a fifth of the time for imports and for thousands of nodes.
    gc.set_threshold(ALLOCATIONS_PER_COLLECTION)
    try:
        lazy.root_of(app)(prog_name="scaler")
    finally:
        # Skip the garbage collection at the program's exit.
        gc.freeze()
