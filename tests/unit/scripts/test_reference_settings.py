"""The manual explains every variable and every key of a job, once and with its true default."""

from __future__ import annotations

import re
from collections import Counter
from typing import TYPE_CHECKING, Any

import pytest
from pydantic import TypeAdapter
from ruamel.yaml import YAML

from scaler.discovery import find_modules
from scaler.inventory import connections, groups, hosts, layout
from scaler.inventory.variables import all_names
from scaler.jobs.actions import ACTIONS
from scaler.model.inventory import Settings
from scaler.model.power import Power
from scripts.reference import jobs, settings, variables
from scripts.reference.pages import REFERENCE
from scripts.reference.variables import MANAGED_FIELDS

if TYPE_CHECKING:
    from pydantic.fields import FieldInfo

BLOCKS = settings.blocks()
INVENTORY = (REFERENCE / "inventory.md").read_text(encoding="utf-8")
JOBS = (REFERENCE / "jobs.md").read_text(encoding="utf-8")
NAMES = {*all_names(), *hosts.NAMES, groups.STANDBY_FROM, "ansible_become"} - {"kind"}
# The other names of a variable, and the variables of Ansible that scaler refuses: the page only mentions them.
MENTIONED = {*connections.NAMES, "ip", "k8s_nodename"} - {*connections.USUAL_NAMES.values()}


def written(example: str) -> dict[str, Any]:
    """Return the value of each variable of an example, whether it is set or commented out."""
    values = (each.values.items() for each in variables.paragraphs(example))
    return {name: YAML(typ="safe", pure=True).load(text) for items in values for name, text in items}


OWN, MANAGED = written("example"), written("example-cloud")


def validated(field: FieldInfo, value: object) -> object:
    return TypeAdapter[object](field.rebuild_annotation()).validate_python(value)


@pytest.mark.parametrize("name", sorted(BLOCKS))
def test_a_page_has_the_present_block(name: str) -> None:
    assert f"<!-- {name} begin -->\n{BLOCKS[name]}\n<!-- {name} end -->" in INVENTORY + JOBS, "run: make reference"


def test_every_variable_is_explained() -> None:
    assert NAMES - MENTIONED - OWN.keys() == set()
    assert MANAGED_FIELDS.keys() - MANAGED.keys() - OWN.keys() == set()
    assert {name for name in NAMES | layout.NAMES if f"`{name}`" not in INVENTORY} == set()


def test_no_variable_is_explained_that_does_not_exist() -> None:
    assert OWN.keys() - NAMES == set()
    assert MANAGED.keys() - MANAGED_FIELDS.keys() == set()


@pytest.mark.parametrize("example", ["example", "example-cloud"])
def test_each_variable_of_an_example_has_one_explanation(example: str) -> None:
    paragraphs = list(variables.paragraphs(example))
    assert [each.values for each in paragraphs if each.values and not each.comment.endswith((".", "`"))] == []
    counts = Counter(name for each in paragraphs for name in each.values)
    assert [name for name, count in counts.items() if count > 1] == []


def test_the_example_sets_no_variable_that_has_a_default() -> None:
    text = (REFERENCE.parents[1] / "inventories/example/group_vars/all.yml").read_text(encoding="utf-8")
    assert variables.defaults().keys().isdisjoint(re.findall(r"(?m)^(\w+):", text))


@pytest.mark.parametrize(("name", "default"), sorted(variables.defaults().items()))
def test_the_example_shows_the_default(name: str, default: object) -> None:
    field = (Settings.model_fields | Power.model_fields).get(name)
    assert (validated(field, OWN[name]) if field and not field.is_required() else OWN[name]) == default


@pytest.mark.parametrize("name", [name for name, field in MANAGED_FIELDS.items() if not field.is_required()])
def test_an_example_shows_the_default_of_a_managed_cluster(name: str) -> None:
    field = MANAGED_FIELDS[name]
    assert validated(field, (OWN | MANAGED)[name]) == field.default


@pytest.mark.parametrize("name", sorted(find_modules("scaler.network.cni", "DRIVER")))
def test_every_cni_driver_has_its_heading(name: str) -> None:
    assert f"### `{name}`" in INVENTORY.splitlines()


@pytest.mark.parametrize("do", ACTIONS)
def test_every_key_of_an_action_has_a_meaning(do: str) -> None:
    section = BLOCKS["job actions"].partition(f"### `do: {do}`")[2].partition("###")[0]
    drain = BLOCKS["job actions"].partition("### Keys of a drain")[2]
    explained = re.findall(r"(?m)^\| `(\w+)` \|[^|]*\| \S.*\. \|$", section + drain)
    assert ACTIONS[do].model_fields.keys() - {"do", *explained} == set()


def test_a_key_without_an_explanation_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(jobs.MODELS, "keys of power", (Power,))
    with pytest.raises(SystemExit, match=r"Power\.power: add a docstring"):
        jobs.blocks()
