"""The programs that a lab's hosts run: their names, and the Go modules that contain them."""

from __future__ import annotations

from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from scaler.model.versions import reached

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

NOTHING: Mapping[str, str] = MappingProxyType({})


class Module(NamedTuple):
    """A Go module that contains programs.

    ``programs`` has the package in the module for each program. ``stamps`` are variables in which the linker sets the
    version: V (v1.2.3), VERSION (1.2.3), MAJOR or MINOR. ``main`` is a file in ``image_parts`` that is built instead of
    the module's own program.

    ``version`` is the version of the module if it differs from that of the component. ``folders`` are modules that its
    go.mod replaces by local directories: the published version of each, or an empty string if there is none and none of
    its code is used. ``unpublished`` are packages that need an unpublished module; they are built as empty packages.
    """

    path: str
    programs: Mapping[str, str]
    stamps: Mapping[str, str] = NOTHING
    tags: str = ""
    cgo: bool = False
    main: str = ""
    version: str = ""
    folders: Mapping[str, str] = NOTHING
    unpublished: tuple[str, ...] = ()


class LabComponent(NamedTuple):
    """A component of a cluster: its directory in the store, and its files and its Go modules for each version."""

    name: str
    files: Callable[[str], tuple[str, ...]]
    modules: Callable[[str], tuple[Module, ...]]


KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-proxy", "kube-scheduler", "kubectl", "kubelet")
CONTAINERD = ("containerd", "containerd-shim-runc-v2", "ctr")
# dhcp is left out: it is three times as big as any other plugin, and it needs a daemon.
CNI = {
    "main": ("bridge", "host-device", "ipvlan", "loopback", "macvlan", "ptp", "vlan"),
    "meta": ("bandwidth", "firewall", "portmap", "sbr", "tuning", "vrf"),
    "ipam": ("host-local", "static"),
}
CALICO_PLUGINS = ("bandwidth", "host-local", "loopback", "portmap", "tuning")
_PLUGINS = "github.com/containernetworking/plugins"


def _kubernetes(version: str, programs: tuple[str, ...] = KUBERNETES) -> tuple[Module, ...]:
    # The module of 1.20 lacks generated code. Without this check, the build would fail only after a quarter of an hour.
    if not reached(version, "1.21"):
        return ()
    # Servers and clients read the version from two different packages.
    data = {"gitVersion": "V", "gitMajor": "MAJOR", "gitMinor": "MINOR", "gitTreeState": "clean"}
    packages = ("k8s.io/component-base/version", "k8s.io/client-go/pkg/version")
    stamps = {f"{package}.{name}": value for package in packages for name, value in data.items()}
    return (Module("k8s.io/kubernetes", {name: f"cmd/{name}" for name in programs}, stamps),)


def _etcd_files(version: str) -> tuple[str, ...]:
    return ("etcd", "etcdctl", *(("etcdutl",) if reached(version, "3.5") else ()))


def _etcd(version: str) -> tuple[Module, ...]:
    folders = {"etcd": "server"}
    return tuple(Module(f"go.etcd.io/etcd/{folders.get(n, n)}/v3", {n: ""}) for n in _etcd_files(version))


def _containerd(version: str) -> tuple[Module, ...]:
    path = "github.com/containerd/containerd" + ("/v2" if reached(version, "2.0") else "")
    return (Module(path, {name: f"cmd/{name}" for name in CONTAINERD}, {f"{path}/version.Version": "V"}),)


def _runc(_: str) -> tuple[Module, ...]:
    tags = "seccomp,netgo,osusergo"
    return (Module("github.com/opencontainers/runc", {"runc": ""}, {"main.version": "VERSION"}, tags, cgo=True),)


def _cni(_: str) -> tuple[Module, ...]:
    programs = {name: f"plugins/{kind}/{name}" for kind, names in CNI.items() for name in names}
    return (Module(_PLUGINS, programs, {f"{_PLUGINS}/pkg/utils/buildversion.BuildVersion": "V"}),)


