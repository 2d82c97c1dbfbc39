"""Check the words of a command line for values that the parser would silently drop or convert."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from typer.core import TyperArgument, TyperOption

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from typer._click import Context

# The key in Context.meta for the words after the command's name.
WORDS = "scaler.words"
_ABSOLUTE = {"--size", "--min", "--max"}
# Options that say which machines change, or how many.
_TARGETS = {*_ABSOLUTE, "--pool", "--to", "--workers", "--count", "--expect"}


def check(ctx: Context) -> Iterator[str]:
    """Yield a warning for each value that a later one overrides; raises InputError for an ambiguous value."""
    options = [each for each in ctx.command.params if isinstance(each, TyperOption) and not each.is_flag]
    parser = ctx.command.make_parser(ctx)
    for option in options:
        parser.add_option(option, option.opts, option.name, action="append")
    given, _, _ = parser.parse_args(list(ctx.meta.get(WORDS, ())))
    for argument in (each for each in ctx.command.params if isinstance(each, TyperArgument)):
        words = given.get(argument.name)
        if "" in (words if isinstance(words, tuple) else [words]):
            raise _empty(argument.name.upper())
    for option in (each for each in options if each.name in given and not each.multiple):
        name, (*earlier, last) = max(option.opts, key=len), given[option.name]
        _check_value(name, last, ctx.params.get(option.name))
        if dropped := [each for each in earlier if each != last]:
            repeated = f"{name} is given more than once: {', '.join(dropped)} and {last}"
            if name in _TARGETS:
                raise InputError(repeated, hint=f"give {name} once; run one command for each value")
            yield f"{repeated}; only {last} is used"


def _check_value(option: str, word: str, value: object) -> None:
    if option in {"--pool", "--cluster"} and not word:
        raise _empty(option)
    if option in _ABSOLUTE and word.lstrip().startswith("+"):
        raise InputError(f"{option} {word}: the number is absolute, and takes no sign", hint="give the whole number")
    if isinstance(value, float) and math.isnan(value):
        raise InputError(f"{option} {word}: not a number")


def _empty(name: str) -> InputError:
    return InputError(f"{name} is empty", hint="give it a value, or leave it out; a variable of the shell may be unset")
