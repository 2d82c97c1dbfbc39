"""Forget the unfinished runs on a lab's hosts: they would block the next cluster with the same name."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine import history, prune
from scaler.engine.journal import state_dir
from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.engine.run_summary import Run
    from scaler.lab.machine import LabMachine


def forget_unfinished(hosts: Iterable[LabMachine]) -> list[str]:
    """Delete the journals of the unfinished runs on ``hosts``, and return their names.

    The hosts decide, not the cluster's name: an adopted lab has any name, and a real cluster may have the lab's.
    """
    lab_hosts = {(host.name, str(host.ssh_address)) for host in hosts}
    forgotten = []
    for directory in state_dir().glob("*/runs"):
        cluster = directory.parent.name
        # Without the run that continued it, an earlier run is unfinished again.
        while unfinished := _unfinished_on(lab_hosts, cluster):
            prune.forget(cluster, unfinished)
            forgotten += [run.name for run in unfinished]
    return forgotten


def _unfinished_on(lab_hosts: set[tuple[str, str]], cluster: str) -> list[Run]:
    unfinished = history.unfinished(history.runs(cluster))
    return [run for run in unfinished if not lab_hosts.isdisjoint(_hosts_of(run))]


def _hosts_of(run: Run) -> set[tuple[str, str]]:
    if not isinstance(run.plan, Plan):
        return set()
    return {(host.name, host.connection.address) for host in run.plan.hosts}
