"""``make check`` runs the quick tests and the slow ones of what changed; the gate runs samples of tables."""

from __future__ import annotations

import json
import re
import shutil
import sys
from pathlib import Path

import pytest

from scaler.gateways.local.process import run
from scripts.check import changes
from tests import kinds
from tests.messages import naming

ENVIRONMENT = {"PYTHONPATH": str(Path(__file__).parents[3]), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
FILES = {
    ".gitignore": "__pycache__",
    "product/reboot.py": "",
    "product/quorum.py": "",
    "tests/test_hosts.py": "def test_new(): ...\ndef test_reboots(): ...\ndef test_rebooted(): ...",
    "tests/test_etcd.py": "from product import quorum\ndef test_members(): ...",
    "tests/durations.json": json.dumps(
        {"tests/test_hosts.py": {"test_reboots": 4, "test_rebooted": 7}, "tests/test_etcd.py": {"test_members": 3}}
    ),
}


@pytest.fixture(autouse=True)
def _checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).parent.mkdir(exist_ok=True)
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


@pytest.mark.parametrize(
    ("changed", "slow", "concerned", "others"),
    [
        ("product/reboot.py", "reboots", "1 slow test functions of 7 s", "of 3 s"),
        ("product/quorum.py", "members", "0 slow test functions", "of 11 s"),
        ("tests/test_etcd.py", "members", "0 slow test functions", "of 11 s"),
    ],
)
def test_slow_tests_of_the_change_run_within_the_budget(changed: str, slow: str, concerned: str, others: str) -> None:
    Path(changed).write_text(f"{FILES[changed]}\n# changed")
    passed, output = run_pytest("-p", "scripts.check.selection", "--budget=10")
    assert passed == {"new", slow}
    assert naming(concerned, "may concern") in output.splitlines()
    assert naming(others, "other subjects") in output.splitlines()


def test_the_change_is_what_is_uncommitted_or_else_the_last_commit() -> None:
    first, second = Path("first ü.py"), Path("second.py")
    assert changes.changed_files("") == []
    first.touch()
    commit()
    assert changes.changed_files("") == [first]
    second.touch()
    assert (changes.changed_files(""), changes.changed_files("HEAD~")) == ([second], [first, second])


def test_slow_functions_are_recorded_with_all_their_cases() -> None:
    slow = "import pytest, time\n@pytest.mark.parametrize('n', [1, 2])\ndef test_slow(n): time.sleep(0.1)"
    Path("tests/test_etcd.py").write_text(slow)
    run_pytest("-p", "scripts.check.durations", "tests/test_etcd.py")
    recorded = json.loads(Path("tests/durations.json").read_text())
    assert (list(recorded), recorded["tests/test_etcd.py"]["test_slow"] >= 0.2) == (["tests/test_etcd.py"], True)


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
    quick, rest = (run_pytest("-p", "tests.kinds", "-m", markers)[0] for markers in ("quick", "not quick"))
    assert (quick, rest) == ({"fake", "flow"}, {"program", "table", "root", "other"})


def test_a_new_file_for_a_cloud_runs_until_the_next_change() -> None:
    Path("tests/test_cloud.py").write_text("import pytest\npytestmark = pytest.mark.cloud\ndef test_pool(): ...")
    assert run_pytest("-p", "scripts.check.selection", "--budget=99")[0] == {"new", "pool"}
    commit()
    Path("requirements.txt").touch()
    assert run_pytest("-p", "scripts.check.selection", "--budget=99")[0] == {"new", "members", "reboots", "rebooted"}
