"""There is one way to change a host."""

from __future__ import annotations

import importlib
import re
import subprocess
from pathlib import Path

import pytest

from scaler.clients import host_sources
from tests.pythons import HOST_PYTHON

ROOT = Path(__file__).parents[3]
ON_HOSTS = ("scaler/host", "playbooks/library", "playbooks/module_utils")
STEPS = (
    *(
        f"scaler/{package}"
        for package in ("maintenance", "init", "control_plane", "workers", "nodes", "drain", "engine")
    ),
    *("scaler/session/units", "scaler/install", "scaler/clients/probes"),
)
READING_COMMAND = re.compile(
    r'\["(cat|date|find|getent|journalctl|ls|sha256sum|test|true|uname)"|\["systemctl", "(cat|show|is-[\w-]+)"'
    r'|\["containerd", "--version"|\["ip", "route", "show"'
)


def matches(pattern: str, *directories: str) -> list[tuple[str, re.Match[str]]]:
    """Return each match in the source files, with the path of its file."""
    results = []
    for directory in directories:
        for path in (ROOT / directory).rglob("*.py"):
            text = path.read_text(encoding="utf-8")
            results += [(str(path.relative_to(ROOT)), match) for match in re.finditer(pattern, text)]
    return results


def files_with(pattern: str, *directories: str) -> set[str]:
    return {path for path, _ in matches(pattern, *directories)}


def test_one_module_writes_the_record_of_written_files() -> None:
    naming_the_path = files_with(r'\bwritten_path\b|/written\b|(/|,) "written"[)\n]', "scaler", "playbooks")
    assert naming_the_path == {"scaler/host/change/written.py", "scaler/host/read/records.py"}


def test_one_module_stages_and_replaces_files() -> None:
    assert files_with(r"mkstemp|os\.replace", *ON_HOSTS) == {"scaler/host/change/files.py"}


def test_no_step_holds_a_script_that_changes_a_host() -> None:
    # Its pipes only print an image.
    assert files_with(r'"(ba)?sh", "-e?c"|connection\.python', *STEPS) == {"scaler/install/reference/images.py"}


def test_the_plain_commands_of_steps_only_read() -> None:
    calls = matches(r"(?:ssh\.run\(|(?<!def )run_checked\(\s*\w+,)\s*[\w.]+,\s*(.*)", *STEPS)
    others = {path for path, call in calls if not READING_COMMAND.match(call[1])}
    # host_context.py defines run_checked.
    assert others == {"scaler/install/reference/images.py", "scaler/engine/host_context.py"}


def test_facts_change_no_host() -> None:
    assert not files_with(
        r"host_script\.(\w*change|start)\b|host_files\.(replace|save|write)|host\.change", "scaler/clients/probes"
    )


def test_each_operation_is_in_the_package_that_its_call_uses() -> None:
    calls = matches(r'host_script\.(\w+)\(\s*[\w.]+,\s*[\w.]+,\s*"([\w.]+)\.(\w+)"', "scaler")
    assert calls
    for path, call in calls:
        package = "read" if call[1] in {"read", "run"} else "change"
        assert hasattr(importlib.import_module(f"scaler.host.{package}.{call[2]}"), call[3]), path


@pytest.mark.long
def test_each_module_loads_with_only_the_sources_that_are_sent() -> None:
    forget = 'for name in [name for name in sys.modules if name.startswith("scaler")]: del sys.modules[name]\n'
    program = ""
    for path in (ROOT / "scaler/host").rglob("[a-z]*.py"):
        program += host_sources.loader(".".join(path.relative_to(ROOT).with_suffix("").parts), 1) + forget
    subprocess.run([HOST_PYTHON, "-I", "-S", "-"], input=program, text=True, check=True)
