"""Find the modules of a package by an attribute, so that a new module needs no entry in a list."""

from __future__ import annotations

import importlib
import pkgutil
from functools import cache
from typing import Any


@cache
def find_modules(package: str, attribute: str) -> dict[str, Any]:
    """Return ``attribute`` of each module of ``package`` that has it, by the module's name, in alphabetical order."""
    parent = importlib.import_module(package)
    names = sorted(module.name for module in pkgutil.iter_modules(parent.__path__))
    modules = {name: importlib.import_module(f"{package}.{name}") for name in names}
    return {name: getattr(module, attribute) for name, module in modules.items() if hasattr(module, attribute)}