def _coredns(_: str) -> tuple[Module, ...]:
    return (Module("github.com/coredns/coredns", {"coredns": ""}, main="coredns.go"),)


# Calico's Go modules are published with pseudo-versions, not with Calico's version numbers.
_CALICO = {"3.31.0": ("0.0.0-20251021213802-b1f3c43f8437", "0.0.0-20251022175904-f2ab03771208")}


def _calico(version: str) -> tuple[Module, ...]:
    if version not in _CALICO:
        return ()
    own, api = _CALICO[version]
    path = "github.com/projectcalico/calico"
    programs = {
        "calico-node": "node/cmd/calico-node",
        "calico": "cni-plugin/cmd/calico",
        "install": "cni-plugin/cmd/install",
        "kube-controllers": "kube-controllers/cmd/kube-controllers",
        "check-status": "kube-controllers/cmd/check-status",
    }
    folders = {"github.com/projectcalico/api": api, f"{path}/lib/std": own, f"{path}/lib/httpmachinery": ""}
    # Calico's installer installs these plugins too.
    plugins = {name: f"plugins/{kind}/{name}" for kind in CNI for name in CNI[kind] if name in CALICO_PLUGINS}
    return (
        Module(path, programs, {f"{path}/pkg/buildinfo.Version": "V"}, version=own, folders=folders),
        Module(_PLUGINS, plugins, version="1.9.1"),
    )


def _flannel(_: str) -> tuple[Module, ...]:
    path = "github.com/flannel-io/flannel"
    return (
        # The UDP backend is written in C.
        Module(path, {"flanneld": ""}, cgo=True, tags="netgo,osusergo", unpublished=("pkg/backend/tencentvpc",)),
        Module(path, {"install-conf": "cmd/install_conf"}, unpublished=("pkg/backend/tencentvpc",)),
        # The Go module of flannel's own CNI plugin is not published everywhere. This is the last release of the
        # standard plugins that contains it.
        Module(_PLUGINS, {"flannel": "plugins/meta/flannel"}, version="0.9.1"),
    )


def _cilium(_: str) -> tuple[Module, ...]:
    path = "github.com/cilium/cilium"
    helpers = ("cilium-dbg", "cilium-health/responder", "tools/mount", "tools/sysctlfix")
    programs = {each.rpartition("/")[2]: each for each in ("daemon", "operator", "plugins/cilium-cni", *helpers)}
    return (
        Module(path, programs, {f"{path}/pkg/version.ciliumVersion": "VERSION"}, "ipam_provider_operator"),
        # Cilium has a Helm chart in place of a manifest.
        Module("helm.sh/helm/v4", {"helm": "cmd/helm"}, version="4.3.2"),
    )


COMPONENTS = (
    LabComponent("runc", lambda _: ("runc",), _runc),
    LabComponent("cni-plugins", lambda _: tuple(name for names in CNI.values() for name in names), _cni),
    LabComponent("etcd", _etcd_files, _etcd),
    LabComponent("containerd", lambda _: CONTAINERD, _containerd),
    LabComponent("docker", lambda _: ("docker", "docker-proxy", "dockerd"), lambda _: ()),
    LabComponent("coredns", lambda _: ("coredns",), _coredns),
    LabComponent("kubernetes", lambda _: KUBERNETES, _kubernetes),
    LabComponent("kubeadm", lambda _: ("kubeadm",), lambda version: _kubernetes(version, ("kubeadm",))),
    # Images and manifests of networks, only for labs that use them.
    LabComponent(
        "calico",
        lambda _: (
            "calico-cni.tar",
            "calico-kube-controllers.tar",
            "calico-node.tar",
            "calico.yaml",
            "calico-etcd.yaml",
        ),
        _calico,
    ),
    LabComponent("flannel", lambda _: ("flannel.tar", "flannel.yaml"), _flannel),
    LabComponent("cilium", lambda _: ("cilium.tar", "cilium.yaml"), _cilium),
)
