"""Read which servers the components of a running host are configured to use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.gateways.ssh import host_script
from scaler.model.destinations import ApiServerSettings

if TYPE_CHECKING:
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host


def issuers(ssh: Ssh, host: Host) -> list[str]:
    """Return the URLs from which the API server of ``host`` loads its OIDC issuers; none if it does not run."""
    failed = "its API server's settings could not be read"
    return host_script.read(ssh, host, "network.destinations.read_api_server", {}, ApiServerSettings, failed=failed).issuers
