"""A step, a change or a field that is not declared fails a test. tests/declared_plans.py checks the runs."""

from __future__ import annotations

import ast
import importlib
import json
import re
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args, get_origin

import pytest
from pydantic import BaseModel, TypeAdapter

import scaler
from scaler.cli.output import plan_view
from scaler.engine import history
from scaler.engine.change_view import ChangeView
from scaler.engine.events import Event
from scaler.engine.shared.content import NOT_SHARED, Filter
from scaler.engine.shared.keys import LOCAL_KEYS, SHARED_KEYS, SHARED_MAPPINGS
from scaler.jobs.actions import Action
from scaler.jobs.cronjob import rbac
from scaler.model.drain import Drain
from scaler.model.plans import known_steps
from scaler.model.plans.changes import changes_of
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.plans.recipe import together
from scaler.model.plans.step import LOADED_STEPS, Right, Step, Tag
from scaler.workers.add import recipe as add_node
from tests.declared_plans import undeclared_parts
from tests.fakes import context
from tests.unit.examples import cluster
from tests.unit.model.plans import example_plans

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(scaler.__file__).parent
RELEASED = Path(__file__).parents[3] / "released"
HOST_CHANGES = changes_of(of_pools=False)
POOL_CHANGES = changes_of(of_pools=True)
STEPS = known_steps.all_steps()
CHANGES = [*HOST_CHANGES.values(), *POOL_CHANGES.values()]
CHANGE_NAMES = {*HOST_CHANGES, *POOL_CHANGES}


def sources(pattern: str = "") -> Iterator[tuple[str, str]]:
    for path in ROOT.rglob("*.py"):
        if re.match(pattern, name := str(path.relative_to(ROOT))):
            yield name, path.read_text(encoding="utf-8")


def test_each_step_has_its_own_name_and_belongs_to_a_change() -> None:
    implemented = set[Step]()
    for path, text in sources():
        if re.search(r"(?m)^from scaler\S*\.step import", text):
            module = importlib.import_module(f"scaler.{path.removesuffix('.py').replace('/', '.')}")
            implemented.update(value for value in vars(module).values() if isinstance(value, Step))
    assert implemented == set(STEPS.values())
    assert all(LOADED_STEPS[step.name] is step for step in implemented)


def test_a_step_that_a_recipe_imports_is_a_step_of_its_change(monkeypatch: pytest.MonkeyPatch) -> None:
    plan = context.plan(context.hosts("n1")).model_copy(update={"change": "add-node", "adds_to": "workers"})
    assert "member_removed" not in plan.declared_steps("n1")
    monkeypatch.setattr(add_node, "NEW_STEP", STEPS["member_removed"], raising=False)
    assert "member_removed" in plan.declared_steps("n1")


def test_a_step_of_a_later_release_has_only_its_name() -> None:
    assert known_steps.title_of("moon_reached") == "moon_reached"
    assert not known_steps.step_matches("moon_reached", *Tag, *STEPS.values())


def test_each_change_that_a_recipe_names_is_declared() -> None:
    named = {each for _, text in sources(".*recipe") for each in re.findall(r'(?:change=|CHANGE = )"(.*?)"', text)}
    assert {"add-node", "pool-delete"} < named <= CHANGE_NAMES


def test_each_resumable_change_has_an_example_plan_that_is_declared() -> None:
    plans = [*example_plans.host_plans().values(), *example_plans.pool_plans().values()]
    assert [part for plan in plans for part in undeclared_parts(plan)] == []
    assert {plan.kind.replan for plan in plans} == {change.replan for change in CHANGES} - {None}


def test_each_change_is_complete() -> None:
    for change in CHANGES:
        for function in (change.replan, change.inventory_edits, change.snapshot_versions, change.recovers_api):
            assert function is None or callable(function())
        assert change.view is None or issubclass(change.view(), ChangeView)
        assert bool(change.group) is bool(change.join_steps or change.leave_steps)
        assert bool(change.abandon_advice) is (change.effect == "maintenance")
        assert {*change.words(), *change.phases()} <= change.all_steps()


def test_each_action_that_makes_a_run_has_a_change() -> None:
    actions = {get_args(each.model_fields["do"].annotation)[0]: each for each in get_args(get_args(Action)[0])}
    with_run = {name for name, each in actions.items() if each.model_construct(renew=True).makes_run}
    assert {action for change in CHANGES for action in change.job_actions} == with_run


def test_each_right_has_rules_and_each_tag_has_a_step_and_a_reader() -> None:
    assert {right for step in STEPS.values() for right in step.rights} == set(Right) == set(rbac.GRANTS)
    assert {tag for step in STEPS.values() for tag in step.tags} == set(Tag)
    code = re.sub(r"(?m)^    tags\b[^(]*\([^)]*\)", "", "".join(text for _, text in sources()))
    assert [tag for tag in Tag if not re.search(rf"\b{tag}\b", code)] == []


