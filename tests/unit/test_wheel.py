"""The wheel has what an installed scaler needs, and nothing of the clusters of the person who builds it."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> dict[str, set[str]]:
    """Return the files in the wheel and in the source archive of a clone in which somebody manages a cluster."""
    clone = tmp_path_factory.mktemp("clone")
    for name in ("pyproject.toml", "README.md", "CHANGELOG.md", "LICENSE", ".gitignore"):
        shutil.copy(ROOT / name, clone)
    for name in ("docs", "inventories", "playbooks", "scaler", "templates"):
        shutil.copytree(ROOT / name, clone / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("inventories/prod/pki/ca.key", "prod/admin.kubeconfig", "docs/_build/index.html"):
        (clone / name).parent.mkdir(parents=True, exist_ok=True)
        (clone / name).write_text("secret")
    subprocess.run([sys.executable, "-m", "hatchling", "build", "-d", "dist"], cwd=clone, check=True, timeout=60)
    (wheel,), (archive,) = (clone / "dist").glob("*.whl"), (clone / "dist").glob("*.tar.gz")
    with zipfile.ZipFile(wheel) as files, tarfile.open(archive) as sources:
        return {"wheel": set(files.namelist()), "archive": {name.partition("/")[2] for name in sources.getnames()}}


@pytest.mark.parametrize("kind", ["wheel", "archive"])
def test_no_inventory_of_the_user_is_in_it(built: dict[str, set[str]], kind: str) -> None:
    assert [name for name in built[kind] if "prod" in Path(name).parts or "_build" in Path(name).parts] == []


def test_the_wheel_has_each_page_playbook_template_and_example(built: dict[str, set[str]]) -> None:
    tracked = subprocess.run(
        ["git", "ls-files", "CHANGELOG.md", "docs", "inventories", "playbooks", "templates"],
        cwd=ROOT,
        check=True,
        capture_output=True,
        text=True,
        timeout=60,
    ).stdout.splitlines()
    wanted = {f"scaler/_assets/{name}" for name in tracked if name != "docs/conf.py"}
    assert wanted - built["wheel"] == set()


def test_a_wheel_can_be_built_from_the_archive(built: dict[str, set[str]]) -> None:
    packed = {name.removeprefix("scaler/_assets/") for name in built["wheel"] if ".dist-info" not in name}
    assert packed - built["archive"] == set()
