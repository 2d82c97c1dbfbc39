"""The network of a site as fake hosts see it: /etc/hosts, name servers, proxies and servers."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Any

from scaler.model.endpoints import is_ip
from scaler.model.entry_lines import addresses_by_name
from tests.fakes.ssh import request_of, returned

if TYPE_CHECKING:
    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host
    from tests.fakes.ssh import FakeSsh

SITE_SERVER = "10.0.9.53"


class FakeSiteNetwork:
    """``zones`` has the addresses of names by name server; any other server is silent.

    By host: its ``name_servers``, the addresses that are ``blocked`` for it, and the ``proxies`` of its programs.
    ``contacted`` has each name and address that any host has resolved or connected to.
    """

    def __init__(self, ssh: FakeSsh) -> None:
        self._ssh = ssh
        self.zones: dict[str, dict[str, str]] = {SITE_SERVER: {}}
        self.name_servers = defaultdict[str, list[str]](lambda: [SITE_SERVER])
        self.blocked = defaultdict[str, set[str]](set)
        self.proxies = defaultdict[str, dict[str, dict[str, str]]](dict)
        self.contacted: set[str] = set()
        ssh.programs.insert(0, self._run)

    def etc_hosts(self, host: str) -> str:
        return self._ssh.machines[host].files.get("/etc/hosts", "")

    def add_line(self, line: str, *hosts: str) -> None:
        for host in hosts:
            self._ssh.machines[host].files["/etc/hosts"] = f"{self.etc_hosts(host)}{line}\n"

    def _connect(self, host: str, name: str, port: int) -> dict[str, Any]:
        self.contacted.add(name)
        listed = addresses_by_name(self.etc_hosts(host).splitlines()).get(name)
        zone = self.zones.get(self.name_servers[host][0], {})
        addresses = [name] if is_ip(name) else sorted(listed or filter(None, [zone.get(name)]))
        error = "" if set(addresses) - self.blocked[host] else "No route to host"
        return {"host": name, "port": port, "addresses": addresses, "error": error if addresses else "Name not known"}

    def _records(self, host: str, server: str, names: list[str]) -> dict[str, list[str]]:
        self.contacted.update([server, *names])
        if server not in self.zones or server in self.blocked[host]:
            return {}
        return {name: [self.zones[server][name]] if name in self.zones[server] else [] for name in names}

    def _run(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        name, machine = host.name, self._ssh.machines[host.name]
        request = request_of(stdin) if stdin.startswith("REQUEST") else {}
        match argv[-1]:
            case "network.destinations.read_running" | "network.destinations.read_new":
                return returned(
                    hosts=self.etc_hosts(name).splitlines(),
                    name_servers={"/etc/resolv.conf": self.name_servers[name]},
                    resolv_conf="/etc/resolv.conf",
                    proxies=self.proxies[name],
                    api_server=machine.api_server,
                )
            case "network.connections.probe":
                return returned(connections=[self._connect(name, *target) for target in request["targets"]])
            case "network.name_servers.query":
                return returned(records={x: self._records(name, x, request["names"]) for x in request["servers"]})
            case "paths.read_text" if request["path"] == "/etc/hosts":
                return returned(text=self.etc_hosts(name))
            case "configuration.replace" if request["path"] == "/etc/hosts":
                machine.files["/etc/hosts"] = request["text"]
                return returned()
        return None
