"""What scaler init ends with."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.app import init
from scaler.plan.plan import Plan
from tests.fakes.control_plane import FakeControlPlane
from tests.unit.cli.test_add_master import invoke_cli, opened, run_json

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def kubeconfig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the kubeconfig of a cluster whose init has no step left."""
    cluster = opened(FakeControlPlane(tmp_path), monkeypatch, tmp_path).session().cluster
    plan = Plan(change="init", cluster=cluster.name, hosts=cluster.masters, steps=(), without_api=True)
    monkeypatch.setattr(init, "prepare", lambda *_, **__: plan)
    return cluster.settings.admin_kubeconfig


def test_it_ends_with_the_kubeconfig_and_the_next_commands(kubeconfig: Path) -> None:
    assert invoke_cli("init", "--yes").stdout.splitlines()[-3:] == [
        f"kubeconfig: {kubeconfig}",
        "next:  scaler status --cluster prod",
        "       scaler add-node w1 --cluster prod",
    ]
    data = run_json("init", "--yes")["data"]
    assert (data["kubeconfig"], data["next"][0]) == (str(kubeconfig), "scaler status --cluster prod")


@pytest.mark.usefixtures("kubeconfig")
def test_a_plan_has_no_next_commands() -> None:
    assert run_json("init", "--plan")["data"]["next"] == []
