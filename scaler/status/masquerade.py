"""Report pods of the network ``routed`` that may reach nothing outside the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.model.node_features import MASQUERADE
from scaler.model.status import APPLY_ADVICE

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.clients.probes.running import Running
    from scaler.model.inventory import Settings


def find_missing(settings: Settings, running: Mapping[str, Running]) -> list[Finding]:
    """Return the problem if a ``running`` host does not masquerade, and the inventory does not accept that."""
    lacking = ", ".join(name for name, each in running.items() if each.features.get(MASQUERADE) is False)
    if not lacking or settings.cni != "routed" or settings.adopted or settings.cni_masquerade is False:
        return []
    if settings.cni_masquerade:
        return [
            Finding.action(
                "masquerade-missing", f"the inventory's masquerading is not applied on {lacking}", fix=APPLY_ADVICE
            )
        ]
    message = f"pods may reach nothing outside the cluster: their traffic is not masqueraded on {lacking}"
    fix = (
        f"set {MASQUERADE}: true in the inventory, and {APPLY_ADVICE}; "
        f"or, if your routers know {settings.pod_cidr}, set {MASQUERADE}: false"
    )
    return [Finding.action("masquerade-missing", message, fix=fix)]
