"""A property of every test that runs the engine in the test's process: no host is changed that the plan did not name.

The plan is the first one that the command presented, so later rounds are held to it. Whatever reaches a host counts as
a change, unless it is listed here as only reading.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest

from scaler.change.change import Change
from scaler.cli.output import plan_view
from scaler.clients import power
from scaler.clients.kube import Kube, resources
from scaler.engine.run import Engine
from scaler.model.plans.plan import CombinedPlan, Plan
from tests.fakes.etcd import FakeEtcd
from tests.fakes.kube import FakeKube
from tests.fakes.playbooks import FakePlaybooks
from tests.fakes.ssh import FakeSsh

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

_READS = re.compile(
    r"(cat|date|ls|test|true|journalctl|systemctl (show|cat)|ip -o address show)\b.*"
    r"|\S+ - ([\w.]+\.read\w*|https\.send|running\.commands|boot\.current)"
    r"|\S+ - network\.(connections\.probe|name_servers\.query)"
    r"|\S+ -c .*AF_UNIX.* show stat \S+|\S+ -c .*IP_ADD_MEMBERSHIP.*|sh -c test .*getsebool.*",
    re.DOTALL,
)


def _named_by(plan: Any, cluster: Any) -> set[str]:
    names = {name for host in plan.hosts for name in (host.name, getattr(host, "id", "")) if name}
    if isinstance(plan, CombinedPlan):
        return names.union(*(_named_by(part, cluster) for part in plan.rounds))
    if isinstance(plan, Plan):
        names |= {
            *plan.candidates,
            *plan.file_sources.values(),
            *(name for hosts, _ in plan_view.planned_edits(plan, plan.steps, cluster) for name in hosts),
        }
    return names


def _pool_names(client: object, name: str) -> set[str]:
    """Return what may be the pool of a node: a plan cannot name the machines that a cloud creates, only their pool."""
    if type(client) is Kube and (node := client.find(resources.NODES, name)):
        return set(node["metadata"].get("labels", {}).values())
    node = client.of("Node").get(name) if isinstance(client, FakeKube) else None
    return {name.rpartition("-")[0], *(node["metadata"].get("labels", {}).values() if node else ())}


def _instance_id(client: object, name: str) -> set[str]:
    """Return the ID by which a plan names a machine that has no Node yet."""
    node = client.of("Node").get(name) if isinstance(client, FakeKube) else None
    provider_id = node.get("spec", {}).get("providerID") if node else None
    return {re.split(r"[/.]", provider_id)[-1]} if provider_id else set()


def _written_node(_: Kube, method: str, path: str, *__: Any, **___: Any) -> list[str]:
    return re.findall(r"^/api/v1/nodes/([^/]+)", path) if method != "GET" else []


# The ways to a host, each with a function that takes the same arguments and returns the hosts that are changed.
_WAYS: dict[tuple[Any, str], Callable[..., Iterable[str]]] = {
    (FakeSsh, "run"): lambda _, host, argv, **__: [] if _READS.fullmatch(" ".join(argv)) else [host.name],
    (FakeSsh, "open"): lambda _, host, __: [host.name],
    (FakePlaybooks, "run"): lambda _, __, hosts, *___, **how: [] if how.get("check") else [h.name for h in hosts],
    (power, "switch"): lambda _, host, __: [host.name],
    (Kube, "_open"): _written_node,
    (FakeKube, "_evict"): lambda _, pod, __: [pod["spec"]["nodeName"]],
    (FakeEtcd, "remove"): lambda _, member: filter(None, [member.name]),
}


class NamedHosts:
    """Collects the ``violations``: how each host that no plan named was changed; ``changed`` has all hosts."""

    def __init__(self, patched: pytest.MonkeyPatch) -> None:
        self.violations: dict[str, str] = {}
        self.changed: set[str] = set()
        self._command: object = None
        self._first_plans: dict[object, set[str]] = {}
        self._running: list[set[str]] = []
        for name in ("run", "begin_rounds", "run_round"):
            patched.setattr(Change, name, self._of_command(getattr(Change, name)))
        for name in ("run", "roll_back"):
            patched.setattr(Engine, name, self._of_run(getattr(Engine, name)))
        for (owner, name), changed in _WAYS.items():
            patched.setattr(owner, name, self._watched(getattr(owner, name), changed))

    def _of_command(self, method: Any) -> Any:
        def observing(change: Change, *more: Any) -> Any:
            self._command = change.report
            if isinstance(plan := more[1], CombinedPlan):
                self._first_plans[self._command] = _named_by(plan, more[0].cluster)
            try:
                return method(change, *more)
            finally:
                self._command = None

        return observing

    def _of_run(self, run: Any) -> Any:
        def running(engine: Any, *more: Any) -> Any:
            own = _named_by(engine._context.plan, engine._context.cluster)
            named = self._first_plans.setdefault(self._command or engine, own)
            self.violations |= dict.fromkeys(own - named, "by a later plan")
            self._running.append(named)
            try:
                return run(engine, *more)
            finally:
                self._running.remove(named)

        return running

    def _watched(self, way: Any, changed: Callable[..., Iterable[str]]) -> Any:
        def watching(*args: Any, **options: Any) -> Any:
            if self._running:
                names = set(changed(*args, **options))
                self.changed |= names
                for name in names.difference(*self._running):
                    aliases = _pool_names(args[0], name) | _instance_id(args[0], name)
                    if not aliases.isdisjoint(set().union(*self._running)):
                        continue
                    self.violations.setdefault(
                        name, f"{way.__qualname__}{[a for a in args if isinstance(a, str | list)]}"
                    )
            return way(*args, **options)

        return watching


@pytest.fixture(autouse=True)
def named_hosts() -> Iterator[NamedHosts]:
    with pytest.MonkeyPatch.context() as patched:
        yield (watcher := NamedHosts(patched))
    assert not watcher.violations, f"changed, but not in the confirmed plan: {watcher.violations}"
