"""Let new nodes survive a power cut right after their join."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.engine.host_context import failures_on
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host


def flush_nodes(context: StepContext, hosts: Sequence[Host]) -> None:
    """Flush the certificates and images of ``hosts``; a failure is only a note, since the kernel soon does it too."""

    def flush(host: Host) -> None:
        host_script.must_change(context.ssh, host, "node.joining.flush", {}, failed="the flush failed")

    for name, reason in failures_on(hosts, flush).items():
        context.warn(
            Finding.note("not-flushed", f"its newest files may not be on its disk yet: {reason}", subject=name)
        )
