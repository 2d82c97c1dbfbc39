"""A fake cluster whose API endpoint can move."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import kubeconfig
from tests.fakes.control_plane import FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster

M1, M2, M3, M4 = (f"10.0.0.{number}:6443" for number in range(1, 5))


class Site(FakeControlPlane):
    """A cluster whose ``api_endpoint`` is in a file, and whose API is reached where the kubeconfig says."""

    def __init__(self, directory: Path, **settings: Any) -> None:
        settings = {"masters": 3, "loadbalancer": "local", "balancers": 0, "api_endpoint": M1, **settings}
        self.variables = directory / "group_vars" / "all.yml"
        self.variables.parent.mkdir()
        self.variables.write_text(f"# Ours.\napi_endpoint: {settings['api_endpoint']}  # was {M1}\n")
        self.firewalled: set[str] = set()
        super().__init__(directory, "m4", **settings)
        self.kubeconfig: Path = self.settings.admin_kubeconfig

    def _read(self) -> Cluster:
        (endpoint,) = re.findall(r"api_endpoint: (\S+)", self.variables.read_text())
        return (
            super()._read().model_copy(update={"settings": self.settings.model_copy(update={"api_endpoint": endpoint})})
        )

    def _unreached(self, server: str) -> str:
        server = server or self.servers()[1]
        if server in self.firewalled:
            return "i/o timeout"
        return super()._unreached(
            "" if server.startswith("10.0.0.100:") else server.replace("first.example", "10.0.0.1")
        )

    def servers(self) -> tuple[str, str]:
        return self._read().settings.api_endpoint, kubeconfig.read(self.kubeconfig).server.removeprefix("https://")

    def files(self) -> list[bytes]:
        return [self.variables.read_bytes(), self.kubeconfig.read_bytes()]

    def use(self, server: str) -> None:
        self.kubeconfig.write_text(self.kubeconfig.read_text().replace(self.servers()[1], server))

    def lease_is_free(self) -> bool:
        return not self.fakes.kube.of("Lease")["scaler"]["spec"].get("holderIdentity")
