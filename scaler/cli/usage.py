"""The classes of all commands: their help, their usage errors, and what their hints know of the command line."""

from __future__ import annotations

import inspect
import os
import re
from typing import TYPE_CHECKING, Any

import typer
from typer.core import TyperArgument, TyperCommand, TyperGroup, TyperOption

from scaler.cli.about import rejoin_words
from scaler.cli.flag_groups import ExpandedCommand
from scaler.cli.lazy import LazyCommands
from scaler.cli.output import hints
from scaler.cli.typed import WORDS, expand_hosts

if TYPE_CHECKING:
    from typer._click import Command, Context, HelpFormatter

# Options of other tools, and the ones that do the same here.
_SYNONYMS = {
    **dict.fromkeys(("--dry-run", "--dryrun", "--check", "--noop"), "--plan"),
    **dict.fromkeys(("--auto-approve", "--approve", "--assume-yes"), "--yes"),
    **dict.fromkeys(("--inventory", "-i", "--context"), "--cluster"),
    **dict.fromkeys(("--json", "--format"), "--output"),
}
# The sections of scaler --help, in their order.
SECTIONS = {
    "Workers": ("add-node", "remove-node", "replace-node", "scale", "prefetch", "pool"),
    "Maintain": ("upgrade", "reboot", "repair", "defrag", "restore"),
    "Control plane": ("add-master", "remove-master", "replace-master", "add-etcd", "remove-etcd", "snapshot", "certs"),
    "API endpoint": ("set-endpoint", "add-loadbalancer", "remove-loadbalancer"),
    "Inspect": ("status", "verify", "lint", "runs", "unlock", "kubectl"),
    "Automate": ("job", "autoscaler"),
    "Set up": ("inventory", "adopt", "trust", "init", "kubeconfig", "lab", "completion", "help", "version"),
}
_NAME_WIDTH = 26
# Users copy a line that has a command or a path.
_COPIED = re.compile(r"\bscaler [a-z]|/")


class ScalerCommand(TyperCommand):
    """A command whose help has no notation of the parser, and whose hints name the user's cluster."""

    def collect_usage_pieces(self, ctx: Context) -> list[str]:
        """Return the words of the usage line after the command."""
        arguments = [_usage(param) for param in self.get_params(ctx) if isinstance(param, TyperArgument)]
        return [self.options_metavar or "", *arguments]

    def format_options(self, ctx: Context, formatter: HelpFormatter) -> None:
        """Write the arguments and the options."""
        for title, kind in (("Arguments", TyperArgument), ("Options", TyperOption)):
            if rows := [row for each in self.get_params(ctx) if isinstance(each, kind) and (row := _row(each, ctx))]:
                with formatter.section(title):
                    _write_rows(formatter, rows)

    def format_help_text(self, ctx: Context, formatter: HelpFormatter) -> None:  # noqa: ARG002 - inherited
        """Write the description."""
        _write_description(self, formatter)

    def format_epilog(self, ctx: Context, formatter: HelpFormatter) -> None:  # noqa: ARG002 - inherited
        """Write the examples."""
        _write_epilog(self, formatter)

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Parse ``args``; for an option of another tool, suggest the one that does the same here."""
        ctx.meta[WORDS] = tuple(args)
        try:
            return super().parse_args(ctx, args)
        except typer.BadParameter as e:
            if isinstance(e.param, TyperOption) and (limits := _range(e.param)):
                e.message = f"must be a {'whole ' * (e.param.type_descriptor.annotation is int)}number, {limits}."
            raise
        except typer.TyperException as e:
            own = _SYNONYMS.get(getattr(e, "option_name", ""))
            if hasattr(e, "possibilities") and any(own in param.opts for param in self.params):
                e.possibilities = [own]
            raise

    def invoke(self, ctx: Context) -> Any:  # noqa: ANN401 - inherited
        """Run the command."""
        expand_hosts(ctx)
        with hints.complete_for(ctx):
            return super().invoke(ctx)


class ScalerGroup(TyperGroup):
    """A group of commands whose summaries are wrapped, not cut off."""

    def main(self, *args: Any, **options: Any) -> Any:  # noqa: ANN401 - inherited
        """Run the command line, or complete it for a shell."""
        if os.environ.get("_SCALER_COMPLETE") == "complete_bash":
            os.environ.update(rejoin_words(os.environ))
        return super().main(*args, **options)

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Parse ``args``; for an option before the command, say where it belongs."""
        try:
            return super().parse_args(ctx, args)
        except typer.TyperException as e:
            if hasattr(e, "possibilities") and hasattr(e, "option_name"):
                e.message += f". Options go after the command: {ctx.command_path} COMMAND {e.option_name} ..."
            raise

    def format_commands(self, ctx: Context, formatter: HelpFormatter) -> None:
        """Write each command with the first paragraph of its help; those of scaler itself in sections."""
        if isinstance(self.commands, LazyCommands):
            helps = self.commands.helps()
        else:
            helps = {name: each.help or "" for name, each in self.commands.items() if not each.hidden}
        summaries = {name: text.partition("\n\n")[0] for name, text in helps.items()}
        width = max(map(len, summaries))
        for title, names in ({"Commands": tuple(summaries)} if ctx.parent else SECTIONS).items():
            with formatter.section(title):
                _write_rows(formatter, [(name.ljust(width), summaries[name]) for name in names])

    def format_epilog(self, ctx: Context, formatter: HelpFormatter) -> None:  # noqa: ARG002 - inherited
        """Write the examples."""
        _write_epilog(self, formatter)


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