def test_a_tag_marks_one_step_only_for_code_that_cannot_import_that_step() -> None:
    of_one_step = {tag.name for tag in Tag if sum(tag in step.tags for step in STEPS.values()) == 1}
    assert of_one_step == {
        "ADDS_BALANCER",
        "AWAITS_FIRST_API",
        "CHECKS_CAPACITY",
        "CHECKS_POD_START",
        "DELETES_POOL",
        "DROPS_OLD_RECORDS",
        "HALTS_CONTROL_PLANE",
        "MOVES_ETCD",
        "REBOOTS",
        "REMOVES_FROM_INVENTORY",
        "REPLACES_DATA",
        "REPLACES_EXPIRED",
        "RESTARTS_API_SERVERS",
        "RETURNS_VIP",
        "STAGES_BINARIES",
        "UPDATES_WORKER_BACKENDS",
    }


def test_the_name_of_a_step_stands_once() -> None:
    quoted = re.compile(f"[\"']({'|'.join(STEPS)})[\"']")
    assert sorted(name for _, text in sources("(?!migrations)") for name in quoted.findall(text)) == sorted(STEPS)


def test_shared_code_compares_no_name_of_a_change() -> None:
    named = re.compile(
        rf"\b(plan|run|self)\.change\b|'({'|'.join(CHANGE_NAMES)})'|\b(ROLLBACK|ABANDON|CHANGE|REPAIR)\b"
    )
    comparisons = [
        f"{name}: {ast.unparse(node)}"
        # The commands that add and replace hosts may know their own names.
        for name, text in sources(
            r"(?!.*(add|replace)/planning|.*recipe)(engine|jobs|cli/output|runs|status|change|control_plane|workers|nodes|drain|applied|session)/"
        )
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Compare | ast.MatchValue) and named.search(ast.unparse(node))
    ]
    assert comparisons == []


def stored_keys(annotation: Any, path: str) -> Iterator[str]:
    """Yield the path of each key in the JSON form of ``annotation``, except inside values that stay local."""
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        annotation.model_rebuild()
        for name, field in annotation.model_fields.items():
            key = field.serialization_alias or name
            if not field.exclude:
                yield f"{path}.{key}"
                if key not in LOCAL_KEYS.get(path, ()):
                    yield from stored_keys(field.annotation, f"{path}.{key}")
    if annotation is Drain:
        yield from (f"{path}.{key}" for key in TypeAdapter(Drain).dump_python(Drain(), by_alias=True))
    if get_origin(annotation) is dict:
        yield f"{path}.*"
    for inner in get_args(annotation):
        yield from stored_keys(inner, f"{path}.*" if get_origin(annotation) is dict else path)


def test_each_key_of_a_plan_is_either_shared_or_local() -> None:
    shared, local = (
        {f"{path}.{key}" for path, keys in table.items() if path.startswith("plan") for key in keys}
        for table in (SHARED_KEYS, LOCAL_KEYS)
    )
    shared |= {f"plan.{key}" for change in CHANGES for key in change.fields}
    shared |= {f"{path}.*" for path in SHARED_MAPPINGS if path.startswith("plan")}
    assert not shared & local
    # Other machines must know that a reboot has a command, so it gets the placeholder.
    assert {*stored_keys(Plan, "plan"), *stored_keys(PoolPlan, "plan")} == {*shared, *local, "plan.reboot.command"}


@pytest.mark.parametrize("path", sorted(RELEASED.glob("**/runs/*.jsonl")), ids=lambda path: path.stem)
def test_a_released_journal_has_only_declared_steps_fields_and_facts(path: Path) -> None:
    run, shared = history.read(path), Filter()
    assert undeclared_parts(run.must_be_understood()) == set()
    lines = b"".join(map(shared.line, run.events)).decode()
    assert set(re.findall(rf'"(\w+)":{re.escape(json.dumps(NOT_SHARED))}', lines)) <= {"command"}


def test_a_plan_with_a_step_or_a_field_of_another_change_is_found() -> None:
    wrong = {"change": "reboot", "adds_to": "", "steps": together(["n1"], STEPS["member_removed"]), "to_standby": True}
    plan = context.plan(context.hosts("n1")).model_copy(update=wrong)
    assert undeclared_parts(plan) == {"member_removed of reboot", "to_standby of reboot"}


def test_an_undeclared_object_inside_a_shared_key_loses_its_values() -> None:
    event = Event(kind="step-fact", at=datetime.now(UTC), run="r", data={"host": {"password": "hunter2"}})
    assert json.loads(Filter().line(event))["data"] == {"host": {"password": NOT_SHARED}}


def test_a_new_rolling_change_gets_its_text_from_its_declaration(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setitem(HOST_CHANGES, "patch", HOST_CHANGES["reboot"]._replace(result="patched"))
    hosts, names = tuple(context.hosts("n1", "n2")), ("nodes_cordoned_for_reboot", "nodes_drained", "nodes_uncordoned")
    specs = tuple(spec for host in hosts for spec in together([host.name], *map(known_steps.find, names)))
    plan_view.show(Plan(change="patch", cluster="prod", hosts=hosts, steps=specs, adds_to="", drain=Drain()), cluster())
    lines = set(capsys.readouterr().out.splitlines())
    assert {"Result: 2 hosts patched", "  1. n1, n2, 1 at a time: cordon, drain, uncordon"} <= lines
