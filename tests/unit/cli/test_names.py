"""What a shell offers after Tab."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app

HOSTS = """\
all:
  children:
    masters: {hosts: {m1: }}
    etcd: {children: {masters: }}
    workers: {hosts: {w1: {password: !vault x}, w2: }}
    standby: {hosts: {s1: , "r[1:9]": }}
"""

_IMPORTED = """
import sys
from scaler.cli.main import app
try:
    app(prog_name="scaler")
except SystemExit:
    print("--", *sys.modules)
"""


@pytest.fixture(autouse=True)
def prod(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    place = tmp_path / "inventories" / "prod"
    (place / "group_vars").mkdir(parents=True)
    (place / "hosts.yml").write_text(HOSTS)
    (place / "group_vars" / "all.yml").write_text("cluster_name: first\npools: {web: {}}\n")
    (place / "jobs.yaml").write_text("jobs: {night: {}}\n")
    (tmp_path / "state" / "first" / "runs").mkdir(parents=True)
    (tmp_path / "state" / "first" / "runs" / "20260301-020000-1f3c.jsonl").touch()
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SCALER_LAB_DIR", str(tmp_path / "labs"))
    monkeypatch.delenv("SCALER_INVENTORIES", raising=False)
    monkeypatch.delenv("SCALER_CLUSTER", raising=False)
    monkeypatch.chdir(tmp_path)
    return place


def offered(line: str) -> list[str]:
    """Return the words that bash offers at the end of ``line``."""
    words = re.sub(r"([=:])$", r" \1", re.sub(r"([=:])(?!$)", r" \1 ", line)).split(" ")
    environment = {
        "COMP_WORDS": "\n".join(words),
        "COMP_CWORD": str(len(words) - 1),
        "_SCALER_COMPLETE": "complete_bash",
    }
    done = CliRunner().invoke(app, prog_name="scaler", env=environment)
    assert (done.exit_code, done.stderr) == (0, "")
    return done.stdout.split()


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("scaler status -c ", ["prod"]),
        ("scaler status -c q", []),
        ("scaler status --cluster=", ["prod"]),
        ("scaler status --cluster=p", ["prod"]),
        ("scaler remove-node --cluster=prod ", ["w1", "w2"]),
        ("scaler remove-node --timeout=5m --cluster=inventories/prod w", ["w1", "w2"]),
        ("scaler job run --cluster=prod ", ["night"]),
        ("scaler runs show --output=json --cluster=prod ", ["20260301-020000-1f3c"]),
        ("scaler status --output=js", ["json", "jsonl"]),
        ("scaler trust --fingerprint SHA256:w1 w", ["w1", "w2"]),
        ("scaler lab do k", ["kill"]),
        ("scaler add-node ", ["s1"]),
        ("scaler remove-node -c prod ", ["w1", "w2"]),
        ("scaler remove-node -c prod w1 ", ["w2"]),
        ("scaler remove-master -c inventories/prod ", ["m1"]),
        ("scaler remove-etcd ", ["m1", "w1", "w2", "s1"]),
        ("scaler lint m", ["m1"]),
        ("scaler pool show ", ["web"]),
        ("scaler scale --pool ", ["web"]),
        ("scaler job run ", ["night"]),
        ("scaler runs show 2026", ["20260301-020000-1f3c"]),
        ("scaler help remove-n", ["remove-node"]),
    ],
)
def test_names_are_completed(line: str, names: list[str]) -> None:
    assert offered(line) == names


def test_completion_is_quick_since_it_imports_only_what_it_needs() -> None:
    words = {"COMP_WORDS": "scaler remove-node ", "COMP_CWORD": "2", "_SCALER_COMPLETE": "complete_bash"}
    environment = {**os.environ, **words, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    argv = [sys.executable, "-c", _IMPORTED]
    names, modules = subprocess.run(argv, capture_output=True, text=True, check=True, env=environment).stdout.split(
        "--"
    )
    assert names.split() == ["w1", "w2"]
    assert {"ansible", "cryptography", "paramiko", "rich", "ruamel"} & set(modules.split()) == set()


def test_jobs_are_also_read_from_jobs_yml(prod: Path) -> None:
    (prod / "jobs.yaml").rename(prod / "jobs.yml")
    assert offered("scaler job run ") == ["night"]


def test_a_lab_is_a_cluster_too(tmp_path: Path) -> None:
    (tmp_path / "labs" / "lab" / "inventory").mkdir(parents=True)
    (tmp_path / "labs" / "lab" / "inventory" / "hosts.yml").write_text(HOSTS)
    assert offered("scaler status -c ") == ["lab", "prod"]
    assert offered("scaler lab do kill w") == ["w1", "w2"]
    assert offered("scaler lab down --name ") == ["lab"]


@pytest.mark.parametrize("text", ["a: [", "- 1", "", "all: 3"])
def test_a_file_that_cannot_be_read_has_no_names(prod: Path, text: str) -> None:
    for name in ("hosts.yml", "jobs.yaml", "group_vars/all.yml"):
        (prod / name).write_text(text)
    for command in ("remove-node", "pool show", "job run", "runs show"):
        assert offered(f"scaler {command} -c prod ") == []


@pytest.mark.parametrize(
    ("shell", "start"), [("bash", "_scaler_completion()"), ("zsh", "#compdef"), ("fish", "complete")]
)
def test_the_script_is_for_the_given_shell(shell: str, start: str) -> None:
    assert CliRunner().invoke(app, ["completion", shell]).stdout.startswith(start)


def test_install_completion_adds_the_script_to_the_shell(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr("typer._completion_shared._get_shell_name", lambda: "bash")
    assert CliRunner().invoke(app, ["--install-completion"], prog_name="scaler").exit_code == 0
    assert "scaler.sh" in (tmp_path / ".bashrc").read_text()


def test_bash_accepts_its_script() -> None:
    script = CliRunner().invoke(app, ["completion", "bash"]).stdout
    done = subprocess.run(["bash", "-c", f"{script}\ncomplete -p scaler"], capture_output=True, text=True, check=True)
    assert done.stdout == "complete -o default -F _scaler_completion scaler\n"


@pytest.mark.skipif(not shutil.which("zsh"), reason="zsh is not installed; make test-system installs it")
def test_zsh_completes_from_the_first_tab_on(tmp_path: Path) -> None:
    (tmp_path / "_scaler").write_text(CliRunner().invoke(app, ["completion", "zsh"]).stdout)
    # zsh loads the file from fpath and calls it at once. Outside of its editor it has no compdef and no _arguments.
    shell = f"""
        compdef() {{ }}; _arguments() {{ print -r -- "$*" }}
        fpath=({tmp_path}); path=({Path(sys.executable).parent} $path)
        words=(scaler remove-n); CURRENT=2; autoload -U _scaler; _scaler
    """
    done = subprocess.run(["zsh", "-f", "-c", shell], capture_output=True, text=True, check=True)
    assert '"remove-node"' in done.stdout


def test_help_and_version_are_commands_too() -> None:
    run = CliRunner().invoke
    assert run(app, ["help", "job", "run"]).stdout == run(app, ["job", "run", "--help"], prog_name="scaler").stdout
    assert run(app, ["help", "nope"]).exit_code == 3
    assert run(app, ["version"]).stdout == run(app, ["--version"]).stdout
