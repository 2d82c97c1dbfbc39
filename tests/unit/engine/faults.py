"""Kill a run, break a step, or change the cluster before one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.model.plans import known_steps

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import pytest

    from scaler.engine.events import Event
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from tests.fakes.control_plane import FakeControlPlane


class KilledError(BaseException):
    """scaler's process ended here, by nothing that it could catch."""


class Killer:
    """Ends the run at the ``number``th event of ``kind``.

    For a change of etcd that is before its response arrives, for an action on hosts before it is done.
    """

    def __init__(self, kind: str, number: int) -> None:
        self.kind, self._left = kind, number
        self.killed = False

    def on_event(self, event: Event) -> None:
        if event.kind == self.kind:
            self._count()

    def changed(self) -> None:
        if self.kind == "etcd-changed":
            self._count()

    def done(self) -> None:
        if self.kind == "on-hosts":
            self._count()

    def _count(self) -> None:
        self._left -= 1
        if self._left < 0 and not self.killed:
            self.killed = True
            raise KilledError(self.kind)


def final_state(there: FakeControlPlane) -> dict[str, Any]:
    return {
        "voters": sorted(there.etcd.voters),
        "learners": there.etcd.learners,
        "lists": there.lists(),
        "balancers": {name: (balancer.servers, balancer.drained) for name, balancer in there.balancers.items()},
        "groups": there.groups(),
        "open": {name: not node["spec"].get("unschedulable") for name, node in there.fakes.kube.of("Node").items()},
        "namespaces": set(there.fakes.kube.of("Namespace")),
    }


def break_step(monkeypatch: pytest.MonkeyPatch, name: str, host: str, *, done: bool) -> None:
    """Let a step fail for a host, before it has done anything or when all of it is done."""
    step: Any = known_steps.find(name)
    real = step.apply

    def fails(context: StepContext, hosts: Sequence[Host]) -> Failures:
        working = [each for each in hosts if done or each.name != host]
        failures: Failures = real(context, working) if working else {}
        return failures | {each.name: f"{name} broke" for each in hosts if each.name == host}

    monkeypatch.setattr(step, "apply", fails)


def before(monkeypatch: pytest.MonkeyPatch, step: Any, event: Callable[[], object]) -> None:
    """Let ``event`` happen just before ``step`` is first applied."""
    apply, events = step.apply, [event]

    def late(*arguments: object) -> object:
        if events:
            events.pop()()
        return apply(*arguments)

    monkeypatch.setattr(step, "apply", late)
