"""The property that every test of the engine checks can fail."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.maintenance.reboot.steps.hosts import RunCommand
from tests.unit.cli.pools import change, fleet

if TYPE_CHECKING:
    from tests.fakes.reboots import FakeReboots
    from tests.named_hosts import NamedHosts

__all__ = ["fleet"]


@pytest.mark.parametrize("way", ["SSH", "API"])
def test_a_step_that_changes_another_host_is_noticed(
    fleet: FakeReboots, named_hosts: NamedHosts, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    apply = RunCommand.apply

    def on_w3(step: RunCommand, context: Any, _: Any) -> Any:
        return apply(step, context, [fleet.plane.host("w3")]) if way == "SSH" else context.kube.cordon(["w3"]) or {}

    monkeypatch.setattr(RunCommand, "apply", on_w3)
    change("reboot", "w1", "--run", "true")
    assert named_hosts.violations.pop("w3")
