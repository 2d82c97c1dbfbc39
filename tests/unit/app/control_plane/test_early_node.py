"""A master's node that joins before its etcd member, as on adopted clusters."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app.control_plane import add
from scaler.install.masters import TemplateMasters
from scaler.plan.recipes import add_master, add_node
from tests.fakes.control_plane import FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

    import pytest


def test_a_failed_smoke_test_is_rolled_back_before_etcd_changes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    build = add_master.MasterBuild(early_node=add_node.TEMPLATES, late_node=None)
    monkeypatch.setattr(TemplateMasters, "prepare_build", lambda *_: build)
    cluster = FakeControlPlane(tmp_path, "m2", "m3")
    cluster.fakes.kube.pod_starts = lambda node: node != "m3"
    session = cluster.session()
    outcome = session.run(add.plan_masters(session, cluster.new, allow_even=False, progress=lambda _: None), [])
    assert (set(outcome.failed), outcome.left, [*outcome.seconds][-1]) == ({"m3"}, {}, "join_verified")
    assert ([member.name for member in cluster.etcd.all], set(cluster.fakes.kube.of("Node"))) == (["m1"], {"m1", "w1"})
    assert cluster.machines["m2"].units == cluster.machines["m3"].units == set()
