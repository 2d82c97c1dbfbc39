"""Render ``templates/`` from Python, with the same settings and filters as Ansible."""

from __future__ import annotations

import re
from functools import cache
from typing import Any

import jinja2
from jinja2 import meta, nodes

from scaler import assets
from scaler.clients.ansible import containerd_files, etcd_settings, extra_settings
from scaler.model import reservations, runtime, versions

_NO_TEXT = re.compile(r"y|n|yes|no|on|off|true|false|null|\d+(\.\d*)?(e-?\d+)?|0[box][\da-f]+")


@cache
def environment() -> jinja2.Environment:
    """Return the shared Jinja environment, which compiles each template once; an undefined name is an error."""
    env = jinja2.Environment(
        loader=jinja2.FileSystemLoader(assets.TEMPLATES),
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        keep_trailing_newline=True,
        # Most of the time goes into compiling, and the templates have few constants to fold.
        optimized=False,
        autoescape=False,  # noqa: S701 - unit files and YAML, no HTML
    )
    env.tests["version_with_flag"] = versions.has_flag
    env.tests["version_with_field"] = versions.has_field
    env.tests["version_needing_gate"] = versions.needs_gate
    env.filters["with_fields"] = extra_settings.with_fields
    env.filters["with_containerd_settings"] = containerd_files.with_settings
    env.filters["containerd_logins"] = containerd_files.logins_file
    env.filters["with_flags"] = extra_settings.with_flags
    env.filters["with_etcd_variables"] = etcd_settings.with_variables
    env.filters["as_etcd_flags"] = etcd_settings.unit_flags
    env.filters["as_environment"] = extra_settings.as_environment
    env.filters["as_file_value"] = extra_settings.as_file_value
    env.filters["proxy_environment"] = runtime.proxy_environment
    env.filters["as_name"] = _as_name
    env.globals["reservations"] = reservations.defaults
    return env


@cache
def variables_of(template: str) -> frozenset[str]:
    """Return the names of the variables that ``templates/<template>`` uses, also in the templates it includes."""
    tree = _parse(template)
    included = [variables_of(name) for name in meta.find_referenced_templates(tree) if name]
    return frozenset(meta.find_undeclared_variables(tree)).union(*included)


@cache
def _parse(template: str) -> nodes.Template:
    return environment().parse((assets.TEMPLATES / template).read_text(encoding="utf-8"), name=template)


@cache
def _compile(template: str) -> jinja2.Template:
    return environment().from_string(_parse(template))


def _as_name(name: object) -> str:
    """Quote a name that YAML would read as a number, a boolean or null."""
    return f'"{name}"' if _NO_TEXT.fullmatch(str(name)) else str(name)


def render(template: str, **values: Any) -> str:  # noqa: ANN401 - a template takes any value
    """Render ``templates/<template>``."""
    return _compile(template).render(**values)
