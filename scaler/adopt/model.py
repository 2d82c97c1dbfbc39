"""What was read from a cluster that scaler did not build, and what follows from it for the inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field, JsonValue, SecretStr

from scaler.clients.probes.components.collect import SetUp
from scaler.clients.probes.components.read import of_unit
from scaler.model.base import Value
from scaler.model.names import ARCHITECTURES
from scaler.setup.existing import ApiReading

if TYPE_CHECKING:
    from scaler.clients.probes.components.collect import Unit
    from scaler.clients.probes.components.model import Component, Setting


class HostBinary(Value):
    """The binary of a running component, or of a program beside it."""

    path: str
    sha256: str


class ListeningProgram(Value):
    """A TCP port in use, with the program and the unit that listen there."""

    address: str
    port: int
    program: str
    unit: str


class Administrator(Value):
    """A kubeconfig on a master, and the files that it names, in base64."""

    path: str
    text: SecretStr
    files: dict[str, SecretStr] = Field(default={})


class AdoptionFacts(Value):
    """What the host's own script reports; ``contained`` are components that run in containers."""

    hostname: str
    architecture: str = "x86_64"
    machine_id: str
    contained: tuple[str, ...] = ()
    # The commands of those among them that use the host's network, and the version in etcd's static pod.
    pods: dict[str, tuple[str, ...]] = Field(default={})
    etcd_tag: str = ""
    binaries: dict[str, HostBinary] = Field(default={})
    certificates: dict[str, tuple[str, ...]] = Field(default={})
    etcd_environment: dict[str, str] = Field(default={})
    listeners: tuple[ListeningProgram, ...] = ()
    networks: tuple[str, ...] = ()
    # The gateway of each static route, by its destination.
    gateways: dict[str, str] = Field(default={})
    proxy_mode: str = ""
    sandbox_image: str = ""
    # What installers left there.
    markers: tuple[str, ...] = ()
    administrators: tuple[Administrator, ...] = ()


class HostReading(Value):
    """One host: how its components are set up, and its own facts."""

    name: str
    address: str
    set_up: SetUp
    facts: AdoptionFacts

    @property
    def arch(self) -> str:
        """Return its architecture, like amd64."""
        return ARCHITECTURES.get(self.facts.architecture, self.facts.architecture)

    def unit(self, component: str) -> Unit | None:
        """Return how ``component`` is set up; None if the host does not have it."""
        return next((unit for unit in self.set_up.units if unit.component == component), None)

    def running(self, component: str) -> Component | None:
        """Return the running ``component`` with the flags of its process; None if it does not run here."""
        unit = self.unit(component)
        if unit is None or not unit.argv:
            pod = self.facts.pods.get(component)
            return of_unit(component, (), environment={}, configs={}, argv=pod) if pod else None
        # An etcd may have all its settings in its environment.
        given = self.facts.etcd_environment.items() if component == "etcd" else ()
        words = [f"--{name.removeprefix('ETCD_').lower().replace('_', '-')}={value}" for name, value in given]
        argv = (unit.argv[0], *words, *unit.argv[1:])
        return of_unit(component, (), environment={}, configs=unit.configs, argv=argv, version=unit.version)

    def setting(self, component: str, flag: str, field: str = "") -> Setting | None:
        """Return a flag of the running ``component``, or else ``field`` of its configuration file."""
        running = self.running(component)
        return running.value(flag, field) if running else None

    def on_disk(self, component: str) -> Component | None:
        """Return ``component`` as a restart of its unit would start it."""
        unit = self.unit(component)
        if unit is None or not unit.files:
            return None
        return of_unit(
            component,
            unit.files,
            environment=unit.environment,
            configs=unit.configs,
            argv=unit.argv,
            version=unit.version,
        )


class ClusterReading(Value):
    """All that was read. ``members`` are the addresses of etcd's members, ``away`` hosts that could not be read."""

    api: ApiReading
    masters: tuple[HostReading, ...]
    etcd: tuple[HostReading, ...]
    workers: tuple[HostReading, ...]
    away: dict[str, str] = Field(default={})

    @property
    def hosts(self) -> tuple[HostReading, ...]:
        """Return every host that was read, once."""
        return tuple({host.name: host for host in (*self.masters, *self.etcd, *self.workers)}.values())


class Variable(Value):
    """A variable of the inventory, and where its value was read; ``note`` is what the operator should know about it."""

    name: str
    value: JsonValue
    source: str
    note: str = ""
