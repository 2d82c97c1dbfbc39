"""Real sshd and TLS servers on loopback, with a firewall between this process and the API."""

from __future__ import annotations

import base64
import errno
import socket
import ssl
import threading
from typing import TYPE_CHECKING, Any

import trustme

from scaler.clients.kube import kubeconfig
from scaler.model.inventory import Connection
from scaler.model.ssh_ways import SshWay
from scaler.session.session import Session, opened
from tests.servers.loopback import LoopbackServer
from tests.servers.openssh import OpenSshd, openssh
from tests.servers.tls import authority
from tests.unit import examples
from tests.unit.clients.kube.server import NAME, Handler, Server

if TYPE_CHECKING:
    from contextlib import ExitStack
    from pathlib import Path

    from scaler.model.inventory import Cluster

NO_FORWARDING = "AllowTcpForwarding no"
_CONNECT = socket.create_connection
_RELAY = """[ -e "$0.ticket" ] || { echo "the ticket has expired" >&2; exit 1; }
exec 3<>"/dev/tcp/$1/$2" || exit 1
cat <&3 & exec cat >&3
"""
_ERRORS = {
    "no route": OSError(errno.ENETUNREACH, "Network is unreachable"),
    "refuses": ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused"),
    "no name": socket.gaierror(socket.EAI_NONAME, "Name or service not known"),
}


class PrivateSite:
    """``firewall`` says what happens to a direct connection to the ``api``."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory = directory
        self.stack = stack
        self.api = stack.enter_context(Server())
        self.firewall = "no route"
        self.kubeconfig = directory / "admin.kubeconfig"
        self.ssh_config = directory / "ssh_config"
        self.ticket = directory / "relay.ticket"
        self._ended = threading.Event()
        stack.callback(self._ended.set)
        self.write_kubeconfig({})

    def write_kubeconfig(self, fields: dict[str, str]) -> None:
        ca = base64.b64encode(authority().cert_pem.bytes()).decode()
        usual = {"server": f"https://{self.api.address}", "tls-server-name": NAME, "certificate-authority-data": ca}
        self.kubeconfig.write_bytes(kubeconfig.render_for(usual | fields, {"token": "t"}))

    def sshd(self, name: str, *settings: str, address: str = "127.0.0.2") -> OpenSshd:
        return self.stack.enter_context(openssh(self.directory, name, *settings, address=address))

    def cluster(self, *masters: OpenSshd, jump: OpenSshd | None = None, **variables: Any) -> Cluster:
        files = {"admin_kubeconfig": self.kubeconfig, "known_hosts": self.directory / "known_hosts"}
        usual = {"api_server_port": self.api.server_port, "reconnect_seconds": 0}
        cluster = examples.cluster(settings=examples.settings(**files | usual | variables), directory=self.directory)
        hosts = tuple(master.host(jump) for master in masters)
        groups = {"masters": hosts, "etcd": hosts, "workers": (), "loadbalancers": (), "standby": ()}
        return cluster.model_copy(update=groups)

    def session(self, *masters: OpenSshd, jump: OpenSshd | None = None, **variables: Any) -> Session:
        return self.stack.enter_context(opened(self.cluster(*masters, jump=jump, **variables)))

    def behind_command(self, *masters: OpenSshd) -> Cluster:
        """Return a cluster of aliases in ``ssh_config``, whose ProxyCommand works while ``ticket`` exists."""
        (self.directory / "relay").write_text(_RELAY)
        self.ticket.touch()
        proxy = f"ProxyCommand bash --norc {self.directory}/relay %h %p"
        self.ssh_config.write_text("".join(master.block(proxy) for master in masters))
        cluster = self.cluster(*masters)
        hosts = []
        for host in cluster.masters:
            connection = Connection(address=host.name, way=SshWay(config=self.ssh_config))
            hosts.append(host.model_copy(update={"connection": connection, "node_ip": host.address}))
        return cluster.with_hosts(hosts)

    def resolving_sshd(self, name: str) -> OpenSshd:
        """Return a host on which known.internal is 192.0.2.1."""
        getent = self.directory / "getent"
        getent.write_text('#!/bin/sh\n[ "$3" = known.internal ] && echo "192.0.2.1    STREAM $3"\n')
        getent.chmod(0o755)
        return self.sshd(name, f"SetEnv PATH={self.directory}:/usr/bin:/bin HOME={self.directory}")

    def stop_api(self) -> None:
        self.api.shutdown()
        self.api.socket.close()

    def connect_directly(self, address: tuple[str, int], *more: Any, **named: Any) -> socket.socket:
        if address[1] != self.api.server_port or self.firewall == "open":
            return _CONNECT(address, *more, **named)
        if self.firewall == "times out once":
            self.firewall = "drops"
            raise TimeoutError
        if self.firewall == "drops":
            # Longer than the test: nothing may wait for this timeout.
            self._ended.wait()
            raise TimeoutError
        if self.firewall == "another machine":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            trustme.CA().issue_cert(NAME).configure_cert(context)
            return _CONNECT(("127.0.0.1", self.stack.enter_context(LoopbackServer(Handler, context)).server_port))
        raise _ERRORS[self.firewall]
