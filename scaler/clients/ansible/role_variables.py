"""Evaluate the defaults of the roles as Ansible does, without Ansible.

Only the roles' own text is evaluated as Jinja. A value from the inventory is data, as it is in scaler's playbook runs.
"""

from __future__ import annotations

import json
import operator
import re
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import jinja2
from jinja2 import nodes
from jinja2.nativetypes import NativeEnvironment

from scaler import assets
from scaler.clients.ansible import templates
from scaler.clients.local import safe_yaml, user_files
from scaler.model.versions import parts as version_parts

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

_COMPARISONS = {"<": operator.lt, ">=": operator.ge}


@cache
def role_defaults(role: str) -> dict[str, Any]:
    """Return the defaults of ``role``, as they are written."""
    return dict(safe_yaml.read(assets.PLAYBOOKS / "roles" / role / "defaults" / "main.yml"))


class RoleVariables:
    """The variables of one host: the ``given`` values, and the ``defaults``, which are evaluated on first use."""

    def __init__(self, defaults: Mapping[str, Any], given: Mapping[str, Any]) -> None:
        self._defaults = defaults
        self._values = dict(given)

    def __getitem__(self, name: str) -> Any:  # noqa: ANN401 - any YAML value
        """Return the value of a variable; raises KeyError if there is no such variable."""
        if name not in self._values:
            try:
                self._values[name] = self._evaluate(self._defaults[name])
            except jinja2.UndefinedError as error:
                # This is an error only where the value is used.
                self._values[name] = jinja2.StrictUndefined(hint=error.message)
        return self._values[name]

    def render(self, template: str) -> str:
        """Render ``templates/<template>``."""
        return templates.render(template, **self._values_of(templates.variables_of(template)))

    def _values_of(self, names: Iterable[str]) -> dict[str, Any]:
        return {name: self[name] for name in names if name in self._values or name in self._defaults}

    def _evaluate(self, default: object) -> object:
        if isinstance(default, dict):
            return {key: self._evaluate(value) for key, value in default.items()}
        if isinstance(default, list):
            return [self._evaluate(value) for value in default]
        if not isinstance(default, str) or not ("{{" in default or "{%" in default):
            return default
        template, names = _compile(default)
        parts = list(template.generate(self._values_of(names)))
        # A single expression keeps its type.
        return parts[0] if len(parts) == 1 else _join(parts)


def _join(values: Iterable[object]) -> str:
    return "".join(str(value) for value in values)


class _DefaultsEnvironment(NativeEnvironment):
    # Jinja's own function would read text as a Python literal: "1.30" would become a number.
    concat = staticmethod(_join)


@cache
def _compile(source: str) -> tuple[jinja2.Template, set[str]]:
    """Return the template ``source``, and all names in it, also those of its own variables."""
    environment = _environment()
    tree = environment.parse(source)
    return environment.from_string(tree), {node.name for node in tree.find_all(nodes.Name)}


@cache
def _environment() -> jinja2.Environment:
    """Return an environment with those of Ansible's filters, tests and functions that the defaults use."""
    environment = _DefaultsEnvironment(
        undefined=jinja2.StrictUndefined, trim_blocks=True, keep_trailing_newline=True, optimized=False
    )
    environment.filters["combine"] = operator.or_
    environment.filters["regex_replace"] = lambda text, pattern, replacement: re.sub(pattern, replacement, text)
    environment.filters["split"] = str.split
    environment.filters["to_json"] = json.dumps
    environment.tests["version"] = _compare_versions
    environment.globals["lookup"] = _lookup
    environment.globals["undef"] = jinja2.StrictUndefined
    return environment


def _compare_versions(version: str, other: str, comparison: str) -> bool:
    return bool(_COMPARISONS[comparison](version_parts(version), version_parts(other)))


def _lookup(plugin: str, path: str, *, errors: str) -> str | None:
    """Return the text of a file, or None if it cannot be read."""
    if (plugin, errors) != ("ansible.builtin.file", "ignore"):
        raise NotImplementedError(f"lookup({plugin!r}, errors={errors!r})")
    try:
        return user_files.read(Path(path)).decode(errors="replace").rstrip()
    except OSError:
        return None
