"""Let a command take several options as one parameter.

A group is a dataclass whose fields are written like the parameters of a Typer command. For a parameter with the type
of a group, the command line gets an option for each field, and the command gets their values as one instance:

    def upgrade(*, to: Version, drain_flags: DrainFlags, flags: Annotated[ChangeFlags, Without("prepare")]) -> None:
"""

from __future__ import annotations

from dataclasses import is_dataclass
from functools import cached_property, update_wrapper
from inspect import Parameter, Signature, signature
from typing import TYPE_CHECKING, Annotated, NamedTuple, get_args, get_origin, get_type_hints

if TYPE_CHECKING:
    from collections.abc import Callable


class Without:
    """The fields of a group that a command does not offer as options; they keep their defaults."""

    def __init__(self, *names: str) -> None:
        """Store the ``names`` of the options that a command leaves out of a group."""
        self.names = names


class _Group(NamedTuple):
    """The dataclass of a group, and the options that one command offers for it, by name."""

    dataclass: type
    options: dict[str, Parameter]


class ExpandedCommand:
    """A command's function as Typer sees it: with the options of each group in place of the group.

    The annotations are evaluated only when Typer builds the command, so that ``scaler --help`` stays quick.
    """

    def __init__(self, function: Callable[..., object]) -> None:
        update_wrapper(self, function)
        self._function = function
        # Typer takes the types from the signature if there are none here.
        self.__annotations__ = {}

    @cached_property
    def _parameters(self) -> dict[str, Parameter]:
        return _parameters_of(self._function)

    @cached_property
    def __signature__(self) -> Signature:
        """Return the parameters for Typer, in the order of the help: a group's required options come first."""
        required = []
        others = []
        for parameter in self._parameters.values():
            group = _group_of(parameter)
            if group is None:
                others.append(parameter)
                continue
            for option in group.options.values():
                if option.default is Parameter.empty:
                    required.append(option)
                else:
                    others.append(option)
        return Signature(required + others)

    def __call__(self, **values: object) -> object:
        """Call the function with the parsed ``values``; the values of each group become one instance of it."""
        arguments = {}
        for name, parameter in self._parameters.items():
            group = _group_of(parameter)
            if group is None:
                arguments[name] = values[name]
            else:
                fields = {option: values[option] for option in group.options}
                arguments[name] = group.dataclass(**fields)
        return self._function(**arguments)


def _group_of(parameter: Parameter) -> _Group | None:
    """Return the group of options that ``parameter`` stands for; None for a single option or argument.

    The type of a group is a dataclass. ``Annotated[Flags, Without("force")]`` leaves an option out of the group.
    """
    annotation = parameter.annotation
    exclusions: list[Without] = []
    if get_origin(annotation) is Annotated:
        inner_type, *exclusions = get_args(annotation)
        annotation = inner_type
    if not (isinstance(annotation, type) and is_dataclass(annotation)):
        return None
    options = _parameters_of(annotation)
    for exclusion in exclusions:
        for name in exclusion.names:
            del options[name]
    return _Group(annotation, options)


def _parameters_of(function: Callable[..., object]) -> dict[str, Parameter]:
    """Return the parameters of a function or dataclass by name, with their type hints resolved.

    All parameters become keyword-only, so that a signature can list them in any order.
    """
    types = get_type_hints(function, include_extras=True)
    return {
        name: parameter.replace(kind=Parameter.KEYWORD_ONLY, annotation=types[name])
        for name, parameter in signature(function).parameters.items()
    }
