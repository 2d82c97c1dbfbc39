"""Restart the services of a host whose certificates were replaced, and verify that they use the new ones."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.timeouts import limit_text
from scaler.errors import StepError
from scaler.host.common import CONTROL_PLANE
from scaler.host.read.certificates import SERVICES
from scaler.maintenance.certs.steps import files
from scaler.model.findings import Finding
from scaler.session.units.control import log_excerpt, restart

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.probes.certificates import HostCertificates, HostService
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

ETCD, APISERVER = "etcd", "kube-apiserver"
SETTLE_SECONDS = 60.0


def restart_service(context: StepContext, host: Host, name: str, service: HostService) -> None:
    """Restart the service called ``name``; raises StepError if it ran, and does not start again."""
    context.say(f"{host.name}: restarting {name}")
    if (error := restart(context, host, name, service.unit)) and service.started:
        raise StepError(f"{host.name}: {name} was not restarted: {error}{log_excerpt(context, host, service.unit)}")


def was_down_before(host: Host, name: str, fault: str, service: HostService) -> Finding:
    """Return the finding for a service that did not work before its restart, and has ``fault`` after it."""
    return Finding.action(
        "service-was-down",
        f"{name} did not work before its restart, and {fault} after it",
        fix=f"see why, on {host.name}: journalctl -u {service.unit}",
        subject=host.name,
    )


class Restarts:
    """The services of a host that are ``pending``: they use previous certificates, or are down."""

    def __init__(self, context: StepContext, host: Host) -> None:
        self._context, self._host = context, host
        self._before = found = files.read(context, host)
        due = files.due_on(context, host.name)
        users = {
            n for each in found.certificates if each.entry.fingerprint in found.renewed for n in each.entry.used_by
        }
        names = found.stale | set(filter(self.is_down, {*users, *CONTROL_PLANE}))
        if any(each.entry.kind == "loopback" and each.entry.fingerprint in due for each in found.certificates):
            names.add(APISERVER)
        self.pending = [name for name in SERVICES if name in names and found.services[name].unit]
        self._restarted: list[str] = []

    def is_down(self, name: str) -> bool:
        """Return whether the service did not run before the restarts."""
        return name in self._before.services and not self._before.services[name].started

    def restart(self, names: Iterable[str]) -> None:
        """Restart those of ``names`` that are pending; raises StepError if one that ran does not start again."""
        for name in [name for name in self.pending if name in set(names)]:
            restart_service(self._context, self._host, name, self._before.services[name])
            self.pending.remove(name)
            self._restarted.append(name)

    def verify(self) -> None:
        """Wait until the restarted services run, and handshakes show what their files have.

        Raises StepError for a service that ran before; one that was down may have other faults, and is reported.
        """
        if not self._restarted:
            return

        def faults() -> dict[str, str]:
            found = files.read(self._context, self._host)
            return {name: why for name in self._restarted if (why := self._fault(name, found))}

        for name, why in wait_while(self._context.clock, faults, timeout=SETTLE_SECONDS, every=1.0).items():
            if not self.is_down(name):
                limit = limit_text(SETTLE_SECONDS)
                raise StepError(f"{self._host.name}: {name} {why} {limit} after its restart{self._log(name)}")
            self._context.warn(was_down_before(self._host, name, why, self._before.services[name]))

    def _fault(self, name: str, found: HostCertificates) -> str:
        if name not in found.services or not found.services[name].started:
            return "does not run"
        if name in found.stale:
            return "still uses a previous certificate"
        return "shows no certificate" if _serves(name, self._before) and not _serves(name, found) else ""

    def _log(self, name: str) -> str:
        return log_excerpt(self._context, self._host, self._before.services[name].unit)


def _serves(name: str, found: HostCertificates) -> bool:
    return any(each.entry.source == "served" and name in each.entry.used_by for each in found.certificates)
