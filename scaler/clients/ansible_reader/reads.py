# SPDX-License-Identifier: GPL-3.0-or-later
"""Record the variables that templates read. Ansible has no interface for that, so two of its methods are wrapped."""

from __future__ import annotations

from ansible._internal._templating._lazy_containers import _LazyValue
from ansible.vars.hostvars import HostVarsVars
from jinja2.runtime import Context

# The name of each variable, and its value as it is written; None if it has none.
READS: list[tuple[str, object]] = []


def record() -> None:
    """Append to ``READS`` from now on."""
    resolve, of_other_host = Context.resolve_or_missing, HostVarsVars.__getitem__

    def resolve_and_record(context: Context, key: str) -> object:
        layers = getattr(context.parent, "maps", [context.parent])
        # The layer's own methods would evaluate the value.
        value = next((dict.get(layer, key) for layer in layers if key in layer), None)
        READS.append((key, value.value if isinstance(value, _LazyValue) else value))
        return resolve(context, key)

    def get_and_record(variables: HostVarsVars, key: str) -> object:
        READS.append(("hostvars", variables._vars.get(key)))  # noqa: SLF001 - the values before their evaluation
        return of_other_host(variables, key)

    Context.resolve_or_missing = resolve_and_record  # type: ignore[method-assign, assignment]
    HostVarsVars.__getitem__ = get_and_record
