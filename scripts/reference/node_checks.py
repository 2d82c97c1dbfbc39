"""The tables of preflight checks and of the checks of ``scaler verify``, from their declarations."""

import ast
from itertools import takewhile
from pathlib import Path

from scaler import preflight
from scaler.discovery import find_modules
from scaler.smoke_tests import checks as verify_checks
from scripts.reference.docstrings import as_markdown
from scripts.reference.markdown import code, table

_DECLARATIONS = {verify_checks.ApiCheck.__name__, verify_checks.ShellCheck.__name__}


def blocks() -> dict[str, str]:
    """Return the blocks of checks.md."""
    return {"preflight checks": _preflight_table(), "verify checks": _verify_table()}


def _preflight_table() -> str:
    checks = [check for module in find_modules(preflight.__name__, "CHECKS").values() for check in module]
    checks.sort(key=lambda check: check.name)
    rows = [(code([check.name]), "nodes" if check.of_nodes else "all", _purpose(check)) for check in checks]
    return table(("check", "hosts", "what it does"), rows)


def _purpose(check: preflight.Check) -> str:
    """Return the first line of the docstring of ``check``, with "Checks" for "Check"."""
    verb, _, rest = (check.inspect.__doc__ or "").partition("\n")[0].partition(" ")
    if verb not in {"Check", "Warn"}:
        raise SystemExit(f'preflight check {check.name}: begin the docstring of its function with "Check" or "Warn"')
    return as_markdown(f"{verb}s {rest}")


def _verify_table() -> str:
    comments = _comments()
    rows = []
    for check in sorted(verify_checks.checks(full=True), key=lambda check: check.group):
        if not comments.get(check.name):
            raise SystemExit(f"check {check.name}: say when it passes, in a comment above its declaration")
        rows.append((code([check.group]), code([check.name]), "" if check.full else "yes", comments[check.name]))
    return table(("group", "check", "smoke test", "what must be true"), rows)


def _comments() -> dict[str, str]:
    """Return the comment above the declaration of each check of ``scaler verify``, by the name of the check."""
    comments = {}
    for path in Path(verify_checks.__file__).parent.glob("*.py"):
        source = path.read_text(encoding="utf-8")
        for node in ast.walk(ast.parse(source)):
            match node:
                case ast.Call(func=ast.Name(id=kind), args=[ast.Constant(value=str(name)), *_]) if (
                    kind in _DECLARATIONS
                ):
                    comments[name] = _comment_above(source, node.lineno)
    return comments


def _comment_above(source: str, line_number: int) -> str:
    upwards = map(str.strip, reversed(source.splitlines()[: line_number - 1]))
    lines = list(takewhile(lambda line: line.startswith("# "), upwards))
    return as_markdown(" ".join(line.removeprefix("# ") for line in reversed(lines)))
