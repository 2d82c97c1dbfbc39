"""The further files of nodes in ``worker_files``, and the paths and units that they may not name."""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from pathlib import PurePosixPath
from typing import Annotated

from pydantic import AfterValidator, BeforeValidator, Field

from scaler.model import containerd_config, registries
from scaler.model.base import WrittenValue
from scaler.model.names import matches

_CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_NODE = ("containerd", "kubelet", "kube-proxy", "kube-lb", "pod-routes", "pod-bird", "scaler-images")
# The names that scaler uses in bin_dir, and in cni_bin_dir.
PROGRAMS = (*_CONTROL_PLANE, *_NODE, "containerd-shim-runc-v2", "ctr", "runc", "etcdctl", "etcdutl", "kubectl")
CNI_PLUGINS = ("bridge", "host-local", "loopback", "portmap")
_OWN_PATHS = (
    containerd_config.PATH,
    registries.PASSWORDS_PATH,
    "/etc/containerd/proxy.env",
    "/etc/cni/net.d/10-routed.conflist",
    "/etc/etcd/*",
    "/etc/haproxy/haproxy.cfg",
    "/etc/keepalived/keepalived.conf",
    "/etc/kube-lb/*",
    "/etc/kubernetes/audit-policy.yaml",
    "/etc/kubernetes/controller-manager.*",
    "/etc/kubernetes/encryption.yaml",
    "/etc/kubernetes/kube-apiserver.env",
    "/etc/kubernetes/kube-proxy.kubeconfig",
    "/etc/kubernetes/pki/*",
    "/etc/kubernetes/scheduler.*",
    "/etc/modules-load.d/kubernetes.conf",
    "/etc/nginx/nginx.conf",
    "/etc/pod-bird/*",
    "/etc/sysctl.d/90-kubernetes.conf",
    "/etc/systemd/networkd.conf.d/90-pod-routes.conf",
    "/etc/systemd/system/*.service.d/scaler*",
    *(f"/etc/systemd/system/{name}.service" for name in (*_CONTROL_PLANE, *_NODE)),
    "/usr/local/libexec/scaler-*",
    "/var/cache/scaler/*",
    "/var/lib/etcd/*",
    "/var/lib/kube-proxy/config.yaml",
    "/var/lib/kubelet/*kubeconfig",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/pki/*",
    "/var/lib/scaler/*",
)
# The removal of a node restarts the units of its files.
_VITAL_UNITS = (
    *_CONTROL_PLANE,
    *("haproxy", "nginx", "keepalived"),
    *("ssh", "sshd", "dbus", "dbus-broker", "network", "networking", "NetworkManager", "systemd-networkd"),
)


def _destination(path: str) -> str:
    if not re.fullmatch(r"(/(?!\.\.?(/|$))[-\w.:@+]+)+", path, re.ASCII):
        raise ValueError("is not the absolute path of a file, like /etc/multipath.conf")
    if path.startswith(("/dev/", "/proc/", "/run/", "/sys/")):
        raise ValueError("is not on a disk, and would be lost at the next boot")
    if any(fnmatchcase(path, own) or PurePosixPath(own).is_relative_to(path) for own in _OWN_PATHS):
        raise ValueError("belongs to scaler; use a variable like containerd_config or kubelet_config, or another path")
    return path


def _unit(name: str) -> str:
    if not re.fullmatch(r"\w[-\w.:@]*\.service", name, re.ASCII):
        raise ValueError("is not the full name of a service, like containerd.service")
    if name.removesuffix(".service") in _VITAL_UNITS:
        raise ValueError("cannot be restarted for a file: the control plane or the connection to the host needs it")
    return name


class WorkerFile(WrittenValue):
    """A file for nodes: its source on this machine, its mode, and the units that restart when it changes."""

    src: str = Field(min_length=1)
    mode: Annotated[str, matches(re.compile("0[0-7]{3}"), 'a mode like "0644"')] = "0600"
    units: tuple[Annotated[str, AfterValidator(_unit)], ...] = ()


def _long_form(entry: object) -> object:
    return {"src": entry} if isinstance(entry, str) else entry


# In a pool, null removes an entry of the cluster.
WorkerFiles = dict[
    Annotated[str, AfterValidator(_destination)], Annotated[WorkerFile | None, BeforeValidator(_long_form)]
]
