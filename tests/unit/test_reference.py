"""What is not documented fails: every command, option, step, check, driver, variable and exit code has its heading."""

from __future__ import annotations

import importlib
import pkgutil
import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

import scaler
from scaler import network
from scaler.cloud import providers
from scaler.discovery import find_modules
from scaler.errors import ScalerError
from scaler.inventory.installers import INSTALLERS
from scaler.model.plans import known_steps
from scaler.model.plans.changes import changes_of
from scaler.model.plans.step import NoUndo
from scaler.smoke_tests import checks as verify_checks
from scripts.reference.commands import COMMANDS
from scripts.reference.markdown import from_text
from scripts.reference.pages import REFERENCE, outdated, outdated_for_contributors

if TYPE_CHECKING:
    from collections.abc import Iterator


def _sections(page: str) -> dict[str, str]:
    """Each heading of the pages that match a pattern, with the text below it."""
    text = "\n".join(path.read_text(encoding="utf-8") for path in sorted(REFERENCE.glob(page)))
    parts = re.split(r"^#{1,4} (.+)$", text, flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


PREFLIGHT = {check.name for checks in find_modules("scaler.preflight", "CHECKS").values() for check in checks}
VERIFICATION = {check.name for check in verify_checks.checks(full=True)}


def _errors(kind: type[ScalerError]) -> Iterator[type[ScalerError]]:
    yield kind
    for child in kind.__subclasses__():
        yield from _errors(child)


def _all_errors() -> list[type[ScalerError]]:
    """Every error there is, wherever it is defined."""
    for module in pkgutil.walk_packages(scaler.__path__, "scaler."):
        if not module.name.endswith("_script"):  # such a one runs when it is imported
            importlib.import_module(module.name)
    return sorted(set(_errors(ScalerError)), key=lambda error: error.kind)


def _variables() -> set[str]:
    sources = Path(scaler.__file__).parent.rglob("*.py")
    return set(
        re.findall(r"\"(SCALER_[A-Z]+(?:_[A-Z]+)*)\"", "\n".join(p.read_text(encoding="utf-8") for p in sources))
    )


def test_the_generated_blocks_match_the_code() -> None:
    assert [path.name for path in outdated() | outdated_for_contributors()] == [], "run: make reference"


def _edited_copy(directory: Path, page: str, old: str, new: str) -> Path:
    shutil.copytree(REFERENCE, directory, dirs_exist_ok=True)
    (directory / page).write_text((REFERENCE / page).read_text("utf-8").replace(old, new), "utf-8")
    return directory


def test_an_edited_block_is_restored(tmp_path: Path) -> None:
    copy = _edited_copy(tmp_path, "commands.md", "Default: 300.", "Default: 30.")
    assert outdated(copy)[copy / "commands.md"] == (REFERENCE / "commands.md").read_text("utf-8")


@pytest.mark.parametrize(
    ("page", "old", "new", "fix"),
    [
        ("steps.md", "<!-- changes begin -->", "", "add <!-- changes begin"),
        ("commands-maintain.md", "<!-- scaler reboot end -->", "", "add <!-- scaler reboot begin"),
        ("commands-maintain.md", "<!-- scaler reboot", "<!-- scaler restart", "delete .* scaler restart begin"),
        ("commands-maintain.md", "<!-- scaler reboot", "<!-- scaler repair", "delete .* scaler repair begin"),
    ],
)
def test_a_missing_or_surplus_block_is_named(tmp_path: Path, page: str, old: str, new: str, fix: str) -> None:
    with pytest.raises(SystemExit, match=f"{fix}.*make reference"):
        outdated(_edited_copy(tmp_path, page, old, new))


@pytest.mark.parametrize("command", sorted(COMMANDS))
def test_every_command_has_its_heading_and_exit_codes(command: str) -> None:
    section = _sections("commands-*.md")[f"`{command}`"]
    assert f"<!-- {command} begin -->" in section
    assert re.search(r"^Exit codes:\s+\S", section, re.MULTILINE)


def test_no_command_is_explained_that_does_not_exist() -> None:
    headings = {heading.strip("`") for heading in _sections("commands-*.md") if not heading.startswith("Commands")}
    assert headings == set(COMMANDS)


def test_every_verb_of_the_lab_is_explained() -> None:
    verbs = re.findall(r"^\| `([a-z]+)(?:=SECONDS)?` \|", _sections("commands-*.md")["`scaler lab do`"], re.MULTILINE)
    argument: Any = next(p for p in COMMANDS["scaler lab do"].params if p.name == "verb")
    assert {verb for verb in verbs if verb not in argument.help} == set()
    assert len(verbs) == argument.help.count(",") + 1


def _step_rows() -> dict[str, str]:
    """The row of each step in the table of all steps, after its name."""
    return dict(re.findall(r"^\| `(\w+)` (.*)", _sections("steps.md")["All steps"], re.MULTILINE))


def test_every_step_has_its_row_title_and_phase() -> None:
    rows = _step_rows()
    assert set(rows) == set(known_steps.all_steps())
    for name, step in known_steps.all_steps().items():
        assert rows[name].startswith(f"| {from_text(known_steps.find(name).title)} | {step.phase} |")


def test_no_step_is_explained_that_does_not_exist() -> None:
    text = (REFERENCE / "steps.md").read_text(encoding="utf-8")
    headings = re.findall(r"^### `(\w+)`", text, re.MULTILINE)
    rows = re.findall(r"^\| `(\w+_\w+)`", text, re.MULTILINE)
    assert {*headings, *rows} == set(known_steps.all_steps())


def test_a_new_change_outdates_the_page(monkeypatch: pytest.MonkeyPatch) -> None:
    changes = changes_of(of_pools=False)
    monkeypatch.setitem(changes, "fence", changes["repair"]._replace(name="fence"))
    assert "| `repair`, `fence` | self-managed | no |" in outdated()[REFERENCE / "steps.md"]


def test_a_step_that_can_be_rolled_back_says_so() -> None:
    nothing = {name for name, row in _step_rows().items() if "| undo" not in row}
    assert nothing == {name for name in known_steps.all_steps() if isinstance(known_steps.find(name), NoUndo)}


@pytest.mark.parametrize("name", sorted(PREFLIGHT))
def test_every_preflight_check_has_its_heading_and_remedy(name: str) -> None:
    section = _sections("*-checks.md")[f"`{name}`"]
    assert re.findall(r"^(Checks|Refuses|Remedy):\s", section, re.MULTILINE) == ["Checks", "Refuses", "Remedy"]


@pytest.mark.parametrize("name", sorted(VERIFICATION))
def test_every_join_check_has_its_heading_and_remedy(name: str) -> None:
    section = _sections("*-checks.md")[f"`{name}`"]
    assert re.findall(r"^(Checks|Fails|Remedy): ", section, re.MULTILINE) == ["Checks", "Fails", "Remedy"]


def test_no_check_is_explained_that_does_not_exist() -> None:
    headings = {heading.strip("`") for heading in _sections("*-checks.md") if heading.startswith("`")}
    assert headings == PREFLIGHT | VERIFICATION


@pytest.mark.parametrize("name", sorted(find_modules("scaler.network.cni", "DRIVER")))
def test_every_cni_driver_has_its_heading(name: str) -> None:
    assert f"`{name}`" in _sections("inventory.md")


@pytest.mark.parametrize("name", sorted(find_modules("scaler.network.load_balancers", "DRIVER")))
def test_every_load_balancer_driver_has_its_heading(name: str) -> None:
    page = (REFERENCE.parent / "how-to" / "grow-the-control-plane.md").read_text(encoding="utf-8")
    assert f"### `{name.replace('_', '-')}`" in page.splitlines()


@pytest.mark.parametrize("name", providers.kinds())
def test_every_cloud_has_its_page_with_what_it_needs(name: str) -> None:
    headings = "\n".join(_sections(f"clouds/{name}.md")).lower()
    wanted = ("permissions", "what a size means", "limits", "never run against the real service")
    assert [word for word in wanted if word not in headings] == []


@pytest.mark.parametrize("name", sorted(INSTALLERS))
def test_every_installer_is_described(name: str) -> None:
    assert f"| `{name}` |" in (REFERENCE.parent / "how-to" / "use-an-existing-cluster.md").read_text(encoding="utf-8")


def test_every_kind_of_driver_is_covered_here() -> None:
    kinds = {module.name for module in pkgutil.iter_modules(network.__path__) if module.ispkg}
    # worker_backends has no drivers to choose from.
    assert kinds == {"cni", "load_balancers", "worker_backends"}


def test_every_exit_code_and_kind_has_its_heading() -> None:
    text = (REFERENCE / "exit-codes.md").read_text(encoding="utf-8")
    code, found = "", {("0", "done")}
    for level, heading in re.findall(r"^(#{2,3}) (.+)$", text, re.MULTILINE):
        code, kind = heading.split(": ") if level == "##" else (code, heading)
        found.add((code, kind.strip("`")))
    assert found == {("0", "done")} | {(str(error.exit_code), error.kind) for error in _all_errors()}


@pytest.mark.parametrize("name", sorted(_variables()))
def test_every_environment_variable_is_explained(name: str) -> None:
    assert f"| `{name}` |" in _sections("output.md")["Environment"]
