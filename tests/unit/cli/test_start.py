"""What the start of the command line builds and imports."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import typer

from scaler.cli import lazy
from scaler.cli.main import app

KUBECONFIG = """
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}]
users: [{name: u, user: {token: t}}]
"""


def output_of(command: Any, argv: list[str], capsys: pytest.CaptureFixture[str]) -> tuple[object, str, str]:
    with pytest.raises(SystemExit) as ended:
        command(argv, prog_name="scaler")
    return ended.value.code, *capsys.readouterr()


@pytest.mark.parametrize(
    ("words", "count"), [("--help", 0), ("stauts", 0), ("add-node --help", 1), ("help status", 2), ("add-node -x", 1)]
)
def test_builds_only_the_commands_that_it_uses(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], words: str, count: int
) -> None:
    expected = output_of(typer.main.get_command(app), words.split(), capsys)
    build, built = typer.main.get_command_from_info, list[object]()

    def counting(command_info: Any, **how: Any) -> Any:
        built.append(command_info)
        return build(command_info, **how)

    monkeypatch.setattr(typer.main, "get_command_from_info", counting)
    assert output_of(lazy.root_of(app), words.split(), capsys) == expected
    assert len(built) == count


def test_every_command_and_group_has_the_name_that_typer_gives_it() -> None:
    eager: Any = typer.main.get_command(app)
    assert [command.name for command in lazy.LazyCommands(app).values()] == list(eager.commands)


def test_help_imports_no_large_library() -> None:
    program = "from scaler.cli.main import main\ntry: main()\nfinally: import sys; print(*sys.modules, file=sys.stderr)"
    done = subprocess.run([sys.executable, "-c", program, "--help"], capture_output=True, text=True, check=True)
    large = {"ansible", "ansible_runner", "cryptography", "httpx2", "jinja2", "paramiko", "pydantic", "rich", "yaml"}
    assert not large & set(done.stderr.split())


@pytest.mark.parametrize("argv", [["job", "next"], ["kubectl", "--", "get", "nodes"]])
def test_a_quick_command_imports_no_client_that_it_does_not_use(argv: list[str], tmp_path: Path) -> None:
    inventory = shutil.copytree(Path(__file__).parents[3] / "inventories" / "example", tmp_path / "example")
    (inventory / "admin.kubeconfig").write_text(KUBECONFIG)
    (tmp_path / "kubectl").write_text("#!/bin/sh\n")
    (tmp_path / "kubectl").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "SCALER_CLUSTER": str(inventory)}
    command = [sys.executable, "-X", "importtime", "-c", "from scaler.cli.main import main; main()", *argv]
    done = subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, check=True)
    assert "scaler.inventory.reading" in done.stderr.split()
    assert not {"paramiko", "jinja2", "scaler.session.session"} & set(done.stderr.split())
