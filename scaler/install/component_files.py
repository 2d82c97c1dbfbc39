"""List the files of each component that depend on its version, and render those of them that are text."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.gateways.ansible.role_variables import RoleVariables
from scaler.install.binaries import CONTAINERD, etcd_binaries, master_binaries, worker_binaries

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.gateways.local.store import Binary
    from scaler.model.inventory import Settings

_CONFIGURATIONS = {
    "containerd": {"/etc/containerd/config.toml": "containerd/config.toml.j2"},
    "kubelet": {"/var/lib/kubelet/config.yaml": "kubelet/config.yaml.j2"},
    "kube-proxy": {"/var/lib/kube-proxy/config.yaml": "kube-proxy/config.yaml.j2"},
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


def text_files(component: str) -> dict[str, str]:
    """Return the templates of the unit and the configuration of ``component``, by path."""
    unit = {f"/etc/systemd/system/{component}.service": f"{component}/{component}.service.j2"}
    return {} if component == "runc" else unit | _CONFIGURATIONS.get(component, {})


def render(component: str, settings: Settings, variables: Mapping[str, Any]) -> dict[str, str]:
    """Return the text files of ``component`` as its role writes them with the host's ``variables``, by path."""
    given = settings.model_dump(mode="json", exclude_none=True) | dict(variables)
    texts = {}
    for path, template in text_files(component).items():
        texts[path] = RoleVariables.of_component(component, given).render(template)
    return texts
