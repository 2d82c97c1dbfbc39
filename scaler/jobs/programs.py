"""The programs on this machine that a change of a cluster may run."""

lazy from collections.abc import Iterator

from scaler.model.inventory import Cluster
lazy from scaler.model.clouds import CloudCluster


def programs_of_changes(cluster: Cluster | CloudCluster) -> Iterator[tuple[str, str]]:
    """Yield each program as the inventory names it, with its purpose."""
    for hook in cluster.settings.hooks:
        yield hook.command[0], f"the program of hook {hook.name}"
    if not isinstance(cluster, Cluster):
        return
    if cluster.settings.loadbalancer == "external":
        yield cluster.settings.loadbalancer_command[0], "the loadbalancer_command"
    for host in (*cluster.workers, *cluster.standby):
        if host.power and host.power.power == "ipmi":
            yield "ipmitool", f"for the power of {host.name}"
        elif host.power and host.power.power == "command":
            yield host.power.power_command[0], f"the power_command of {host.name}"
