"""Record on a Node which settings it has, so that a changed inventory is noticed without contacting the host.

The record is a digest of the variables, not of the files: it needs no rendering, and is equal on every machine. It
leaves out passwords, the contents of users' files, and the values that other commands keep up to date.
"""

from __future__ import annotations

import hashlib
import json
from functools import cache
from typing import TYPE_CHECKING, Any

from scaler.inventory import role_files
from scaler.model import node_features
from scaler.model.redaction import forms

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Cluster, Host

ANNOTATION = "scaler.dev/settings"
PREFIX = "v1:"
# Raise a number when a release renders other files from the same inventory; a test notices that.
TEMPLATE_REVISIONS: dict[role_files.BundleName, int] = {"worker": 3, "master": 1}
_WITHOUT_DEFAULT = ("cluster_dns", "pod_cidr", "service_cidr", *node_features.FILES)
NOT_RECORDED = frozenset(
    {
        # upgrade changes these.
        *("kubernetes_version", "etcd_version", "containerd_version", "runc_version", "cni_plugins_version"),
        # These change with the endpoint and the control plane.
        *("api_endpoint", "vip", "vrrp_router_id", "loadbalancer", "lb_bind", "lb_masters", "kube_lb_wanted"),
        *("etcd_wanted", "etcd_initial_cluster", "etcd_initial_cluster_state", "kube_apiserver_etcd_servers"),
        # A host gets these at its join, and keeps them.
        *("node_name", "node_ip", "node_ip6", "node_pod_cidr", "kubernetes_arch", "host_accept_ra", "cluster_name"),
        "scaler_profile",
        *role_files.CREDENTIAL_VARIABLES,
        # These change no text file.
        *("overwrite_files", "etcd_start_seconds", "cni_reflector", "containerd_static"),
    }
)


def digest(cluster: Cluster, host: Host, *, master: bool) -> str:
    """Return the annotation for a Node that has the inventory's settings; a master's includes its control plane."""
    bundles: tuple[role_files.BundleName, ...] = ("worker", "master") if master else ("worker",)
    defaults = recorded_defaults(bundles)
    variables = cluster.written_settings.model_dump(mode="json", include=set(defaults))
    variables |= cluster.variables_of(host, master=master)
    recorded = {}
    for name, value in variables.items():
        is_for_other_hosts = name.startswith("etcd_") and not cluster.has_stacked_etcd
        # Defaults are left out, so that a release with a new variable does not change the digest.
        if name in defaults and value != defaults[name] and not is_for_other_hosts:
            recorded[name] = _recorded_value(name, value)
    revisions = [TEMPLATE_REVISIONS[bundle] for bundle in bundles]
    text = json.dumps([revisions, recorded], sort_keys=True)
    return PREFIX + hashlib.sha256(text.encode()).hexdigest()[:16]


def digests(cluster: Cluster, hosts: Iterable[Host], *, master: bool) -> dict[str, str]:
    """Return the digest of each host by its name; it is computed once for hosts that are alike."""
    by_inputs: dict[object, str] = {}
    by_name = {}
    for host in hosts:
        inputs = (host.pool, repr(host.variables))
        if inputs not in by_inputs:
            by_inputs[inputs] = digest(cluster, host, master=master)
        by_name[host.name] = by_inputs[inputs]
    return by_name


@cache
def recorded_defaults(bundles: tuple[role_files.BundleName, ...]) -> dict[str, Any]:
    """Return the default of each variable that is recorded for a host with ``bundles``."""
    defaults: dict[str, Any] = dict.fromkeys(_WITHOUT_DEFAULT)
    for bundle in bundles:
        defaults |= role_files.defaults_of(bundle)
    return {name: value for name, value in defaults.items() if not name.startswith("_") and name not in NOT_RECORDED}


def _recorded_value(name: str, value: object) -> object:
    """Return the value of a variable without secrets and without paths on this machine."""
    if isinstance(value, dict) and name in {"etcd_files", "kube_apiserver_files"}:
        return sorted(value)
    if isinstance(value, dict) and name == "worker_files":
        return {path: file["mode"] for path, file in value.items()}
    if isinstance(value, dict) and name == "registries":
        return {registry: ["ca" in access, access.get("username")] for registry, access in value.items()}
    return _without_secrets(name, value)


def _without_secrets(name: str, value: object) -> object:
    """Hide the passwords and tokens in the ``value`` of the variable or key ``name``."""
    if isinstance(value, dict):
        return {key: _without_secrets(key, inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [_without_secrets(name, inner) for inner in value]
    if not isinstance(value, bool) and forms.SECRET_NAME.search(name):
        return forms.HIDDEN
    if isinstance(value, str):
        return forms.redact(value, forms.secrets_in(value))
    return value
