"""Read the components that run on a host itself, not in a container: their flags, certificates and connections."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pydantic import Field, TypeAdapter, field_validator

from scaler.clients.ssh import host_script
from scaler.model import node_features
from scaler.model.base import Value
from scaler.model.inventory import EtcdClient

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host


SECONDS = 9.0
ETCD, APISERVER = "etcd", "kube-apiserver"
_MASTER = (APISERVER, "kube-controller-manager", "kube-scheduler")
_COMMANDS = TypeAdapter(dict[str, list[str]])
# Flags that take a list. If one is repeated, all its values count; of any other flag, only the last.
_LIST_FLAGS = re.compile(
    r".*-(servers|overrides|types|gates|plugins|suites|names|headers|audiences|sans)|runtime-config|controllers"
    r"|authorization-mode|service-account-(key-file|issuer)|node-labels"
)


def flags(argv: Sequence[str]) -> dict[str, str]:
    """Return the flags of a command line by name; a flag without '=' has the next word, or is true."""
    values: dict[str, str] = {}
    for word, following in zip(argv, [*argv[1:], "--"], strict=False):
        if word.startswith("--"):
            name, equals, value = word[2:].partition("=")
            if not equals:
                value = "true" if following.startswith("--") else following
            values[name] = f"{values[name]},{value}" if name in values and _LIST_FLAGS.fullmatch(name) else value
    return values


class ControlPlaneFlags(Value):
    """The flags of a host's control-plane components, by name: ``components`` run on the host, ``pods`` in pods."""

    components: dict[str, dict[str, str]]
    pods: dict[str, dict[str, str]] = Field(default={})

    @field_validator("components", "pods", mode="before")
    @classmethod
    def _parse(cls, commands: object) -> dict[str, dict[str, str]]:
        lines = _COMMANDS.validate_python(commands)
        return {name: flags(argv) for name, argv in lines.items() if name in _MASTER}

    @property
    def etcd_servers(self) -> tuple[str, ...]:
        """Return the etcd URLs that the running API server uses."""
        return _etcd_servers(self.components.get(APISERVER, {}))


def _etcd_servers(given: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(filter(None, given.get("etcd-servers", "").split(",")))


class Running(Value):
    """The components that run on a host, with their command lines.

    ``certificates``: PEM, by the path or address where each was found. ``quota``: etcd's backend quota in bytes, or 0
    if none is set. ``etcd_listens``: a process listens on etcd's client port. ``api_connections``: local and remote
    address of each connection to the API server's port. ``kubeconfigs``: path and server URL, for kubelet and
    kube-proxy. ``proxy_fails``: the unit of kube-proxy has failed or keeps exiting; ``proxy_mode`` then comes from its
    configuration. ``features``: whether each of ``node_features`` is on, if the host has its file.
    ``stopped_controllers``: the units of controller manager and scheduler that exist, and are inactive or failed.
    """

    components: dict[str, tuple[str, ...]]
    certificates: dict[str, tuple[str, ...]]
    stopped_controllers: tuple[str, ...] = ()
    quota: int = 0
    etcd_listens: bool = True
    api_connections: tuple[tuple[str, str], ...] = ()
    kubeconfigs: dict[str, tuple[str, str]] = Field(default={})
    features: dict[str, bool] = Field(default={})
    proxy_mode: str = ""
    proxy_fails: bool = False
    proxy_scheduler: str = ""
    proxy_version: str = ""

    @property
    def refuses_tokens(self) -> bool:
        """Return whether an API server runs that accepts no bootstrap tokens."""
        argv = self.components.get(APISERVER)
        return argv is not None and flags(argv).get("enable-bootstrap-token-auth", "false").lower() == "false"

    @property
    def etcd_servers(self) -> tuple[str, ...] | None:
        """Return the etcd URLs that the running API server uses; None if no API server runs."""
        return _etcd_servers(flags(self.components[APISERVER])) if APISERVER in self.components else None


def inspect(ssh: Ssh, host: Host, *, etcd: bool, client: EtcdClient | None = None) -> Running:
    """Return the components that run on ``host``; with ``etcd``, also the certificate that its etcd member serves."""
    client = client or EtcdClient()
    request = {
        "etcd": [client.address(host), client.certificate, client.key] if etcd else [],
        "marks": node_features.marks(),
    }
    failed = "its processes could not be read"
    return host_script.read(ssh, host, "running.read", request, Running, failed=failed, timeout=SECONDS)


def read_flags(ssh: Ssh, host: Host) -> ControlPlaneFlags:
    """Return the flags with which the components of ``host`` run."""
    return host_script.read(
        ssh, host, "running.commands", {}, ControlPlaneFlags, failed="its components could not be read"
    )
