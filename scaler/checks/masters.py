"""Read the flags with which a master's components run."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.gateways import host_script
from scaler.model.base import Value

if TYPE_CHECKING:
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

APISERVER = "kube-apiserver"


class MasterFacts(Value):
    """The flags of each component that runs on one master."""

    components: dict[str, dict[str, str]]

    @property
    def etcd_servers(self) -> tuple[str, ...]:
        """Return the etcd URLs that the running API server uses."""
        result = self.components.get(APISERVER, {}).get("etcd-servers", "")
        return tuple(url for url in result.split(",") if url)


def inspect(ssh: Ssh, host: Host) -> MasterFacts:
    """Return the flags with which the components of ``host`` run."""
    return host_script.output_of(
        ssh,
        host,
        ["-"],
        MasterFacts,
        failed="its components could not be read",
        nonsense="unexpected output from the component probe",
        stdin=host_script.script(__package__, "master_script.py"),
    )
