"""Read the names and types of the roles' variables from their argument_specs, and check values."""

from __future__ import annotations

import difflib
import re
from functools import cache
from itertools import count
from typing import TYPE_CHECKING, Any

import yaml

from scaler import assets
from scaler.clients.local.safe_yaml import Loader
from scaler.errors import InputError
from scaler.inventory import connections, power, role_values
from scaler.model.base import needs_quotes
from scaler.model.inventory import Settings
from scaler.model.names import natural_key

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

_TYPES: dict[str, type] = {"str": str, "int": int, "bool": bool, "list": list, "dict": dict}
# In the INI format these are text.
_BOOLEANS = {"true": True, "yes": True, "false": False, "no": False}
# Prefixes of Ansible's own variables, and of an operator's variables for other tools.
_FOREIGN = ("ansible_", "vault_", "x_")
# How similar a name must be to a known one to suggest that one.
_SIMILAR = 0.85
# Shorter names that differ in one letter are mostly different words, like cni and cri.
_SHORT = 8
# How many unknown variables get a line of their own in a message.
_SHOWN = 10


@cache
def types() -> dict[str, str]:
    """Return each public variable of the roles with the name of its type."""
    found: dict[str, str] = {}
    for path in assets.PLAYBOOKS.glob("roles/*/meta/argument_specs.yml"):
        specs = yaml.load(path.read_text(encoding="utf-8"), Loader=Loader)  # noqa: S506 - a safe loader
        options = specs["argument_specs"]["main"]["options"]
        found |= {name: option["type"] for name, option in options.items()}
    return found


@cache
def all_names() -> frozenset[str]:
    """Return the names of the variables of the cluster, of the roles and of connections."""
    of_hosts = ("pool", "failure_domain", "ip", "node_labels", "node_taints")
    return power.NAMES | {*Settings.model_fields, *types(), *connections.NAMES, "kind", *of_hosts}


def unknown(names: Iterable[str], known: Collection[str]) -> list[str]:
    """Return the names of variables that are neither ``known`` nor Ansible's or the operator's own."""
    return [name for name in names if name not in known and not name.startswith(_FOREIGN)]


def typos(names: Iterable[str], known: Collection[str]) -> list[str]:
    """Return the ``names`` that are a typo of a ``known`` one: a character is missing, added, wrong, or swapped."""
    others = (name for name in names if name not in all_names())
    return [name for name in others if any(_is_typo(name, each) for each in known)]


def _is_typo(name: str, right: str) -> bool:
    if name == right or abs(len(name) - len(right)) > 1 or (len(right) < _SHORT and set(name) != set(right)):
        return False
    same = next(n for n in count() if name[n : n + 1] != right[n : n + 1])
    given, wanted = name[same:], right[same:]
    return wanted in {given[1:], wanted[:1] + given, wanted[:1] + given[1:], given[1::-1] + given[2:]}


def unknown_error(places: Mapping[str, str], known: Collection[str], otherwise: str) -> InputError:
    """Return one error for all unknown variables, of which ``places`` has FILE:LINE; ``otherwise`` is for no typo."""
    near = {
        name: [each for each in sorted(known) if _is_typo(name, each)]
        or difflib.get_close_matches(name.lower(), known, n=1, cutoff=_SIMILAR)
        for name in places
    }
    if len(places) == 1:
        ((name, place),) = places.items()
        hint = f"did you mean {near[name][0]}? If not: {otherwise}" if near[name] else otherwise
        return InputError(f"{place}: unknown variable {name}", hint=hint)
    # Typos come first, since another tool can have hundreds of variables.
    names = sorted(places, key=lambda name: (not near[name], natural_key(places[name])))
    lines = [f"{places[name]}: {name}" + (f" (did you mean {near[name][0]}?)" if near[name] else "") for name in names]
    if len(lines) > _SHOWN:
        lines[_SHOWN:] = [f"and {', '.join(names[_SHOWN:])}"]
    return InputError(f"{len(names)} unknown variables:\n" + "\n".join(lines), hint=otherwise)


def validate(where: str, values: Mapping[str, Any], roles: Mapping[str, str], settings: set[str]) -> dict[str, Any]:
    """Return the variables of roles in ``values``, without the cluster's ``settings``; refuse one of the wrong type."""
    found = {}
    for name in sorted(values.keys() & roles.keys() - settings):
        value, wanted = values[name], _TYPES[roles[name]]
        if wanted is bool and isinstance(value, str):
            value = _BOOLEANS.get(value.lower(), value)
        # Lookups return text.
        if wanted is int and isinstance(value, str) and re.fullmatch(r"0|[1-9][0-9]{0,17}", value):
            value = int(value)
        why = role_values.problem(name, value) if type(value) is wanted else _wrong_type(value, roles[name])
        if type(value) is not wanted and (form := role_values.form_of(name)):
            why += f"; write it as {form}"
        if why:
            raise InputError(f"{where}: {name}: {why}")
        found[name] = value
    return found


def _wrong_type(value: object, wanted: str) -> str:
    if value is None:
        return "has no value"
    # What belongs into a list or a map can have a password.
    shown = f"{value!r} " if wanted in {"int", "bool"} and not isinstance(value, list | dict) else ""
    return (wanted == "str" and needs_quotes(value)) or f"{shown}is not of type {wanted}"
