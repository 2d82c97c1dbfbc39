"""Check that no setting of the inventory contradicts what scaler itself sets and relies on, or is silently ignored."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.model.endpoints import join_host_port
from scaler.model.findings import Finding, FindingKind
from scaler.model.profiles import KUBELET_KUBECONFIGS
from scaler.network import cni
from scaler.preflight import Check, NewHost, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from scaler.model.inventory import Cluster, Host

_KUBELET = "/var/lib/kubelet"
_ALL_ADDRESSES = ("0.0.0.0", "::")  # noqa: S104 - nothing listens here
_BY_HAND = "delete it; only playbooks that are run by hand use it"
_IN_POOLS = "move it to pools in the inventory, and give the host that pool"
# scaler creates the Node, and a kubelet applies these only to a Node that it creates itself.
_AT_REGISTRATION = {
    "kubelet_extra_args": {
        "node-labels": _IN_POOLS,
        "register-with-taints": _IN_POOLS,
        "provider-id": "set spec.providerID of the Node afterwards",
    },
    "kubelet_config": {"registerWithTaints": _IN_POOLS, "providerID": "set spec.providerID of the Node afterwards"},
}


class _Own(NamedTuple):
    """The values of a setting that scaler can work with, its own first, and the variable that changes it.

    None stands for a setting that is removed. With ``in_list``, a list with commas may have further values.
    """

    values: tuple[object, ...]
    variable: str = ""
    in_list: bool = False

    def accepts(self, value: object) -> bool:
        """Return whether ``value`` agrees; a flag that is repeated has its last value."""
        text = str(value[-1] if isinstance(value, list) and value else value).lower()
        given = [each.strip() for each in text.split(",")] if self.in_list else [text]
        return any(set(str(own).lower().split(",")) <= set(given) for own in self.values)


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that no flag or configuration in the inventory contradicts a setting on which scaler relies."""
    host = subject.host
    variables = subject.variables
    if host.variables.get("node_name", host.name) != host.name:
        yield Finding.unmet(
            "wrong-node-name",
            f"node_name is {host.variables['node_name']}, but its Node gets the name {host.name}",
            fix="rename the host in the inventory, or set k8s_nodename in place of node_name",
        )
    for variable, own in _own_settings(subject).items():
        given = variables.get(variable)
        if not given or not isinstance(given, dict):
            continue
        if subject.gets_own_files:
            yield from _contradictions(variable, given, own)
        else:
            yield Finding.action(
                "variable-ignored",
                f"{variable} is ignored: new hosts of an adopted cluster get the files of the existing ones",
                fix="change the worker model, or the files of the existing masters",
            )
    for variable in ("node_pod_cidr", "kube_apiserver_etcd_servers", "etcd_initial_cluster", "lb_masters"):
        if variables.get(variable):
            yield Finding.action(
                "variable-ignored", f"{variable} is ignored: scaler reads it from the cluster", fix=_BY_HAND
            )


def check_running(cluster: Cluster, host: Host, services: Collection[str]) -> Iterator[Finding]:
    """Yield the contradictions in the settings of an installed ``host``, which runs ``services``."""
    own_settings = {
        **(_of_node(cluster, host) if "kubelet" in services else {}),
        **(_of_master(cluster, host) if "kube-apiserver" in services else {}),
        **({"etcd_config": _of_member(host)} if "etcd" in services else {}),
    }
    variables = cluster.variables_of(host)
    for variable, own in own_settings.items():
        given = variables.get(variable)
        if isinstance(given, dict):
            yield from _contradictions(variable, given, own)


def _contradictions(variable: str, given: dict[str, Any], own: dict[str, _Own]) -> Iterator[Finding]:
    for written, value in given.items():
        # Kubernetes' programs take an underscore in a flag for a hyphen.
        name = written.replace("_", "-")
        if name.startswith("-"):
            yield Finding.unmet(
                "flag-with-dash", f"{variable}: {written} begins with a dash", fix=f"write {written.lstrip('-')}"
            )
        elif name in own and not own[name].accepts(value):
            values, instead = own[name].values, own[name].variable
            needed = f"scaler needs {_shown(values[0])}" if values else "scaler sets it from the cluster's state"
            yield Finding.unmet(
                "setting-contradicts",
                f"{variable}: {written} is {_shown(value)}, but {needed}",
                fix=f"delete it, and set {instead}" if instead else "delete it",
            )
        elif value and (remedy := _AT_REGISTRATION.get(variable, {}).get(name)):
            # Without its taints, a node would get pods that must not run there.
            taints = name in {"register-with-taints", "registerWithTaints"}
            message = f"{variable}: {written} has no effect, since scaler creates the Node"
            yield Finding(unmet_unless(not taints, FindingKind.action), "variable-ignored", message, remedy)


