"""The part "drain": empty a node of Deployments with one slow replica each, with scaler and with kubectl."""

from __future__ import annotations

import json
import os
import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

from benchmarks.quiet import wait_until_idle
from benchmarks.samples import KUBECTL, SCALER, Sample
from scaler.clients.kube import pods, resources
from scaler.clients.local.process import run
from scaler.errors import LabError
from scaler.lab import lab
from scaler.lab.tools import within
from tests.lab.site import applications
from tests.lab.site.traffic import sending

if TYPE_CHECKING:
    from collections.abc import Iterator

    from benchmarks.bed import Bed
    from benchmarks.samples import Recorder

COUNTS = (1, 30)
_NAMESPACE = "site"
_RATE = 20
_SECONDS = 300.0
# The steps of remove-node that do what kubectl drain and the wait do.
_EMPTYING = ("pods_start", "nodes_cordoned", "traffic_stopped", "nodes_drained")


def measure(recorder: Recorder, rounds: int, bed: Bed) -> None:
    """Move the pods back and forth between two workers; a client asks the Service of the first Deployment."""
    recorder.results.kubernetes = bed.cluster.settings.kubernetes_version
    bed.standby()
    bed.use(bed.workers)
    full, empty = (host.name for host in bed.workers)
    bed.scaler.change("add-node", full, empty)
    with _namespace(bed):
        for count in COUNTS:
            _start_on_other_node(bed, empty, count)
            for contender in recorder.turns(rounds, (KUBECTL, SCALER)):
                wait_until_idle()
                recorder.add(str(count), contender, _empty_under_traffic(bed, contender, full, count))
                full, empty = empty, full


@contextmanager
def _namespace(bed: Bed) -> Iterator[None]:
    _kubectl(bed, "create", "namespace", _NAMESPACE)
    try:
        yield
    finally:
        _kubectl(bed, "delete", "namespace", _NAMESPACE, "--wait=false")


def _start_on_other_node(bed: Bed, empty: str, count: int) -> None:
    objects = [body for number in range(count) for body in applications.single_replica(f"app{number}")]
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    bed.kube.cordon([empty])
    _kubectl(bed, "apply", f"--namespace={_NAMESPACE}", "--validate=false", "--filename=-", stdin=manifest)
    _wait_until_ready(bed, count)
    bed.kube.uncordon([empty])


def _empty_under_traffic(bed: Bed, contender: str, node: str, count: int) -> Sample:
    """Empty ``node``, and make it available again."""
    (service,) = bed.kube.get(resources.SERVICES, ["app0"], namespace=_NAMESPACE)
    (master,) = (host for host in lab.find_hosts(bed.lab.name) if host.name == "m1")
    in_master = ["nsenter", "--net", f"--target={master.leader}"]
    with sending({"app0": f"{service['spec']['clusterIP']}:80"}, _RATE, in_master) as traffic:
        sample = _with_scaler(bed, node) if contender == SCALER else _with_kubectl(bed, node, count)
    for line in traffic.failures() if contender == SCALER else ():
        print(line, file=sys.stderr)
    counts = traffic["app0"]
    failed = sum(map(len, counts.failed.values()))
    sample.figures |= {"requests": counts.requests, "failed": failed, "gap": counts.longest_gap}
    if contender == SCALER:
        bed.scaler.change("add-node", node)
    else:
        bed.kube.uncordon([node])
    return sample


def _with_scaler(bed: Bed, node: str) -> Sample:
    sample = bed.scaler.change("remove-node", node, "--keep-binaries").sample
    sample.figures["emptying"] = sum(sample.steps.get(step, 0) for step in _EMPTYING)
    return sample


def _with_kubectl(bed: Bed, node: str, count: int) -> Sample:
    load, began = os.getloadavg()[0], time.monotonic()
    _kubectl(bed, "drain", node, "--ignore-daemonsets")
    _wait_until_ready(bed, count)
    seconds = time.monotonic() - began
    return Sample(seconds=seconds, load=load, figures={"emptying": seconds})


def _wait_until_ready(bed: Bed, count: int) -> None:
    def are_ready() -> bool:
        return sum(pod.working for pod in pods.in_namespace(bed.kube, _NAMESPACE)) == count

    if not within(_SECONDS, are_ready, every=0.5):
        raise LabError(f"the {count} pods in namespace {_NAMESPACE} did not become Ready")


def _kubectl(bed: Bed, *argv: str, stdin: str = "") -> None:
    kubeconfig = f"--kubeconfig={bed.cluster.settings.admin_kubeconfig}"
    run([str(bed.kubectl), kubeconfig, *argv], stdin=stdin, timeout=_SECONDS)
