"""Turn units and configuration files into their effective values, by name."""

from __future__ import annotations

import json
import re
import tomllib
from functools import lru_cache
from typing import TYPE_CHECKING

from scaler.clients.local import safe_yaml
from scaler.errors import InputError
from scaler.host.unit_files import parse_unit
from scaler.maintenance.rolling.new_files import parse_component

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.clients.probes.components.collect import Unit

PROGRAM = "the program"
# Versions of containerd's configuration have the same settings under different plugins.
_CRI_PLUGIN = re.compile(r"^plugins\.io\.containerd\.(grpc\.v1\.cri|cri\.v1\.images|cri\.v1\.runtime)\.")


class EffectiveValues(dict[str, str]):
    """The flags and fields of a service, like ``--max-pods`` and ``kubeReserved.cpu``; lists have commas."""

    @classmethod
    def of_unit(cls, unit: Unit) -> EffectiveValues:
        """Return the values with which ``unit`` would start; the variables of etcd count as flags."""
        values = cls()
        for path, text in unit.configs.items():
            for name, value in (parse_fields(path, text) or {}).items():
                items = value if isinstance(value, list) else [value]
                values[_CRI_PLUGIN.sub("", name)] = ",".join(map(as_text, items))
        for flag in parse_component(unit.model_copy(update={"configs": {}}), {}).flags:
            name = f"--{flag.name}"
            values[name] = f"{values[name]},{flag.value}" if name in values else flag.value
        if command := parse_unit(*(file.text for file in unit.files)).command({}):
            values[PROGRAM] = command[0].text
        return values

    def first(self, *names: str, default: str = "") -> str:
        """Return the first of ``names`` that is set; a flag comes before the field that it overrides."""
        return next((self[name] for name in names if self.get(name)), default)

    def entries(self, flag: str, field: str) -> dict[str, str]:
        """Return a map that is either a flag like ``cpu=1,memory=1Gi``, or a field."""
        if flag in self:
            return dict(re.findall(r"([^\s,=<]+)[=<]([^,]*)", self[flag]))
        prefix = f"{field}."
        return {name.removeprefix(prefix): value for name, value in self.items() if name.startswith(prefix)}


@lru_cache(maxsize=64)
def parse_fields(path: str, text: str) -> Mapping[str, object] | None:
    """Return the fields of a YAML, JSON or TOML file by their dotted names; None for any other text."""
    try:
        if path.endswith(".toml"):
            document = tomllib.loads(text)
        elif path.endswith((".yaml", ".conflist")):
            document = safe_yaml.load(path, text) or {}
        else:
            return None
    except InputError, tomllib.TOMLDecodeError:
        return None
    return dict(_flatten(document, "")) if isinstance(document, dict) else None


def as_text(value: object) -> str:
    """Return a field's value in one line."""
    return value if isinstance(value, str) else json.dumps(value, default=str, skipkeys=True)


def _flatten(table: Mapping[str, object], prefix: str) -> Iterator[tuple[str, object]]:
    for name, value in table.items():
        if isinstance(value, dict) and value:
            yield from _flatten(value, f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", value
