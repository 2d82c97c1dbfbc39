"""The classes of all commands: their help, their usage errors, and what their hints know of the command line."""

from __future__ import annotations

import inspect
import os
import re
from typing import Any
lazy import textwrap
lazy from collections.abc import Iterator, Sequence

import typer
from typer._click.exceptions import UsageError
from typer.core import TyperArgument, TyperCommand, TyperGroup, TyperOption
lazy from typer._click import Command, Context, HelpFormatter
lazy from typer._completion_classes import completion_init

from scaler.cli.about import rejoin_words
from scaler.cli.flag_groups import ExpandedCommand
from scaler.cli.help_page import NAME_WIDTH, allowed_range, page_of, row_of, usage_of
from scaler.cli.lazy import LazyCommands
from scaler.cli.output import hints
from scaler.cli.typed import COMMAND_LINE_KEY, expand_hosts
from scaler.errors import InputError

# The parser's own exit code is 2, which a script would read as "partly done".
UsageError.exit_code = InputError.exit_code

# Options of other tools, and the ones that do the same here.
_SYNONYMS = {
    **dict.fromkeys(("--dry-run", "--dryrun", "--check", "--noop"), "--plan"),
    **dict.fromkeys(("--auto-approve", "--approve", "--assume-yes"), "--yes"),
    **dict.fromkeys(("--inventory", "-i", "--context"), "--cluster"),
    **dict.fromkeys(("--json", "--format"), "--output"),
}
# All commands by topic, in the order of the manual.
SECTIONS = {
    "Workers": ("add-node", "remove-node", "replace-node", "scale", "pool", "prefetch"),
    "Control plane": ("add-master", "remove-master", "replace-master", "add-etcd", "remove-etcd", "certs"),
    "etcd data": ("snapshot", "restore", "defrag"),
    "API endpoint": ("set-endpoint", "add-loadbalancer", "remove-loadbalancer"),
    "Maintain": ("apply", "upgrade", "reboot", "repair"),
    "Inspect": ("status", "verify", "lint", "runs", "unlock", "kubectl"),
    "Automate": ("job", "autoscaler"),
    "Set up": ("adopt", "inventory", "init", "trust", "kubeconfig", "offline", "lab", "completion", "help", "version"),
}
# scaler --help describes these commands, and only names the others.
_FIRST_COMMANDS = ("adopt", "add-node", "add-master")
_USUAL_COMMANDS = ("status", "remove-node", "remove-master", "scale", "apply", "upgrade", "runs", "job", "inventory")
EXAMPLE_STARTS = ("scaler ", "sudo ", "source ")
# Users copy a line that has a command or a path.
_COPIED = re.compile(r"\bscaler [a-z]|/")


class ScalerCommand(TyperCommand):
    """A command whose help has no notation of the parser, and whose hints name the user's cluster."""

    def collect_usage_pieces(self, ctx: Context) -> list[str]:
        """Return the words of the usage line after the command."""
        arguments = [usage_of(param) for param in self.get_params(ctx) if isinstance(param, TyperArgument)]
        return [self.options_metavar or "", *arguments]

    def format_help(self, ctx: Context, formatter: HelpFormatter) -> None:
        """Write what most users need first: the description, the usual options and the examples."""
        page = page_of(self)
        self.format_usage(ctx, formatter)
        _write_paragraphs(formatter, page.description)
        _write_section(formatter, "Arguments", [row_of(param, ctx) for param in page.arguments])
        _write_section(formatter, "Options", [row_of(param, ctx) for param in page.usual_options])
        _write_epilog(self, formatter)
        for section in page.sections:
            rows = [row_of(param, ctx) for param in section.options]
            _write_section(formatter, section.heading, rows, section.paragraphs)
        _write_section(formatter, "Exit codes", page.exit_codes)

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Parse ``args``, and improve two kinds of usage error.

        A bad value of an option with a range gets a message that names the range. An unknown option that other
        tools have gets scaler's synonym as a suggestion.
        """
        # Keep the raw command line, which ``typed.check`` later searches for repeated and empty values.
        ctx.meta[COMMAND_LINE_KEY] = tuple(args)
        try:
            return super().parse_args(ctx, args)
        except typer.BadParameter as e:
            if isinstance(e.param, TyperOption) and allowed_range(e.param):
                e.message = _range_message(e.param)
            raise
        except typer.TyperException as e:
            # Only the error for an unknown option has ``option_name``, and ``possibilities``: its suggestions.
            unknown_option = getattr(e, "option_name", "")
            synonym = _SYNONYMS.get(unknown_option)
            command_accepts_synonym = any(synonym in param.opts for param in self.params)
            if command_accepts_synonym and hasattr(e, "possibilities"):
                e.possibilities = [synonym]
            raise

    def invoke(self, ctx: Context) -> Any:  # noqa: ANN401 - inherited
        """Run the command, with lists like n1,n2 split into hosts, and with its cluster added to hints."""
        expand_hosts(ctx)
        with hints.complete_for(ctx):
            return super().invoke(ctx)


class ScalerGroup(TyperGroup):
    """A group of commands whose summaries are wrapped, not cut off."""

    def main(self, *args: Any, **options: Any) -> Any:  # noqa: ANN401 - inherited
        """Run the command line, or complete it for a shell."""
        if "_SCALER_COMPLETE" in os.environ:
            completion_init()
        if os.environ.get("_SCALER_COMPLETE") == "complete_bash":
            # bash splits a word like --cluster=prod at the equals sign.
            completion_variables = rejoin_words(os.environ)
            os.environ.update(completion_variables)
        return super().main(*args, **options)

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Parse ``args``; for an option before the command, say where it belongs."""
        try:
            return super().parse_args(ctx, args)
        except typer.TyperException as e:
            # Only the error for an unknown option has both attributes.
            if hasattr(e, "possibilities") and hasattr(e, "option_name"):
                e.message += f". Options go after the command: {ctx.command_path} COMMAND {e.option_name} ..."
            raise

    def format_help(self, ctx: Context, formatter: HelpFormatter) -> None:
        """Write the commands, each with the first paragraph of its help, and then the options."""
        self.format_usage(ctx, formatter)
        _write_paragraphs(formatter, page_of(self).description)
        if isinstance(self.commands, LazyCommands):
            helps = self.commands.helps()
        else:
            helps = {name: command.help or "" for name, command in self.commands.items()}
        summaries = {name: text.partition("\n\n")[0] for name, text in helps.items()}
        if ctx.parent:
            _write_section(formatter, "Commands", list(summaries.items()))
            return
        _write_section(formatter, "First commands", [(name, summaries[name]) for name in _FIRST_COMMANDS])
        _write_epilog(self, formatter)
        _write_section(formatter, "Usual commands", [(name, summaries[name]) for name in _USUAL_COMMANDS])
        _write_section(formatter, "More commands (scaler help COMMAND)", list(_other_commands()))
        options = [param for param in self.get_params(ctx) if isinstance(param, TyperOption)]
        _write_section(formatter, "Options", [row_of(option, ctx) for option in options])


