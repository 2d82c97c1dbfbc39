"""The source stays easy to find one's way in."""

from __future__ import annotations

import ast
import re
from graphlib import TopologicalSorter
from pathlib import Path

import grimp

import scaler

ROOT = Path(scaler.__file__).parent
SOURCES = {path.relative_to(ROOT): path.read_text(encoding="utf-8") for path in ROOT.rglob("*.py")}


def test_no_files_import_each_other() -> None:
    graph = grimp.build_graph("scaler", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    assert set(TopologicalSorter(imports).static_order()) == graph.modules


def test_no_module_only_forwards_names() -> None:
    forwarding = []
    for path, text in SOURCES.items():
        statements = [node for node in ast.parse(text).body if not isinstance(node, ast.Expr)]
        own = [
            node for node in statements if not ast.unparse(node).startswith(("from ", "import ", "lazy ", "__all__"))
        ]
        if statements and not own:
            forwarding.append(str(path))
    assert forwarding == []


def test_no_recipe_imports_a_client() -> None:
    recipes = {str(path): text for path, text in SOURCES.items() if "recipe" in str(path)}
    assert "workers/add/recipe.py" in recipes
    assert [path for path, text in recipes.items() if "scaler.clients" in text] == []


def test_the_session_imports_no_feature() -> None:
    graph = grimp.build_graph("scaler", cache_dir=None)
    reached = {module.split(".")[1] for module in graph.find_upstream_modules("scaler.session.session") - {"scaler"}}
    assert reached.isdisjoint({"cli", "maintenance", "change", "control_plane", "workers", "cloud", "nodes", "drain"})


def test_only_migrations_speak_of_earlier_releases() -> None:
    earlier = re.compile(
        r"\b(older|earlier|previous|old) (releases?|scalers?|versions? of scaler)\b"
        r'|(?<![."])\b0\.\d\.0\b(?!\.\d)|b388adc|6564a39|4fe46c8|9430495|dd022f8|801aff39',
        re.IGNORECASE,
    )
    # These mean the releases of systemd, containerd, Calico and Kubernetes.
    of_others = {
        "model/logs.py",
        "install/reference/images.py",
        "network/cni/calico/allocations.py",
        "smoke_tests/context.py",
    }
    speaking = {str(path) for path, text in SOURCES.items() if earlier.search(text)}
    assert {path for path in speaking if not path.startswith("migrations/")} == of_others


def test_no_step_and_no_recipe_checks_whether_the_cluster_is_adopted() -> None:
    # A recipe may fill the plan's fields of these names.
    names = "masters_from_reference|from_model|from_master|worker_model"
    question = re.compile(rf"^(?! *(from |({names})=)).*\.({names})\b", re.MULTILINE)
    steps = {path: text for path, text in SOURCES.items() if re.search(r"\b(steps|recipes?)\b", str(path))}
    assert [str(path) for path, text in steps.items() if question.search(text)] == []


def test_each_folder_of_unit_tests_mirrors_a_package() -> None:
    unit_tests = ROOT.parent / "tests" / "unit"
    folders = {path.parent.relative_to(unit_tests) for path in unit_tests.rglob("test_*.py")}
    packages = {path.parent for path in SOURCES} | {Path("benchmarks"), Path("scripts")}
    assert folders - packages == set()


def test_nothing_imports_a_file_of_tests() -> None:
    importing = re.compile(r"^ *(from|import) tests\b(.*|.*\([^)]*)\btest_", re.MULTILINE)
    files = (ROOT.parent / "tests").rglob("*.py")
    assert [str(path) for path in files if importing.search(path.read_text(encoding="utf-8"))] == []


def test_shared_code_reads_no_field_of_a_single_command() -> None:
    fields = "upgrade|restore|restored_nodes|renewal|reboot|databases|endpoint|settings_change|marks_changes"
    reading = re.compile(
        rf"""(?<!["\w])(?<!scaler\.)\w*(?:plan|intended|wanted)(?:\.|\.get\("|\["|, ")(?:{fields})\b"""
    )
    # This file defines the field that it reads.
    owners = ("maintenance/", "model/plans/endpoint_change.py")
    shared = {str(path): text for path, text in SOURCES.items() if not str(path).startswith(owners)}
    assert {path: reading.findall(text) for path, text in shared.items() if reading.search(text)} == {}


def test_the_output_imports_no_maintenance_command() -> None:
    importing = [path for path, text in SOURCES.items() if "scaler.maintenance" in text]
    assert [path for path in importing if path.is_relative_to("cli/output")] == []


def test_each_maintenance_command_has_its_planning_recipe_steps_and_view() -> None:
    commands = [path.parent for path in (ROOT / "maintenance").glob("*/__init__.py")]
    # apply has no steps of its own: it runs the plans of settings/ and of the commands that add and remove hosts.
    commands.remove(ROOT / "maintenance" / "apply")
    commands.remove(ROOT / "maintenance" / "rolling")
    assert commands
    for folder in commands:
        assert {"planning", "recipe", "steps", "view"} <= {path.stem for path in folder.iterdir()}, folder.name


def session_assignments(text: str) -> list[str]:
    """Return what ``text`` sets or deletes in a session, also inside of its planning state."""
    targets = (node for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Attribute | ast.Subscript))
    changed = (ast.unparse(node) for node in targets if not isinstance(node.ctx, ast.Load))
    return [target for target in changed if re.search(r"(\b|_)(session|planning)\.", target)]


def test_no_other_file_assigns_to_a_session() -> None:
    assert session_assignments("self._session.planning.rechecks[name] = check; self.session = other") == [
        "self._session.planning.rechecks[name]"
    ]
    # The session of clients/power.py is that of the library for Redfish.
    others = SOURCES.keys() - {Path("session/session.py"), Path("clients/power.py")}
    candidates = [path for path in others if re.search(r"session\.|planning\.", SOURCES[path])]
    assert {path: found for path in candidates if (found := session_assignments(SOURCES[path]))} == {}
