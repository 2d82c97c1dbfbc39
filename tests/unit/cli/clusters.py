"""Fake clusters that the tests of several commands begin with."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.init import planning as init
from scaler.model.plans.plan import Plan
from tests.fakes.control_plane import FakeControlPlane
from tests.unit.cli.commands import opened

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def there(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    (tmp_path / "masters").mkdir()
    return opened(FakeControlPlane(tmp_path / "masters", "m4", masters=3), monkeypatch, tmp_path)


@pytest.fixture
def kubeconfig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the kubeconfig of a cluster whose init has no step left."""
    cluster = opened(FakeControlPlane(tmp_path), monkeypatch, tmp_path).session().cluster
    plan = Plan(change="init", cluster=cluster.name, hosts=cluster.masters, steps=(), without_api=True)
    monkeypatch.setattr(init, "prepare", lambda *_, **__: plan)
    return cluster.settings.admin_kubeconfig
