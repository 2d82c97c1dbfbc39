"""Refuse the commands in the inventory's refused_commands, for example on an adopted cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import PreflightError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster

# The commands that change masters or etcd members.
CONTROL_PLANE = ("add-master", "add-etcd", "remove-master", "remove-etcd", "replace-master")
# The causes of the obstacles that add-master removes itself.
PLAIN_ETCD = "single-member-without-tls"
LACKS_ADDRESS = "certificate-lacks-address"
ENDPOINT_ON_MASTER = "endpoint-names-master"
UNKNOWN_BALANCERS = "balancers-unknown"
UNKNOWN_LOCAL_BALANCERS = "local-balancers-unknown"


def must_be_possible(cluster: Cluster, command: str) -> None:
    """Raise PreflightError with the reason if ``command`` is one of the cluster's ``refused_commands``."""
    if why := cluster.settings.refused_commands.get(command):
        raise PreflightError(
            message(cluster, command, why),
            hint=f"nothing was changed; if this is no longer true, delete {command} from refused_commands in "
            f"{cluster.directory}/group_vars/all.yml",
        )


def as_lines(obstacles: Iterable[Finding]) -> str:
    """Return a line for each of ``obstacles``."""
    return "\n".join("; ".join(str(obstacle).splitlines()) for obstacle in obstacles)


def message(cluster: Cluster, command: str, why: str) -> str:
    """Return the message that refuses ``command``; ``why`` has a line for each obstacle."""
    separator = "\n" if "\n" in why else " "
    return f"{command} is not possible on cluster {cluster.name}:{separator}{why}"


def must_have_etcd_tls(cluster: Cluster, command: str) -> None:
    """Raise PreflightError if etcd has no TLS: ``command`` knows members only by their https URLs."""
    client = cluster.settings.etcd_client
    if client and client.plain_http:
        raise PreflightError(
            message(cluster, command, "etcd runs without TLS"),
            hint="use etcdctl; a single member gets TLS with: scaler add-master HOST HOST; nothing was changed",
        )
