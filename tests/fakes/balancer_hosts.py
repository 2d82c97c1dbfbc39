"""Keepalived, packages and neighbours of the load balancers of a fake control plane."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.ssh import SshResult
from scaler.network.load_balancers.on_hosts import KEEPALIVED_CONFIGURATION
from tests.fakes.ssh import request_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from tests.fakes.control_plane import FakeControlPlane

_UNIT = "keepalived.service"


class Vrrp(NamedTuple):
    vip: str
    priority: int
    peers: list[str]

    def text(self) -> str:
        peers = "unicast_peer {\n" + "".join(f"{each}\n" for each in self.peers) + "}\n" if self.peers else ""
        return f"script scaler-check-api\nvrrp_instance api {{\npriority {self.priority}\n{peers} {self.vip}/32\n}}\n"


class BalancerHosts:
    """A Keepalived takes the VIP if its priority is the highest, and also if it hears no holder."""

    def __init__(self, plane: FakeControlPlane) -> None:
        self._plane = plane
        self.vrrp: dict[str, Vrrp] = {}
        # Set by tests: MAC addresses by address, other routers, hosts without VRRP, missing programs, other facts.
        self.neighbours: dict[str, str] = {}
        self.adverts: list[tuple[str, int]] = []
        self.deaf: set[str] = set()
        self.missing: dict[str, set[str]] = {}
        self.facts: dict[str, dict[str, Any]] = {}
        # The state of Keepalived's check on the hosts where it does not pass.
        self.checks: dict[str, str] = {}
        self.on_loopback: set[str] = set()

    def begin(self, hosts: Sequence[Host]) -> None:
        for rank, host in enumerate(hosts if self._plane.settings.vip else ()):
            self.vrrp[host.name] = Vrrp(self._plane.settings.vip, 150 - rank, [h.address for h in hosts if h != host])

    def running(self, vip: str) -> list[str]:
        plane = self._plane
        return [name for name, each in self.vrrp.items() if each.vip == vip and _UNIT in plane.machines[name].units]

    def holder_of(self, vip: str) -> str:
        plane, running = self._plane, self.running(vip)
        own = plane.holder in self.vrrp and self.vrrp[plane.holder].vip == vip
        return plane.holder if own and (plane.holder in running or not plane.vip_moves) else "".join(running[:1])

    def vips_on(self, name: str) -> list[str]:
        return [self.vrrp[name].vip] if name in self.vrrp and self.holder_of(self.vrrp[name].vip) == name else []

    def configure(self, host: Host, variables: dict[str, Any]) -> None:
        """Start or reload Keepalived, and record in ``outages`` if the VIP is dropped or duplicated."""
        if "keepalived_peers" not in variables:
            return
        plane, new = (
            self._plane,
            Vrrp(variables["vip"], variables["keepalived_priority"], variables["keepalived_peers"]),
        )
        holder, old = self.holder_of(new.vip), self.vrrp.get(host.name, new)
        if holder == host.name and bool(old.peers) != bool(new.peers) and holder not in self.on_loopback:
            plane.outages.append(f"{holder} dropped the VIP")
        self.vrrp[host.name] = new
        plane.machines[host.name].units.add(_UNIT)
        if not holder or ((new.priority != old.priority or old is new) and new.priority > self.vrrp[holder].priority):
            plane.holder = holder = host.name
        plane.outages += [f"{n} took the VIP too" for n in self.running(new.vip) if n != holder and not self._heard(n)]

    def _heard(self, name: str) -> list[tuple[str, int]]:
        machines, holders = self._plane.machines, [each for each in self.vrrp if self.vips_on(each)]
        senders = [each for each in holders if machines[name].host.address in self.vrrp[each].peers]
        return [(machines[each].host.address, 117) for each in senders if name not in self.deaf]

    def answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        result: object = {}
        match argv:
            case ["cat", path] if path == KEEPALIVED_CONFIGURATION and host.name in self.vrrp:
                return SshResult(0, self.vrrp[host.name].text(), "")
            case [_, "-", "vip.add_to_loopback"]:
                self.on_loopback.add(host.name)
            case [_, "-", "vip.delete_from_loopback"]:
                self.on_loopback.discard(host.name)
            case [_, "-c", script, _, _] if "IP_ADD_MEMBERSHIP" in script:
                result = [*self.adverts, *self._heard(host.name)]
            case [_, "-", "balancers.keepalived.read"]:
                runs = _UNIT in self._plane.machines[host.name].units
                result = {"state": self.checks.get(host.name, "passes") if runs else "unknown"}
            case [_, "-", "balancer_host.read"]:
                result = self._read(host, request_of(stdin)["programs"]) | self.facts.get(host.name, {})
            case [_, "-", "balancer_host.read_owner"]:
                address = request_of(stdin)["address"]
                result = {"mac": self.neighbours.get(address) or (self.holder_of(address) and "02:00:00:00:00:01")}
            case [_, "-", "prepare.apply"] if host.name in self.missing:
                self.missing[host.name] -= set(request_of(stdin)["packages"])
            case _:
                return None
        return SshResult(0, json.dumps(result), "")

    def _read(self, host: Host, programs: list[str]) -> dict[str, Any]:
        machine, balancer = self._plane.machines[host.name], self._plane.balancers.get(host.name)
        files = {"keepalived": self.vrrp[host.name].text()} if _UNIT in machine.units else {}
        ports = dict.fromkeys(machine.listens, "kube-apiserver.service")
        if balancer and balancer.runs:
            servers = "".join(f"server {name} {address}:6443\n" for name, address in balancer.servers.items())
            files[programs[0]], ports[balancer.port] = f"backend masters\n{servers}", f"{programs[0]}.service"
        addresses = [f"{host.address}/24", *(f"{vip}/32" for vip in self.vips_on(host.name))]
        return {
            "os_id": "debian",
            "balancers": {name: "" if name in self.missing.get(host.name, ()) else "2.6" for name in programs},
            "installed": balancer is not None,
            "files": files,
            "running": list(files),
            "ports": ports,
            "connections": [],
            "links": [{"name": "eth0", "mtu": 1500, "addresses": addresses}],
            "open_files": 1 << 20,
            "rules": {},
        }
