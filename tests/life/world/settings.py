"""Services that read their settings whenever they start: in an apply, a join, an upgrade, or at a boot."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from tests.life.edits import SETTINGS, broken_value_in

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.life.world.cluster import LivingCluster

_GROUPS = {"kubelet": "node", "kube-apiserver": "apiserver", "etcd": "etcd"}
_PATHS = {
    "kubelet": "/var/lib/kubelet/config.yaml",
    "kube-apiserver": "/etc/systemd/system/kube-apiserver.service",
    "etcd": "/etc/etcd/etcd.conf",
}


class ServiceSettings:
    """``loaded`` has the text that a service read at its last start, by host and service.

    ``on_failure`` are called when a service does not start.
    """

    def __init__(self, cluster: LivingCluster) -> None:
        self._cluster = cluster
        self._files = cluster.files_on_hosts
        self.loaded: dict[tuple[str, str], str] = {}
        self.on_failure: list[Callable[[], None]] = []

    def on_disk(self, name: str, service: str) -> str:
        """Return the text that a service would read now."""
        text, _ = self._read(name, service)
        return text

    def load(self, name: str, service: str) -> str:
        """Let a service read its settings; return why it does not start with them."""
        if service not in SETTINGS:
            return ""
        text, fields = self._read(name, service)
        crash_logs = self._cluster.fakes.ssh.machines[name].crashing
        unit = f"{service}.service"
        if value := broken_value_in(text):
            crash_logs[unit] = f"Error: invalid value {value}"
            # A service without a process has no start time.
            self._cluster.started[name, service] = 0
            for notify in self.on_failure:
                notify()
            return f"{unit} has failed: invalid value {value}"
        crash_logs.pop(unit, None)
        self.loaded[name, service] = text
        # A new master or member is compared with these.
        self._cluster.machines[name].variables[SETTINGS[service].variable] = fields
        return ""

    def _read(self, name: str, service: str) -> tuple[str, Any]:
        """Return the text of a service's files, and the variable that they were written from."""
        setting = SETTINGS[service]
        bundle = self._files._bundle_of(name, _GROUPS[service])
        inventory = self._files._bundles[name].get(bundle)
        if inventory is None:
            return "", {}
        files = self._files._files[name]
        text = "".join(file.text for file in files.values() if file.is_read_by(f"{service}.service"))
        if file := files.get(_PATHS[service]):
            inventory = file.inventory
        host = inventory.hosts().get(name) or inventory.masters[0]
        fields = host.variables.get(setting.variable, {})
        # Rendering is slow, so the variable stands for files that no command has read yet.
        return text or str(fields), fields
