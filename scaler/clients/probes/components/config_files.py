"""Read configuration files (YAML, and containerd's TOML) as settings with their lines."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import yaml

from scaler.clients.local import safe_yaml
from scaler.clients.probes.components.model import ConfigFile, Location, Setting
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterator

_TABLE = re.compile(r"^\s*\[([^\[\]]+)\]")
_KEY = re.compile(r"^\s*([\w.-]+|\"[^\"]+\"|'[^']+')\s*=\s*(.*?)\s*$")


def read_yaml(path: str, text: str) -> ConfigFile:
    """Return the fields of a YAML or JSON file; if it cannot be read, ``error`` has the reason."""
    place = Location(file=path)
    try:
        safe_yaml.check_limits(path, text)
        root = yaml.compose(text, Loader=safe_yaml.Loader)
    except InputError as e:
        return ConfigFile(place=place, error=f"cannot be read: {e.message}")
    except yaml.MarkedYAMLError as e:
        line = e.problem_mark.line + 1 if e.problem_mark else 0
        return ConfigFile(place=Location(file=path, line=line), error=f"is not YAML: {e.problem}")
    except yaml.YAMLError as e:
        return ConfigFile(place=place, error=f"is not YAML: {e}")
    if not isinstance(root, yaml.MappingNode):
        return ConfigFile(place=place, error="has no fields")
    fields = tuple(_fields(path, root))
    data = {field.name: field for field in fields}
    api, kind = data.get("apiVersion"), data.get("kind")
    group = api.value.rpartition("/")[0] if api else ""
    return ConfigFile(
        place=place,
        kind=kind.value if kind else "",
        group=group,
        api=api.model_copy(update={"value": api.value.rpartition("/")[2]}) if api else None,
        fields=tuple(field for field in fields if field.name not in {"apiVersion", "kind"}),
    )


def _fields(path: str, node: yaml.MappingNode, prefix: str = "") -> Iterator[Setting]:
    for key, value in node.value:
        name = f"{prefix}{key.value}"
        place = Location(file=path, line=key.start_mark.line + 1)
        text = ""
        if isinstance(value, yaml.ScalarNode):
            text = str(value.value)
        elif isinstance(value, yaml.SequenceNode):
            text = ",".join(str(each.value) for each in value.value if isinstance(each, yaml.ScalarNode))
        yield Setting(name=name, value=text, source="field", place=place)
        if isinstance(value, yaml.MappingNode):
            yield from _fields(path, value, f"{name}.")


def read_containerd(path: str, text: str) -> ConfigFile:
    """Parse containerd's TOML file; a setting is named by its innermost table and its key, like ``cni.bin_dir``.

    Each table is also returned as a field with its full name, so that a check can find a plugin by name.
    """
    fields, table = [], ""
    for number, line in enumerate(text.splitlines(), 1):
        place = Location(file=path, line=number)
        if line.lstrip().startswith("#"):
            continue
        if match := _TABLE.match(line):
            table = match[1].strip()
            fields.append(Setting(name=table.replace('"', "").replace("'", ""), source="field", place=place))
        elif match := _KEY.match(line):
            name = match[1].strip("\"'")
            value = match[2].partition(" #")[0].strip().strip("\"'")
            plugin = re.split(r"\.(?=[^\"']*$)", table)[-1] if table else ""
            fields.append(
                Setting(name=f"{plugin}.{name}" if plugin else name, value=value, source="field", place=place)
            )
    return ConfigFile(place=Location(file=path), kind="containerd", fields=tuple(fields))
