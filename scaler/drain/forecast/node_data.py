"""Find the data that is stored on drained nodes, and that is lost with them or left behind by its pod."""

from __future__ import annotations

import posixpath
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, NamedTuple

from scaler.drain.forecast.obstacles import Cause
from scaler.model import scheduling
from scaler.model.findings import Finding
from scaler.model.pods import Pod

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.model.drain import Drain
    from scaler.model.pods import Pod, Volume
    from scaler.model.state import Node
    from scaler.model.workload import Workload

# Controllers set these taints for a while, so they keep no pod on its node.
_PASSING_TAINTS = ("node.", "startup-taint.", "ToBeDeleted")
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


class NodeData(NamedTuple):
    """The data that a drain loses, apart from emptyDirs.

    ``by_pod`` describes the losses of each evicted pod, by NAMESPACE/NAME. No node that stays can use the ``local``
    claims. The ``obstacles`` and ``warnings`` are about the claims that no evicted pod uses.
    """

    by_pod: Mapping[str, Sequence[str]] = {}
    local: frozenset[str] = frozenset()
    obstacles: Sequence[Finding] = ()
    warnings: Sequence[Finding] = ()


def find(workload: Workload, names: Collection[str], drain: Drain) -> NodeData:
    """Return the data that the drain of the nodes ``names`` loses."""
    pods = [pod for name in sorted(names) for pod in workload.pods.get(name, ())]
    evicted = [pod for pod in pods if pod.is_evicted_by_drain]
    if drain.nodes_return:
        return NodeData({pod.key: _left_behind(workload, pod) for pod in evicted})
    stranded = _stranded_claims(workload, names, pods)
    local = local_claims(workload, stranded)
    lost = local | workload.host_claims
    by_pod = {pod.key: [*_ephemeral_losses(workload, pod), *persistent_losses(workload, pod, lost)] for pod in evicted}
    used = {claim for pod in evicted if not pod.metadata.deleted for claim in pod.claims}
    obstacles = []
    warnings = []
    for claim, node in (_mounted_host_claims(workload, pods) | stranded).items():
        if claim in used:
            continue
        volume = f"volume {workload.bound_volumes[claim].metadata.name} of claim {claim}"
        if claim in lost and not drain.allow_volume_loss:
            obstacles.append(Cause.data.on(node, volume))
        warnings.append(Finding.impact("volume-stranded", f"no node that stays can use {volume}", subject=node))
    return NodeData(by_pod, frozenset(local), obstacles, warnings)


def local_claims(workload: Workload, claims: Iterable[str]) -> set[str]:
    """Return those of the ``claims`` with a node affinity whose data is stored on a node, not in a zonal volume."""
    return {claim for claim in claims if not workload.by_claim[claim].zonal}


def persistent_losses(workload: Workload, pod: Pod, lost_claims: Collection[str]) -> list[str]:
    """Return the entries of ``Leaving.loses`` for the data that ``pod`` would find again only on its own node."""
    return [*host_path_losses(pod).values(), *_claim_losses(workload, pod.claims, lost_claims)]


def host_path_losses(pod: Pod) -> dict[str, str]:
    """Return the entries of ``Leaving.loses`` for the pod's hostPath volumes, by name."""
    losses = {}
    for volume in pod.spec.volumes:
        if paths := data_paths(pod, volume):
            losses[volume.name] = f"hostPath {' and '.join(paths)} of volume {volume.name}"
    return losses


def empty_dir_losses(pod: Pod) -> dict[str, str]:
    """Return the entries of ``Leaving.loses`` for the pod's emptyDirs, by name; one in memory keeps no data."""
    return {volume.name: f"emptyDir {volume.name}" for volume in pod.spec.volumes if volume.is_empty_dir_on_disk}


def _left_behind(workload: Workload, pod: Pod) -> list[str]:
    """Return the losses of a pod whose node returns; one that can run only there finds its data again."""
    persistent = persistent_losses(workload, pod, workload.host_claims)
    if persistent and _may_move(workload, pod):
        return [*_ephemeral_losses(workload, pod), *persistent]
    return _ephemeral_losses(workload, pod)


def _ephemeral_losses(workload: Workload, pod: Pod) -> list[str]:
    return _claim_losses(workload, pod.ephemeral_claims, workload.host_claims)


def _claim_losses(workload: Workload, claims: Iterable[str], lost: Collection[str]) -> list[str]:
    losses = []
    for claim in claims:
        if claim in lost:
            path = workload.bound_volumes[claim].path
            place = f" in {path}" if path else ""
            losses.append(f"local volume of claim {claim.partition('/')[2]}{place}")
    return losses


def _stranded_claims(workload: Workload, names: Collection[str], pods: Iterable[Pod]) -> dict[str, str]:
    """Map each claim whose volume only the nodes ``names`` can use to the first such node.

    The claims of the ephemeral volumes of their ``pods`` are left out, since no replacement needs them.
    """
    leaving = [workload.by_name[name] for name in sorted(names)]
    ephemeral = {claim for pod in pods for claim in pod.ephemeral_claims}
    found = {}
    for claim, volume in workload.by_claim.items():
        selector = volume.spec.nodes
        if selector and claim not in ephemeral:
            here = next((node.name for node in leaving if selector.selects(node)), "")
            if here and not any(selector.selects(node) for node in workload.nodes if node.name not in names):
                found[claim] = here
    return found


def _mounted_host_claims(workload: Workload, pods: Iterable[Pod]) -> dict[str, str]:
    """Map each claim on a host's path to the node of its pod: without a node affinity, only that locates the data."""
    return {claim: pod.spec.node for pod in pods for claim in pod.claims if claim in workload.host_claims}


def _may_move(workload: Workload, pod: Pod) -> bool:
    """Return whether a replacement of ``pod`` may start on another node, as soon as that is in service and has room."""
    if pod.owner is None or pod.owner.uid in workload.pinned:
        return False
    return any(node.name != pod.spec.node and _may_accept(workload, node, pod) for node in workload.nodes)


def _may_accept(workload: Workload, node: Node, pod: Pod) -> bool:
    for claim in pod.claims:
        volume = workload.by_claim.get(claim)
        if volume and volume.spec.nodes and not volume.spec.nodes.selects(node):
            return False
    lasting = [taint for taint in node.spec.taints if not taint.key.startswith(_PASSING_TAINTS)]
    return scheduling.selects(pod, node) and all(scheduling.tolerates(pod, taint) for taint in lasting)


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
