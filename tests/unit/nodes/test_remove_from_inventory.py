from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.model.plans.plan import StepSpec
from scaler.nodes.write_inventory import REMOVE_FROM_INVENTORY as STEP
from scaler.nodes.write_inventory import check_removals
from tests.fakes.leaving import INVENTORY, leaving

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.context import Fakes


def written(fakes: Fakes, directory: Path, text: str) -> None:
    (directory / "hosts.yml").write_text(text, encoding="utf-8")
    digest = hashlib.sha256(text.encode()).hexdigest()
    fakes.context.cluster = fakes.context.cluster.model_copy(update={"hosts_digest": digest})


def text(directory: Path) -> str:
    return (directory / "hosts.yml").read_text()


def test_a_running_host_goes_on_standby_with_its_connection_and_comments(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    workers, _, standby = text(tmp_path).partition("standby:")
    assert "n1" not in workers
    assert "ansible_host: 10.0.0.11  # a lease" in standby
    assert "n2:" in workers
    assert text(tmp_path).startswith("# The cluster prod.\n")
    assert "workers:  # who work" in workers


def test_a_lost_host_is_deleted(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", dead=("n1",))
    STEP.apply(fakes.context, fakes.hosts)
    assert "n1" not in text(tmp_path)
    assert "n2:" in text(tmp_path)


def test_the_next_host_of_the_run_finds_the_cluster_without_it(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", "n2")
    for each in fakes.hosts:
        STEP.apply(fakes.context, [each])
    assert [host.name for host in fakes.context.cluster.workers] == ["w1"]
    assert [host.name for host in fakes.context.cluster.standby] == ["n1", "n2"]
    assert "n2:" in text(tmp_path).partition("standby:")[2]


def test_a_host_with_another_role_keeps_it_and_its_variables(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    written(fakes, tmp_path, INVENTORY + "    loadbalancers:\n      hosts:\n        n1:\n")
    balancers = {"loadbalancers": fakes.hosts}
    fakes.context.cluster = fakes.context.cluster.model_copy(update=balancers)
    STEP.apply(fakes.context, fakes.hosts)
    before, _, after = text(tmp_path).partition("loadbalancers:")
    assert "n1" not in before
    assert "ansible_host: 10.0.0.11" in after
    assert "standby" not in text(tmp_path)


def test_an_unwritable_inventory_is_refused_before_anything_changes(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    steps = (StepSpec(step="nodes_drained", hosts=("n1",)), StepSpec(step="inventory_pruned", hosts=("n1",)))
    plan = fakes.context.plan.model_copy(update={"steps": steps})
    check_removals(plan, fakes.context.cluster)
    assert text(tmp_path) == INVENTORY
    written(fakes, tmp_path, "plugin: constructed\n")
    with pytest.raises(InputError, match="which scaler cannot edit"):
        check_removals(plan, fakes.context.cluster)


def test_a_host_that_a_range_names_leaves_it(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    written(fakes, tmp_path, INVENTORY.replace("n1:  # in the cellar", "n[1:1]:"))
    STEP.apply(fakes.context, fakes.hosts)
    before, _, standby = text(tmp_path).partition("standby:")
    assert "n1" not in before
    assert "n[" not in before
    assert "n1:" in standby


def test_a_file_that_was_edited_during_the_run_is_left_as_it_is(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    edited = INVENTORY + "# by hand\n"
    (tmp_path / "hosts.yml").write_text(edited, encoding="utf-8")
    with pytest.raises(InputError, match="was changed during this run"):
        STEP.apply(fakes.context, fakes.hosts)
    assert text(tmp_path) == edited


def test_a_master_leaves_all_its_groups(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    more = "    etcd:\n      hosts:\n        m1: {}\n        n1: {}\n"
    written(fakes, tmp_path, INVENTORY.replace("    workers:", f"        n1:\n{more}    workers:"))
    cluster = fakes.context.cluster
    masters = (*cluster.masters, *fakes.hosts)
    fakes.context.cluster = cluster.model_copy(update={"masters": masters, "etcd": masters})
    fakes.context.plan = fakes.context.plan.model_copy(update={"removes_from": "masters"})
    STEP.apply(fakes.context, fakes.hosts)
    before, _, standby = text(tmp_path).partition("standby:")
    assert "n1" not in before
    assert "ansible_host: 10.0.0.11" in standby
    assert [h.name for h in fakes.context.cluster.etcd] == ["m1"]
