"""Read how a host resolves names, and which servers its components use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.model.destinations import ApiServerSettings, HostNetwork

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

_FAILED = "its name servers and proxies could not be read"


def issuers(ssh: Ssh, host: Host) -> list[str]:
    """Return the OIDC issuers of the API server of ``host``; none if it does not run."""
    failed = "its API server's settings could not be read"
    return host_script.read(
        ssh, host, "network.destinations.read_api_server", {}, ApiServerSettings, failed=failed
    ).issuer_names


def read_running(ssh: Ssh, host: Host) -> HostNetwork:
    """Read a host of the cluster."""
    return host_script.read(ssh, host, "network.destinations.read_running", {}, HostNetwork, failed=_FAILED)


def read_new(ssh: Ssh, host: Host, resolv_confs: list[str]) -> HostNetwork:
    """Read a new host, whose kubelet will use one of ``resolv_confs``."""
    request = {"resolv_confs": resolv_confs}
    return host_script.read(ssh, host, "network.destinations.read_new", request, HostNetwork, failed=_FAILED)
