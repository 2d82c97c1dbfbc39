"""A fake cluster whose inventory is read from its files for each command, with new machines n4 to n6."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import yaml

from scaler.inventory import reading
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.session import FakeSession, Opened, session

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

    from scaler.model.inventory import Cluster

POOLS = {
    "web": {"max": 3, "labels": {"tier": "web"}, "taints": ["dedicated=web:NoSchedule"]},
    "db": {},
    "metal": {"power": "redfish", "power_user": "root", "power_password": "secret"},
}


def with_inventory(directory: Path, monkeypatch: pytest.MonkeyPatch, name: str, text: str) -> FakeSession:
    """Return the cluster of m1 and w1, whose inventory is the file ``name`` with ``text``."""
    live = session(directory, [context.host(f"n{number}", 20 + number) for number in (4, 5, 6)])
    (directory / "hosts.yml").unlink()
    (directory / name).write_bytes(text.encode())
    variables = live.cluster.settings.model_dump(mode="json", exclude_defaults=True)
    write_variables(directory, "group_vars/all.yml", {**variables, "pools": POOLS})

    def connect(cluster: Cluster) -> Opened:
        fresh = FakeSession(
            cluster=cluster,
            ssh=live.ssh,
            playbooks=live.playbooks,
            store=live.store,
            clock=live.clock,
            scratch=live.scratch,
        )
        fresh.fakes = live.fakes
        return Opened(fresh)

    monkeypatch.setenv("SCALER_STATE_DIR", str(directory / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: reading.read(directory / name))
    monkeypatch.setattr(sessions, "opened", connect)
    return live


def write_variables(directory: Path, name: str, variables: dict[str, Any]) -> None:
    path = directory / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(yaml.safe_dump(variables))
