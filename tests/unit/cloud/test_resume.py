"""The plan that resumes a run on a managed cluster."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast
from unittest.mock import patch

import pytest

from scaler.cloud import resume
from scaler.cloud.recipes import pools
from scaler.errors import CloudError, NotOfferedError
from scaler.model.journal_facts import Intent, NodesReported
from scaler.model.plans.pool_plan import NodeMachine, Wants
from scaler.model.pools import Autoscaling, Pool
from tests.messages import causes, naming

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.cloud.session import CloudSession
    from scaler.engine.run_summary import Run
    from scaler.model.plans.pool_plan import PoolPlan
    from tests.fakes.managed import Managed

WEB = Pool(id="web", name="web", target=3, actual=3, min=0, max=9, state="ready", label="pool", value="web")


class Session:
    """One cluster with one pool."""

    name = "prod"

    def __init__(self, offers: Iterable[str]) -> None:
        self.offers = frozenset(offers)

    @property
    def cloud(self) -> Session:
        return self

    def pools(self) -> list[Pool]:
        return [WEB]

    def instances(self, _: Pool) -> tuple[()]:
        return ()

    def find(self, ref: str) -> Pool:
        assert ref == WEB.id
        return WEB

    def must_offer(self, offer: str, what: str) -> None:
        if offer not in self.offers:
            raise NotOfferedError(what)


def again(plan: PoolPlan, *offers: str) -> PoolPlan:
    session = cast("CloudSession", Session(offers))
    return resume.replan_autoscaling(session, plan, resume.ResumedRun(cast("Run", None), (), lambda _: None))


@pytest.mark.parametrize("offers", [(), ("autoscaler",)])
def test_resumes_setting_limits_without_an_autoscaler(offers: Any) -> None:
    bounds = Autoscaling(on=False, min=2, max=20)
    plan = pools.autoscale("prod", WEB, bounds)
    assert again(plan, *offers).wants.autoscaling == bounds


def test_a_size_that_a_killed_run_did_not_lower_is_not_done() -> None:
    session = cast("CloudSession", Session(()))
    first, again = Wants(sizes={"web": 1}), Wants(machines={"web-3": NodeMachine(pool="web", instance="i-3")})
    (finding,) = resume._high_targets(session, first, again, ())
    assert (finding.kind, finding) == ("unmet", naming("3 nodes, 2 were to remain", "--to 1"))
    assert causes(resume._high_targets(session, first, again, ["web"])) == ["note: pool-resized-since"]
    assert list(resume._high_targets(session, Wants(sizes={"web": 2}), again, ())) == []


def test_reports_a_pool_that_has_grown_since_also_if_only_its_limits_are_left_to_set(managed: Managed) -> None:
    managed.cloud.add("web", 4, autoscaled=True, min=1, max=9)
    with patch.object(managed.cloud, "set_autoscaling", side_effect=CloudError("refused")):
        managed.scaler(
            "scale", "--pool", "web", "--to", "2", "--min", "2", "--max", "5", "--yes", exit_code=CloudError.exit_code
        )
    managed.cloud._resize("web", 3)
    managed.cloud._finish("web")
    envelope = managed.scaler("runs", "resume", "--yes")
    assert (managed.cloud.by_name["web"].min, managed.cloud.by_name["web"].max) == (2, 5)
    assert [each["cause"] for each in envelope.get("findings", ())] == ["pool-resized-since"]


@pytest.mark.parametrize(
    ("status", "there"), [("failed", {"b": "2"}), ("interrupted", {"a": "1"}), ("stopped", {"a": "1"})]
)
def test_each_node_is_reported_by_exactly_one_run(status: str, there: dict[str, str]) -> None:
    run = cast(
        "Run", SimpleNamespace(status=status, facts=[Intent(intent="set-size"), NodesReported(there={"b": "2"})])
    )
    first = Wants(original_nodes={"a": "1"})
    assert resume._known_nodes(run, first) == there
    assert resume._known_nodes(cast("Run", SimpleNamespace(status=status, facts=[])), first) == {"a": "1"}
