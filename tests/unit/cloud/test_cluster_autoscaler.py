"""Warnings and refusals for autoscalers: the cloud's own, and the Cluster Autoscaler by its status."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients.kube import KubeError, resources
from scaler.cloud import cluster_autoscaler
from scaler.cloud.recipes import removal as removal_recipe
from scaler.cloud.recipes import resize
from scaler.errors import GuardError, InputError, NotOfferedError
from scaler.model.drain import Drain
from scaler.model.plans.pool_plan import NodeMachine
from scaler.model.pools import Pool
from tests.fakes.clock import BEGIN, FakeClock
from tests.messages import naming, texts

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.session import CloudSession
    from scaler.model.plans.pool_plan import Autoscaler, PoolPlan

GROUP = "eks-web-7ac1b2c3-0000-1111-2222-333344445555"
WEB = Pool(
    id="web", name="web", target=3, actual=3, min=0, max=9, state="ready", label="pool", value="web", groups=(GROUP,)
)
OLD_TEXT = f"""Cluster-autoscaler status at 2026-03-01 01:59:50.1 +0000 UTC:
Cluster-wide:
  Health:      Healthy (ready=4 unready=0)

NodeGroups:
  Name:        {GROUP}
  Health:      Healthy (ready=3 unready=0)
"""
NEW_TEXT = f"""time: 2026-03-01 01:59:50.1 +0000 UTC
autoscalerStatus: Running
nodeGroups:
- name: {GROUP}
  health:
    status: Healthy
