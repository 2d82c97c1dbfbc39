"""A fake cluster with hooks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.kube import resources
from scaler.model.drain import Drain
from scaler.workers.remove import planning as remove
from tests.fakes import context
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, session

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.plans.plan import Plan

N1, N2, W1, S1 = context.hosts("n1", "n2", "w1", "s1")


def hook(script: str, *at: str, name: str = "cmdb", **more: Any) -> dict[str, Any]:
    return {"name": name, "command": ["sh", "-c", script], "at": at, **more}


def cluster_with(directory: Path, *hooks: dict[str, Any]) -> FakeSession:
    live = session(directory, (N1, N2, W1, S1), workers=(N1, N2, W1), standby=(S1,), hooks=hooks)
    live.fakes.kube.delete(resources.NODES, ["w1"])
    inhabit(live.fakes, directory, "n1", "n2", "w1")
    return live


def removal(live: FakeSession, *names: str) -> Plan:
    return remove.prepare(live, names, drain=Drain(timeout=5), max_unavailable=1, dead=False, progress=lambda _: None)
