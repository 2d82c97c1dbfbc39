"""What a host has that uses API servers: connections and kubeconfigs."""

from __future__ import annotations

from pydantic import Field

from scaler.model.base import Value


class ClientProgram(Value):
    """A process, by its name and its systemd unit."""

    name: str
    unit: str = ""
    in_pod: bool = False

    def __str__(self) -> str:
        """Return the name, with the unit if that says more."""
        if self.in_pod:
            return f"{self.name} in a pod"
        return self.name if self.unit in {"", f"{self.name}.service"} else f"{self.name} of {self.unit}"


class Outgoing(Value):
    """A connection of a program to the API server at the address ``server``."""

    server: str
    program: ClientProgram


class KubeconfigFile(Value):
    """A kubeconfig: the paths under which it was found, the URLs of its servers, and the programs that name it."""

    paths: tuple[str, ...] = Field(min_length=1)
    servers: tuple[str, ...] = Field(min_length=1)
    programs: tuple[ClientProgram, ...] = ()


class HostClients(Value):
    """The clients on a host, and those of its own API server, which runs if it has an ``api_port``.

    ``incoming`` has the own and the remote address of each connection to that port. ``addresses`` are those from which
    the host and its pods connect. ``resolved`` has the addresses that the host gets for each name in a kubeconfig.
    Unless it is ``complete``, the search for kubeconfigs timed out.
    """

    api_port: int | None = None
    incoming: tuple[tuple[str, str], ...] = ()
    outgoing: tuple[Outgoing, ...] = ()
    addresses: tuple[str, ...] = ()
    kubeconfigs: tuple[KubeconfigFile, ...] = ()
    resolved: dict[str, tuple[str, ...]] = Field(default={})
    complete: bool = True
