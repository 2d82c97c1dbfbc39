"""No timeout escapes timeout_factor, and no time that the user sets is multiplied."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.clients.timeouts import Exact, scaled, set_factor

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).parents[2]
# These wait for no cluster, or have limits of their own.
EXEMPT = (
    "scaler/lab/",
    "scaler/clients/local/scaler_process.py",
)
# The functions that scale their argument.
GATEWAY = re.compile(
    r"(?!subprocess)(.*\.)?(run|feed|run_checked|run_program|read|\w*change|call|_run_on|exec_command|wait_while|retry_until_done|retry|within|partial|submit)"
)
CONSTANT = re.compile(r"(\w+\.)?[A-Z_]+|[1-9][\d.]*")
OF_THE_USER = re.compile(r"\.(timeout|\w+_timeout|(wait|reconnect|stall|lease)_seconds)\b")
# Times in messages that are no timeouts.
FIXED = {"HOLD_SECONDS", "PAUSE_SECONDS", "RESTARTED_SECONDS", "STABLE_SECONDS"}


def mistakes(source: str) -> Iterator[str]:
    for call in (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call)):
        name = ast.unparse(call.func)
        values = [each.value for each in call.keywords if (each.arg or "").lower().endswith("timeout")]
        if GATEWAY.fullmatch(name):
            values += [each.value for each in call.keywords if each.arg == "seconds"]
            texts = [text for text in map(ast.unparse, values) if OF_THE_USER.search(text) and "Exact(" not in text]
            yield from (f"{name}: use Exact({text})" for text in texts)
        else:
            values += call.args if name.endswith((".settimeout", ".alarm", ".Timeout")) else []
            yield from (f"{name}: use scaled({text})" for text in map(ast.unparse, values) if CONSTANT.fullmatch(text))
    yield from (
        f"use scaled({text})"
        for text in re.findall(r"(?:monotonic|time)\(\) \+ ([A-Z_\d]+)\b(?<!MARGIN_SECONDS)", source)
    )
    yield from (
        f"use scaled_int({text})" for text in re.findall(r"(?:date \+%s\) \+ \{?|-timeout=)([A-Z_\d]+)", source)
    )
    named = re.findall(r"\{(?:\w+\.)?([A-Z_]*SECONDS)(?::[.\w]+)?\} s\b", source)
    yield from (f"use limit_text({text})" for text in named if text not in FIXED)


def test_all_timeouts_are_scaled() -> None:
    paths = [str(path.relative_to(ROOT)) for top in ("scaler", "playbooks") for path in (ROOT / top).rglob("*.py")]
    sources = {path: (ROOT / path).read_text(encoding="utf-8") for path in paths if not path.startswith(EXEMPT)}
    assert [f"{path}: {each}" for path, source in sources.items() for each in mistakes(source)] == []


@pytest.mark.parametrize(
    "source",
    [
        "subprocess.run(argv, timeout=5)",
        "raw.settimeout(SECONDS)",
        "end = clock.monotonic() + SECONDS",
        "f'end=$(($(date +%s) + {SECONDS}))'",
        "f'not ready after {SECONDS:g} s'",
        "wait_while(clock, problem, timeout=how.boot_timeout)",
    ],
)
def test_a_forgotten_timeout_is_found(source: str) -> None:
    assert len(list(mistakes(source))) == 1


def test_a_timeout_is_scaled_once_and_one_of_the_user_is_not() -> None:
    set_factor(2.5)
    assert [scaled(60), scaled(scaled(60)), scaled(Exact(60))] == [150.0, 150.0, 60.0]
