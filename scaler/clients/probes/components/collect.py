"""Read the units and configuration files of a host's components, with one read-only command."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field

from scaler.clients.probes.components.model import HostProperties, Text
from scaler.clients.ssh import host_script
from scaler.model.base import Value

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host


class ApiServer(Value):
    """The API server that a kubeconfig names, and the line with its URL."""

    path: str
    line: int
    server: str


class Unit(Value):
    """A component's unit files, the files that they refer to, and the command line of its process.

    ``version`` is the version of the binary on disk, ``running`` the version of the running process.
    ``cas`` has the certificates in each file of CAs, and ``client_chain`` a kubelet's client certificate, as PEM.
    """

    component: str
    files: tuple[Text, ...]
    environment: dict[str, str] = Field(default={})
    configs: dict[str, str] = Field(default={})
    argv: tuple[str, ...] = ()
    api: ApiServer | None = None
    certificates: dict[str, str] = Field(default={})
    cas: dict[str, str] = Field(default={})
    client_chain: str = ""
    version: str = ""
    running: str = ""


class SetUp(Value):
    """All components of one host, and the host's own properties."""

    units: tuple[Unit, ...]
    # The control plane's components in containers, with only their settings and CAs.
    containers: tuple[Unit, ...] = ()
    machine: HostProperties
    # Whether scaler installed the node.
    receipt: bool = False


def inspect(ssh: Ssh, host: Host) -> SetUp:
    """Return how the components of ``host`` are set up."""
    return host_script.read(ssh, host, "components.read", {}, SetUp, failed="its units could not be read")
