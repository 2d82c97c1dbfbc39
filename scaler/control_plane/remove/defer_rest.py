"""End a removal that started without the API; its remaining steps wait until the API answers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


class DeferRest(NoUndo):
    """End the run as incomplete, because only etcd has removed the host so far."""

    name = "rest_left"
    title = "Defer remaining steps until the API is reachable"
    phase = "Finish"
    words = "end unfinished; run the command again once the API answers"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("End the run as unfinished. Once the API answers, the same command does the remaining steps.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Return for each host what is done and what is not."""
        del context
        why = "its member was removed from etcd; the remaining steps wait until the API answers"
        return {host.name: why for host in hosts}


DEFER_REST = DeferRest()
