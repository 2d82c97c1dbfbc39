"""Format the kubelets' requests for serving certificates."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.cli.output.console import out, paragraph
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from scaler.app.certs.serving import ServingRequests


def data(found: ServingRequests, *, plan_only: bool) -> dict[str, Any]:
    """Return the requests for programs."""
    return {"approved": found.matching, "later": found.refused, "changed": bool(found.matching) and not plan_only}


def show(found: ServingRequests, *, plan_only: bool) -> None:
    """Print the nodes whose requests are approved, and why the others are not."""
    if found.matching:
        out().print(f"{'would approve' if plan_only else 'approved'} the requests of {host_list(found.matching)}")
    elif not found.refused:
        out().print("no kubelet waits for a serving certificate: nothing to do")
    for name, why in found.refused.items():
        paragraph(out(), f"later: {name}: {why}", "yellow")
