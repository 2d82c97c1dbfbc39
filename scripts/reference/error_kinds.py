"""The table of exit codes and of ``error.kind``, from the error classes."""

import importlib
import inspect
import re
from pathlib import Path
lazy from collections.abc import Iterator

import scaler
from scaler.errors import ScalerError
from scripts.reference.docstrings import as_markdown
from scripts.reference.markdown import code, table

_DECLARES_KIND = re.compile(r"^class \w+Error\(.*^    (kind|exit_code) = ", re.MULTILINE | re.DOTALL)
_SUCCESS = ("0", "", "The command succeeded, or there was nothing to do.")


def blocks() -> dict[str, str]:
    """Return the block of exit codes."""
    rows = [(str(error.exit_code), code([error.kind]), _meaning(error)) for error in _declaring_classes()]
    return {"error kinds": table(("exit code", "`error.kind`", "meaning"), [_SUCCESS, *rows])}


def subclasses[T](base: type[T]) -> Iterator[type[T]]:
    """Yield ``base`` and scaler's imported classes that derive from it."""
    if base.__module__.startswith("scaler."):
        yield base
    for child in base.__subclasses__():
        yield from subclasses(child)


def _declaring_classes() -> list[type[ScalerError]]:
    """Return the most general class of each exit code and kind, by exit code."""
    _import_errors()
    classes: dict[tuple[int, str], type[ScalerError]] = {}
    for error in sorted(subclasses(ScalerError), key=lambda each: (each.exit_code, len(each.__mro__), each.kind)):
        classes.setdefault((error.exit_code, error.kind), error)
    return list(classes.values())


def _import_errors() -> None:
    """Import the modules whose errors have a kind; all modules would take long, with the SDKs of the clouds."""
    package = Path(scaler.__file__).parent
    for path in package.rglob("*.py"):
        if _DECLARES_KIND.search(path.read_text(encoding="utf-8")):
            parts = path.relative_to(package.parent).with_suffix("").parts
            importlib.import_module(".".join(parts).removesuffix(".__init__"))


def _meaning(error: type[ScalerError]) -> str:
    return as_markdown(inspect.cleandoc(error.__doc__ or "").partition("\n\n")[0])