"""
OTHERS = NEW_TEXT.replace("eks-web-", "eks-web-2-")


class Session:
    """One cluster, and what a Cluster Autoscaler left in it."""

    title = "A cloud"

    def __init__(self, status: dict[str, Any] | None, offers: Sequence[str] = ()) -> None:
        self.offers = frozenset(offers)
        self.clock = FakeClock()
        self.reads = 0
        self._status = status

    @property
    def cloud(self) -> Session:
        return self

    @property
    def kube(self) -> Session:
        return self

    def get(self, kind: resources.Resource, names: Sequence[str], *, namespace: str) -> list[dict[str, Any]]:
        assert (kind, list(names), namespace) == (resources.CONFIG_MAPS, ["cluster-autoscaler-status"], "kube-system")
        self.reads += 1
        return [self._status] if self._status else []


def status(text: str, *, minutes: int | None = 0) -> dict[str, Any]:
    metadata: dict[str, Any] = {"name": "cluster-autoscaler-status"}
    if minutes is not None:
        at = BEGIN - timedelta(minutes=minutes)
        updated = f"{at:%Y-%m-%d %H:%M:%S}.190150095 +0000 UTC"
        metadata["annotations"] = {"cluster-autoscaler.kubernetes.io/last-updated": updated}
    return {"metadata": metadata, "data": {"status": text}}


def warnings_of(session: Session, plan: PoolPlan) -> tuple[str, ...]:
    return tuple(texts(cluster_autoscaler.with_warning(cast("CloudSession", session), [WEB], plan).findings))


def warnings(session: Session, *, size: int = 5, autoscaler: Autoscaler = "") -> tuple[str, ...]:
    return warnings_of(session, resize.grow("prod", WEB, size, settled=size == WEB.target, autoscaler=autoscaler))


def removal(autoscaler: Autoscaler = "", *, pool: str = WEB.id, instance: str = "i-1") -> PoolPlan:
    machines = removal_recipe.MachineRemoval({"n1": NodeMachine(pool=pool, instance=instance)}, {WEB.id: WEB}, {}, ())
    return removal_recipe.shrink("prod", machines, Drain(), max_unavailable=1, autoscaler=autoscaler)


@pytest.mark.parametrize("text", [OLD_TEXT, NEW_TEXT])
def test_warns_if_an_old_status_names_the_pools_group(text: str) -> None:
    (warning,) = warnings(Session(status(text, minutes=300)))
    assert warning == (
        f"a Cluster Autoscaler has {GROUP} in its status of 2026-02-28 21:00 UTC: it may change the size again"
    )


@pytest.mark.parametrize("text", [OLD_TEXT, NEW_TEXT])
@pytest.mark.parametrize("minutes", [14, None])
def test_a_recent_status_with_the_pools_group_requires_keep(text: str, minutes: int | None) -> None:
    session = Session(status(text, minutes=minutes))
    for plan in (resize.grow("prod", WEB, 5), removal()):
        with pytest.raises(GuardError, match=GROUP) as refused:
            warnings_of(session, plan)
        assert "--autoscaler keep" in refused.value.hint
    for plan in (resize.grow("prod", WEB, 5, autoscaler="keep"), removal("keep")):
        (warning,) = warnings_of(session, plan)
        assert warning.endswith("it may change the size again")


def test_a_plan_that_keeps_the_size_is_not_refused() -> None:
    session = Session(status(NEW_TEXT))
    # A run that asked for it already, machines that are gone, machines of another pool.
    for plan in (resize.grow("prod", WEB, WEB.target), removal(instance=""), removal(pool="other")):
        assert len(warnings_of(session, plan)) == 1


@pytest.mark.parametrize("autoscaler", ["pin", "disable"])
def test_pin_and_disable_need_a_cloud_with_an_autoscaler(autoscaler: Autoscaler) -> None:
    with pytest.raises(NotOfferedError, match=f"--autoscaler {autoscaler}") as refused:
        cluster_autoscaler.must_be_switchable(cast("CloudSession", Session(None)), WEB, autoscaler)
    assert "scaler scale --pool web --min SIZE --max SIZE" in refused.value.hint


def test_a_disabled_autoscaler_cannot_be_pinned_but_may_be_disabled_again() -> None:
    session = cast("CloudSession", Session(None, ["autoscaler"]))
    with pytest.raises(InputError, match="no autoscaler resizes pool web"):
        cluster_autoscaler.must_be_switchable(session, WEB, "pin")
    cluster_autoscaler.must_be_switchable(session, WEB.model_copy(update={"autoscaled": True}), "pin")
    cluster_autoscaler.must_be_switchable(session, WEB, "disable")


@pytest.mark.parametrize("autoscaler", ["", "keep"])
def test_keep_needs_no_autoscaler(autoscaler: Autoscaler) -> None:
    cluster_autoscaler.must_be_switchable(cast("CloudSession", Session(None)), WEB, autoscaler)


@pytest.mark.parametrize("text", [OTHERS, ""])
def test_warns_of_a_running_autoscaler_that_does_not_name_the_pool(text: str) -> None:
    (warning,) = warnings(Session(status(text, minutes=14)))
    assert warning.startswith("a Cluster Autoscaler is running (status of 2026-03-01 01:46 UTC)")
    assert warnings(Session(status(text, minutes=16))) == ()


def test_a_status_without_a_time_counts_as_recent() -> None:
    (warning,) = warnings(Session(status("", minutes=None)))
    assert warning.startswith("a Cluster Autoscaler is running (status)")


def test_no_warning_without_an_autoscaler() -> None:
    assert warnings(Session(None)) == ()


@pytest.mark.parametrize(("size", "offers"), [(3, ()), (5, ("autoscaler",))])
def test_reads_no_status_for_an_empty_plan_or_a_cloud_with_an_autoscaler(size: int, offers: Sequence[str]) -> None:
    session = Session(status(NEW_TEXT), offers)
    assert warnings(session, size=size) == ()
    assert session.reads == 0


def test_warns_if_the_status_cannot_be_read(monkeypatch: pytest.MonkeyPatch) -> None:
    session = Session(None)

    def refuse(*_: Any, **__: Any) -> Any:
        raise KubeError("configmaps is forbidden")

    monkeypatch.setattr(session, "get", refuse)
    (warning,) = warnings(session)
    assert warning == naming("configmaps is forbidden", "kube-system/cluster-autoscaler-status")


def test_a_group_with_a_similar_name_is_not_the_pools() -> None:
    (warning,) = warnings(Session(status(NEW_TEXT.replace(GROUP, GROUP.replace("eks-", "eks-my-")))))
    assert "it may change the size again if it manages the pool" in warning
