"""``make check`` runs the quick tests of what changed; the gate leaves the slow kinds to ``make long``."""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

import pytest

from scaler.clients.local.process import run
from scripts import check
from tests import kinds

ENVIRONMENT = {"PYTHONPATH": str(Path(__file__).parents[3]), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
FILES = {
    ".gitignore": "__pycache__",
    "tests/golden/test_units.py": "def test_units(): ...",
    "tests/unit/test_manual.py": "def test_manual(): ...",
    "tests/unit/jobs/test_guards.py": "def test_guards(): ...",
    "tests/unit/jobs/test_timer.py": "import subprocess\ndef test_timer(): ...",
    "tests/unit/jobs/schedule/test_cron.py": "def test_cron(): ...",
    "tests/unit/host/test_disk.py": "def test_disk(): ...",
}


@pytest.fixture(autouse=True)
def _checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    run(["git", "init"])
    commit()


def commit() -> None:
    run(["git", "add", "--all"])
    run(["git", "-c", "user.name=test", "-c", "user.email=", "commit", "--message=Change"])


def run_pytest(*argv: str) -> tuple[set[str], str]:
    """Return the names of the tests that passed, and the output."""
    output = run([sys.executable, "-m", "pytest", "-v", "--rootdir=.", *argv], env=ENVIRONMENT).out
    return set(re.findall(r"::test_(\S+) PASSED", output)), output


def run_check(*argv: str) -> tuple[int, set[str]]:
    """Return the exit code, and the names of the tests that passed."""
    plugins = ("-v", "--rootdir=.", "-ptests.kinds")
    done = run([sys.executable, "-m", "scripts.check", *plugins, *argv], env=ENVIRONMENT, check=False)
    return done.status, set(re.findall(r"::test_(\S+) PASSED", done.out))


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ("scaler/jobs/history.py", ["test_guards.py"]),
        ("scaler/jobs/schedule/formats.py", ["test_cron.py"]),
        ("scaler/jobs/running/action.py", ["test_guards.py"]),
        ("scaler/host/disk.py", []),
        ("tests/unit/jobs/test_timer.py", ["test_guards.py"]),
        ("tests/fakes/ssh.py", ["test_manual.py"]),
        ("templates/etcd/etcd.service.j2", ["test_units.py"]),
        ("docs/how-to/jobs.md", ["test_manual.py"]),
        ("README.md", ["test_manual.py"]),
    ],
)
def test_a_changed_file_selects_the_quick_tests_of_its_folder(changed: str, expected: list[str]) -> None:
    assert [file.name for file in check.files_to_run([Path(changed)])] == expected


def test_the_check_fails_with_a_test_of_the_change_or_an_unknown_commit() -> None:
    assert run_check() == (0, set())
    Path("tests/unit/jobs/test_new.py").write_text("def test_new(): assert False")
    assert run_check() == (1, {"guards"})
    assert run_check("--since=nothing") == (2, set())


def test_the_change_is_what_is_uncommitted_or_else_the_last_commit() -> None:
    first, second = Path("first ü.py"), Path("second.py")
    assert check.changed_files("") == []
    first.touch()
    commit()
    assert check.changed_files("") == [first]
    second.touch()
    assert (check.changed_files(""), check.changed_files("HEAD~")) == ([second], [first, second])


def test_tests_on_hosts_and_clouds_are_long_unless_they_are_marked_for_the_gate() -> None:
    marks = {"host": ["lab"], "pool": ["cloud"], "join": ["lab", "gate"], "grow": ["cloud", "gate"], "fake": []}
    lines = ["from pytest import mark as m"]
    for name, markers in marks.items():
        lines += [*(f"@m.{marker}" for marker in markers), f"def test_{name}(): ..."]
    Path("tests/test_kinds.py").write_text("\n".join(lines))
    passed, _ = run_pytest("-p", "xdist", "-p", "tests.scheduling", "tests/test_kinds.py", "-m", "long")
    assert passed == {"host", "pool"}


def test_the_cases_of_a_table_are_either_in_its_sample_or_long() -> None:
    table = "from pytest import mark as m\n@m.sampled(every=4)\n@m.parametrize('n', range(20))\ndef test_cell(n): ..."
    Path("tests/test_table.py").write_text(table)
    argv = ("-p", "xdist", "-p", "tests.scheduling", "tests/test_table.py", "-m")
    sample, rest = (run_pytest(*argv, markers)[0] for markers in ("not long", "long"))
    assert (len(sample), len(rest), len(sample | rest)) == (5, 15, 20)


def test_each_test_is_quick_or_not_by_its_kind() -> None:
    Path("tests/helper.py").write_text("import subprocess")
    Path("tests/__init__.py").touch()
    Path("tests/test_etcd.py").write_text("from tests import helper\ndef test_program(): ...")
    marked = "from pytest import mark\n@mark.{}\ndef test_{}(): ...\n".format
    Path("tests/test_hosts.py").write_text(
        marked("system", "table") + marked("skipif(False, reason='')", "root") + "def test_fake(): ..."
    )
    Path("tests/test_flows.py").write_text(marked("quick", "flow") + "import subprocess\ndef test_other(): ...")
    shutil.copy(kinds.__file__, "tests")
    argv = ("-p", "tests.kinds", "--ignore=tests/unit", "--ignore=tests/golden")
    quick, rest = (run_pytest(*argv, "-m", markers)[0] for markers in ("quick", "not quick"))
    assert (quick, rest) == ({"fake", "flow"}, {"program", "table", "root", "other"})
