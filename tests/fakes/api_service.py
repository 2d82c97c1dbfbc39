"""The Service ``kubernetes``, whose endpoints the API servers keep by their leases, and a kube-proxy that follows it.

tests/contract/test_api_endpoints.py holds the leases to real API servers.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from tests.fakes.control_plane import APISERVER

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from tests.fakes.control_plane import FakeControlPlane

RENEWAL_SECONDS = 10
PROXY_SECONDS = 2


class FakeApiService:
    """``stops`` has the name of each API server that stopped, and whether kube-proxy still sent clients to it."""

    def __init__(self, plane: FakeControlPlane, prefix: str = "/registry") -> None:
        self.stops: list[tuple[str, bool]] = []
        self._plane = plane
        self._kube = plane.fakes.kube
        self._clock = plane.fakes.clock
        self._prefix = f"{prefix}/masterleases/"
        self._last_listed: dict[str, float] = {}
        self._renewals: dict[str, int] = {}
        self._kube.add("EndpointSlice", "kubernetes", "default")
        self._renew()
        sleep = self._clock.sleep

        def sleep_and_renew(seconds: float) -> None:
            listed = self._listed()
            sleep(seconds)
            self._last_listed |= dict.fromkeys(listed, self._clock.monotonic())
            self._renew()

        self._clock.sleep = sleep_and_renew  # type: ignore[method-assign]
        plane.stopping.append(self._record_stop)

    def _listed(self) -> list[str]:
        return [each["addresses"][0] for each in self._kube.of("EndpointSlice")["kubernetes"]["endpoints"]]

    def _renew(self) -> None:
        """Let each API server whose time has come write its lease, and then the addresses of all leases."""
        leases = self._plane.etcd.revisions
        for number, machine in enumerate(self._plane.machines.values()):
            key = self._prefix + machine.host.address
            renewals = math.floor((self._clock.monotonic() + number) / RENEWAL_SECONDS) + 1
            if APISERVER not in machine.units:
                leases.pop(key, None)
            elif renewals != self._renewals.get(key):
                leases[key] = self._renewals[key] = renewals
                self._list([each.removeprefix(self._prefix) for each in leases])

    def _list(self, addresses: list[str]) -> None:
        self._kube.of("EndpointSlice")["kubernetes"]["endpoints"] = [{"addresses": [each]} for each in addresses]
        self._kube.of("Endpoints")["kubernetes"]["subsets"] = [{"addresses": [{"ip": each} for each in addresses]}]

    def _record_stop(self, host: Host) -> None:
        unlisted_seconds = self._clock.monotonic() - self._last_listed.get(host.address, -math.inf)
        self.stops.append((host.name, host.address in self._listed() or unlisted_seconds < PROXY_SECONDS))
