"""With SINCE, ``make long`` runs only the parts that the changed files concern."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scripts.long import features, parts
from scripts.long.changes import Changes, Concerns
from tests.git import add_all, git

if TYPE_CHECKING:
    from collections.abc import Mapping

ROOT = Path(__file__).parents[3]
# In two pieces, or this file would be a part.
MARK = "# pytest.mark." + "lab\n"
FILES = {
    "scaler/cli/main.py": "from scaler.maintenance import defrag, upgrade",
    "scaler/engine/journal.py": "",
    "scaler/jobs/service.py": "",
    "scaler/maintenance/defrag/__init__.py": "",
    "scaler/maintenance/upgrade/__init__.py": "from scaler.maintenance.rolling import batches",
    "scaler/maintenance/rolling/batches.py": "import scaler.nodes.restart",
    "scaler/nodes/restart.py": "def restart():\n    import scaler.maintenance.restore.steps",
    "scaler/maintenance/restore/steps.py": "",
    "scaler/runs/resume.py": "import scaler.maintenance.defrag",
    "scaler/workers/add.py": "from scaler.engine import journal",
    "tests/conftest.py": "pytest_plugins = ['tests.plugin']",
    "tests/plugin.py": "",
    "tests/lab/conftest.py": "from scaler.cli import main",
    "tests/lab/masters.py": "from tests.lab.site import clients",
    "tests/lab/site/__init__.py": "",
    "tests/lab/site/clients.py": "",
    "tests/lab/test_cilium.py": MARK + "from scaler.jobs.service import run",
    "tests/lab/test_defrag.py": MARK + "from tests.lab.masters import grow",
    "tests/lab/test_offline.py": MARK,
    "tests/lab/test_status.py": MARK,
    "tests/lab/test_verify.py": MARK,
    "tests/unit/conftest.py": "",
    "tests/unit/fakes.py": "",
    "tests/unit/test_quick.py": "from tests import plugin\nfrom tests.unit import fakes",
}
EVERY = "cilium defrag inspection offline"


def write(files: Mapping[str, str]) -> None:
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def commit() -> str:
    add_all(Path.cwd())
    git(Path.cwd(), "commit", "--allow-empty", "--message=Change")
    return git(Path.cwd(), "rev-parse", "HEAD").strip()


def changed_parts(since: str) -> str:
    found = parts.find(Path("tests"))
    changes = Changes(since, found)
    return " ".join(part.name for part in found if not changes.is_unchanged(part.name))


@pytest.fixture
def first(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Enter a new repository, and return its commit."""
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    (tmp_path / "checkout").mkdir()
    monkeypatch.chdir(tmp_path / "checkout")
    write(FILES)
    return commit()


@pytest.mark.parametrize(
    ("file", "concerned"),
    [
        ("scaler/engine/journal.py", EVERY),
        ("scaler/cli/main.py", EVERY),
        ("scaler/nodes/restart.py", EVERY),
        ("scaler/workers/add.py", EVERY),
        ("playbooks/worker_install.yml", EVERY),
        ("templates/etcd/etcd.service.j2", EVERY),
        ("requirements.txt", EVERY),
        ("scaler/maintenance/defrag/ünknown.j2", "defrag"),
        ("scaler/maintenance/upgrade/__init__.py", "offline"),
        # upgrade imports these: the second one through the first, and through shared code.
        ("scaler/maintenance/rolling/batches.py", "offline"),
        ("scaler/maintenance/restore/steps.py", "offline"),
        # Only a test imports it.
        ("scaler/jobs/service.py", "cilium"),
        ("scaler/adopt/new.py", ""),
        ("tests/lab/test_verify.py", "inspection"),
        ("tests/lab/site/clients.py", "defrag"),
        ("tests/lab/site/__init__.py", "defrag"),
        ("tests/lab/conftest.py", EVERY),
        ("tests/plugin.py", EVERY),
        ("tests/lab/writer_script.py", EVERY),
        ("tests/released/journal.jsonl", EVERY),
        ("tests/unit/test_quick.py", ""),
        ("tests/unit/fakes.py", ""),
        ("tests/unit/conftest.py", ""),
        ("README.md", ""),
        ("docs/conf.py", ""),
        ("docs/how-to/work-without-internet.md", "offline"),
    ],
)
def test_a_changed_file_concerns_the_parts_that_use_it(first: str, file: str, concerned: str) -> None:
    write({file: FILES.get(file, "") + "\n# changed"})
    assert changed_parts(first) == concerned
    commit()
    assert changed_parts(first) == concerned


def test_a_moved_file_concerns_the_parts_of_both_folders(first: str) -> None:
    git(Path.cwd(), "mv", "scaler/jobs/service.py", "scaler/maintenance/defrag/service.py")
    write({"scaler/jobs/__init__.py": ""})
    second = commit()
    assert changed_parts(first) == "cilium defrag"
    git(Path.cwd(), "mv", "scaler/engine/journal.py", "scaler/maintenance/defrag/journal.py")
    assert changed_parts(second) == EVERY


def test_a_reverted_change_concerns_no_part_and_without_a_commit_all_run(first: str) -> None:
    write({"scaler/engine/journal.py": "# changed"})
    commit()
    write(FILES)
    commit()
    assert (changed_parts(first), changed_parts("")) == ("", EVERY)


def test_every_feature_concerns_a_part_without_an_entry(first: str) -> None:
    del first
    write({"tests/lab/test_new.py": MARK})
    second = commit()
    write({"scaler/adopt/new.py": ""})
    assert changed_parts(second) == "new"


def test_each_part_has_an_entry_and_each_entry_is_a_part() -> None:
    names = {part.name for part in parts.find(ROOT / "tests")}
    entries = " ".join([*features.PARTS.values(), features.WITH_ONLY_BASIC, features.WITH_ALL])
    assert set(entries.split()) == names
    assert set(features.PAGES.values()) <= names


def test_the_listed_folders_and_pages_exist() -> None:
    missing = [folder for folder in (*features.FOLDERS.values(), *features.DISPATCHERS) if not (ROOT / folder).is_dir()]
    missing += [Path(page) for page in features.PAGES if not (ROOT / page).is_file()]
    assert missing == []


@pytest.mark.system
def test_imports_do_not_make_every_feature_concern_every_part(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(ROOT)
    (part,) = parts.select(parts.find(Path("tests")), ["cilium"])
    concerns = Concerns()
    unused = ("adopt", "autoscaler", "jobs", "maintenance/defrag", "maintenance/restore", "maintenance/upgrade")
    assert [name for name in unused if concerns.any_of([features.FOLDERS[name] / "__init__.py"], part)] == []
