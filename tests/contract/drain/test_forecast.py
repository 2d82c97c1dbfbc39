"""The plan of a drain, compared with what the drain then does on the real scheduler and controllers."""

from __future__ import annotations

import logging
import random
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes, pods
from scaler.drain.forecast import obstacles
from scaler.drain.forecast.forecast import forecast
from scaler.errors import PreflightError
from scaler.model.drain import Drain
from tests.contract.drain import objects
from tests.contract.drain.shapes import SHAPES
from tests.contract.drain.site import CLOCK, Site

pytestmark = [pytest.mark.cloud, pytest.mark.api_server]

MANUAL = Path(__file__).parents[3] / "docs/how-to/remove-a-worker.md"
AT_ONCE = 8
TIMEOUT = 40
TAINT = {"key": "dedicated", "value": "db", "effect": "NoSchedule"}


def draw_workload(app, dice):
    traits = [
        {"affinity": objects.apart(app)},
        {"topologySpreadConstraints": objects.spread(app)},
        {"topologySpreadConstraints": objects.spread(app, objects.ZONE, maxSkew=dice.choice([1, 2]))},
        {"topologySpreadConstraints": objects.spread(app, nodeTaintsPolicy="Honor")},
        {"nodeSelector": {objects.ZONE: "a"}},
        {"tolerations": [TAINT]},
        {"volumes": objects.in_memory("cache")},
        {"volumes": objects.claim(f"files-{app}")},
    ]
    pod = {key: value for trait in traits if dice.random() < 0.12 for key, value in trait.items()}
    pod["cpu"] = dice.choice(["100m", "100m", "500m", "1"])
    replicas = dice.choice([1, 1, 2, 3, 4])
    if replicas == 1 and dice.random() < 0.2:
        pod["volumes"] = objects.claim(f"rwo-{app}")
    if dice.random() < 0.25:
        drawn = [objects.stateful_set(app, replicas, **pod)]
    else:
        drawn = [objects.deployment(app, replicas, dice.choice([None, None, None, objects.RECREATE]), **pod)]
    limits = [
        {"maxUnavailable": 1},
        {"maxUnavailable": "50%"},
        {"minAvailable": 1},
        {"minAvailable": max(replicas - 1, 0)},
    ]
    if dice.random() < 0.35:
        drawn.append(objects.budget(app, **dice.choice([*limits, *limits, {"maxUnavailable": 0}])))
    return drawn


def draw(site, seed):
    """Fill ``site`` with nodes and workloads that all run; return the nodes that leave."""
    dice = random.Random(seed)  # noqa: S311 - the same cases in each run
    for number in range(dice.randint(3, 5)):
        taints = [TAINT] if number > 2 and dice.random() < 0.3 else []
        site.add_node(dice.choice(["2", "4", "4"]), "a" if number == 0 else dice.choice("aab"), taints=taints)
    shape = dice.choice(list(SHAPES.values()))(site)
    site.create(*shape.objects)
    site.operate = shape.operate
    for number in range(dice.randint(2, 4)):
        site.create(*draw_workload(f"app{number}", dice))
    site.settle()
    return dice.sample(site.names, dice.choice([1, 1, 2]))


def lacking_pods(site, before):
    """Return the apps that do not get back as many Ready pods as ``before``; the pods of a node end with it."""
    per_node = {pod.metadata.labels["app"] for pod in site.pods() if pod.owner.kind in {"DaemonSet", "InstanceManager"}}

    def lacking():
        site.operate()
        return sorted((before - site.kubelets.ready(site.name)).keys() - per_node)

    return wait_while(CLOCK, lacking, timeout=TIMEOUT / 2, every=0.5) or []


def compare(site, seed):
    """Return a verdict; it begins with "wrong" if the plan does not match what happens."""
    leaving = draw(site, seed)
    before = site.kubelets.ready(site.name)
    # kubectl loses the data of emptyDirs too.
    drain = Drain(timeout=TIMEOUT, allow_emptydir_loss=True)
    try:
        plan = site.plan(leaving, drain)
    except PreflightError as refusal:
        if site.remove_with_kubectl(leaving, TIMEOUT // 2) and not lacking_pods(site, before):
            return f"wrong: kubectl succeeded where the plan says: {refusal.message}"
        return f"refused: {refusal.message.splitlines()[0]}"
    named = {pod.key for pod in plan.pods if pod.outage}
    may_be_down = {pod.metadata.labels["app"] for pod in site.pods() if pod.key in named}
    failed = site.remove(leaving, drain)
    if down := sorted(app for app in before if not site.lowest(app) and app not in may_be_down):
        return f"wrong: the plan did not name the outage of {down}"
    lacking = lacking_pods(site, before)
    if not (failed or lacking):
        return "drained, with a named outage" if named else "drained"
    waits = any(each.cause == "budget-delays-drain" for each in plan.warnings)
    if waits or any(pod.tight or pod.deferred for pod in plan.pods):
        return f"failed after a warning: {failed}"
    return f"wrong: {failed}, and {lacking} lack pods, without a warning"


@pytest.mark.parametrize("seeds", [AT_ONCE, 200])
def test_the_plan_says_what_the_drain_does(control_plane, seeds):
    def run(seed):
        with closing(Site(*control_plane, f"seed{seed}-of{seeds}")) as site:
            verdict = compare(site, seed)
        logging.getLogger(__name__).info("seed %d: %s", seed, verdict)
        return verdict

    with ThreadPoolExecutor(AT_ONCE) as pool:
        verdicts = list(pool.map(run, range(seeds)))
    counts = Counter(verdict.partition(":")[0] for verdict in verdicts)
    logging.getLogger(__name__).info("verdicts: %s", dict(counts))
    assert [(seed, verdict) for seed, verdict in enumerate(verdicts) if verdict.startswith("wrong")] == []
    assert counts["drained"] + counts["drained, with a named outage"] >= seeds // 4


def options_in_manual(name):
    (row,) = [line for line in MANUAL.read_text().splitlines() if line.startswith(f"| {name} |")]
    return set(re.findall(r"`(--[a-z-]+)`", row.split("|")[2]))


def try_shape(site, name):
    """Return the options that the drain of some node needs; drain the fullest node with them."""
    for zone in "aab":
        site.add_node(zone=zone)
    shape = SHAPES[name](site)
    site.create(*shape.objects)
    site.operate = shape.operate
    site.settle()
    workload = pods.workload(site.kube, nodes(site.kube, site.names))
    options = {
        word for each in site.names for word in obstacles.options(forecast(workload, [each], Drain()).obstacles).split()
    }
    drain = Drain(timeout=TIMEOUT, **{option[2:].replace("-", "_"): True for option in options})
    fullest = max(site.names, key=lambda each: len(workload.pods[each]))
    site.remove([fullest], drain)
    assert fullest not in site.names, name
    return options


def test_the_manual_names_the_options_that_each_shape_needs(control_plane):
    def run(name):
        with closing(Site(*control_plane, f"shape-{SHAPES[name].__name__.replace('_', '-')}")) as site:
            return try_shape(site, name)

    with ThreadPoolExecutor(AT_ONCE) as pool:
        needed = dict(zip(SHAPES, pool.map(run, SHAPES), strict=True))
    assert needed == {name: options_in_manual(name) for name in SHAPES}
