"""Read the components that are installed on a host, with one read-only command."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from scaler.clients.ansible.payload import CACHE
from scaler.clients.probes.components.collect import SetUp
from scaler.clients.ssh import host_script
from scaler.model import profiles, versions
from scaler.model.base import Value
from scaler.model.inventory import EtcdClient

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host, Settings


class HostComponents(Value):
    """The components of a host; scaler did not install the ``foreign`` ones.

    ``unfinished`` components still have their previous files. ``edited`` are the files that were changed by hand, and
    ``free`` are the free bytes in each directory that gets binaries.
    """

    setup: SetUp
    machine_id: str
    profile: str
    foreign: tuple[str, ...]
    unfinished: tuple[str, ...]
    edited: tuple[str, ...]
    free: dict[str, int]
    # The version of the etcd that an unfinished upgrade has kept.
    previous_etcd: str = ""

    def has(self, component: str) -> bool:
        """Return whether the host has a unit for ``component``; runc belongs to containerd's."""
        return ("containerd" if component == "runc" else component) in {unit.component for unit in self.setup.units}

    def versions_of(self, component: str) -> list[str]:
        """Return the version that runs and the installed one, oldest first, as far as they can be read."""
        found = [v for unit in self.setup.units if unit.component == component for v in (unit.running, unit.version)]
        numbers = map(versions.parts, [self.setup.machine.runc] if component == "runc" and self.has("runc") else found)
        return [".".join(map(str, each[:3])) for each in sorted(filter(None, numbers))]


def read(ssh: Ssh, host: Host, files: Mapping[str, Sequence[str]], bin_dir: str) -> HostComponents:
    """Return the components of ``host``; ``files`` are the paths that an upgrade of each component may replace."""
    request = {"files": files, "places": [bin_dir, str(PurePosixPath(CACHE).parent)], "profile": profiles.OF_HOST}
    failed = "its components could not be read"
    return host_script.read(ssh, host, "upgrade.installed.read", request, HostComponents, failed=failed)


class _ClusterVersions(Value):
    versions: list[str]


def etcd_cluster_version(ssh: Ssh, host: Host, urls: Sequence[str], settings: Settings) -> str:
    """Return the highest version of the cluster that the members at ``urls`` report to ``host``; empty if none does."""
    client = settings.etcd_client or EtcdClient()
    request = {"urls": urls, "files": {"ca_file": client.ca, "certificate": client.certificate, "key": client.key}}
    failed = "the version of the etcd cluster could not be read"
    found = host_script.read(ssh, host, "upgrade.cluster_version.read", request, _ClusterVersions, failed=failed)
    return max(found.versions, key=versions.parts, default="")
