"""Keep a removal from relying on a BMC that belongs to another machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers import power
from scaler.gateways.ssh import on_each

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState


def without_wrong_bmcs(
    cluster: Cluster, state: ClusterState, hosts: Sequence[Host], *, dead: bool
) -> tuple[tuple[Host, ...], list[str]]:
    """Return ``hosts`` without the power settings that name another machine's BMC, and a warning for each."""

    def check(host: Host) -> None:
        node = state.node(host.name)
        # Without SMBIOS, the kubelet reports the machine ID as the system UUID.
        if node and node.status.info.system_uuid != node.status.info.machine_id:
            power.must_be_same_machine(cluster, host, node.status.info.system_uuid)

    results = on_each([host for host in hosts if host.power and (dead or host.off_on_standby)], check)
    wrong = {name: e for name, e in results.items() if isinstance(e, power.WrongMachineError)}
    effect = "its volumes are not released early" if dead else "it is not shut down"
    return (
        tuple(host.model_copy(update={"power": None}) if host.name in wrong else host for host in hosts),
        [f"{name}: {effect}: {e.with_hint}" for name, e in wrong.items()],
    )
