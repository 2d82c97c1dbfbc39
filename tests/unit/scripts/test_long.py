"""``make long`` runs its tests by part, two parts at a time, and remembers what has passed on a commit."""

from __future__ import annotations

import re
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from scaler.clients.local.process import Completed, run
from scripts.long import parts

TESTS = Path(__file__).parents[2]
# In two pieces, or this file would be a part.
LONG, SAMPLED, ALONE = ("pytest.mark." + name for name in ("long", "sampled", "alone"))
FILE = """
import os, time, pytest
from pathlib import Path
pytestmark = [{marks}]
def note(word):
    with open("{events}", "a") as file:
        file.write(f"{{word}} {name} {{os.getpid()}} {{os.environ['SCALER_TEST_LAB']}}\\n")
def wait_for(text):
    deadline = time.monotonic() + 60
    while text not in Path("{events}").read_text():
        assert time.monotonic() < deadline
        time.sleep(0.05)
def test_it():
    note("start")
    {body}
    note("end")
"""


@dataclass
class Checkout:
    root: Path

    @property
    def events(self) -> Path:
        return self.root.parent / "events"

    def add(self, name: str, body: str = "pass", marks: str = LONG, more: str = "") -> None:
        text = FILE.format(name=name, body=body, marks=marks, events=self.events)
        (self.root / f"tests/lab/test_{name}.py").write_text(text + more)

    def git(self, *argv: str) -> str:
        return run(["git", "-C", str(self.root), "-c", "user.name=test", "-c", "user.email=", *argv]).out.strip()

    def commit(self) -> str:
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "--message=Change")
        return self.git("rev-parse", "HEAD")

    def long(self, *argv: str) -> Completed:
        self.events.write_text("")
        environment = {
            "PYTHONPATH": str(TESTS.parent),
            "SCALER_CACHE_DIR": str(self.root.parent / "cache"),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        }
        return run(
            ["env", "-C", str(self.root), sys.executable, "-m", "scripts.long", *argv],
            env=environment,
            check=False,
            timeout=300,
        )

    def noted(self) -> list[list[str]]:
        return [line.split() for line in self.events.read_text().splitlines()]

    def words(self) -> list[str]:
        """Return what the further tests of the files have noted."""
        return [word for word, *_ in self.noted() if word not in {"start", "end"}]

    def started(self) -> list[str]:
        return sorted(name for word, name, *_ in self.noted() if word == "start")


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    made = Checkout(tmp_path / "checkout")
    (made.root / "tests/lab").mkdir(parents=True)
    (made.root / ".gitignore").write_text("__pycache__\n/cache/\n")
    made.git("init")
    return made


def rows(done: Completed) -> dict[str, list[str]]:
    """Return the table's passed and skipped tests, commit and result, by part."""
    cells = [[cell.strip() for cell in line.split("|")[1:-1]] for line in done.out.splitlines() if line[0] == "|"]
    return {part: [passed, skipped, *rest] for part, passed, skipped, _, *rest in cells[2:]}


def test_every_long_test_is_in_exactly_one_part() -> None:
    marks = "|".join("pytest.mark." + name for name in ("long", "sampled", "lab", "cloud"))
    marked = [path for path in TESTS.rglob("test_*.py") if re.search(marks, path.read_text("utf-8"))]
    found = parts.find(TESTS)
    assert sorted(file for part in found for file in part.files) == sorted(marked)
    names = {parts.name_of(path) for path in marked}
    assert set(" ".join(parts.MERGED.values()).split()) <= names
    assert names.isdisjoint(part.name for part in found if len(part.files) > 1)


@pytest.mark.long
def test_two_parts_run_at_once_in_two_labs_and_none_beside_one_that_is_alone(checkout: Checkout) -> None:
    checkout.add("a", marks=f"{LONG}, {ALONE}")
    checkout.add("b", "wait_for('start c')")
    checkout.add("c", "wait_for('start b')")
    commit = checkout.commit()[:8]
    done = checkout.long()
    assert (done.status, rows(done)) == (0, {name: ["1", "0", commit, "passed"] for name in "abc"})
    assert [event[:2] for event in checkout.noted()[-2:]] == [["start", "a"], ["end", "a"]]
    assert len({lab for _, name, _, lab in checkout.noted() if name != "a"}) == 2


@pytest.mark.long
def test_merged_files_share_a_process_and_only_those_that_failed_run_again(checkout: Checkout) -> None:
    checkout.add("status", "pytest.skip()")
    checkout.add("verify", "assert False")
    commit = checkout.commit()[:8]
    done = checkout.long()
    assert (done.status, rows(done)) == (1, {"inspection": ["0", "1", commit, "failed: verify"]})
    assert len({process for _, _, process, _ in checkout.noted()}) == 1
    assert (checkout.long().status, checkout.started()) == (1, ["verify"])
    assert (checkout.long("status", "--again").status, checkout.started()) == (0, ["status"])


@pytest.mark.long
def test_the_store_is_filled_only_for_a_waiting_test_that_needs_it(checkout: Checkout, tmp_path: Path) -> None:
    checkout.add("a")
    (checkout.root / "tests/lab").rename(checkout.root / "tests/life")
    (checkout.root / "tests/lab").mkdir()
    checkout.add("b")
    checkout.commit()
    filled = tmp_path / "filled"
    assert (checkout.long("a", f"--fill-store=touch {filled}").status, filled.exists()) == (0, False)
    assert (checkout.long("--fill-store=false").status, checkout.started()) == (1, [])
    assert (checkout.long(f"--fill-store=touch {filled}").status, filled.exists()) == (0, True)


