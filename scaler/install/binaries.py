"""List the files of the binary store that scaler's own playbooks install on each kind of host."""

from __future__ import annotations

import platform
from typing import TYPE_CHECKING

from scaler.clients.local.store import Binary
from scaler.model import etcd_versions
from scaler.model.names import ARCHITECTURES
lazy from scaler.network import cni

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.model.inventory import Cluster, Host, Settings

CONTAINERD = ("containerd", "containerd-shim-runc-v2", "ctr")


def binaries_for(
    settings: Settings, hosts: Iterable[Host], *kinds: Callable[[Settings], Iterable[Binary]]
) -> tuple[Binary, ...]:
    """Return the store's files for each architecture among ``hosts``; ``kinds`` are functions like worker_binaries."""
    one_each = {host.arch: host for host in hosts}.values()
    return tuple(dict.fromkeys(file for host in one_each for kind in kinds for file in kind(settings.for_host(host))))


def kubectl_binary(settings: Settings) -> Binary:
    """Return the kubectl for this machine, whose architecture may differ from that of every host."""
    arch = ARCHITECTURES.get(platform.machine(), settings.kubernetes_arch)
    return Binary("kubernetes", settings.kubernetes_version, arch, "kubectl")


def needed_binaries(cluster: Cluster) -> tuple[Binary, ...]:
    """Return all files of the store that a change of ``cluster`` may need; a host on standby can get any role."""
    settings = cluster.settings
    needed = (
        *binaries_for(settings, (*cluster.masters, *cluster.standby), master_binaries, worker_binaries),
        *binaries_for(settings, cluster.workers, worker_binaries),
        *binaries_for(settings, cluster.etcd, etcd_binaries),
        kubectl_binary(settings),
    )
    return tuple(dict.fromkeys(needed))


def worker_binaries(settings: Settings) -> tuple[Binary, ...]:
    """Return the store's files that a worker gets."""
    arch, kubernetes = settings.kubernetes_arch, settings.kubernetes_version
    names = ("kubelet",) if settings.kube_proxy_mode == "none" else ("kubelet", "kube-proxy")
    files = [Binary("kubernetes", kubernetes, arch, name) for name in names]
    if settings.runtime_source == "store":
        containerd = "containerd-static" if settings.containerd_static else "containerd"
        files += [Binary(containerd, settings.containerd_version or "", arch, name) for name in CONTAINERD]
        files.append(Binary("runc", settings.runc_version or "", arch, "runc"))
    if settings.cni_plugins_version:
        files += [Binary("cni-plugins", settings.cni_plugins_version, arch, name) for name in cni.PLUGINS]
    for image in settings.images:
        component, version, _, name = image.split("/")
        files.append(Binary(component, version.removeprefix("v"), arch, name))
    return tuple(files)


def master_binaries(settings: Settings) -> tuple[Binary, ...]:
    """Return the store's files that a master gets."""
    arch = settings.kubernetes_arch
    names = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl")
    files = [Binary("kubernetes", settings.kubernetes_version, arch, name) for name in names]
    return (*files, *etcd_binaries(settings))


def etcd_binaries(settings: Settings) -> tuple[Binary, ...]:
    """Return the store's files that an etcd member gets."""
    # From 3.6 on only etcdutl can verify a snapshot.
    names = ("etcd", "etcdctl", *(("etcdutl",) if etcd_versions.parse(settings.etcd_version) >= (3, 6, 0) else ()))
    return tuple(Binary("etcd", settings.etcd_version, settings.kubernetes_arch, name) for name in names)
