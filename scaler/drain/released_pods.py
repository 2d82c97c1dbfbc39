"""Report the pods that an unfinished drain has left behind."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding, FindingKind
from scaler.model.pods import RELEASED_PODS

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.model.status import (
        RunSnapshot,
    )


def released_pods(node: str, names: Iterable[str], runs: Iterable[RunSnapshot]) -> Iterator[Finding]:
    """Report the pods that a drain of ``node`` has released from their Deployments, so that no rollout updates them."""
    run = next((run for run in runs if node in run.hosts), None)
    for key in names:
        namespace, _, name = key.partition("/")
        advice = f"once its replacement is Ready: scaler kubectl -- delete pod {name} --namespace {namespace}"
        advice += f"; scaler kubectl -- annotate node {node} {RELEASED_PODS}-"
        if run:
            advice = f"wait until run {run.run} ends" if run.running else run.next
        message = f"pod {key} on {node} is released from its Deployment, so that its replacement starts first"
        kind = FindingKind.note if run and run.running else FindingKind.action
        yield Finding(kind, "pod-released", message, advice, node)
