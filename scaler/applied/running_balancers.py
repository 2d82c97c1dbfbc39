"""Find the hosts that run a load balancer for the API endpoint, in whichever group the inventory lists them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.applied import record
from scaler.applied.groups import names_of
from scaler.clients.parallel import run_each
from scaler.clients.silence import is_silent
from scaler.errors import ScalerError
from scaler.inventory import fenced
from scaler.model import backend_lines, edited_files
from scaler.network import balancer_host, load_balancers
from scaler.preflight.balancers import why_foreign

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Cluster, Host
    from scaler.network.balancer_host import BalancerFacts
    from scaler.session.session import Session

# The timeout for hosts that are not expected to serve; many of them may be off.
_PROBE_SECONDS = 10.0


class BalancerFinder:
    """Reads the load balancers; ``unverified`` has the reason for each listed one that could not be read."""

    def __init__(self, session: Session, listed: Cluster, runs: Sequence[Run]) -> None:
        self._session = session
        self._listed = listed
        self._hosts = listed.hosts()
        self._runs = runs
        # The configuration of each load balancer that scaler installed and that runs.
        self._balancer_files: dict[str, str] = {}
        self.unverified: dict[str, str] = {}
        self.stopped: list[str] = []

    def find_serving(self) -> set[str]:
        """Return the hosts that have a load balancer for the endpoint; a listed one that does not answer counts."""
        listed = self._listed
        settings = listed.settings
        if settings.balancer_on_each_node or settings.loadbalancer == "external":
            return names_of(listed.loadbalancers)

        program = load_balancers.own_program(settings)
        balancers = set()
        peers: set[str] = set()
        for name, result in run_each([host.name for host in listed.loadbalancers], self._read_balancer).items():
            if isinstance(result, ScalerError):
                self.unverified[name] = result.with_hint
                balancers.add(name)
            elif self._has_balancer(result):
                peers.update(edited_files.peers(result.files.get("keepalived", "")))
                balancers.add(name)
                if result.installed and program in result.running:
                    self._balancer_files[name] = result.files[program]
                elif result.installed:
                    self.stopped.append(name)
        return balancers | self._find_unlisted_balancers(peers - fenced.read(listed).keys())

    def _read_balancer(self, name: str) -> BalancerFacts:
        return balancer_host.inspect(self._session.ssh, self._hosts[name], self._listed.settings)

    def _find_unlisted_balancers(self, peers: set[str]) -> set[str]:
        """Return the masters and hosts on standby that serve the endpoint, or are off and ``peers`` of Keepalived."""
        listed = self._listed
        program = load_balancers.own_program(listed.settings)
        balancers: set[str] = set()
        # A host of a pool is meant to be a worker, so it is contacted only if Keepalived names it.
        spares = [host for host in listed.standby if not host.pool or host.address in peers]
        others = sorted(names_of((*listed.masters, *spares)) - names_of(listed.loadbalancers))
        if not others or not (listed.loadbalancers or listed.settings.vip):
            return balancers
        for name, result in run_each(others, self._read_balancer, seconds=_PROBE_SECONDS).items():
            host = self._hosts[name]
            if isinstance(result, ScalerError):
                serves = is_silent(result) and host.address in peers and not self._was_removed(name)
            else:
                serves = self._serves_endpoint(host, result)
                if serves and program in result.running:
                    self._balancer_files[name] = result.files[program]
            if serves:
                balancers.add(name)
        return balancers

    def _was_removed(self, name: str) -> bool:
        """Return whether the last recorded change of the host ``name`` removed it; Keepalived keeps former peers."""
        removals = [False]
        for run in self._runs:
            if run.plan and run.kind.effect == "membership" and name in run.finished:
                removals += [run.plan.is_leaving(name)]
        for summary in record.read_available(self._session).runs.values():
            removals += [not change.joins for change in summary.inventory if name in change.hosts]
        return removals[-1]

    def find_stale(self, cluster: Cluster) -> list[str]:
        """Return the load balancers from ``find_serving`` whose backends are not the masters of ``cluster``."""
        address_by_alias: dict[str, str] = {}
        for host in self._hosts.values():
            address_by_alias |= dict.fromkeys(host.aliases, host.address)
        masters = {master.address for master in cluster.masters}
        stale, port = [], cluster.settings.api_server_port
        for name, text in self._balancer_files.items():
            backends = set(backend_lines.backends(text, address_by_alias, edited_files.SECTION, port=port))
            if backends.intersection(address_by_alias) != masters:
                stale.append(name)
        return stale

    def _has_balancer(self, facts: BalancerFacts) -> bool:
        """Return whether a listed host has a load balancer, which may be stopped or another installer's."""
        settings = self._listed.settings
        if facts.installed:
            return True
        text = facts.files.get(load_balancers.own_program(settings), "")
        has_backends = bool(backend_lines.hosts(text, settings.api_server_port))
        return settings.adopted and (has_backends or settings.api_port in facts.ports)

    def _serves_endpoint(self, host: Host, facts: BalancerFacts) -> bool:
        """Return whether ``host`` has scaler's load balancer for this cluster, and not for a former endpoint."""
        settings = self._listed.settings
        if not facts.installed or why_foreign(self._listed, host, facts):
            return False
        if settings.vip:
            return f" {settings.vip}/" in facts.files.get("keepalived", "")
        return settings.api_port in facts.ports_of(load_balancers.own_program(settings))
