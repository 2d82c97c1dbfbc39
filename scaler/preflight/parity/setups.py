"""Read the settings with which the control plane's components run on a host, and the files that these name."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from pydantic import Field, JsonValue

from scaler.clients.ansible.etcd_settings import SECTIONS
from scaler.clients.local import safe_yaml
from scaler.clients.probes.components import unit_files
from scaler.clients.probes.components.model import Location
from scaler.clients.probes.running import ETCD
from scaler.clients.ssh import host_script, on_each
from scaler.errors import ScalerError
from scaler.host.read import parity
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host


class FileDigests(Value):
    """A file by its digests: as it is, and without its host's address. ``names`` are the paths in it, by field."""

    digests: tuple[str, str]
    names: dict[str, str] = Field(default={}, repr=False)
    certificates: str = ""
    kubeconfig: bool = False
    modified: float = 0


class Invocation(Value):
    """How a component is started; ``config`` is the text of etcd's configuration file."""

    argv: tuple[str, ...] = Field(repr=False)
    environment: dict[str, str] = Field(default={}, repr=False)
    config: str = Field(default="", repr=False)


class ControlPlaneSettings(Value):
    """The output of ``scripts/parity.py``; ``environment`` is what systemd gives to all units.

    ``sources`` has the address from which the host connects to each requested peer, and to its subnet.
    """

    processes: dict[str, Invocation] = Field(default={})
    files: dict[str, FileDigests] = Field(default={})
    own: tuple[str, ...] = ()
    sources: dict[str, str] = Field(default={})
    environment: dict[str, str] = Field(default={}, repr=False)


@dataclass
class Setup:
    """The components of ``host`` as they run or, if ``planned``, as scaler would start them.

    ``sources`` are the files on this machine that the host's files would be copied from, by their path on the host.
    With ``from_variables``, the inventory's variables decide its settings.
    """

    host: Host
    found: ControlPlaneSettings
    planned: bool = False
    from_variables: bool = False
    sources: Mapping[str, Path] = field(default_factory=dict)

    @property
    def own(self) -> set[str]:
        """The names and addresses that belong to the host alone."""
        return {*self.host.aliases, *self.found.own} - {"localhost", "127.0.0.1"}

    @cached_property
    def trusted_cas(self) -> str:
        """The certificates in all CA files that the components are started with, in PEM."""
        settings = (self.settings(component) for component in self.found.processes)
        cas = [value for each in settings for name, value in each.items() if re.search("ca-?file$", name)]
        return "".join(self.found.files[path].certificates for value in cas for path in self.paths(value))

    def settings(self, component: str) -> dict[str, JsonValue]:
        """Return the environment of a component, and its flags with two dashes; etcd's settings all as flags."""
        process = self.found.processes[component]
        words = [unit_files.Word(word, Location(file="")) for word in process.argv[1:]]
        given: dict[str, list[JsonValue]] = {}
        for flag in unit_files.flags(words, single_dash=component == ETCD):
            given.setdefault(f"--{flag.name}", []).append(flag.value)
        flags: dict[str, JsonValue] = {name: values if values[1:] else values[0] for name, values in given.items()}
        if component != ETCD:
            return {**process.environment, **flags}
        own = {name: value for name, value in process.environment.items() if name.startswith("ETCD_")}
        as_flags = {f"--{name[5:].lower().replace('_', '-')}": value for name, value in own.items()}
        others = {name: value for name, value in process.environment.items() if name not in own}
        # With a configuration file, etcd ignores its flags and variables.
        return {**others, **(dict(self._fields(process.config)) if process.config else {**as_flags, **flags})}

    def _fields(self, config: str) -> Iterator[tuple[str, JsonValue]]:
        fields = safe_yaml.load(f"the configuration file of etcd on {self.host.name}", config)
        for name, value in fields.items() if isinstance(fields, dict) else ():
            inner = value.items() if name in SECTIONS and isinstance(value, dict) else [(name, value)]
            yield from ((f"--{SECTIONS.get(name, '')}{k}", v) for k, v in inner if v not in (None, ""))

    def paths(self, value: JsonValue) -> list[str]:
        """Return the files that the value of a setting names."""
        return [path for path in parity.PATH.findall(as_text(value)) if path in self.found.files]

    def reached(self, paths: Iterable[str], counts: Callable[[FileDigests], bool]) -> list[str]:
        """Return those of ``paths``, and of the files that they name, that count."""
        files, found, waiting = self.found.files, list[str](), list(paths)
        while waiting:
            path = waiting.pop(0)
            if path in files and path not in found and counts(files[path]):
                found.append(path)
                waiting += files[path].names.values()
        return found


def as_text(value: JsonValue) -> str:
    """Return the value of a setting as on a command line."""
    if isinstance(value, list):
        return ",".join(map(as_text, value))
    return value if isinstance(value, str) else json.dumps(value, sort_keys=True)


def own_words(host: Host) -> list[str]:
    """Return the words by which a file on ``host`` may mean that host."""
    return [host.address, host.name]


def read(
    ssh: Ssh, host: Host, components: Sequence[str], paths: Iterable[str] = (), *, peers: Sequence[str] | None = None
) -> Setup:
    """Read those of ``components`` that run on ``host``, with their files and those at ``paths``."""
    request = {"names": components, "paths": list(paths), "own": own_words(host), "peers": peers}
    found = host_script.read(
        ssh, host, "parity.read", request, ControlPlaneSettings, failed="its settings could not be read"
    )
    return Setup(host, found)


def read_all(ssh: Ssh, hosts: Sequence[Host], components: Sequence[str]) -> list[Setup]:
    """Read ``components`` on all ``hosts`` at the same time; raises the error of the first that fails."""
    results, setups = on_each(hosts, lambda host: read(ssh, host, components)), []
    for host in hosts:
        if isinstance(result := results[host.name], ScalerError):
            raise result
        setups.append(result)
    return setups


def leaving_hosts(cluster: Cluster, running: Sequence[Host]) -> list[Host]:
    """Return the ``running`` hosts that were moved to standby, unless all were: apply gives them no new settings."""
    if cluster.listed is None or cluster.settings.adopted:
        return []
    leaving = [host for host in running if host.name not in cluster.listed.control_plane]
    return leaving if len(leaving) < len(running) else []
