from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.add import etcd_recipe
from scaler.control_plane.add import recipe as add_master
from scaler.control_plane.remove import recipe as remove_master
from scaler.errors import InputError, PreflightError
from scaler.init import recipe as init
from scaler.install.builds import TEMPLATES, WITHOUT_NODE, MasterBuild, NodeBuild
from scaler.model.findings import Finding
from scaler.model.plans import known_steps
from scaler.model.plans.plan import Plan
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.workers.add import recipe as add_node
from scaler.workers.add.recipe import NodeState
from tests.declared_plans import ADD_NODE_STEPS
from tests.fakes.control_plane import END, MEMBER, NODE, OPENED, SERVICE, STAGED, TESTED
from tests.unit.examples import M1, N1, N2, W1, cluster, host, node, settings, state

if TYPE_CHECKING:
    from scaler.model.state import Node

OLD = (node("m1", "192.0.2.11", cidr="10.244.0.0/24"), node("w1", "192.0.2.21", cidr="10.244.1.0/24"))
MARK = {RUN_ANNOTATION: "earlier"}


@pytest.mark.parametrize(
    ("listed", "existing", "expected"),
    [
        (False, None, NodeState.NEW),
        (True, None, NodeState.NEW),
        (False, node("n1", "192.0.2.31"), NodeState.UNLISTED),
        (True, node("n1", "192.0.2.31"), NodeState.PRESENT),
        (True, node("n1", "192.0.2.31", annotations=MARK), NodeState.UNFINISHED),
        (False, node("n1", "192.0.2.31", annotations=MARK), NodeState.UNFINISHED),
        (False, node("n1", "", ready=False, annotations=MARK), NodeState.UNFINISHED),
    ],
)
def test_the_state_of_a_host_follows_from_inventory_and_cluster(
    *, listed: bool, existing: object, expected: NodeState
) -> None:
    known = cluster(workers=(W1, N1), standby=()) if listed else cluster()
    nodes = OLD if existing is None else (*OLD, existing)
    assert add_node.node_state(N1, known, state(*nodes)) is expected


@pytest.mark.parametrize(
    ("existing", "reason"),
    [
        (node("n1", "192.0.2.99"), "the inventory has 192.0.2.31, its Node has 192.0.2.99"),
        (node("n1", "192.0.2.31", ready=False), "a worker of this cluster already and not Ready: why"),
    ],
)
def test_a_listed_worker_that_contradicts_the_cluster_is_refused(existing: object, reason: str) -> None:
    with pytest.raises(PreflightError, match=reason):
        add_node.node_state(N1, cluster(workers=(W1, N1), standby=()), state(*OLD, existing))  # type: ignore[arg-type]


def test_a_foreign_node_that_is_not_ready_is_refused() -> None:
    with pytest.raises(PreflightError, match=r"n1 .*not Ready.*: why"):
        add_node.node_state(N1, cluster(), state(*OLD, node("n1", "192.0.2.31", ready=False)))


def test_new_hosts_get_every_step_in_one_batch() -> None:
    plan = add_node.plan(cluster(), state(*OLD), [N1, N2])
    assert [spec.step for spec in plan.steps] == ADD_NODE_STEPS
    assert {spec.hosts for spec in plan.steps} == {("n1", "n2")}
    assert plan.on_failure == "isolate"


def test_the_inventory_is_written_last() -> None:
    assert add_node.plan(cluster(), state(*OLD), [N1]).steps[-1].step == "inventory_written"


def test_existing_workers_need_no_steps() -> None:
    plan = add_node.plan(cluster(), state(*OLD), [W1])
    assert (plan.empty, plan.present) == (True, ("w1",))


def test_a_node_outside_the_inventory_is_only_verified_and_written() -> None:
    plan = add_node.plan(cluster(), state(*OLD, node("n1", "192.0.2.31")), [N1, N2])
    by_step = {spec.step: spec.hosts for spec in plan.steps}
    assert by_step["worker_installed"] == ("n2",)
    assert by_step["join_verified"] == by_step["inventory_written"] == ("n1", "n2")


def test_existing_nodes_alone_get_only_smoke_tests_and_the_inventory() -> None:
    plan = add_node.plan(cluster(), state(*OLD, node("n1", "192.0.2.31")), [N1])
    assert [spec.step for spec in plan.steps] == ["join_verified", "inventory_written"]


def test_more_nodes_than_pod_ranges_are_refused_before_anything() -> None:
    small = cluster(settings=settings(pod_cidr="10.244.0.0/22", pod_cidr_node_mask=24))
    full = state(*OLD, node("w2", "192.0.2.22", cidr="10.244.2.0/24"))
    add_node.plan(small, full, [N1])
    with pytest.raises(PreflightError, match="1 node ranges"):
        add_node.plan(small, full, [N1, N2])


