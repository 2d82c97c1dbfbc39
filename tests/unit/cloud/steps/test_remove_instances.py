"""The Node and the pool's size after a request to terminate a machine."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.cli.output import pool_outcome
from scaler.cloud.recipes import pools, removal
from scaler.engine.run import Engine
from scaler.errors import AmbiguousError, ConflictError, ScalerError
from scaler.model.clouds import MANAGED, CloudCluster
from scaler.model.drain import Drain
from scaler.model.plans.plan import RecordedIdentity
from scaler.model.plans.pool_plan import NodeMachine
from scaler.model.pools import Instance, Operation, Pool, PoolError, Progress
from tests.fakes.clock import BEGIN, FakeClock
from tests.fakes.cloud import WEB, FakeCloud, context
from tests.fakes.kube import FakeKube

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.run import Outcome
    from scaler.model.plans.pool_plan import Autoscaler, PoolPlan

SETTINGS = MANAGED.validate_python(
    {"kind": "tke", "cluster_name": "prod", "region": "r", "cluster_id": "c", "admin_kubeconfig": "admin.kubeconfig"}
)


class TrickyCloud(FakeCloud):
    """A pool of three; ``answers`` is what comes of the next request to end machines."""

    def __init__(self, kube: FakeKube) -> None:
        super().__init__(kube, 3)
        self.answers: Callable[[Pool, Sequence[Instance]], Operation] = super().remove_instances
        self.polled = Progress(state="done")
        self.deletion: ScalerError | None = None

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        return self.answers(pool, instances)

    def delete(self, pool: Pool) -> Operation:
        if self.deletion:
            raise self.deletion
        return Operation(change="delete", pool=pool.id, started=BEGIN)

    def poll(self, operation: Operation) -> Progress:
        del operation
        return self.polled

    def end(self, names: Sequence[str], target: int, *, others: int = 0) -> None:
        """Let machines be gone, the pool have this target, and ``others`` be there in their place."""
        for name in names:
            self.machines.remove(name)
        self.machines += [f"web-new-{number}" for number in range(others)]
        self.web = self.web.model_copy(update={"target": target})


class Rig:
    """A cluster with the pool, and its Nodes."""

    def __init__(self) -> None:
        self.kube = FakeKube(FakeClock())
        self.cloud = TrickyCloud(self.kube)

    def removal(self, *names: str, autoscaler: Autoscaler = "") -> PoolPlan:
        machines = {name: NodeMachine(pool=WEB.id, instance=name.replace("web", "i")) for name in names}
        going = removal.MachineRemoval(machines, {WEB.id: self.cloud.web}, self.seen(*names), ())
        drain = Drain(ignore_daemonsets=True, timeout=30)
        return removal.shrink("prod", going, drain, max_unavailable=9, autoscaler=autoscaler)

    def deletion(self) -> PoolPlan:
        seen = self.seen("web-1", "web-2", "web-3")
        return pools.delete("prod", self.cloud.web, identities=seen, pods=(), drain=Drain(timeout=30))

    def seen(self, *names: str) -> dict[str, RecordedIdentity]:
        return {name: RecordedIdentity(uid=self.kube.of("Node")[name]["metadata"]["uid"]) for name in names}

    def run(self, plan: PoolPlan) -> Outcome:
        cluster = CloudCluster(directory=Path(), settings=SETTINGS)
        return Engine(context(self.cloud, plan, self.kube, cluster=cluster, version="1.20.2"), []).run()

    def cordoned(self) -> set[str]:
        return {name for name, node in self.kube.of("Node").items() if node["spec"].get("unschedulable")}


@pytest.fixture
def rig() -> Rig:
    return Rig()


def operation(*troubles: PoolError) -> Operation:
    return Operation(change="remove-instances", pool=WEB.id, instances=("i-1",), started=BEGIN, troubles=troubles)


def test_uncordons_a_node_if_the_cloud_refuses_to_terminate_it(rig: Rig) -> None:
    refused = operation(PoolError(what="i-1", code="Refused", message="it is protected"))
    rig.cloud.answers = lambda *_: refused
    outcome = rig.run(rig.removal("web-1"))
    assert (outcome.failed, outcome.left) == ({"web-1": "i-1: it is protected (Refused)"}, {})
    assert rig.cordoned() == set()


def test_a_node_stays_cordoned_after_an_ambiguous_termination(rig: Rig) -> None:
    def lost(*_: object) -> Operation:
        raise AmbiguousError("the connection broke")

    rig.cloud.answers = lost
    outcome = rig.run(rig.removal("web-1"))
    assert isinstance(outcome.causes["web-1"], AmbiguousError)
    assert "may be in progress" in outcome.left["web-1"]
    assert rig.cordoned() == {"web-1"}


def test_only_the_ambiguous_one_of_several_nodes_stays_cordoned(rig: Rig) -> None:
    response = operation(
        PoolError(what="i-1", code=AmbiguousError.kind, message="the connection broke"),
        PoolError(what="i-2", code="Refused", message="it is protected"),
    )
    rig.cloud.answers = lambda *_: response
    assert set(rig.run(rig.removal("web-1", "web-2")).left) == {"web-1"}
    assert rig.cordoned() == {"web-1"}


def test_a_node_stays_cordoned_if_its_termination_times_out(rig: Rig) -> None:
    rig.cloud.answers = lambda *_: operation()
    rig.cloud.polled = Progress(state="running")
    assert set(rig.run(rig.removal("web-1")).left) == {"web-1"}
    assert rig.cordoned() == {"web-1"}


@pytest.mark.parametrize(
    ("target", "others", "requested"),
    [
        # The removal has not lowered it: that is asked for.
        (3, 0, [2]),
        (2, 0, []),
        # Somebody asked for more meanwhile.
        (7, 0, []),
    ],
)
def test_lowers_the_size_only_if_that_terminates_no_machine(
    rig: Rig, target: int, others: int, requested: list[int]
) -> None:
    def ended(*_: object) -> Operation:
        rig.cloud.end(["web-1"], target, others=others)
        return operation()

    rig.cloud.answers = ended
    assert rig.run(rig.removal("web-1")).succeeded == ("web-1",)
    assert rig.cloud.sizes == requested


@pytest.mark.parametrize("autoscaler", ["", "keep"])
def test_does_not_lower_the_size_after_replacements_have_started(rig: Rig, autoscaler: Autoscaler) -> None:
    def ended(*_: object) -> Operation:
        rig.cloud.end(["web-1"], 3, others=1)
        return operation()

    rig.cloud.answers = ended
    outcome = rig.run(rig.removal("web-1", autoscaler=autoscaler))
    assert rig.cloud.sizes == []
    if autoscaler:
        assert outcome.succeeded == ("web-1",)
    else:
        assert isinstance(outcome.causes["web-1"], ConflictError)
        assert "scaler scale --pool web --to 2" in outcome.failed["web-1"]


def test_uncordons_the_nodes_if_the_cloud_refuses_to_delete_their_pool(rig: Rig) -> None:
    rig.cloud.deletion = ConflictError("it is being changed")
    outcome = rig.run(rig.deletion())
    assert (outcome.succeeded, outcome.left, rig.cordoned()) == ((), {}, set())
    assert {type(cause) for cause in outcome.causes.values()} == {ConflictError}


@pytest.mark.parametrize("lost", [True, False])
def test_nodes_stay_cordoned_if_their_pool_may_be_deleting(rig: Rig, *, lost: bool) -> None:
    rig.cloud.deletion = AmbiguousError("the connection broke") if lost else None
    rig.cloud.polled = Progress(state="running")
    outcome = rig.run(rig.deletion())
    assert set(outcome.left) == {"web-1", "web-2", "web-3", "web"}
    assert rig.cordoned() == {"web-1", "web-2", "web-3"}


def test_a_failed_drain_uncordons_all_nodes_and_keeps_the_pool(rig: Rig) -> None:
    rig.kube.add_pod("held", node="web-2")
    rig.kube.pod_ends = lambda _: False
    rig.cloud.deletion = ConflictError("nobody asks")
    outcome = rig.run(rig.deletion())
    assert (outcome.succeeded, set(outcome.failed), outcome.left) == ((), {"web-2"}, {})
    assert rig.cordoned() == set()
    error = pool_outcome.error(outcome)
    assert error
    assert error.message.startswith("0 of 1 hosts succeeded")
