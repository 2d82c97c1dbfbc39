"""Which hosts a variable concerns. One that has a single value in the cluster must be set for all of these hosts."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from scaler.errors import InputError
from scaler.inventory import hosts
from scaler.model.inventory import Settings
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.inventory.ansible import RawInventory

OF_CLUSTER = Settings.model_fields.keys() - hosts.NAMES - hosts.OF_EACH_HOST
_WITH_PASSWORDS = ("containerd_proxy", "pools", "registries")
_NODES = ("masters", "workers")
# The settings that end up on every node, or change how scaler treats it.
_OF_NODES = re.compile(
    r"bin_dir|binaries|cluster_domain|cni.*|containerd_.*|drain_surge|hooks|images|kube_proxy_.*|local_api_port"
    r"|pause_image|peer_transfer.*|pod_cidr_node_mask.*|prepare_hosts|reconnect_seconds|registr.*|reserve_resources"
    r"|runc_version|runtime_source|scaler_profile|timeout_factor|traffic_wait_seconds|verify_.*"
)
# The settings that a group other than the masters may have instead.
_OR_OF_GROUP = {
    "etcd": re.compile(r"etcd_.*"),
    "loadbalancers": re.compile(r"vip|vrrp_router_id|loadbalancer"),
    "workers": re.compile(r"pool.*|worker_.*"),
}
_COMPONENTS = {
    "masters": ("kube_apiserver_", "kube_controller_manager_", "kube_scheduler_"),
    "etcd": ("etcd_",),
    "loadbalancers": ("haproxy_", "keepalived_", "nginx_", "lb_"),
}


def used_by(variable: str) -> tuple[str, ...]:
    """Return the groups whose hosts need a value for ``variable``. A host on standby is checked when it joins."""
    if variable in hosts.NAMES:
        return (*_NODES, "etcd", "loadbalancers", "site_balancers")
    for group, prefixes in _COMPONENTS.items():
        if variable.startswith(prefixes):
            return (group,)
    if variable in OF_CLUSTER:
        return _NODES
    return (*_NODES, "etcd", "loadbalancers") if variable == "operating_system" else _NODES


def cluster_values(by_host: Mapping[str, Mapping[str, Any]]) -> dict[str, tuple[str, Any]]:
    """Return each variable of the whole cluster with the first host that has it, and its value there."""
    first: dict[str, tuple[str, Any]] = {}
    for name, values in by_host.items():
        for variable in (OF_CLUSTER & values.keys()) - first.keys():
            first[variable] = name, values[variable]
    return first


def conflicts(found: RawInventory) -> Iterator[InputError]:
    """Yield each variable of the whole cluster that some hosts would get against Ansible's rules, or would not get."""
    by_host = found.values.by_host
    first = cluster_values(by_host)
    masters_are_nodes = first.get("masters_are_nodes", ("", True))[1]
    for variable, (host, value) in sorted(first.items()):
        other = next((name for name, values in by_host.items() if values.get(variable, value) != value), None)
        if other:
            problem = _difference(variable, other, by_host[other][variable], host, value)
        elif lacking := _lacking(found, variable, masters_are_nodes=masters_are_nodes):
            problem = f"is set for {host}, but not for {lacking}"
        else:
            continue
        instead = "; or set it in one of the pools" if variable in {"registries", "registry_mirrors"} else ""
        yield InputError(
            f"{found.place(variable, other or host)}: {variable} {problem}",
            hint=f"it applies to the whole cluster: set it once, in group_vars/all.yml{instead}",
        )


def _lacking(found: RawInventory, variable: str, *, masters_are_nodes: bool) -> str | None:
    """Return a host for which ``variable`` would take effect, although it is not set for it."""
    members = found.members
    if _OF_NODES.fullmatch(variable):
        nodes = [*(members["masters"] if masters_are_nodes else ()), *members["workers"]]
        choices = [nodes]
    elif variable in {"etcd_files", "etcd_cert_sans"}:
        choices = [members["etcd"]]
    else:
        others = [members[group] for group, names in _OR_OF_GROUP.items() if names.fullmatch(variable)]
        choices = [members["masters"], *others]
    choices = [names for names in choices if names] or [members["masters"]]
    lacking = [[name for name in names if variable not in found.values.by_host[name]] for names in choices]
    return lacking[0][0] if all(lacking) else None


def _difference(variable: str, host: str, value: object, other: str, other_value: object) -> str:
    both = {variable: [value, other_value]}
    if variable in _WITH_PASSWORDS or SECRETS.hide_variables(both) != both:
        return f"differs between {host} and {other}"
    return f"is {value!r} for {host} and {other_value!r} for {other}"
