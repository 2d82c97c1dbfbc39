"""Check the words of a command line for values that the parser would silently drop or convert."""

from __future__ import annotations

import math
import re
from typing import Any
lazy from collections.abc import Iterator, Mapping, Sequence

from typer.core import TyperArgument, TyperOption
lazy from typer._click import Context

from scaler.errors import InputError
from scaler.model.findings import Finding
lazy from scaler.inventory import host_lists

# The key in Context.meta for the words after the command's name.
COMMAND_LINE_KEY = "scaler.words"
_DEFERRED_ERROR_KEY = "scaler.error"
_ABSOLUTE_SIZE_OPTIONS = {"--size", "--min", "--max", "--at-least", "--at-most"}
# Options that say which machines change, or how many.
_OPTIONS_THAT_SELECT_MACHINES = {*_ABSOLUTE_SIZE_OPTIONS, "--pool", "--to", "--workers", "--expect"}
_HOST_LIST_METAVARS = {"HOST...", "[HOST]...", "HOST,...", "NODE...", "[NODE]..."}
_SEVERAL_HOSTS = re.compile(r"[\s,\ufeff]|\[\w+:\w+(:\d+)?\]|^[\d.]+-[\d.]+$")


def expand_hosts(ctx: Context) -> None:
    """Replace each word that lists several hosts, like n1,n2, by the hosts.

    An error is kept in the context: ``check`` raises it once the command can report it.
    """
    for param in ctx.command.params:
        if param.metavar not in _HOST_LIST_METAVARS:
            continue
        words = ctx.params.get(param.name) or ()
        if not any(_SEVERAL_HOSTS.search(word) for word in words):
            continue
        try:
            ctx.params[param.name] = host_lists.split(words)
        except InputError as e:
            ctx.meta[_DEFERRED_ERROR_KEY] = e
        # Refuse an empty list, because some commands would read it as "all hosts".
        if not ctx.params[param.name]:
            ctx.meta[_DEFERRED_ERROR_KEY] = _empty_value_error(param.name.upper())


def check(ctx: Context) -> Iterator[Finding]:
    """Check the typed command line, and yield a warning for each option that is repeated with another value.

    Raises InputError for an empty or ambiguous value, and for a list of hosts that ``expand_hosts`` could not split.
    """
    if _DEFERRED_ERROR_KEY in ctx.meta:
        raise ctx.meta[_DEFERRED_ERROR_KEY]
    options = [param for param in ctx.command.params if isinstance(param, TyperOption) and not param.is_flag]
    typed_words = _parse_with_repeats(ctx, options)
    _refuse_empty_arguments(ctx, typed_words)
    for option in options:
        if option.name in typed_words and not option.multiple:
            option_spelling = option.opts[0]
            words = typed_words[option.name]
            parsed_value = ctx.params.get(option.name)
            _check_value(option_spelling, word=words[-1], value=parsed_value)
            yield from _check_repeats(option_spelling, words)


def _parse_with_repeats(ctx: Context, options: Sequence[TyperOption]) -> dict[str, Any]:
    """Parse the command line again, and return the typed words by parameter name.

    Normally a repeated option keeps only its last value. Here each of ``options`` gets the list of all its values.
    """
    parser = ctx.command.make_parser(ctx)
    for option in options:
        parser.add_option(option, option.opts, option.name, action="append")
    command_line = list(ctx.meta.get(COMMAND_LINE_KEY, ()))
    typed_words, _, _ = parser.parse_args(command_line)
    return typed_words


def _refuse_empty_arguments(ctx: Context, typed_words: Mapping[str, object]) -> None:
    """Raise InputError if a positional argument is an empty word."""
    for param in ctx.command.params:
        if isinstance(param, TyperArgument):
            value = typed_words.get(param.name)
            words = value if isinstance(value, tuple) else (value,)
            if "" in words:
                raise _empty_value_error(param.name.upper())


def _check_repeats(option: str, words: Sequence[str]) -> Iterator[Finding]:
    """Yield a warning if ``option`` was typed several times with different values, the ``words``.

    Raises InputError instead for an option that selects the machines to change.
    """
    last = words[-1]
    overridden = [word for word in words if word != last]
    if not overridden:
        return
    message = f"{option} is given more than once: {', '.join(overridden)} and {last}"
    if option in _OPTIONS_THAT_SELECT_MACHINES:
        raise InputError(message, hint=f"give {option} once; run one command for each value")
    yield Finding.action("option-repeated", f"{message}; only {last} is used", fix=f"give {option} once")


def _check_value(option: str, word: str, value: object) -> None:
    """Refuse an empty name, a sign on an absolute number, and NaN; ``value`` is the parsed ``word``."""
    if option in {"--pool", "--cluster"} and not word:
        raise _empty_value_error(option)
    if option in _ABSOLUTE_SIZE_OPTIONS and word.lstrip().startswith("+"):
        raise InputError(f"{option} {word}: the number is absolute, and takes no sign", hint="give the whole number")
    if isinstance(value, float) and math.isnan(value):
        raise InputError(f"{option} {word}: not a number")


def _empty_value_error(name: str) -> InputError:
    return InputError(f"{name} is empty", hint="give it a value, or leave it out; a variable of the shell may be unset")
