"""Everything that runs on hosts works with Python 3.6, which RHEL 7 and 8 ship."""

from __future__ import annotations

import importlib
import re
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest
import vermin
from ansible.errors import AnsibleActionFail

from scaler import assets
from scaler.clients.ansible import host_modules
from scaler.clients.ssh import host_script
from scaler.lab import pythons
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

ROOT = assets.PLAYBOOKS.parent
FILES = (
    "playbooks/library/*.py",
    "playbooks/module_utils/*.py",
    "templates/**/*.py",
    "scaler/host/**/*.py",
    "scaler/migrations/on_hosts/*.py",
)
INLINE = re.compile(r'^(\w+) = [rf]*"""\\?\nimport ', re.MULTILINE)
# vermin does not know the type of a variable, and so misses its methods.
NEWER = re.compile(
    r"\.(removeprefix|removesuffix|isascii|is_mount|is_relative_to|with_stem|readlink|hardlink_to|bit_count)\(\)?"
    r"(?<!os\.readlink\()|missing_ok="
)
# What Ansible does on the controller; its other modules need a newer Python on hosts.
WITHOUT_PYTHON = {"import_role", "fail", "assert", "debug", "set_fact"}


def _sources() -> Iterator[tuple[str, str]]:
    for path in sorted(path for pattern in FILES for path in ROOT.glob(pattern)):
        yield str(path.relative_to(ROOT)), path.read_text(encoding="utf-8")
    # Short scripts are texts in the modules that send them.
    for path in sorted((ROOT / "scaler").rglob("*.py")):
        module = ".".join(path.relative_to(ROOT).with_suffix("").parts)
        for name in INLINE.findall(path.read_text(encoding="utf-8")):
            yield f"{module}.{name}", getattr(importlib.import_module(module), name)


SOURCES = [pytest.param(text, id=name) for name, text in _sources()]


@pytest.mark.parametrize("source", SOURCES)
def test_code_for_hosts_uses_nothing_newer_than_python_3_6(source: str) -> None:
    config = vermin.Config()
    config.set_eval_annotations(True)
    config.set_verbose(2)
    visitor = vermin.visit(source, config)
    _, needed = visitor.minimum_versions()
    assert needed is not None
    assert needed <= (3, 6), visitor.output_text()
    assert not NEWER.findall(source)
    # Without a UTF-8 locale, Python 3.6 cannot decode other characters on its command line.
    assert source.isascii()


def test_playbooks_use_no_module_of_ansible_on_hosts() -> None:
    texts = [path.read_text(encoding="utf-8") for path in assets.PLAYBOOKS.rglob("*.yml")]
    assert {name for text in texts for name in re.findall(r"ansible\.builtin\.(\w+):", text)} <= WITHOUT_PYTHON


def _run(python: Path | str, argv: list[str], directory: Path) -> subprocess.CompletedProcess[str]:
    program = host_modules.program("scaler_command", host_modules.request("scaler_command", {"argv": argv}))
    return subprocess.run(
        [python, "-"], input=program, capture_output=True, text=True, cwd=directory, env={"LC_ALL": "C"}, check=False
    )


@pytest.mark.parametrize("python", [sys.executable, *pythons.installed().values()], ids=str)
def test_a_module_reports_a_failure_with_each_python_at_hand(python: Path | str, tmp_path: Path) -> None:
    # An administrator's own file in the login's directory is no module of Python's.
    (tmp_path / "json.py").write_text("raise SystemExit(9)")
    done = _run(python, ["/bin/sh", "-c", r"printf '\350\212\202\377' >&2; exit 3"], tmp_path)
    assert r'"msg": "/bin/sh failed with exit status 3: \u8282\ufffd"' in done.stdout


@pytest.mark.parametrize("python", [sys.executable, *pythons.installed().values()], ids=str)
def test_the_bundle_is_sent_with_all_its_imports(python: Path | str, tmp_path: Path) -> None:
    file = {"dest": str(tmp_path / "link"), "link": "target", "content": "", "sha256": ""}
    args = {"operation": "test", "receipt": str(tmp_path / "receipt.json"), "files": [file]}
    program = host_modules.program("scaler_bundle", host_modules.request("scaler_bundle", args, check_mode=True))
    done = subprocess.run([python, "-"], input=program, capture_output=True, text=True, env={}, check=False)
    assert f'"changed_files": ["{file["dest"]}"]' in done.stdout, done.stderr


@pytest.mark.parametrize("function", ["adopt.has_marker", "balancer.read", "running.commands"])
def test_a_script_runs_with_those_that_it_imports(
    function: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "json.py").write_text("raise SystemExit(9)")
    monkeypatch.chdir(tmp_path)
    # Larger than an argument may be.
    request: dict[str, object] = {"marker": "/:" + "\u8282'\\" * 100_000} if function == "adopt.has_marker" else {}
    request |= {"port": 6443} if function == "balancer.read" else {}
    result = host_script.run(ThisMachine(()), host("n1", 1), function, request)
    assert (result.status, result.err) == (0, "")


def test_an_unknown_argument_of_a_module_is_refused_on_the_controller() -> None:
    with pytest.raises(AnsibleActionFail, match="credential"):
        host_modules.request("scaler_detach", {"credential": ["/etc/x"]})


@pytest.mark.parametrize("module", sorted(path.stem for path in (assets.PLAYBOOKS / "library").glob("*.py")))
def test_each_option_of_a_module_is_documented_in_the_form_that_validates_it(module: str) -> None:
    keys = {key for option in host_modules.options(module).values() for key in option}
    assert keys <= {"description", "type", "elements", "default", "required", "choices"}
    # Ansible would expand ~ and variables of the controller in a path of the host.
    assert "path" not in {option.get("elements", option["type"]) for option in host_modules.options(module).values()}