def _placeholder(param: TyperArgument | TyperOption) -> str:
    """Return the word that stands for the value: HOST, N, text|json."""
    value = param.type_descriptor
    if param.metavar:
        return re.sub(r"^\[(\w+)\]$", r"\1", param.metavar.removesuffix("..."))
    if isinstance(param, TyperArgument):
        return param.name.upper()
    if value.is_choice and len(choices := "|".join(map(str, value.choices or ()))) <= _NAME_WIDTH:
        return choices
    if value.is_path:
        return "PATH"
    return "N" if value.annotation in {int, float} else max(param.opts, key=len).rpartition("-")[2].upper()


def _usage(argument: TyperArgument) -> str:
    words = _placeholder(argument) + ("" if argument.nargs == 1 else "...")
    return words if argument.required else f"[{words}]"


def _row(param: TyperArgument | TyperOption, ctx: Context) -> tuple[str, str] | None:
    """Return the two columns of ``param`` in the help; None if it is hidden."""
    if param.hidden:
        return None
    if isinstance(param, TyperArgument):
        return _usage(param).strip("[]"), " ".join([param.help or "", *_notes(param, ctx)])
    names = " / ".join(
        ", ".join(sorted(each, key=len)) for each in (_current_names(param), param.secondary_opts) if each
    )
    return names if param.is_flag else f"{names} {_placeholder(param)}", " ".join(
        [param.help or "", *_notes(param, ctx)]
    )


def _current_names(option: TyperOption) -> list[str]:
    """Return the names for the help. The names from the second long one on are older, and only keep working."""
    long_names = [name for name in option.opts if name.startswith("--")]
    return option.opts[: option.opts.index(long_names[1])] if long_names[1:] else option.opts


def _notes(param: TyperArgument | TyperOption, ctx: Context) -> list[str]:
    """Return sentences on the limits and the default of ``param``."""
    notes = []
    if param.min or param.max is not None:
        notes.append(f"{_range(param).capitalize()}.")
    if isinstance(param, TyperOption) and param.type_descriptor.is_choice and _placeholder(param).isupper():
        notes.append(f"One of {', '.join(map(str, param.type_descriptor.choices or ()))}.")
    if param.required and isinstance(param, TyperOption):
        notes.append(f"Required, unless ${param.envvar} is set." if param.envvar else "Required.")
    elif param.envvar:
        notes.append(f"Default: ${param.envvar}.")
    elif default := _default(param, ctx):
        notes.append(f"Default: {default}.")
    return notes


def _range(param: TyperArgument | TyperOption) -> str:
    if param.max is None:
        return "" if param.min is None else f"at least {param.min}"
    return f"at most {param.max}" if param.min is None else f"from {param.min} to {param.max}"


def _default(param: TyperArgument | TyperOption, ctx: Context) -> str:
    if isinstance(param.show_default, str):
        return param.show_default
    value = param.get_default(ctx, call=False)
    if not param.show_default or value is None:
        return ""
    if isinstance(value, bool):
        return (param.opts if value else param.secondary_opts)[0] if param.secondary_opts else ""
    return ", ".join(map(str, value)) if isinstance(value, list | tuple) else str(value)


def _wrapped(text: str, width: int) -> list[str]:
    """Return ``text`` as lines; a word stays whole, also one with hyphens, like an option."""
    import textwrap

    return textwrap.wrap(" ".join(text.split()), max(width, 20), break_long_words=False, break_on_hyphens=False)


def _write_rows(formatter: HelpFormatter, rows: list[tuple[str, str]]) -> None:
    """Write two columns; the text of a long name begins on the next line."""
    first = max((len(name) for name, _ in rows if len(name) <= _NAME_WIDTH), default=0) + 2
    indent = " " * formatter.current_indent
    for name, text in rows:
        lines = _wrapped(text, formatter.width - len(indent) - first)
        head = name.ljust(first) + lines.pop(0) if lines and len(name) <= _NAME_WIDTH else name
        formatter.write("".join(f"{indent}{line}\n" for line in [head, *(" " * first + each for each in lines)]))


def _write_description(command: Command, formatter: HelpFormatter) -> None:
    for paragraph in inspect.cleandoc(command.help or "").split("\n\n"):
        formatter.write_paragraph()
        formatter.write("".join(f"  {line}\n" for line in _wrapped(paragraph, formatter.width - 2)))


def _write_epilog(command: Command, formatter: HelpFormatter) -> None:
    """Write each paragraph of the epilog; one that users copy stays on one line."""
    if command.epilog:
        formatter.write_paragraph()
        for paragraph in inspect.cleandoc(command.epilog).split("\n\n"):
            lines = paragraph.splitlines() if _COPIED.search(paragraph) else _wrapped(paragraph, formatter.width - 2)
            indent = "    " if paragraph.startswith(("scaler ", "sudo ", "source ")) else "  "
            formatter.write("".join(f"{indent}{line}\n" for line in lines))
