"""What it costs to plan the shrink of a small and of a large simulated cluster."""

from __future__ import annotations

import gc
import json
import os
import tempfile
import time
from itertools import count, cycle
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from benchmarks.samples import FLOOR, Sample
from scaler.cli.main import ALLOCATIONS_PER_COLLECTION
from tests.contract.drain import objects
from tests.fakes.controllers import Controllers
from tests.fakes.deployments import add_deployment
from tests.fakes.large_cluster import LargeCluster, Meter
from tests.unit.cli.commands import invoke_cli
from tests.unit.workloads import HOSTNAME

if TYPE_CHECKING:
    from benchmarks.samples import Recorder

SIZES = (50, 500)
PODS_PER_WORKER = 30
# A large cluster has two pods on each worker from the start.
_OWN_PODS = 2
_APPS_PER_NAMESPACE = 20
_WARM_UP_WORKERS = 10


def measure(recorder: Recorder, rounds: int) -> None:
    """Measure at both sizes."""
    # Otherwise the first sample includes the imports, and makes the ratio look better.
    measure_plan(_WARM_UP_WORKERS)
    for workers in recorder.turns(rounds, SIZES):
        recorder.add("scale", workers, measure_plan(workers))


def measure_plan(workers: int) -> Sample:
    """Plan the removal of a tenth of the workers; the seconds are the processor time without that of the fakes."""
    with tempfile.TemporaryDirectory() as directory, pytest.MonkeyPatch.context() as monkeypatch:
        cluster = LargeCluster(Path(directory), workers)
        _fill(cluster, workers)
        Controllers(Path(directory), monkeypatch, cluster.session)
        meter = Meter(cluster, monkeypatch)
        gc.collect()
        # The collector would search the simulated cluster again and again, which a real scaler does not hold.
        gc.freeze()
        # The command runs here without scaler's main function, which sets this.
        thresholds = gc.get_threshold()
        gc.set_threshold(ALLOCATIONS_PER_COLLECTION)
        load, began = os.getloadavg()[0], time.process_time()
        result = invoke_cli("scale", "--workers", f"-{workers // 10}", "--plan", "--output", "json")
        seconds = time.process_time() - began - meter.fake_seconds
        gc.set_threshold(*thresholds)
        gc.unfreeze()
    if result.exit_code != 0 or len(json.loads(result.stdout)["data"]["chosen"]) != workers // 10:
        raise RuntimeError(f"scale did not choose {workers // 10} workers:\n{result.output}")
    return Sample(seconds=seconds, load=load, figures={"bytes": meter.bytes.total(), FLOOR: _parsing_seconds(cluster)})


def _parsing_seconds(cluster: LargeCluster) -> float:
    """Return the processor time for parsing the JSON of all objects, without which no plan can be made."""
    text = json.dumps(list(cluster.kube.objects.values()))
    gc.disable()
    began = time.process_time()
    json.loads(text)
    seconds = time.process_time() - began
    gc.enable()
    return seconds


def _fill(cluster: LargeCluster, workers: int) -> None:
    """Add Deployments with 1 to 10 replicas; some have a budget, anti-affinity or a spread constraint."""
    kube = cluster.kube
    for number, (name, node) in enumerate(kube.of("Node").items()):
        node["metadata"]["labels"] |= {HOSTNAME: name, objects.ZONE: "abc"[number % 3]}
        node["status"]["allocatable"] = {"cpu": "8", "pods": "110"}
    nodes = cycle(f"w{number}" for number in range(1, workers + 1))
    left = workers * (PODS_PER_WORKER - _OWN_PODS)
    for number in count():
        app, namespace = f"shop{number}", f"team{number // _APPS_PER_NAMESPACE}"
        kinds: list[tuple[int, dict[str, Any]]] = [
            (1, {}),
            (2, {"affinity": objects.apart(app)}),
            (3, {"topologySpreadConstraints": objects.spread(app, objects.ZONE)}),
            (10, {}),
        ]
        replicas, spec = kinds[number % len(kinds)]
        replicas = min(replicas, left)
        if not replicas:
            return
        left -= replicas
        containers = [{"resources": {"requests": {"cpu": f"{50 + number % 7 * 20}m"}}}]
        add_deployment(kube, app, [next(nodes) for _ in range(replicas)], namespace, containers=containers, **spec)
        if replicas > 1:
            status = {"observedGeneration": 1, "disruptionsAllowed": 1, "expectedPods": replicas}
            budget = {"selector": objects.selector(app), "maxUnavailable": 1}
            kube.add(
                "PodDisruptionBudget", app, namespace, spec=budget, status=status | {"desiredHealthy": replicas - 1}
            )
