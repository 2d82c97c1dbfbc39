"""The servers that the components of a host connect to."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import yaml
from pydantic import BaseModel, Field

from scaler.model.base import Value

if TYPE_CHECKING:
    from scaler.model.connections import NameServerRecords, TcpConnection


class _Issuer(BaseModel):
    url: str
    discovery_url: str = Field(default="", alias="discoveryURL")


class _Authenticator(BaseModel):
    issuer: _Issuer


class _AuthenticationConfig(BaseModel):
    jwt: list[_Authenticator] | None = None


class ApiServerSettings(Value):
    """The settings of an API server that name other servers; ``authentication_config`` is the text of that file."""

    oidc_issuer: str = ""
    authentication_config: str = ""
    webhooks: tuple[str, ...] = ()
    etcd_servers: tuple[str, ...] = ()

    @property
    def issuers(self) -> list[str]:
        """Return the URLs from which the API server loads its OIDC issuers."""
        return [each.discovery_url or each.url for each in self._read_issuers()]

    @property
    def issuer_names(self) -> list[str]:
        """Return the issuers as tokens name them."""
        return [each.url for each in self._read_issuers()]

    def _read_issuers(self) -> list[_Issuer]:
        try:
            config = _AuthenticationConfig.model_validate(yaml.safe_load(self.authentication_config) or {})
        except yaml.YAMLError, ValueError:
            # The API server does not load such a file either.
            config = _AuthenticationConfig()
        issuers = [_Issuer(url=self.oidc_issuer), *(each.issuer for each in config.jwt or ())]
        return [each for each in issuers if each.url]


class HostNetwork(Value):
    """How a host reaches other servers: the lines of /etc/hosts, the name servers by file, and its search domains.

    ``proxies`` has the proxy variables of each program. Only a running host has an ``api_server``, and the
    ``resolv_conf`` of its kubelet.
    """

    hosts: tuple[str, ...] = ()
    name_servers: dict[str, tuple[str, ...]] = Field(default={})
    search: tuple[str, ...] = ()
    proxies: dict[str, dict[str, str]] = Field(default={})
    api_server: ApiServerSettings = ApiServerSettings()
    resolv_conf: str = ""


class ClusterNames(NamedTuple):
    """What the cluster's objects name: ``images`` of pods, URLs of ``webhooks`` and ``etcd``, and ``served`` names.

    Those are the names of Ingresses and ExternalName Services. The DNS pods on ``dns_nodes`` forward to the addresses
    ``dns_upstreams``, and with ``dns_uses_nodes`` to the name servers of their nodes.
    """

    images: frozenset[str] = frozenset()
    webhooks: frozenset[str] = frozenset()
    etcd: frozenset[str] = frozenset()
    served: frozenset[str] = frozenset()
    dns_nodes: frozenset[str] = frozenset()
    dns_upstreams: frozenset[str] = frozenset()
    dns_uses_nodes: bool = False


class Destination(NamedTuple):
    """A server that ``program`` connects to, for a ``purpose`` like "a registry".

    One that ``opens_at_join`` may accept only hosts of the cluster, so it need only have the same addresses.
    """

    url: str
    purpose: str
    program: str = ""
    opens_at_join: bool = False


class ComparedDestination(NamedTuple):
    """The connections for a destination, from the host ``running`` and from the new one; either may go to a proxy.

    ``lines`` are those of the running host's /etc/hosts for the name to which the new host connects.
    """

    destination: Destination
    running: str
    there: TcpConnection
    here: TcpConnection
    lines: tuple[str, ...] = ()
    is_listed_here: bool = False


class ComparedNameServers(NamedTuple):
    """The responses of the name servers of the node ``running``, and of the new host; ``used`` names are the cluster's.

    A server that was not queried has no records; with ``is_partial``, the new host has such a server.
    """

    running: str
    there: NameServerRecords
    here: NameServerRecords
    names: tuple[str, ...] = ()
    used: frozenset[str] = frozenset()
    is_partial: bool = False


class Reachability(NamedTuple):
    """The results of the same probes on a new host and on running ones; ``errors`` say why some are missing."""

    destinations: tuple[ComparedDestination, ...] = ()
    name_servers: tuple[ComparedNameServers, ...] = ()
    errors: tuple[str, ...] = ()
