"""Keep a removal from relying on a BMC that belongs to another machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import power
from scaler.clients.ssh import on_each
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState


def without_wrong_bmcs(
    cluster: Cluster, state: ClusterState, hosts: Sequence[Host], *, dead: bool
) -> tuple[tuple[Host, ...], list[Finding]]:
    """Return ``hosts`` without the power settings that name another machine's BMC, and a finding for each."""

    def check(host: Host) -> None:
        node = state.node(host.name)
        # Without SMBIOS, the kubelet reports the machine ID as the system UUID.
        if node and node.status.info.system_uuid != node.status.info.machine_id:
            power.must_be_same_machine(cluster, host, node.status.info.system_uuid)

    results = on_each([host for host in hosts if host.power and (dead or host.off_on_standby)], check)
    wrong = {name: e for name, e in results.items() if isinstance(e, power.WrongMachineError)}
    return (
        tuple(host.model_copy(update={"power": None}) if host.name in wrong else host for host in hosts),
        [_consequence(error, dead=dead).about(name) for name, error in wrong.items()],
    )


def _consequence(error: power.WrongMachineError, *, dead: bool) -> Finding:
    if dead:
        return Finding.action("wrong-bmc", f"its volumes are not released early: {error.message}", fix=error.hint)
    return Finding.unmet("not-shut-down", f"it is not shut down: {error.message}", fix=error.hint)
