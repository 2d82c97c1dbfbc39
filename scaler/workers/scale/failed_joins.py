"""Remember the hosts whose last join failed, so that they are the last to be taken from standby.

The records are in one ConfigMap, where every machine that runs scaler finds them. They only order a choice, so a
record that cannot be read or written stops nothing.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler.clients.kube import KubeError, SilentServerError, resources
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import Tag
from scaler.nodes.join.steps.register_nodes import REGISTER_NODES
from scaler.workers.scale.standby import FAILED_JOINS, FailedJoin

if TYPE_CHECKING:
    from scaler.clients.kube import Kube
    from scaler.engine.events import Event
    from scaler.engine.run import Outcome
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan

NAMESPACE = "kube-system"
NAME = "scaler-standby-failed-joins"


def read(kube: Kube, cluster: Cluster) -> dict[str, FailedJoin]:
    """Return the records by host; a host with the same name and another address is another machine."""
    try:
        stored = _read_data(kube)
    except ScalerError:
        return {}
    hosts = cluster.hosts()
    records = {}
    for name in stored.keys() & hosts.keys():
        with suppress(ValidationError):
            record = FailedJoin.model_validate_json(stored[name])
            if record.address == hosts[name].address:
                records[name] = record
    return records


def _read_data(kube: Kube) -> dict[str, str]:
    """Return the ConfigMap's records as JSON, by host; empty if it does not exist."""
    config_map = kube.find(resources.CONFIG_MAPS, NAME, namespace=NAMESPACE) or {}
    return config_map.get("data") or {}


class JoinRecorder:
    """Observes the run of a plan, and updates the records after it."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        # Only new workers are tracked: the hosts that get a step with the tag "adds-node".
        self._joining = set(plan.hosts_of(Tag.ADDS_NODE)) if plan.adds_to == "workers" else set()
        self._failed: dict[str, FailedJoin] = {}

    def on_event(self, event: Event) -> None:
        """Collect the failures of joining hosts, except in steps that use only the API, where no host is at fault."""
        for name in self._joining.intersection(event.hosts):
            if event.kind == "host-failed" and not step_matches(event.step, REGISTER_NODES):
                self._failed[name] = FailedJoin(address=self._plan.host(name).address, run=event.run, at=event.at)
            # "host-left" reports a host that was not rolled back.
            # The event names a step only if a rollback was tried and failed at that step.
            rollback_was_not_tried = event.kind == "host-left" and not event.step
            if rollback_was_not_tried:
                # The next run finishes this join, so it does not count as failed.
                self._failed.pop(name, None)

    def record(self, kube: Kube, outcome: Outcome) -> Outcome:
        """Store the failed joins in the ConfigMap, and delete the records of the hosts that have joined.

        In the returned outcome, ``measures[FAILED_JOINS]`` names the failed hosts that other hosts could replace.
        If the ConfigMap cannot be updated, the outcome also gets a warning.
        """
        failed = self._failures_caused_by_hosts(outcome)
        replaceable = [name for name in failed if _is_replaceable(name, outcome)]
        if replaceable:
            outcome = replace(outcome, measures={**outcome.measures, FAILED_JOINS: replaceable})
        # A plan that finishes an earlier join may have only the smoke tests left.
        hosts_with_join_steps = self._plan.hosts_of(Tag.ADDS_NODE, Tag.SMOKE_TESTS)
        joined = set(outcome.succeeded).intersection(hosts_with_join_steps)
        try:
            if failed:
                _store(kube, failed)
            if joined:
                _forget(kube, joined)
        except ScalerError as e:
            warning = f"the list of failed joins in ConfigMap {NAMESPACE}/{NAME} is not updated: {e.message}"
            return replace(outcome, findings=(*outcome.findings, Finding.note("failed-joins-not-stored", warning)))
        return outcome

    def _failures_caused_by_hosts(self, outcome: Outcome) -> dict[str, FailedJoin]:
        """Return the failed joins by host name, except those that an error of the API server caused."""
        step_error_by_host = outcome.causes
        failures = {}
        for name, failed_join in self._failed.items():
            api_server_failed = isinstance(step_error_by_host.get(name), KubeError | SilentServerError)
            if not api_server_failed:
                failures[name] = failed_join
        return failures


def _is_replaceable(name: str, outcome: Outcome) -> bool:
    """Return whether another host could join in place of the failed host ``name``."""
    whole_step_failed = name in outcome.causes
    # A host that was not rolled back keeps its place in the unfinished run.
    was_rolled_back = name not in outcome.left
    return was_rolled_back and not whole_step_failed


def _store(kube: Kube, failed: dict[str, FailedJoin]) -> None:
    """Write the records of the ``failed`` joins into the ConfigMap."""
    data = {name: record.model_dump_json() for name, record in failed.items()}
    metadata = {"name": NAME, "namespace": NAMESPACE}
    kube.apply([{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}])


def _forget(kube: Kube, names: set[str]) -> None:
    """Delete the records of the hosts called ``names`` from the ConfigMap."""
    recorded = names.intersection(_read_data(kube))
    if recorded:
        # In a merge patch, a key with the value null is deleted.
        kube.patch(resources.CONFIG_MAPS, NAME, {"data": dict.fromkeys(recorded)}, namespace=NAMESPACE)
