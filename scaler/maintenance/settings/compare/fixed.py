"""The settings that cannot change on an installed host, by whichever variable the inventory sets them."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler import assets
from scaler.maintenance.settings.compare.values import PROGRAM
from scaler.model.findings import Finding
from scaler.model.redaction.forms import redact

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.maintenance.settings.compare.values import EffectiveValues

RESTORE = "restore the previous value in the inventory"
# The cause of a refusal whose setting a host that joins would get.
NEEDS_NEW_HOST = "needs-new-host"


def refusal(message: str, fix: str = RESTORE, *, needs_new_host: bool = False) -> Finding:
    """Return a difference that apply refuses to change."""
    return Finding.unmet(NEEDS_NEW_HOST if needs_new_host else "setting-refused", message, fix=fix)


class _Fixed(NamedTuple):
    """A setting of any service, under its flags and fields; a list that ``may_grow`` must keep its items."""

    title: str
    names: tuple[str, ...]
    reason: str
    default: str = ""
    needs_new_host: bool = False
    may_grow: bool = False
    hint: str = RESTORE


def _of_host(title: str, names: tuple[str, ...], reason: str, default: str = "") -> _Fixed:
    return _Fixed(title, names, reason, default, needs_new_host=True)


_POD_ADDRESSES = "Nodes and pods keep their addresses"
_IDENTITY = "its certificates and the cluster know the host by it"
_ETCD_DATA = "the member would start without its data"
_ROUTES = "changed and unchanged nodes can lose the routes to each other's pods"
_BY_PLAYBOOK = f"change it with the playbook, as in {assets.page('reference/inventory.md')}"
_CGROUPS = "existing pods stay in their cgroups"
_CONTAINERS = "existing images and containers would be lost"
_TOKENS = "the tokens of running pods would become invalid"
_CA = "all certificates of the cluster depend on it"
_DNS = "the DNS Service and running pods keep the old one"
_NAME = _Fixed("the host's name", ("--hostname-override", "--name", "name"), _IDENTITY)
_POD_CIDR = _Fixed("pod_cidr", ("--cluster-cidr",), _POD_ADDRESSES)
_BIN_DIR = _of_host("bin_dir", (PROGRAM,), "apply moves no programs")
_FIXED = {
    "etcd": (
        _BIN_DIR,
        _NAME,
        _Fixed("the host's address", ("--initial-advertise-peer-urls", "initial-advertise-peer-urls"), _IDENTITY),
        _Fixed("cluster_name", ("--initial-cluster-token", "initial-cluster-token"), "the hosts' records have it"),
        _Fixed("etcd's data directory", ("--data-dir", "data-dir"), _ETCD_DATA),
        _Fixed("etcd's WAL directory", ("--wal-dir", "wal-dir"), _ETCD_DATA),
        _Fixed("force-new-cluster", ("--force-new-cluster", "force-new-cluster"), "it removes members", "false"),
        _Fixed("etcd's CA", ("--trusted-ca-file", "client-transport-security.trusted-ca-file"), _CA),
        _Fixed("the CA of etcd's peers", ("--peer-trusted-ca-file", "peer-transport-security.trusted-ca-file"), _CA),
    ),
    "kube-apiserver": (
        _BIN_DIR,
        _Fixed("service_cidr", ("--service-cluster-ip-range",), "Services keep their addresses"),
        _Fixed("the prefix in etcd", ("--etcd-prefix",), "the API server would find no objects", "/registry"),
        _Fixed("--etcd-servers-overrides", ("--etcd-servers-overrides",), "the objects would not move"),
        _Fixed("the service accounts' public key", ("--service-account-key-file",), _TOKENS, may_grow=True),
        _Fixed(
            "the service accounts' key",
            ("--service-account-signing-endpoint", "--service-account-signing-key-file"),
            _TOKENS,
        ),
        _Fixed("the CA", ("--client-ca-file",), _CA),
    ),
    "kube-controller-manager": (
        _POD_CIDR,
        _Fixed("pod_cidr_node_mask", ("--node-cidr-mask-size-ipv4", "--node-cidr-mask-size"), _POD_ADDRESSES, "24"),
        _Fixed("pod_cidr_node_mask_ipv6", ("--node-cidr-mask-size-ipv6",), _POD_ADDRESSES, "64"),
        _Fixed("the CA", ("--cluster-signing-cert-file",), _CA),
        _Fixed("the CA's key", ("--cluster-signing-key-file",), _CA),
        _Fixed(
            "the service accounts' key",
            ("--service-account-private-key-file",),
            "the API servers would reject its tokens",
        ),
        _Fixed("the CA for pods", ("--root-ca-file",), _CA),
    ),
    "kubelet": (
        _BIN_DIR,
        _NAME,
        _Fixed("the host's address", ("--node-ip",), _IDENTITY),
        _Fixed("cluster_dns", ("--cluster-dns", "clusterDNS"), _DNS),
        _Fixed("cluster_domain", ("--cluster-domain", "clusterDomain"), _DNS),
        _of_host("cgroup_driver", ("--cgroup-driver", "cgroupDriver"), _CGROUPS, "cgroupfs"),
        _of_host("cgroupRoot", ("--cgroup-root", "cgroupRoot"), _CGROUPS, "/"),
        _of_host("cgroupsPerQOS", ("--cgroups-per-qos", "cgroupsPerQOS"), _CGROUPS, "true"),
        _of_host("the kubelet's directory", ("--root-dir",), "it has the volumes of pods", "/var/lib/kubelet"),
        _of_host("the runtime's socket", ("--container-runtime-endpoint", "containerRuntimeEndpoint"), _CONTAINERS),
    ),
    "containerd": (
        _of_host("containerd's root", ("--root", "root"), _CONTAINERS, "/var/lib/containerd"),
        _of_host("containerd's state", ("--state", "state"), _CONTAINERS, "/run/containerd"),
        _of_host("containerd's snapshotter", ("snapshotter", "containerd.snapshotter"), _CONTAINERS, "overlayfs"),
        _of_host("SystemdCgroup", ("containerd.runtimes.runc.options.SystemdCgroup",), _CGROUPS, "false"),
        _Fixed(
            "cni_bin_dir", ("cni.bin_dirs", "cni.bin_dir"), "apply moves no plugins", needs_new_host=True, may_grow=True
        ),
    ),
    "pod-routes": (
        _Fixed("cni_routing", ("--routing",), _ROUTES, "static", hint=_BY_PLAYBOOK),
        _Fixed("cni_as_number", ("--as-number",), _ROUTES, hint=_BY_PLAYBOOK),
    ),
}


def refusals(service: str, old: EffectiveValues, new: EffectiveValues) -> Iterator[Finding]:
    """Yield a refusal for each fixed setting of ``service`` that differs."""
    for setting in _FIXED.get(service, ()):
        before = old.first(*setting.names, default=setting.default)
        after = new.first(*setting.names, default=setting.default)
        has_grown = setting.may_grow and set(before.split(",")) <= set(after.split(","))
        if before != after and not has_grown:
            change = redact(f"from {before or 'no value'} to {after or 'no value'}")
            message = f"{setting.title} cannot change {change}: {setting.reason}"
            yield refusal(message, setting.hint, needs_new_host=setting.needs_new_host)