def test_a_cluster_whose_network_gives_no_ranges_is_not_counted() -> None:
    bare = state(node("m1", "192.0.2.11"), node("w1", "192.0.2.21"))
    small = cluster(settings=settings(pod_cidr="10.244.0.0/24"))
    assert not add_node.plan(small, bare, [N1, N2]).empty


def test_a_plan_is_the_same_each_time_and_survives_json() -> None:
    plans = [add_node.plan(cluster(), state(*OLD), [N2, N1], warnings=[Finding.note("c", "w")]) for _ in range(2)]
    assert plans[0] == plans[1]
    assert Plan.model_validate(plans[0].to_json()).to_json() == plans[0].to_json()


def test_hosts_may_come_one_by_one() -> None:
    assert add_node.plan(cluster(), state(*OLD), iter([N1, N2])) == add_node.plan(cluster(), state(*OLD), [N1, N2])


def test_every_step_a_recipe_names_exists() -> None:
    plans = (
        init.plan(cluster(etcd=(host("e1", 41),)), network=True),
        add_node.plan(cluster(), state(*OLD), [N1]),
        etcd_recipe.plan(cluster(), [N1], voters=["m1"], allow_even=True),
        add_one_master(TEMPLATES),
    )
    for spec in (spec for plan in plans for spec in plan.steps):
        assert known_steps.find(spec.step).title


def add_one_master(build: MasterBuild, *nodes: Node) -> Plan:
    states = {"n1": add_master.MasterState.NEW}
    return add_master.plan(cluster(), state(*OLD, *nodes), [N1], states, voters=["m1"], allow_even=True, build=build)


COPY = MasterBuild(node=NodeBuild("model"))
COPIED = (
    "nodes_registered",
    "certificates_issued",
    "entries_added",
    "model_installed",
    "detour_begun",
    "kubelet_joined",
    "join_verified",
)
SERVED = (*TESTED, *MEMBER, *SERVICE)


@pytest.mark.parametrize(
    ("build", "nodes", "expected"),
    [
        (TEMPLATES, (), (*STAGED, *NODE, *SERVED, *OPENED)),
        (COPY, (), (*STAGED, *COPIED, *SERVED, *OPENED)),
        (COPY, (node("n1", N1.address),), (*STAGED, "join_verified", *SERVED, "detour_ended")),
        (WITHOUT_NODE, (), (*STAGED, "entries_added", *SERVED)),
    ],
    ids=["templates", "reference", "reference, a node already", "reference that is no node"],
)
def test_a_masters_network_comes_before_its_api_server_with_each_installer(
    build: MasterBuild, nodes: tuple[Node, ...], expected: tuple[str, ...]
) -> None:
    assert [spec.step for spec in add_one_master(build, *nodes).steps] == [*expected, *END]


def test_init_makes_one_master_with_its_own_etcd() -> None:
    plan = init.plan(cluster())
    assert [spec.step for spec in plan.steps][:2] == ["pki_made", "master_installed"]
    assert plan.on_failure == "stop"


def test_init_of_an_etcd_on_a_host_of_its_own_begins_with_that_member() -> None:
    e1 = host("e1", 41)
    plan = init.plan(cluster(etcd=(e1,)))
    assert [(spec.step, spec.hosts) for spec in plan.steps][:3] == [
        ("pki_made", ("m1",)),
        ("etcd_installed", ("e1",)),
        ("master_installed", ("m1",)),
    ]
    assert [each.name for each in plan.hosts] == ["m1", "e1", "lb1"]


@pytest.mark.parametrize(
    ("masters", "etcd"), [((M1, host("m2", 12)), (M1,)), ((M1,), ()), ((M1,), (M1, host("e1", 41)))]
)
def test_init_refuses_anything_else(masters: tuple[object, ...], etcd: tuple[object, ...]) -> None:
    with pytest.raises(InputError, match="init makes one master and one member of etcd"):
        init.plan(cluster(masters=masters, etcd=etcd))


@pytest.mark.parametrize(("vip", "expected"), [(None, []), ("192.0.2.10", ["vip_moved", "vip_let_go"])])
def test_the_removal_of_a_master_has_steps_for_the_vip_only_with_a_vip(vip: str | None, expected: list[str]) -> None:
    inventory = cluster().model_copy(update={"settings": settings().model_copy(update={"vip": vip})})
    planned = remove_master.steps(inventory, remove_master.Removal((M1,), frozenset({"m1"}), 3))
    assert [spec.step for spec in planned if spec.step.startswith("vip_")] == expected
