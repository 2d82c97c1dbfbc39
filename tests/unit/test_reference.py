"""The generated blocks are current, and each driver and installer is described."""

from __future__ import annotations

import pkgutil
import shutil
lazy from pathlib import Path

import pytest

from scaler import network
from scaler.discovery import find_modules
from scaler.inventory.installers import INSTALLERS
from scripts.reference.pages import DOCS, REFERENCE, outdated, outdated_for_contributors


def test_the_generated_blocks_match_the_code() -> None:
    assert [path.name for path in outdated() | outdated_for_contributors()] == [], "run: make reference"


def _edited_copy(directory: Path, page: str, old: str, new: str) -> Path:
    shutil.copytree(DOCS, directory, dirs_exist_ok=True, ignore=shutil.ignore_patterns("_build"))
    text = (REFERENCE / page).read_text("utf-8")
    assert old in text
    (directory / "reference" / page).write_text(text.replace(old, new), "utf-8")
    return directory


def test_an_edited_block_is_restored(tmp_path: Path) -> None:
    copy = _edited_copy(tmp_path, "commands.md", "Default: 300.", "Default: 30.")
    assert outdated(copy)[copy / "reference/commands.md"] == (REFERENCE / "commands.md").read_text("utf-8")


@pytest.mark.parametrize(
    ("old", "new", "fix"),
    [
        ("<!-- changes begin -->", "", "add <!-- changes begin"),
        ("<!-- changes end -->", "", "add <!-- changes begin"),
        ("<!-- changes", "<!-- restarts", "delete .* restarts begin"),
        ("<!-- changes", "<!-- steps", "delete .* steps begin"),
    ],
)
def test_a_missing_or_surplus_block_is_named(tmp_path: Path, old: str, new: str, fix: str) -> None:
    with pytest.raises(SystemExit, match=f"{fix}.*make reference"):
        outdated(_edited_copy(tmp_path, "steps.md", old, new))


@pytest.mark.parametrize("name", sorted(find_modules("scaler.network.load_balancers", "DRIVER")))
def test_every_load_balancer_driver_has_its_heading(name: str) -> None:
    page = (REFERENCE.parent / "how-to" / "grow-the-control-plane.md").read_text(encoding="utf-8")
    assert f"### `{name.replace('_', '-')}`" in page.splitlines()


@pytest.mark.parametrize("name", sorted(INSTALLERS))
def test_every_installer_is_described(name: str) -> None:
    assert f"| `{name}` |" in (REFERENCE.parent / "how-to" / "use-an-existing-cluster.md").read_text(encoding="utf-8")


def test_every_kind_of_driver_is_covered_here() -> None:
    kinds = {module.name for module in pkgutil.iter_modules(network.__path__) if module.ispkg}
    # worker_backends has no drivers to choose from.
    assert kinds == {"cni", "load_balancers", "worker_backends"}