@pytest.mark.long
def test_since_runs_only_changed_parts_and_the_exit_code_ignores_the_others(checkout: Checkout) -> None:
    checkout.add("a", "assert False")
    checkout.add("b", "assert False")
    first = checkout.commit()
    checkout.long()
    checkout.add("b")
    second = checkout.commit()
    assert {row[-1] for row in rows(checkout.long("--jobs=0")).values()} == {"not run"}
    done = checkout.long("--since", first)
    assert (done.status, checkout.started()) == (0, ["b"])
    assert [row[2:] for row in rows(done).values()] == [[first[:8], "unchanged; failed before"], [second[:8], "passed"]]
    assert (checkout.long("a", "b", "--since", first, "--again", "--all").status, checkout.started()) == (0, ["b"])


@pytest.mark.long
def test_the_result_of_a_later_commit_counts_until_its_part_changes_again(checkout: Checkout) -> None:
    checkout.add("c")
    first = checkout.commit()
    checkout.add("a")
    checkout.add("b")
    second = checkout.commit()[:8]
    checkout.long("--since", first)
    checkout.add("b", "assert True")
    third = checkout.commit()[:8]
    done = checkout.long("--since", first)
    assert (done.status, checkout.started()) == (0, ["b"])
    assert [row[2:] for row in rows(done).values()] == [[second, "passed"], [third, "passed"], ["", "unchanged"]]
    checkout.add("a", "assert False")
    assert (checkout.long("--since", first).status, checkout.started()) == (1, ["a"])


@pytest.mark.long
def test_results_with_uncommitted_changes_are_not_remembered(checkout: Checkout) -> None:
    checkout.add("a", "assert False")
    checkout.commit()
    checkout.add("a")
    assert checkout.long().status == 0
    checkout.git("checkout", ".")
    assert rows(checkout.long("--jobs=0"))["a"][-1] == "not run"


@pytest.mark.long
def test_a_file_whose_process_dies_has_not_passed_and_earlier_files_are_kept(checkout: Checkout) -> None:
    checkout.add("benchmark")
    checkout.add("status", "assert 1 + 1 == 3")
    checkout.add("verify", "os._exit(0)")
    checkout.commit()
    done = checkout.long()
    assert (done.status, rows(done)["inspection"][-1]) == (1, "failed: status; not run: verify")
    (log,) = checkout.root.parent.glob("cache/long/*/inspection.log")
    assert "1 + 1 == 3" in log.read_text()


@pytest.mark.parametrize(("argv", "named"), [(["a", "nothing"], "the parts are: a"), (["--since=nothing"], "nothing")])
def test_unknown_parts_and_commits_are_refused_before_anything_runs(
    checkout: Checkout, argv: list[str], named: str
) -> None:
    checkout.add("a")
    checkout.commit()
    done = checkout.long(*argv)
    assert (done.status, checkout.started()) == (2, [])
    assert named in done.err


@pytest.mark.long
def test_only_the_marked_test_of_a_file_runs_alone(checkout: Checkout) -> None:
    checkout.add("a", "wait_for('start b')", more=f"@{ALONE}\ndef test_alone(): note('alone')")
    checkout.add("b", "wait_for('start a')")
    checkout.commit()
    assert (checkout.long().status, checkout.noted()[-1][0]) == (0, "alone")


SEQUENCES = """
@pytest.fixture(scope="module", params="xyz")
def layout(request): return request.param
def test_first(layout): note(layout + "1")
def test_second(layout): note(layout + "2"); assert layout != "z"
def test_third(layout): note(layout + "3")
"""


@pytest.mark.long
def test_a_failed_test_runs_again_with_only_those_before_it_on_its_cluster(checkout: Checkout) -> None:
    checkout.add("a", more=SEQUENCES)
    checkout.commit()
    checkout.long()
    done = checkout.long()
    assert (done.status, checkout.started(), checkout.words(), rows(done)["a"][0]) == (1, [], ["z1", "z2"], "9")


@pytest.mark.long
def test_layouts_take_turns_and_one_that_failed_stays(checkout: Checkout) -> None:
    checkout.add("a", marks=f"{LONG}, pytest.mark.rotating('layout')", more=SEQUENCES)
    checkout.commit()
    done = checkout.long("--turn=4")
    assert (done.status, checkout.started(), checkout.words()) == (0, ["a"], ["y1", "y2", "y3"])
    assert "leaves out 6 tests" in done.out
    assert (checkout.long("--all").status, checkout.words()) == (1, ["x1", "x2", "x3", "z1", "z2", "z3"])
    assert (checkout.long("--turn=4").status, checkout.words()) == (1, ["z1", "z2"])
    checkout.add("a", "assert True", marks=f"{LONG}, pytest.mark.rotating('layout')", more=SEQUENCES)
    checkout.commit()
    done = checkout.long("--turn=4", "--since=HEAD~")
    assert (done.status, checkout.words()) == (1, ["y1", "y2", "y3", "z1", "z2", "z3"])


@pytest.mark.long
def test_virtual_machines_run_only_on_request(checkout: Checkout) -> None:
    checkout.add("a")
    checkout.add("machines")
    checkout.commit()
    listed = [list(rows(checkout.long(*argv, "--jobs=0"))) for argv in ([], ["machines"], ["--all"])]
    assert listed == [["a"], ["machines"], ["a", "machines"]]
