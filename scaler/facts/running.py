"""Read the flags with which a master's components run."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.gateways.ssh import host_script
from scaler.model.base import Value
from scaler.model.inventory import EtcdClient

if TYPE_CHECKING:
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host


SECONDS = 9.0


class Running(Value):
    """The components with their arguments, certificates (PEM) by where each was found, and etcd's quota in bytes or 0.

    ``etcd_listens``: something listens on the port of etcd's clients. ``api_connections``: own and remote address of
    each connection to the API server's port. ``kubeconfigs``: those of kubelet and kube-proxy, with their server.
    ``proxy_fails``: the unit of kube-proxy has failed or keeps exiting; ``proxy_mode`` is then the configured one.
    """

    components: dict[str, tuple[str, ...]]
    certificates: dict[str, tuple[str, ...]]
    quota: int = 0
    etcd_listens: bool = True
    api_connections: tuple[tuple[str, str], ...] = ()
    kubeconfigs: dict[str, tuple[str, str]] = Field(default={})
    proxy_mode: str = ""
    proxy_fails: bool = False
    proxy_scheduler: str = ""
    proxy_version: str = ""

    @property
    def refuses_tokens(self) -> bool:
        """Return whether an API server runs that accepts no bootstrap tokens."""
        flag, argv = "--enable-bootstrap-token-auth", self.components.get(APISERVER)
        return argv is not None and not any(word.startswith(flag) and word.lower() != f"{flag}=false" for word in argv)

    @property
    def etcd_servers(self) -> tuple[str, ...] | None:
        """Return the etcd URLs that the running API server uses; None if no API server runs."""
        argv = self.components.get(APISERVER)
        if argv is None:
            return None
        lists = [word.partition("=")[2] for word in argv if word.startswith("--etcd-servers=")]
        lists += [argv[at + 1] for at, word in enumerate(argv[:-1]) if word == "--etcd-servers"]
        return tuple(url for item in lists for url in item.split(",") if url)


def inspect(ssh: Ssh, host: Host, *, etcd: bool, client: EtcdClient | None = None) -> Running:
    """Return what runs on ``host``; with ``etcd``, also the certificate that its member shows to ``client``."""
    client = client or EtcdClient()
    what = {"etcd": [client.address(host), client.certificate, client.key] if etcd else []}
    return host_script.output_of(
        ssh,
        host,
        ["-c", host_script.script("running"), json.dumps(what)],
        Running,
        failed="its processes could not be read",
        nonsense="unexpected output from the process probe",
        timeout=SECONDS,
    )


APISERVER = "kube-apiserver"


class MasterFacts(Value):
    """The flags of each component that runs on one master."""

    components: dict[str, dict[str, str]]

    @property
    def etcd_servers(self) -> tuple[str, ...]:
        """Return the etcd URLs that the running API server uses."""
        result = self.components.get(APISERVER, {}).get("etcd-servers", "")
        return tuple(url for url in result.split(",") if url)


def read_flags(ssh: Ssh, host: Host) -> MasterFacts:
    """Return the flags with which the components of ``host`` run."""
    return host_script.output_of(
        ssh,
        host,
        ["-"],
        MasterFacts,
        failed="its components could not be read",
        nonsense="unexpected output from the component probe",
        stdin=host_script.script("master"),
    )
