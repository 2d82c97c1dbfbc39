"""A cloud's shrink terminates no machine with data, and leaves no pod Pending, without consent."""

from __future__ import annotations

import pytest

from scaler.cloud.scale import ScaleOptions
from scaler.errors import PreflightError
from scaler.model.drain import Drain
from tests.messages import naming
from tests.unit.cloud.test_scale import FakeSession, leaving, session

__all__ = ["session"]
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
