"""The blocks about variables: their explanations are the comments of the example inventories."""

import re
from functools import partial
from itertools import groupby
from typing import NamedTuple
lazy from collections.abc import Callable, Iterator, Mapping, Sequence

import yaml

from scaler import assets
from scaler.inventory import connections, scopes
from scaler.inventory.selection import PATHS, REQUIRED
from scaler.model.clouds import Managed
from scaler.model.inventory import Connection, Settings
from scaler.model.power import Power
from scripts.reference.commands import COMMANDS
from scripts.reference.markdown import code, from_text, table

_HEADING = re.compile(r"# ---- (.+?) -+")
_VARIABLE = re.compile(r"(?:# )?([a-z0-9_]+): (.+)")
_PAGE = re.compile(r"`docs/([\w-]+)/([\w-]+\.md)`")
_COMMAND = re.compile(rf"(?:{'|'.join(sorted(COMMANDS, reverse=True))})(?![\w-])")
_CODE_SPAN = re.compile(r"(`[^`]+`)")
# These values of an example say nothing.
_EMPTY = {"null", "none", '""'}
MANAGED_FIELDS = {name: field for kind in Managed.__subclasses__() for name, field in kind.model_fields.items()}


class Paragraph(NamedTuple):
    """A comment of an example, and the ``values`` of the variables below it, as they are written."""

    section: str
    comment: str
    values: dict[str, str]


def paragraphs(example: str) -> Iterator[Paragraph]:
    """Yield the paragraphs of the variables of the inventory ``example``, without the file's header."""
    text = (assets.INVENTORIES / example / "group_vars" / "all.yml").read_text(encoding="utf-8")
    section = ""
    for part in text.split("\n\n")[1:]:
        comment, values = [], {}
        for line in part.splitlines():
            if heading := _HEADING.fullmatch(line):
                section = heading[1]
            elif variable := _VARIABLE.fullmatch(line):
                values[variable[1]] = variable[2]
            else:
                comment.append(line.removeprefix("# "))
        yield Paragraph(section, " ".join(comment), values)


def defaults() -> dict[str, object]:
    """Return the default of each variable of a self-managed cluster that has a fixed one."""
    found: dict[str, object] = {}
    for path in assets.PLAYBOOKS.glob("roles/*/defaults/main.yml"):
        of_role = yaml.safe_load(path.read_text(encoding="utf-8"))
        found |= {name: value for name, value in of_role.items() if name[0] != "_" and "{{" not in str(value)}
    of_connections = {name: Connection.model_fields[field] for field, name in connections.USUAL_NAMES.items()}
    for name, field in (Settings.model_fields | Power.model_fields | of_connections).items():
        if not field.is_required():
            found[name] = field.default
    found |= {**PATHS, "power": "none", "node_labels": {}, "node_taints": []}
    return {name: value for name, value in found.items() if value is not None}


def blocks() -> dict[str, str]:
    """Return the variables of both kinds of clusters, and the other names of those of connections."""
    return {"variables": _self_managed(), "managed variables": _managed(), "connection variables": _synonyms()}


def _self_managed() -> str:
    is_required = dict.fromkeys(defaults(), False) | dict.fromkeys(REQUIRED, True)
    parts = []
    for section, members in groupby(paragraphs("example"), key=lambda paragraph: paragraph.section):
        introduction, *others = members
        rows = [(code(each.values), _scope(each), *_cells(each, is_required)) for each in others]
        parts += [f"### {section}", _markdown(introduction.comment)]
        parts.append(table(("variable", "scope", "default", "meaning"), rows))
    return "\n\n".join(filter(None, parts))


def _managed() -> str:
    is_required = {name: field.is_required() and name not in PATHS for name, field in MANAGED_FIELDS.items()}
    own = list(paragraphs("example-cloud"))
    rows = [(code(each.values), *_cells(each, is_required)) for each in own]
    shared = [name for name in MANAGED_FIELDS if not any(name in each.values for each in own)]
    sentence = f"These variables are the same as [for a self-managed cluster](#variables): {code(shared)}."
    return f"{table(('variable', 'default', 'meaning'), rows)}\n\n{sentence}"


def _synonyms() -> str:
    rows = [(code(names[-1:]), code(reversed(names[:-1]))) for names in connections.VARIABLES.values() if names[1:]]
    return table(("variable", "wins over its other names"), rows)


def _scope(paragraph: Paragraph) -> str:
    # The variables of one paragraph have one scope.
    (scope,) = {"cluster" if name in scopes.OF_CLUSTER else "host" for name in paragraph.values}
    return scope


def _cells(paragraph: Paragraph, is_required: Mapping[str, bool]) -> Sequence[str]:
    """Return the default and the meaning; a variable that ``is_required`` lacks has no fixed default."""
    shown, examples = [], []
    for name, value in paragraph.values.items():
        if is_required.get(name) is False:
            shown.append(f"`{value}`")
            continue
        if is_required.get(name):
            shown.append("required")
        if value not in _EMPTY:
            examples.append(value)
    example = f" For example: {code(examples)}." if examples else ""
    return ", ".join(dict.fromkeys(shown)), _markdown(paragraph.comment) + example


def _markdown(comment: str) -> str:
    """Return a comment with its commands and names as code spans, and its pages of the manual as links."""
    text = _outside_of_code(comment, partial(_COMMAND.sub, r"`\g<0>`"))
    text = _outside_of_code(text, from_text)
    return _PAGE.sub(r"[\2](../\1/\2)", text)


def _outside_of_code(text: str, convert: Callable[[str], str]) -> str:
    return "".join(part if part.startswith("`") else convert(part) for part in _CODE_SPAN.split(text))
