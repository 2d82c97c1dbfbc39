"""Tell the hostPath volumes in which a pod keeps data from its mounts of the system."""

from __future__ import annotations

import posixpath
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.pods import Pod, Volume

_SPECIAL_FILES = {"Socket", "CharDevice", "BlockDevice"}
# A pod that mounts one of these works on the host itself. A directory below them may well have data.
_SYSTEM_DIRECTORIES = {"/", "/etc", "/tmp", "/usr", "/var", "/var/lib", "/var/lib/docker", "/var/lib/kubelet"}  # noqa: S108 - only compared
# What the system has in two of them. Applications keep data there too, like /etc/APP.
_IN_ETC = """
    localtime timezone hosts hostname machine-id *-release passwd group *.conf default sysconfig
    ssl pki ca-certificates systemd udev selinux apparmor.d modprobe.d modules-load.d sysctl.d
    kubernetes cni calico containerd docker iscsi lvm multipath nvme ceph
"""
_OF_KUBELET = "pods pod-resources *plugins* pki seccomp config.yaml kubeconfig"
# These paths, and all below them. /usr/local and /usr/share are not among them: databases keep their files there.
_SYSTEM_TREES = (
    # The kernel, devices and sockets.
    "/dev",
    "/proc",
    "/sys",
    "/run",
    "/var/run",
    "/var/lock",
    "*.sock",
    # The host's settings, programs and logs.
    "/bin",
    "/boot",
    *(f"/etc/{name}" for name in _IN_ETC.split()),
    "/lib",
    "/lib64",
    "/sbin",
    "/usr/bin",
    "/usr/include",
    "/usr/lib",
    "/usr/lib64",
    "/usr/libexec",
    "/usr/sbin",
    "/usr/src",
    "/usr/local/bin",
    "/usr/local/sbin",
    "/usr/local/share/ca-certificates",
    "/usr/share/ca-certificates",
    "/usr/share/zoneinfo",
    "/var/log",
    # The kubelet, the container runtime and the network.
    "/home/kubernetes",
    "/opt/cni",
    "/var/lib/calico",
    "/var/lib/cni",
    "/var/lib/containerd",
    "/var/lib/csi",
    "/var/lib/docker/containers",
    *(f"/var/lib/kubelet/{name}" for name in _OF_KUBELET.split()),
    "/var/lib/lxcfs",
    # The programs, sockets and logs of storage systems, beside their data.
    "/var/lib/longhorn/engine-binaries",
    "/var/lib/longhorn/logs",
    "/var/lib/longhorn/unix-domain-socket",
    "/var/lib/rook/*/crash",
    "/var/lib/rook/*/log",
    "/var/lib/rook/exporter",
)


def data_paths(pod: Pod, volume: Volume) -> list[str]:
    """Return the paths of the host in which ``pod`` can keep data through ``volume``."""
    if volume.host_path is None or volume.host_path.get("type") in _SPECIAL_FILES:
        return []
    root = volume.host_path.get("path", "")
    paths = [posixpath.normpath(posixpath.join(root, below)) for below in _writable_sub_paths(pod, volume)]
    return [path for path in dict.fromkeys(paths) if not _belongs_to_system(path)]


def _writable_sub_paths(pod: Pod, volume: Volume) -> list[str]:
    """Return the subPath of each writable mount of ``volume``; only a mount can declare it read-only."""
    mounts = []
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        mounts += [mount for mount in container.mounts if mount.name == volume.name]
    if not mounts:
        return [""]
    return [mount.sub_path for mount in mounts if not mount.read_only]


def _belongs_to_system(path: str) -> bool:
    return path in _SYSTEM_DIRECTORIES or any(fnmatchcase(f"{path}/", f"{tree}/*") for tree in _SYSTEM_TREES)
