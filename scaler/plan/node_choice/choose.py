"""Choose nodes in the order of their health, failure domains and costs, as long as their drain is safe.

The same state always leads to the same choice. The forecast of all chosen nodes together has no obstacle.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from scaler.plan.drain import annotations, obstacles
from scaler.plan.drain.forecast import forecast
from scaler.plan.drain.obstacles import Cause, Obstacle
from scaler.plan.node_choice.cost import Cost, costs
from scaler.plan.standby import natural

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.model.workload import Workload
    from scaler.plan.plan import Drain

# The search ends once the forecasts that failed had this many nodes and pods in all: some seconds.
_EFFORT = 400_000
_HEALTH = ("its machine does not run", "it is not Ready", "it is cordoned")
_TIGHT = "its pods fit on the other nodes only if the scheduler distributes them well"
_NOT_TRIED = "not tried: the pods of many cheaper nodes found no room"


class Candidate(NamedTuple):
    """A node of the pool, or a machine without one; ``stays`` is why it may not leave, whatever runs on it."""

    name: str
    domain: str | None = None
    pool: str | None = None
    running: bool = True
    stays: str = ""


class Rules(NamedTuple):
    """What limits the choice: the options of the drain, and the ``minimums`` of pools.

    With ``domains_first`` even domains matter more than the health of nodes. With ``cautious`` the pods must fit
    whichever nodes the scheduler picks.
    """

    drain: Drain
    minimums: Mapping[str, int] = {}
    domains_first: bool = False
    cautious: bool = False


class Choice(NamedTuple):
    """Why each of the ``chosen`` nodes leaves, in order, and why others were ``passed_over``.

    ``blocked`` means that pods, volumes or annotations keep some of them; ``options`` of the drain would allow some.
    """

    chosen: dict[str, str]
    passed_over: dict[str, str]
    blocked: bool = False
    options: str = ""


def choose(workload: Workload, there: Sequence[Candidate], count: int, rules: Rules) -> Choice:
    """Choose ``count`` of the nodes ``there``; fewer if no more can be drained."""
    search = _Search(workload, there, rules)
    choice = search.run(count, certain=not rules.drain.allow_pending)
    if len(choice.chosen) < count and not rules.cautious and _TIGHT in choice.passed_over.values():
        return max(choice, search.run(count, certain=False), key=lambda each: len(each.chosen))
    return choice


class _Search:
    def __init__(self, workload: Workload, there: Sequence[Candidate], rules: Rules) -> None:
        self._workload, self._there, self._rules = workload, there, rules
        self._costs = costs(workload, (each.name for each in there if each.name in workload.by_name))
        self._health = {each.name: self._health_of(each) for each in there}
        self._protected = [found for each in there for found in self._protections(each.name)]
        self._ranked = sorted((each for each in there if not each.stays), key=self._rank)
        self._position = {each.name: number for number, each in enumerate(self._ranked)}

    def run(self, count: int, *, certain: bool) -> Choice:
        """Forecast as many nodes at once as possible, and halve their number to find the one without room."""
        chosen: dict[str, str] = {}
        found = list(self._protected)
        passed_over = {each.name: each.stays for each in self._there if each.stays} | _by_node(found)
        step, effort = count, 0
        while len(chosen) < count and (batch := self._next(chosen, passed_over, min(step, count - len(chosen)))):
            if effort > _EFFORT:
                left = (each.name for each in self._ranked if each.name not in chosen)
                passed_over |= {name: _NOT_TRIED for name in left if name not in passed_over}
                break
            names = {name for name in (*chosen, *batch) if name in self._costs}
            result = forecast(self._workload, names, self._rules.drain)
            if not result.obstacles and not (certain and any(pod.tight for pod in result.pods)):
                chosen |= batch
                step *= 2
                continue
            effort += len(self._workload.nodes) + len(result.pods)
            own = [each for each in result.obstacles if each.node in batch and each.cause is not Cause.room]
            if own or len(batch) == 1:
                blocking = own or [each._replace(node=next(iter(batch))) for each in result.obstacles]
                found += blocking
                passed_over |= _by_node(blocking) or dict.fromkeys(batch, _TIGHT)
            else:
                step = len(batch) // 2
        blocked = bool(found) or _TIGHT in passed_over.values()
        return Choice(chosen, passed_over, blocked, obstacles.options(found))

    def _next(self, chosen: Mapping[str, str], passed_over: dict[str, str], count: int) -> dict[str, str]:
        """Return the next ``count`` nodes with their reasons; pass over those whose pool is at its minimum."""
        staying = [each for each in self._there if each.name not in chosen]
        domains, sizes = Counter(each.domain for each in staying), Counter(each.pool for each in staying)
        queues: dict[str | None, list[Candidate]] = {}
        for each in reversed(self._ranked):
            if each.name not in chosen and each.name not in passed_over:
                queues.setdefault(each.domain, []).append(each)

        def order(queue: list[Candidate]) -> tuple[tuple[bool, ...], int, int]:
            first = queue[-1]
            health = () if self._rules.domains_first else self._health[first.name]
            return health, -domains[first.domain], self._position[first.name]

        batch: dict[str, str] = {}
        while len(batch) < count and any(queues.values()):
            best = min(filter(None, queues.values()), key=order).pop()
            least = self._rules.minimums.get(best.pool or "", 0)
            if sizes[best.pool] > least:
                batch[best.name] = self._reason(best, domains)
                domains[best.domain] -= 1
                sizes[best.pool] -= 1
            elif not batch:
                passed_over[best.name] = f"pool {best.pool} has min {least}"
        return batch

    def _reason(self, candidate: Candidate, domains: Counter[str | None]) -> str:
        health = next((text for text, good in zip(_HEALTH, self._health[candidate.name], strict=True) if not good), "")
        cost = self._costs.get(candidate.name)
        fullest = max(domains.values()) == domains[candidate.domain] > min(domains.values())
        zone = f"failure domain {candidate.domain} has the most nodes" if fullest and candidate.domain else ""
        drain = f"{'' if health else 'cheapest to drain: '}{cost.display_name}" if cost else "it has no Node"
        return "; ".join(filter(None, (health, zone, drain)))

    def _health_of(self, candidate: Candidate) -> tuple[bool, ...]:
        node = self._workload.by_name.get(candidate.name)
        return candidate.running, bool(node and node.ready), bool(node and not node.spec.unschedulable)

    def _rank(self, candidate: Candidate) -> tuple[object, ...]:
        node = self._workload.by_name.get(candidate.name)
        created = node.metadata.created.timestamp() if node and node.metadata.created else 0.0
        return self._health[candidate.name], self._costs.get(candidate.name, Cost()), -created, natural(candidate.name)

    def _protections(self, name: str) -> list[Obstacle]:
        if name not in self._costs:
            return []
        of_pods = (found for pod in self._workload.pods[name] for found in annotations.of_pod(pod))
        return [*annotations.of_node(self._workload.by_name[name]), *of_pods]


def _by_node(found: Iterable[Obstacle]) -> dict[str, str]:
    grouped: dict[str, list[Obstacle]] = {}
    for each in found:
        grouped.setdefault(each.node, []).append(each)
    return {
        name: "; ".join(line.removeprefix(f"{name}: ") for line in obstacles.as_lines(own))
        for name, own in grouped.items()
    }
