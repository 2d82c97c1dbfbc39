"""Which machine a Node has, and what is refused where that is not clear."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING, cast

import pytest

from scaler.clients.kube import resources
from scaler.cloud import remove_nodes, scale
from scaler.errors import GuardError, InputError
from scaler.model.drain import Drain
from scaler.model.plans.pool_plan import NodeMachine
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import WEB, FakeCloud
from tests.fakes.kube import FakeKube

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.cloud.session import CloudSession
    from scaler.model.plans.pool_plan import PoolPlan
    from scaler.model.pools import Pool


class FakeSession:
    """A managed cluster with one pool, whose three machines are i-1 to i-3 and have the Nodes web-1 to web-3."""

    name = "prod"
    cluster = SimpleNamespace(settings=SimpleNamespace(hooks=(), drain_surge=True))

    def __init__(self) -> None:
        self.kube = FakeKube(FakeClock())
        self.cloud = FakeCloud(self.kube, 3)

    def find(self, ref: str) -> Pool:
        assert ref == WEB.name
        return self.cloud.web

    def must_be_free(self, pool: Pool) -> None:
        """No other run waits."""

    def must_offer(self, offer: str, what: str) -> None:
        assert offer in self.cloud.offers, what

    def removal(self, *names: str, known: Mapping[str, NodeMachine] | None = None) -> PoolPlan:
        session = cast("CloudSession", self)
        return remove_nodes.prepare(
            session, names, remove_nodes.RemovalOptions(Drain()), progress=lambda _: None, known=known
        )


@pytest.fixture
def session() -> FakeSession:
    return FakeSession()


def rename(session: FakeSession, old: str, new: str) -> None:
    """Let the Node of a machine have a name that the cloud does not know."""
    session.kube.delete(resources.NODES, [old])
    session.kube.add_node(new, labels={WEB.label: WEB.value})


def test_refuses_a_node_whose_machine_cannot_be_identified(session: FakeSession) -> None:
    rename(session, "web-2", "shop-2")
    with pytest.raises(GuardError, match=r"machine of node shop-2.* i-2 has no node"):
        session.removal("shop-2")
    with pytest.raises(GuardError, match="shop-2"):
        scale.prepare(cast("CloudSession", session), WEB.name, "2", scale.ScaleOptions(), progress=lambda _: None)


def test_a_node_whose_machine_no_longer_exists_is_only_deleted(session: FakeSession) -> None:
    session.cloud.machines.remove("web-2")
    assert session.removal("web-2").wants.machines == {"web-2": NodeMachine(pool=WEB.id, instance="")}


def test_the_machine_of_a_deleted_node_is_still_removed(session: FakeSession) -> None:
    session.kube.delete(resources.NODES, ["web-2"])
    # By the name of its Node where the cloud knows that, and by its ID.
    for name in ("web-2", "i-2"):
        plan = session.removal(name)
        assert plan.wants.machines == {name: NodeMachine(pool=WEB.id, instance="i-2")}
        assert [spec.step for spec in plan.steps] == ["pool_instances_removed"]


def test_a_node_is_not_reported_as_removed_while_a_machine_without_a_node_runs(session: FakeSession) -> None:
    session.kube.delete(resources.NODES, ["web-2"])
    with pytest.raises(GuardError, match=r"there is no node shop-2.* i-2 has no node") as refused:
        session.removal("shop-2")
    assert "scaler remove-node i-2" in refused.value.hint


def test_the_machine_of_a_node_is_removed_by_the_name_of_the_node(session: FakeSession) -> None:
    with pytest.raises(InputError, match="i-2 is the machine of node web-2"):
        session.removal("i-2")


def test_a_resumed_removal_terminates_only_the_recorded_machines_that_still_exist(session: FakeSession) -> None:
    known = {f"web-{at}": NodeMachine(pool=WEB.id, instance=f"i-{at}") for at in (1, 2)}
    # One has gone with its Node, and another one has come in its place.
    session.cloud.machines[0] = "web-4"
    session.kube.delete(resources.NODES, ["web-1", "web-2"])
    plan = session.removal("web-1", "web-2", known=known)
    assert (plan.present, plan.wants.machines) == (("web-1",), {"web-2": known["web-2"]})