def _shown(value: object) -> str:
    return "null" if value is None else str(value).lower() if isinstance(value, bool) else str(value)


def _own_settings(subject: NewHost) -> dict[str, dict[str, _Own]]:
    """Return the settings that scaler relies on, by the variable that could override them on this host."""
    return {
        **(_of_node(subject.cluster, subject.host) if subject.is_node else {}),
        **(_of_master(subject.cluster, subject.host) if subject.becomes == "masters" else {}),
        **({"etcd_config": _of_member(subject.host)} if subject.has_member else {}),
    }


def _of_node(cluster: Cluster, host: Host) -> dict[str, dict[str, _Own]]:
    settings = cluster.settings
    cgroup_driver = cluster.variables_of(host).get("cgroup_driver", settings.cgroup_driver)
    name = _Own((host.name,), "k8s_nodename for the host")
    domain = _Own((settings.cluster_domain,), "cluster_domain")
    driver = _Own((cgroup_driver,), "cgroup_driver, which containerd gets too")
    mode = {"mode": _Own((settings.kube_proxy_mode,), "kube_proxy_mode")} if settings.kube_proxy_mode else {}
    return {
        "kubelet_extra_args": {
            "node-ip": _Own((host.address,), "node_ip for the host", in_list=settings.dual_stack),
            "hostname-override": name,
            "config": _Own((f"{_KUBELET}/config.yaml",), "its fields in kubelet_config"),
            "kubeconfig": _Own(tuple(KUBELET_KUBECONFIGS.values())),
            "bootstrap-kubeconfig": _Own((f"{_KUBELET}/bootstrap.kubeconfig",)),
            "cert-dir": _Own((f"{_KUBELET}/pki", None)),
            "rotate-server-certificates": _Own((True, None)),
            "cluster-domain": domain._replace(values=(*domain.values, None)),
            "cgroup-driver": driver._replace(values=(*driver.values, None)),
        },
        "kubelet_config": {"serverTLSBootstrap": _Own((True,)), "clusterDomain": domain, "cgroupDriver": driver},
        "kube_proxy_config": {
            "hostnameOverride": name._replace(values=(host.name, None)),
            "clusterCIDR": _Own((settings.pod_cidr, None, ""), "pod_cidr", in_list=True),
            **mode,
        },
    }


def _of_master(cluster: Cluster, host: Host) -> dict[str, dict[str, _Own]]:
    address = host.address
    settings = cluster.settings
    services = _Own((settings.service_cidr,), "service_cidr", in_list=True)
    pod_cidrs = {
        "allocate-node-cidrs": _Own((True,)),
        "cluster-cidr": _Own((settings.pod_cidr,), "pod_cidr", in_list=True),
        "node-cidr-mask-size": _Own((settings.pod_cidr_node_mask, None), "pod_cidr_node_mask"),
    }
    if settings.dual_stack:
        pod_cidrs |= {
            "node-cidr-mask-size": _Own((None,), "pod_cidr_node_mask"),
            "node-cidr-mask-size-ipv4": pod_cidrs["node-cidr-mask-size"],
            "node-cidr-mask-size-ipv6": _Own((settings.pod_cidr_node_mask_ipv6, None), "pod_cidr_node_mask_ipv6"),
        }
    return {
        "kube_apiserver_extra_args": {
            "advertise-address": _Own((address, None), "node_ip for the host"),
            "bind-address": _Own((*_ALL_ADDRESSES, address, None)),
            "secure-port": _Own((6443, None), "the load balancer's port in api_endpoint"),
            "etcd-servers": _Own(()),
            "service-cluster-ip-range": services,
            "enable-bootstrap-token-auth": _Own((True,)),
        },
        "kube_controller_manager_extra_args": {
            "service-cluster-ip-range": services._replace(values=(*services.values, None)),
            **(pod_cidrs if cni.driver_for(settings.cni).needs_pod_cidr else {}),
        },
        "kube_scheduler_extra_args": {},
    }


def _of_member(host: Host) -> dict[str, _Own]:
    def urls(port: int, *others: str) -> _Own:
        values = tuple(f"https://{join_host_port(each, port)}" for each in (host.address, *others))
        return _Own(values, "node_ip for the host", in_list=True)

    return {
        "name": _Own((host.name,)),
        "data-dir": _Own(("/var/lib/etcd/data",)),
        "listen-peer-urls": urls(2380, *_ALL_ADDRESSES),
        "listen-client-urls": urls(2379, *_ALL_ADDRESSES),
        "initial-advertise-peer-urls": urls(2380)._replace(in_list=False),
        "advertise-client-urls": urls(2379),
        "initial-cluster": _Own(()),
        "initial-cluster-state": _Own(()),
        "force-new-cluster": _Own((False, None)),
    }


CHECKS = [Check("settings", _check)]