def _other_commands() -> Iterator[tuple[str, str]]:
    """Yield each topic with the names of the commands that scaler --help does not describe."""
    described = {*_FIRST_COMMANDS, *_USUAL_COMMANDS}
    for topic, names in SECTIONS.items():
        yield topic, ", ".join(name for name in names if name not in described)


def apply_to(app: typer.Typer) -> None:
    """Give scaler's help and usage errors to all commands of ``app``, and expand their groups of options."""
    app.info.cls = ScalerGroup
    for command in app.registered_commands:
        command.cls = ScalerCommand
        if command.callback:
            command.callback = ExpandedCommand(command.callback)
    for group in app.registered_groups:
        if group.typer_instance:
            apply_to(group.typer_instance)


def _range_message(option: TyperOption) -> str:
    """Return the message for an invalid value of an option that takes a number within limits."""
    kind = "whole number" if option.type_descriptor.annotation is int else "number"
    return f"must be a {kind}, {allowed_range(option)}."


def _wrapped(text: str, width: int) -> list[str]:
    """Return ``text`` as lines; a word stays whole, also one with hyphens, like an option."""
    return textwrap.wrap(" ".join(text.split()), max(width, 20), break_long_words=False, break_on_hyphens=False)


def _write_rows(formatter: HelpFormatter, rows: list[tuple[str, str]]) -> None:
    """Write two columns; the text of a long name begins on the next line."""
    short_lengths = [len(name) for name, _ in rows if len(name) <= NAME_WIDTH]
    name_width = max(short_lengths, default=0) + 2
    indent = formatter.current_indent
    text_indent = indent + name_width
    for name, text in rows:
        lines = _wrapped(text, formatter.width - text_indent)
        first_line = name
        if lines and len(name) <= NAME_WIDTH:
            first_line = name.ljust(name_width) + lines.pop(0)
        _write_lines(formatter, [first_line], indent)
        _write_lines(formatter, lines, text_indent)


def _write_section(
    formatter: HelpFormatter, title: str, rows: list[tuple[str, str]], paragraphs: Sequence[str] = ()
) -> None:
    """Write ``paragraphs`` and ``rows`` under ``title``, unless there are none."""
    if not rows and not paragraphs:
        return
    with formatter.section(title):
        for number, paragraph in enumerate(paragraphs, start=1):
            _write_lines(formatter, _wrapped(paragraph, formatter.width - 2), indent=2)
            if rows or number < len(paragraphs):
                formatter.write_paragraph()
        _write_rows(formatter, rows)


def _write_paragraphs(formatter: HelpFormatter, paragraphs: Sequence[str]) -> None:
    """Write each paragraph, wrapped and indented."""
    for paragraph in paragraphs:
        formatter.write_paragraph()
        _write_lines(formatter, _wrapped(paragraph, formatter.width - 2), indent=2)


def _write_epilog(command: Command, formatter: HelpFormatter) -> None:
    """Write each paragraph of the epilog; one that users copy stays on one line."""
    if not command.epilog:
        return
    formatter.write_paragraph()
    for paragraph in inspect.cleandoc(command.epilog).split("\n\n"):
        lines = paragraph.splitlines() if _COPIED.search(paragraph) else _wrapped(paragraph, formatter.width - 2)
        is_example = paragraph.startswith(EXAMPLE_STARTS)
        indent = 4 if is_example else 2
        _write_lines(formatter, lines, indent)


def _write_lines(formatter: HelpFormatter, lines: list[str], indent: int) -> None:
    for line in lines:
        formatter.write(" " * indent + line + "\n")
