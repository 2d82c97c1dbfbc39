"""Read the units, files and programs of the components that run on a host."""

from __future__ import annotations

import re
from functools import cached_property
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.clients.probes.components.read import of_unit
from scaler.clients.ssh import host_script
from scaler.model import entry_lines
from scaler.model.base import Value
from scaler.model.worker_model import readable

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.probes.components.model import Component
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host


class FoundFile(Value):
    """A file on a host; ``text`` is None if the file has a secret, unless secrets were requested."""

    mode: str = "0644"
    text: str | None = Field(repr=False)


class FoundKubeconfig(Value):
    """The public parts of a kubeconfig."""

    server: str
    certificate: str = ""
    server_name: str = ""


class Account(Value):
    """The user of a process, empty if its ID has no permanent name, and the IDs of its groups by name."""

    user: str
    uid: int
    groups: dict[str, int]
    # The groups that the host's accounts give the user, whatever the unit says.
    member_of: tuple[str, ...] = ()


class ComponentFiles(Value):
    """The output of ``host/read/files.py``; ``commands`` are the command lines of the running components."""

    units: tuple[str, ...]
    commands: dict[str, tuple[str, ...]]
    files: dict[str, FoundFile]
    kubeconfigs: dict[str, FoundKubeconfig]
    programs: dict[str, str] = Field(default={})
    packages: dict[str, str] = Field(default={})
    directories: tuple[str, ...] = ()
    setup_units: tuple[str, ...] = ()
    owners: dict[str, str] = Field(default={})
    directory_modes: dict[str, str] = Field(default={})
    with_acl: tuple[str, ...] = ()
    accounts: dict[str, Account] = Field(default={})
    read_only: tuple[str, ...] = ()
    hosts: str = ""
    # The gateway of each static route in the kernel, by its destination.
    gateways: dict[str, str] = Field(default={})

    @cached_property
    def _components(self) -> dict[str, Component]:
        configs = {path: readable(file.text or "") for path, file in self.files.items()}
        return {
            name: of_unit(name, (), environment={}, configs=configs, argv=argv)
            for name, argv in self.commands.items()
            if name.startswith(("kube", "etcd"))
        }

    def setting(self, component: str, flag: str, field: str = "", *, bare: str = "") -> str:
        """Return a setting of a running component; empty if it is not set, ``bare`` if it has no value."""
        found = self._components[component].value(flag, field) if component in self._components else None
        return found.value or bare if found else ""

    def text(self, path: str) -> str:
        """Return the text of a file; empty if there is none."""
        return self.files[path].text or "" if path in self.files else ""

    @property
    def node_names(self) -> set[str]:
        """The node names that scaler has marked in /etc/hosts; these nodes may have been removed since."""
        return entry_lines.marked_nodes(self.hosts)

    @property
    def host_entries(self) -> tuple[str, ...]:
        """The entries of /etc/hosts that are not about the host's own loopback."""
        lines = (" ".join(line.partition("#")[0].split()) for line in self.hosts.split("\n"))
        return tuple(line for line in lines if line and not re.search(r"\b(localhost|ip6-)|^127\.0\.1\.1 ", line))


def find(
    ssh: Ssh,
    host: Host,
    components: Sequence[str],
    *,
    pod_network: str = "",
    paths: Iterable[str] = (),
    secrets: bool = False,
    digests: bool = True,
) -> ComponentFiles:
    """Read the files of ``components``, and ``paths``, on ``host``.

    With a ``pod_network``, also read the CNI configuration and the units that set routes to pods. Without ``digests``,
    the programs are left out.
    """
    request = {
        "names": components,
        "pod_network": pod_network,
        "paths": list(paths),
        "secrets": secrets,
        "digests": digests,
    }
    return host_script.read(
        ssh, host, "files.read", request, ComponentFiles, failed="its files could not be read", timeout=120
    )
