"""Format the kubelets' requests for serving certificates."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.cli.output.console import out, paragraph
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from scaler.maintenance.certs.serving import ServingRequests


def data(found: ServingRequests, *, plan_only: bool) -> dict[str, Any]:
    """Return the requests for programs; the report fills ``later``."""
    return {"approved": found.matching, "later": {}, "changed": bool(found.matching) and not plan_only}


def show(found: ServingRequests, *, plan_only: bool, verbose: bool) -> None:
    """Print the nodes whose requests are approved."""
    if found.matching:
        verb, each = "would approve" if plan_only else "approved", found.matching.items()
        which = ", ".join(f"{node} ({name})" for node, name in each) if verbose else shown(host_list(found.matching))
        paragraph(out(), f"{verb} the requests of {which}")
    elif not found.refused:
        out().print("no kubelet waits for a serving certificate: nothing to do")
