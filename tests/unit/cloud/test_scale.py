"""The plan that resizes a pool, with and without smoke tests."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING, cast

import pytest

from scaler.cli.output import pool_outcome
from scaler.cloud.old_machines import OldMachines
from scaler.cloud.scale import ScaleOptions, prepare
from scaler.engine.run import Outcome
from scaler.errors import InputError, NotOfferedError, PreflightError
from scaler.model.drain import Drain
from scaler.model.plans.pool_plan import NodesToVerify
from scaler.model.pools import Autoscaling
from scaler.model.sizes import SizeRange
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import WEB, FakeCloud
from tests.fakes.kube import FakeKube
from tests.messages import naming

if TYPE_CHECKING:
    from scaler.cloud.session import CloudSession
    from scaler.model.plans.pool_plan import Autoscaler, PoolPlan
    from scaler.model.pools import Pool


class FakeSession:
    """A managed cluster with one pool of three."""

    name = "prod"
    cluster = SimpleNamespace(settings=SimpleNamespace(hooks=(), drain_surge=True))

    def __init__(self) -> None:
        self.kube = FakeKube(FakeClock())
        self.cloud = FakeCloud(self.kube, 3)

    def find(self, ref: str) -> Pool:
        assert ref == WEB.name
        return self.cloud.web


def planned(session: FakeSession, wanted: str, how: ScaleOptions) -> PoolPlan:
    return prepare(cast("CloudSession", session), WEB.name, wanted, how, progress=lambda _: None)


def steps(plan: PoolPlan) -> list[str]:
    return [spec.step for spec in plan.steps]


@pytest.fixture
def session() -> FakeSession:
    return FakeSession()


def test_only_new_nodes_are_tested_and_in_the_last_step(session: FakeSession) -> None:
    session.kube.add_node("web-3", ready=False, labels={WEB.label: WEB.value})
    plan = planned(session, "+1", ScaleOptions(verify=True))
    assert steps(plan) == ["pool_sized", "pool_nodes_ready", "pool_nodes_verified"]
    ready = [session.kube.of("Node")[name]["metadata"]["uid"] for name in ("web-1", "web-2")]
    assert plan.wants.verify == NodesToVerify(which="new", before=tuple(sorted(ready)))


def test_all_nodes_are_tested_if_the_size_stays(session: FakeSession) -> None:
    plan = planned(session, "3", ScaleOptions(verify=True))
    assert (steps(plan), plan.wants.verify) == (["pool_nodes_verified"], NodesToVerify(which="all"))
    assert planned(session, "3", ScaleOptions()).empty


def test_a_resumed_run_tests_the_nodes_of_the_first_run(session: FakeSession) -> None:
    known = NodesToVerify(which="new", before=("uid-1",))
    plan = planned(session, "3", ScaleOptions(verify=True, earlier_verify=known))
    assert (steps(plan), plan.wants.verify) == (["pool_nodes_verified"], known)


def test_a_rollback_of_failed_nodes_has_the_drain_options(session: FakeSession) -> None:
    drain = Drain(timeout=7)
    assert planned(session, "4", ScaleOptions(verify=True, rollback=True, drain=drain)).drain == drain
    assert planned(session, "4", ScaleOptions(verify=True, drain=drain)).drain is None


def test_nodes_that_joined_between_two_runs_are_still_reported(session: FakeSession) -> None:
    there = planned(session, "+1", ScaleOptions()).wants.original_nodes
    assert there == {name: node["metadata"]["uid"] for name, node in session.kube.of("Node").items()}
    first = {"web-1": there["web-1"]}
    plan = planned(session, "3", ScaleOptions(earlier_machines=OldMachines(first, ())))
    assert (steps(plan), plan.wants.original_nodes) == (["pool_sized", "pool_nodes_ready"], first)
    assert planned(session, "3", ScaleOptions(earlier_machines=OldMachines(there, ()))).empty


@pytest.mark.parametrize("picks", [False, True])
def test_verify_is_refused_when_shrinking(session: FakeSession, *, picks: bool) -> None:
    with pytest.raises(InputError, match="--verify"):
        planned(session, "2", ScaleOptions(verify=True, provider_picks=picks))


@pytest.mark.parametrize("wanted", ["3", "+1", "-1"])
@pytest.mark.parametrize("autoscaler", ["pin", "disable"])
def test_pin_and_disable_need_a_cloud_with_an_autoscaler(
    session: FakeSession, wanted: str, autoscaler: Autoscaler
) -> None:
    with pytest.raises(NotOfferedError, match="--autoscaler"):
        planned(session, wanted, ScaleOptions(autoscaler=autoscaler))


def leaving(session: FakeSession, wanted: str, how: ScaleOptions) -> list[str]:
    return [host.name for host in planned(session, wanted, how).hosts]


@pytest.mark.parametrize(("zones", "expected"), [("aabbcc", "abc"), ("abbbcc", "bbc")])
def test_the_fullest_zone_loses_a_node_first(session: FakeSession, zones: str, expected: str) -> None:
    session.cloud.set_size(WEB, 6)
    there = [
        each.model_copy(update={"zone": zone}) for each, zone in zip(session.cloud.instances(WEB), zones, strict=True)
    ]
    session.cloud.instances = lambda _: there  # type: ignore[assignment,method-assign]
    names = leaving(session, "3", ScaleOptions())
    assert "".join(sorted(each.zone for each in there if each.node in names)) == expected


def test_the_cheapest_node_that_no_annotation_protects_leaves(session: FakeSession) -> None:
    session.kube.of("Node")["web-1"]["metadata"]["annotations"]["karpenter.sh/do-not-disrupt"] = "true"
    for name, node in (("a", "web-2"), ("b", "web-2"), ("c", "web-3")):
        session.kube.add_pod(name, node, "ReplicaSet/web")
    assert leaving(session, "2", ScaleOptions()) == ["web-3"]
    with pytest.raises(PreflightError, match="only 2 of the requested 3 workers can be removed"):
        planned(session, "0", ScaleOptions())
    data = pool_outcome.data(planned(session, "0", ScaleOptions(partial_shrink=True)), None)
    assert (list(data["chosen"]), data["short"], list(data["passed_over"])) == (["web-3", "web-2"], 1, ["web-1"])


def test_a_pool_of_5000_machines_is_shrunk(session: FakeSession) -> None:
    session.cloud.set_size(WEB, 5000)
    assert len(leaving(session, "-50", ScaleOptions())) == 50


def test_a_shrink_that_can_remove_no_node_still_lowers_the_autoscalers_minimum(session: FakeSession) -> None:
    session.cloud.web = session.cloud.web.model_copy(update={"autoscaled": True, "min": 3, "max": 9})
    for name in session.kube.of("Node"):
        session.kube.add_pod(f"on-{name}", name, "ReplicaSet/web", volumes=[{"name": "cache", "emptyDir": {}}])
    how = ScaleOptions(partial_shrink=True, limits=SizeRange(1, 2))
    plan = prepare(cast("CloudSession", session), WEB.name, SizeRange(), how, progress=lambda _: None)
    assert (steps(plan), plan.wants.autoscaling) == (["pool_autoscaling_set"], Autoscaling(on=True, min=1, max=3))
    error = pool_outcome.error_of(plan, Outcome("run", succeeded=(WEB.name,)))
    assert str(error).splitlines()[:2] == [naming("has 3 workers", "2 were requested"), naming("emptyDir cache")]


DATA = [{"name": "data", "hostPath": {"path": "/data/mysql"}}]


def test_a_shrink_passes_over_the_node_with_a_databases_files(session: FakeSession) -> None:
    session.kube.add_pod("db-0", "web-3", "StatefulSet/db", volumes=DATA)
    for number in range(4):
        session.kube.add_pod(f"web-pod-{number}", f"web-{1 + number % 2}", "ReplicaSet/web")
    assert sorted(leaving(session, "1", ScaleOptions())) == ["web-1", "web-2"]
    with pytest.raises(PreflightError, match="hostPath /data/mysql") as error:
        leaving(session, "0", ScaleOptions(drain=Drain(allow_pending=True)))
    assert error.value.hint == naming("--allow-volume-loss")


def test_a_pool_goes_to_zero_only_with_consent_to_its_pending_pods(session: FakeSession) -> None:
    session.kube.add_pod("shop-1", "web-1", "ReplicaSet/shop")
    with pytest.raises(PreflightError, match="default/shop-1") as error:
        leaving(session, "0", ScaleOptions())
    assert error.value.hint == naming("--allow-pending")
    assert len(leaving(session, "0", ScaleOptions(drain=Drain(allow_pending=True)))) == 3
