"""Write text from hosts, the cluster or the command line so that Ansible does not evaluate it."""

from __future__ import annotations

import re
from typing import Any

# Unlike the tag !unsafe, this works in INI too.
_DELIMITER, _ESCAPED = re.compile(r"\{(?=[{%#])"), "{{ '{' }}"


def as_text(value: Any) -> Any:  # noqa: ANN401 - any JSON value
    """Return the form of ``value`` that Ansible evaluates to ``value``."""
    if isinstance(value, dict):
        return {key: as_text(inner) for key, inner in value.items()}
    if isinstance(value, list | tuple):
        return list(map(as_text, value))
    return _DELIMITER.sub(_ESCAPED, value) if isinstance(value, str) else value
