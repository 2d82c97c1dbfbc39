"""Remember the hosts whose last join failed, so that they are the last to be taken from standby.

The records are in one ConfigMap, where every machine that runs scaler finds them. They only order a choice, so a
record that cannot be read or written stops nothing.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler.errors import ScalerError
from scaler.gateways.kube import KubeError, SilentServerError, resources
from scaler.plan.catalog.steps import has_tag
from scaler.plan.standby import FAILED_JOINS, FailedJoin

if TYPE_CHECKING:
    from scaler.engine.events import Event
    from scaler.engine.run import Outcome
    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import Plan

NAMESPACE, NAME = "kube-system", "scaler-standby-failed-joins"


def read(kube: Kube, cluster: Cluster) -> dict[str, FailedJoin]:
    """Return the records by host; a host with the same name and another address is another machine."""
    try:
        stored = _read_data(kube)
    except ScalerError:
        return {}
    hosts, found = cluster.hosts(), {}
    for name in stored.keys() & hosts.keys():
        with suppress(ValidationError):
            record = FailedJoin.model_validate_json(stored[name])
            if record.address == hosts[name].address:
                found[name] = record
    return found


def _read_data(kube: Kube) -> dict[str, str]:
    found = kube.find(resources.CONFIG_MAPS, NAME, namespace=NAMESPACE) or {}
    return found.get("data") or {}


class JoinRecorder:
    """Observes the run of a plan, and updates the records after it."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._joining = set(plan.hosts_of("adds-node") if plan.adds_to == "workers" else ())
        self._failed: dict[str, FailedJoin] = {}

    def on_event(self, event: Event) -> None:
        """Collect the failures that a host may have caused."""
        for name in self._joining.intersection(event.hosts):
            if event.kind == "host-failed" and not has_tag(event.step, "needs-only-api"):
                self._failed[name] = FailedJoin(address=self._plan.host(name).address, run=event.run, at=event.at)
            # No rollback was tried: the node has joined, and the next run is to finish it.
            if event.kind == "host-left" and not event.step:
                self._failed.pop(name, None)

    def record(self, kube: Kube, outcome: Outcome) -> Outcome:
        """Store the failures and forget those of hosts that joined; return ``outcome`` with the hosts to replace."""
        of_the_api = {name for name, e in outcome.causes.items() if isinstance(e, KubeError | SilentServerError)}
        failed = {name: record for name, record in self._failed.items() if name not in of_the_api}
        # A step raises an error that concerns all hosts. A host that is left keeps its place in the unfinished run.
        if replaceable := [name for name in failed if name not in outcome.causes and name not in outcome.left]:
            outcome = replace(outcome, measures={**outcome.measures, FAILED_JOINS: replaceable})
        try:
            if failed:
                _store(kube, failed)
            if joined := set(outcome.succeeded).intersection(self._plan.hosts_of("adds-node", "smoke-tests")):
                _forget(kube, joined)
        except ScalerError as e:
            warning = f"the list of failed joins in ConfigMap {NAMESPACE}/{NAME} is not updated: {e.message}"
            return replace(outcome, warnings=(*outcome.warnings, warning))
        return outcome


def _store(kube: Kube, failed: dict[str, FailedJoin]) -> None:
    data = {name: record.model_dump_json() for name, record in failed.items()}
    metadata = {"name": NAME, "namespace": NAMESPACE}
    kube.apply([{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}])


def _forget(kube: Kube, names: set[str]) -> None:
    if stored := names.intersection(_read_data(kube)):
        kube.patch(resources.CONFIG_MAPS, NAME, {"data": dict.fromkeys(stored)}, namespace=NAMESPACE)
