"""Choose the nodes to remove by their health, failure domains and drain costs, and record the choice in the plan.

The same state always leads to the same choice. The chosen nodes can be drained together without an obstacle.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from scaler.drain.forecast import fates, node_data, obstacles, outages
from scaler.drain.forecast.annotations import node_protections, pod_protections, without_accepted_losses
from scaler.drain.forecast.endpoints import Endpoints, immovable
from scaler.drain.forecast.forecast import Forecast, forecast
from scaler.drain.forecast.obstacles import Cause
from scaler.errors import GuardError, PreflightError
from scaler.model.names import natural_key
from scaler.model.plans.pods import Fate
from scaler.model.resources import Resources, quantity
from scaler.model.workload import Workload
lazy from scaler.model.state import Node

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.model.drain import Drain
    from scaler.model.findings import Finding
    from scaler.model.plans.sizing import Sizing
    from scaler.model.workload import Workload

# The search's budget, which lasts some seconds: the total number of pods in the forecasts that try a single node.
_EFFORT = 40_000
# A forecast that finds no room examines every node, so nodes count towards _EFFORT too: this many equal one pod.
_NODES_PER_POD = 5
_HEALTH = ("its machine does not run", "it is not Ready", "it is cordoned")
_TIGHT = "its pods fit on the other nodes only if the scheduler distributes them well"
_NOT_TRIED = "not tried: the pods of many cheaper nodes found no room"
# A node may be free of these obstacles if fewer other nodes are drained.
_DEPENDS_ON_OTHER_NODES = {Cause.room, Cause.budget_of_lost, Cause.outage}


class Candidate(NamedTuple):
    """A node of the pool, or a machine without a Node.

    ``stays`` is set if the candidate must not be removed regardless of its pods.
    """

    name: str
    domain: str | None = None
    pool: str | None = None
    running: bool = True
    stays: str = ""


class ChoiceRules(NamedTuple):
    """The limits of the choice: the options of the drain, and the minimum size of each pool.

    With ``domains_first``, balancing the failure domains matters more than removing unhealthy nodes first. With
    ``cautious``, the pods must fit whichever nodes the scheduler picks. Each of ``endpoints`` keeps a pod.
    """

    drain: Drain
    minimums: Mapping[str, int] = {}
    domains_first: bool = False
    cautious: bool = False
    endpoints: Sequence[Endpoints] = ()


class Choice(NamedTuple):
    """The ``chosen`` nodes, in order, and the nodes that were ``passed_over``, each with the reason.

    ``blocked`` means that pods, volumes or annotations prevent the removal of some nodes. ``options`` are the
    command-line options that would override some of these obstacles. ``serving`` nodes have last endpoints.
    ``remedies`` are the other ways past the obstacles.
    """

    chosen: dict[str, str]
    passed_over: dict[str, str]
    blocked: bool = False
    options: str = ""
    serving: tuple[str, ...] = ()
    remedies: tuple[str, ...] = ()


def choose(workload: Workload, candidates: Sequence[Candidate], count: int, rules: ChoiceRules) -> Choice:
    """Choose ``count`` of the ``candidates``; fewer if no more can be drained."""
    search = _Search(workload, candidates, rules)
    choice = search.run(count, certain=not rules.drain.allow_pending)
    if len(choice.chosen) < count and not rules.cautious and _TIGHT in choice.passed_over.values():
        return max(choice, search.run(count, certain=False), key=lambda each: len(each.chosen))
    return choice


class _Search:
    def __init__(self, workload: Workload, candidates: Sequence[Candidate], rules: ChoiceRules) -> None:
        self._workload, self._candidates, self._rules = workload, candidates, rules
        self._costs = costs(workload, (each.name for each in candidates if each.name in workload.by_name))
        self._health = {each.name: self._health_of(each) for each in candidates}
        self._protected = {each.name: self._protections(each.name) for each in candidates}
        self._ranked = sorted((each for each in candidates if not each.stays), key=self._rank)
        self._position = {each.name: number for number, each in enumerate(self._ranked)}
        self._effort = 0

    def run(self, count: int, *, certain: bool) -> Choice:
        """Choose up to ``count`` nodes; with ``certain``, their pods must fit whichever nodes the scheduler picks.

        Each forecast tries as many nodes as possible. If a batch fails, a binary search finds the first node that must
        stay.
        """
        chosen: dict[str, str] = {}
        found = [] if self._rules.drain.force else list(chain.from_iterable(self._protected.values()))
        passed_over = {each.name: each.stays for each in self._candidates if each.stays} | _reasons_by_node(found)
        # ``too_many`` is a number of next nodes that are known not to drain together; 0 if no such number is known.
        step, too_many, self._effort = count, 0, 0
        while len(chosen) < count and (batch := self._next_batch(chosen, passed_over, min(step, count - len(chosen)))):
            if self._effort > _EFFORT:
                left = (each.name for each in self._ranked if each.name not in chosen)
                passed_over |= {name: _NOT_TRIED for name in left if name not in passed_over}
                break
            result = self._forecast([*chosen, *batch], counts_as_effort=len(batch) == 1 and not too_many)
            if not result.obstacles and not (certain and any(pod.tight for pod in result.pods)):
                chosen |= batch
                too_many = max(too_many - len(batch), 0)
            elif blocking := self._blocking(result.obstacles, batch):
                found += blocking
                passed_over |= _reasons_by_node(blocking)
                too_many = 0
            elif len(batch) == 1:
                passed_over |= dict.fromkeys(batch, _TIGHT)
                too_many = 0
            else:
                too_many = len(batch)
            rejected = len(batch) == 1 and batch.keys() <= passed_over.keys()
            step = max(too_many // 2, 1) if too_many or rejected else 2 * len(batch)
        blocked = bool(found) or _TIGHT in passed_over.values()
        serving = dict.fromkeys(each.subject for each in found if each.cause == Cause.last_endpoint)
        return Choice(chosen, passed_over, blocked, obstacles.options(found), tuple(serving), _remedies(found))

    def _forecast(self, names: Sequence[str], *, counts_as_effort: bool) -> Forecast:
        result = forecast(self._workload, {name for name in names if name in self._costs}, self._rules.drain)
        self._effort += counts_as_effort * (len(result.pods) + len(self._workload.nodes) // _NODES_PER_POD + 1)
        return result._replace(obstacles=result.obstacles or self._last_endpoints(names, result))

    def _last_endpoints(self, names: Sequence[str], result: Forecast) -> tuple[Finding, ...]:
        """Return the obstacles of the first of ``names`` with which a Service would lose its last pod."""
        if not self._rules.endpoints or self._rules.drain.ignore_budgets:
            return ()
        ending = {pod.key for pod in immovable(self._workload, result.pods)}
        by_node: dict[str, list[Finding]] = {}
        for group in self._rules.endpoints:
            if group.nodes.keys() <= ending:
                last = max(group.nodes.values(), key=names.index)
                by_node.setdefault(last, []).append(Cause.last_endpoint.on(last, group.title))
        return tuple(by_node[min(by_node, key=names.index)]) if by_node else ()

    def _blocking(self, found: Sequence[Finding], batch: Collection[str]) -> list[Finding]:
        """Return the obstacles that can be attributed to a specific node of ``batch``, which then must stay."""
        if own := [each for each in found if each.subject in batch and each.cause not in _DEPENDS_ON_OTHER_NODES]:
            return own
        if len(batch) == 1:
            return [each.about(next(iter(batch))) for each in found]
        # Forecast each affected node alone, to find pods that fit nowhere even if no other node leaves.
        result: list[Finding] = []
        for name in dict.fromkeys(each.subject for each in found if each.subject in batch):
            if self._effort > _EFFORT or not (alone := self._forecast([name], counts_as_effort=True).obstacles):
                break
            result += alone
        return result

    def _next_batch(self, chosen: Mapping[str, str], passed_over: dict[str, str], count: int) -> dict[str, str]:
        """Return the next ``count`` nodes to try, with the reason for each.

        A node whose pool is already at its minimum size is added to ``passed_over``.
        """
        staying = [each for each in self._candidates if each.name not in chosen]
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
        return (
            self._health[candidate.name],
            bool(self._protected[candidate.name]),
            self._costs.get(candidate.name, Cost()),
            -created,
            natural_key(candidate.name),
        )

    def _protections(self, name: str) -> list[Finding]:
        if name not in self._costs:
            return []
        from_pods = (found for pod in self._workload.pods[name] for found in pod_protections(pod))
        return [*node_protections(self._workload.by_name[name]), *from_pods]


def _remedies(found: Sequence[Finding]) -> tuple[str, ...]:
    """Return the next steps for ``found``, one for each cause."""
    by_cause = {each.cause: each.fix for each in reversed(found) if each.fix}
    return tuple(by_cause.values())


def _reasons_by_node(found: Iterable[Finding]) -> dict[str, str]:
    messages: dict[str, list[str]] = {}
    for each in obstacles.merge(found):
        messages.setdefault(each.subject, []).append(each.message)
    return {name: "; ".join(own) for name, own in messages.items()}


def with_choice(sizing: Sizing, choice: Choice) -> Sizing:
    """Return ``sizing`` with the chosen nodes, however few they are."""
    short = sizing.before - sizing.wanted - len(choice.chosen)
    changes = {"short": short, "chosen": choice.chosen, "passed_over": choice.passed_over, "options": choice.options}
    return sizing.model_copy(update=changes)


def apply_choice(sizing: Sizing, choice: Choice, *, partial: bool) -> Sizing:
    """Return ``sizing`` with the chosen nodes; ``partial`` accepts fewer nodes than requested, but at least one.

    With too few nodes, raises PreflightError if pods or annotations block a removal, and GuardError otherwise.
    """
    count, found = sizing.before - sizing.wanted, len(choice.chosen)
    result = with_choice(sizing, choice)
    if found == count or (found and partial):
        return result
    steps = [f"ask for {sizing.before - found}, or use --partial-shrink"] if found else []
    steps += choice.remedies or (["move the pods that block the other nodes"] if choice.blocked else [])
    steps += [result.way_to_remove_more] if choice.options else []
    steps += [f"to accept the outage: scaler remove-node {' '.join(choice.serving)}"] if choice.serving else []
    limit = f"only {found} of the requested {count} workers can be removed" if found else "no worker can be removed"
    summary = f"{sizing.display_name}: {limit}"
    raise (PreflightError if choice.blocked else GuardError)(
        "\n".join([summary, *result.staying]),
        hint="; ".join([*(steps or [f"ask for {sizing.before}"]), "nothing was changed"]),
    )


class Cost(NamedTuple):
    """The cost of a drain; an earlier field weighs more than all later fields.

    ``losses`` counts the pods that lose work or data, and the local volumes that are lost. ``outages`` counts the
    workloads that have no Ready pod meanwhile. ``blocked_by_budget`` counts the pods whose budget allows no eviction at
    the moment. ``stateful`` counts the pods of StatefulSets, which move one at a time.
    """

    losses: int = 0
    outages: int = 0
    blocked_by_budget: int = 0
    pods: int = 0
    stateful: int = 0
    cpu: int = 0
    memory: int = 0

    @property
    def display_name(self) -> str:
        """Return the cost for the output."""
        details = {
            f"{quantity('cpu', self.cpu)} CPU": self.cpu,
            f"{quantity('memory', self.memory)} memory": self.memory,
            f"{self.stateful} of StatefulSets": self.stateful,
            f"{self.blocked_by_budget} held by a PodDisruptionBudget": self.blocked_by_budget,
            f"{self.outages} with an outage": self.outages,
            f"{self.losses} with a loss of work or data": self.losses,
        }
        text = ", ".join(words for words, value in details.items() if value)
        return f"{self.pods or 'no'} pod{'s' * (self.pods != 1)} to evict" + (f" ({text})" if text else "")


def costs(workload: Workload, names: Iterable[str]) -> dict[str, Cost]:
    """Return the drain cost of each node in ``names``."""
    volumes = _local_volumes(workload)
    # Only the pod that mounts such a claim shows which node has its data.
    unplaced = workload.host_claims - workload.by_claim.keys()
    result = {}
    for name in names:
        pods = {pod.key: pod for pod in workload.pods[name] if not (pod.metadata.deleted or pod.placeholder)}
        operated = fates.operated_kinds(workload, pods.values())
        lost = {key: node_data.persistent_losses(workload, pod, unplaced) for key, pod in pods.items()}
        evicted = [each for each in fates.classify_pods([*pods.values()], lost, operated=operated) if not each.stays]
        requests, losses, blocked_by_budget = Resources(), volumes[name], 0
        for each in evicted:
            pod = pods[each.key]
            requests.add(pod.requests)
            left = without_accepted_losses(each, pod)
            losses += bool(left.loses or left.fate in {Fate.bare, Fate.once})
            blocked_by_budget += any(each.current and not each.status.allowed for each in workload.budgets_of(pod))
        stateful = sum(each.fate is Fate.ordered for each in evicted)
        down = {each.outage for each in outages.with_outages(workload, evicted, pods, {}) if each.outage}
        cpu, memory = requests["cpu"], requests["memory"]
        result[name] = Cost(losses, len(down), blocked_by_budget, len(evicted), stateful, cpu, memory)
    return result


def _local_volumes(workload: Workload) -> Counter[str]:
    """Count, for each node, the bound volumes that no other node can use."""
    nodes_by_label: dict[tuple[str, str], list[Node]] = {}
    for node in workload.nodes if workload.by_claim else ():
        for label in (*node.metadata.labels.items(), ("metadata.name", node.name)):
            nodes_by_label.setdefault(label, []).append(node)
    found = Counter[str]()
    for volume in workload.by_claim.values():
        if volume.spec.nodes and not volume.zonal:
            rules = (rule for term in volume.spec.nodes.terms for rule in (*term.expressions, *term.fields))
            having = (nodes_by_label.get((rule.key, value), ()) for rule in rules for value in rule.values)
            users = {nodes[0].name for nodes in having if len(nodes) == 1 and volume.spec.nodes.selects(nodes[0])}
            found.update(users if len(users) == 1 else ())
    return found
