"""The pages about output, checks and steps have every exit code, key, variable, check and step of the code."""

import importlib
import json
import pkgutil
import re
import shutil
from pathlib import Path
from typing import Any, Literal
lazy from collections.abc import Iterator

import pytest
from pydantic import Field

import scaler
from scaler.discovery import find_modules
from scaler.errors import ScalerError
from scaler.model.base import Value
from scaler.model.plans import known_steps
from scaler.model.plans.changes import changes_of
from scaler.model.plans.step import NoUndo
from scaler.preflight import system
from scaler.smoke_tests import checks as verify_checks
from scripts.reference import catalogs, json_keys, node_checks, results
from scripts.reference.error_kinds import subclasses
from scripts.reference.json_shapes import JsonObject, Shape
from scripts.reference.markdown import from_text
from tests.life.life import living

REFERENCE = Path(__file__).parents[3] / "docs" / "reference"
OUTPUT = (REFERENCE / "output.md").read_text(encoding="utf-8")
CHECKS = (REFERENCE / "checks.md").read_text(encoding="utf-8")
STEPS = (REFERENCE / "steps.md").read_text(encoding="utf-8")


def test_the_pages_have_the_current_blocks() -> None:
    pages = OUTPUT + CHECKS
    outdated = [name for name, text in results.blocks().items() if f"{name} begin -->\n{text}\n<!--" not in pages]
    assert outdated == [], "run: make reference"


def test_every_error_has_the_row_of_its_exit_code_and_kind() -> None:
    for module in pkgutil.walk_packages(scaler.__path__, "scaler."):
        if not module.name.endswith("_script"):  # Such a module runs when it is imported.
            importlib.import_module(module.name)
    rows = re.findall(r"^\| (\d+) \| `([\w-]+)` \| \S.*\. \|$", OUTPUT, re.MULTILINE)
    assert sorted(rows) == sorted({(str(error.exit_code), error.kind) for error in subclasses(ScalerError)})


def test_the_environment_variables_are_those_of_the_code() -> None:
    sources = "\n".join(path.read_text(encoding="utf-8") for path in Path(scaler.__file__).parent.rglob("*.py"))
    section = OUTPUT.partition("## Environment")[2]
    assert set(re.findall(r"`(SCALER_\w+)`", section)) == set(re.findall(r'"(SCALER_[A-Z]+(?:_[A-Z]+)*)"', sources))


def _keys_without_maps(data: dict[str, Any]) -> Iterator[str]:
    """Yield the keys of ``data``, and those of the objects in its lists."""
    for key, value in data.items():
        yield key
        if isinstance(value, list):
            yield from (inner for item in value if isinstance(item, dict) for inner in item)


@pytest.mark.parametrize("command", ["status", "add-node w4 --plan", "runs list", "unlock"])
def test_the_page_names_each_key_that_a_command_prints(command: str) -> None:
    with living() as life:
        data = life.controller.run(command).envelope["data"]
    assert data
    assert {key for key in _keys_without_maps(data) if f"`{key}`" not in OUTPUT} == set()


def test_the_text_explains_no_key_that_the_code_lacks() -> None:
    written = re.sub(r"(?s)<!-- ([^>]+) begin -->.*?<!-- \1 end -->", "", OUTPUT)
    sources = "\n".join(path.read_text(encoding="utf-8") for path in Path(scaler.__file__).parent.rglob("*.py"))
    assert set(re.findall(r"`([a-z_]+)`", written)) - set(re.findall(r"\w+", sources)) == set()


@pytest.fixture
def snapshots(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    shutil.copytree(json_keys.SNAPSHOTS, tmp_path, dirs_exist_ok=True)
    monkeypatch.setattr(json_keys, "SNAPSHOTS", tmp_path)
    return tmp_path


def test_a_new_key_in_a_snapshot_gets_its_row(snapshots: Path) -> None:
    (snapshots / "status-racks.json").write_text(json.dumps({"data": {"racks?": [{"rack": "string"}]}}))
    assert "| `racks[]` | `rack` |" in json_keys.blocks()["keys of status"]


def test_a_snapshot_of_no_command_is_refused(snapshots: Path) -> None:
    (snapshots / "statuses.json").write_text(json.dumps({"data": {"racks": []}}))
    with pytest.raises(SystemExit, match=r"statuses\.json: begin its name with that of its command"):
        json_keys.blocks()


class Rack(Value):
    """A rack. ``feed`` is None without power. ``code`` opens it."""

    feed: Literal["a", "b"] | None = Field(serialization_alias="circuit")
    code: str = Field(exclude=True)


class Room(Value):
    """A room."""

    racks: dict[str, tuple[Rack, ...]]


def test_a_model_is_described_in_the_names_that_it_prints() -> None:
    shape = Shape()
    shape.add_model(Room)
    assert shape.objects == {
        "": JsonObject({"racks": ()}),
        "racks.*[]": JsonObject({"circuit": ("a", "b")}, "A rack. `circuit` is null without power."),
    }


def test_every_preflight_check_has_its_row() -> None:
    declared = [check.name for checks in find_modules("scaler.preflight", "CHECKS").values() for check in checks]
    rows = re.findall(r"^\| `(\w+)` \| (?:all|nodes) \| (?:Checks|Warns) .*\. \|$", CHECKS, re.MULTILINE)
    assert rows == sorted(declared)


def test_a_preflight_check_without_a_docstring_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    check = system.CHECKS[0]
    monkeypatch.setattr(check.inspect, "__doc__", None)
    with pytest.raises(SystemExit, match=f"preflight check {check.name}: begin the docstring"):
        node_checks.blocks()


def test_every_check_of_verify_has_its_row_and_group() -> None:
    rows = re.findall(r"^\| `([\w-]+)` \| `([\w-]+)` \| (yes|) \| .*\. \|$", CHECKS, re.MULTILINE)
    declared = [(check.group, check.name, "" if check.full else "yes") for check in verify_checks.checks(full=True)]
    assert rows == sorted(declared)


def _step_rows() -> dict[str, str]:
    """Return the row of each step in the table of all steps, after its name."""
    return dict(re.findall(r"^\| `(\w+)` (.*)", STEPS.partition("## All steps")[2], re.MULTILINE))


def test_every_step_has_its_row_title_and_phase() -> None:
    rows = _step_rows()
    assert set(rows) == set(known_steps.all_steps())
    for name, step in known_steps.all_steps().items():
        assert rows[name].startswith(f"| {from_text(known_steps.find(name).title)} | {step.phase} |")


def test_a_step_that_can_be_rolled_back_says_so() -> None:
    without_undo = {name for name, row in _step_rows().items() if "| undo" not in row}
    assert without_undo == {name for name in known_steps.all_steps() if isinstance(known_steps.find(name), NoUndo)}


def test_a_new_change_gets_its_row(monkeypatch: pytest.MonkeyPatch) -> None:
    changes = changes_of(of_pools=False)
    monkeypatch.setitem(changes, "fence", changes["repair"]._replace(name="fence"))
    assert "| `repair`, `fence` | self-managed | no |" in catalogs.blocks()["changes"]
