"""List the files of each component that depend on its version."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.install.binaries import CONTAINERD, etcd_binaries, master_binaries, worker_binaries

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.local.store import Binary
    from scaler.model.inventory import Settings

_CONFIGURATIONS = {
    "containerd": ["/etc/containerd/config.toml"],
    "kubelet": ["/var/lib/kubelet/config.yaml"],
    "kube-proxy": ["/var/lib/kube-proxy/config.yaml"],
}


def binaries(settings: Settings, components: Iterable[str]) -> list[Binary]:
    """Return the store's files of ``components``, with the programs that belong to each."""
    programs = {
        "etcd": [each.name for each in etcd_binaries(settings)],
        "kube-apiserver": ["kube-apiserver", "kubectl"],
        "containerd": [*CONTAINERD],
    }
    names = {name for component in components for name in programs.get(component, [component])}
    # A host may run kube-proxy although new hosts get none.
    every = worker_binaries(settings.model_copy(update={"kube_proxy_mode": ""}))
    return [each for each in (*master_binaries(settings), *every) if each.name in names]


def binary_paths(settings: Settings, component: str) -> list[str]:
    """Return where the binaries of ``component`` are installed."""
    return [f"{settings.bin_dir}/{each.name}" for each in binaries(settings, [component])]


def text_files(component: str) -> list[str]:
    """Return the paths of the unit and the configuration of ``component``."""
    if component == "runc":
        return []
    return [f"/etc/systemd/system/{component}.service", *_CONFIGURATIONS.get(component, ())]
