"""Build the program that loads a module on a host: one of ``scaler.host``, or one of the playbooks' modules."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from scaler import assets, host

if TYPE_CHECKING:
    from collections.abc import Iterator

_IMPORT = re.compile(r"^from (scaler\.(?:host|migrations)[\w.]*|scaler_\w+) import (\([^)]*|.*)", re.MULTILINE)
# Any Python reads this as far as the check of its version.
_LOADER = """\
import sys
sys.path[:] = [path for path in sys.path if path]  # without the login's directory
import json, os, types
if sys.version_info < (3, 6):
    sys.exit("%s is Python %d.%d, and scaler needs 3.6 or newer" % ((sys.executable,) + sys.version_info[:2]))
for name, source in SOURCES:
    module = sys.modules[name] = types.ModuleType(name)
    package, _, attribute = name.rpartition(".")
    if package:
        setattr(sys.modules.setdefault(package, types.ModuleType(package)), attribute, module)
    exec(compile(source, name + ".py", "exec"), module.__dict__)
    if name == "scaler.host.timeouts":
        module.TIMEOUT_FACTOR = FACTOR
"""


def loader(module: str, timeout_factor: float) -> str:
    """Return code, in ASCII, that loads ``module`` with its imports, and leaves it in the variable ``module``."""
    return f"SOURCES = {list(sources(module).items())!a}\nFACTOR = {timeout_factor}\n{_LOADER}"


@cache
def sources(module: str) -> dict[str, str]:
    """Return the texts of ``module`` and of the modules that it needs, by name, each after its imports."""
    text = _path_of(module).read_text(encoding="utf-8")
    texts: dict[str, str] = {}
    for imported in _imports_in(text):
        texts |= sources(imported)
    return texts | {module: text}


def command_reading(python: str, program: bytes, name: str) -> list[str]:
    """Return the command that reads only ``program`` from its input, and runs it with the argument ``name``."""
    return [python, "-c", f"import sys; exec(sys.stdin.buffer.read({len(program)}))", name]


def _imports_in(text: str) -> Iterator[str]:
    for origin, names in _IMPORT.findall(text):
        if _path_of(origin).is_file():
            yield origin
            continue
        # The origin is a package, so the names are modules.
        for name in re.findall(r"(\w+)(?: as \w+)?", names):
            yield f"{origin}.{name}"


def _path_of(module: str) -> Path:
    if module.startswith("scaler."):
        return Path(host.__file__).parents[2] / f"{module.replace('.', '/')}.py"
    path = assets.PLAYBOOKS / "library" / f"{module}.py"
    return path if path.is_file() else assets.PLAYBOOKS / "module_utils" / path.name
