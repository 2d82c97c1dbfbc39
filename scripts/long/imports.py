"""Read which files of the checkout a file imports, without importing any."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

# Tests also name modules in text: in pytest_plugins, or after python -m.
_MODULE_OF_TESTS = re.compile(r"tests(\.\w+)+")


def of_file(file: Path) -> set[Path]:
    """Return the files that ``file`` imports, also in functions, with the ``__init__.py`` of their packages."""
    if not file.exists():
        return set()
    candidates = set()
    for name in _names_in(ast.parse(file.read_bytes(), file)):
        module = Path(*name.split("."))
        candidates.add(module.with_suffix(".py"))
        candidates.update(package / "__init__.py" for package in (module, *module.parents))
    return set(filter(Path.is_file, candidates))


def _names_in(tree: ast.AST) -> Iterator[str]:
    """Yield the dotted names that may be imported modules; the project has no relative imports."""
    for node in ast.walk(tree):
        match node:
            case ast.Import(names=aliases):
                yield from (alias.name for alias in aliases)
            case ast.ImportFrom(module=str(module), names=aliases):
                yield module
                yield from (f"{module}.{alias.name}" for alias in aliases)
            case ast.Constant(value=str(text)) if _MODULE_OF_TESTS.fullmatch(text):
                yield text
