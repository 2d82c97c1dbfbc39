"""Digest the settings that an inventory gives each host; the digests are the same on every machine."""

from __future__ import annotations

import hashlib
import json
import os
from collections import defaultdict
from functools import cache
from typing import TYPE_CHECKING

from pydantic import BaseModel, SecretStr

from scaler.app.inventory.groups import names_by_group
from scaler.gateways.inventory import node_inputs
from scaler.gateways.kube.applied import HostValues
from scaler.model.component_versions import VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host

    # The digests of a host's settings, by its group and its name.
    ValuesByHost = dict[tuple[str, str], dict[str, str]]

# Begins the name of a setting that comes from the environment. The name of a user's file is its path on the host.
ENVIRONMENT = "$"
_NOT_APPLIED = frozenset(
    {
        # Other commands change these, and apply refuses or ignores them.
        *VARIABLES.values(),
        *("coredns_image", "api_endpoint", "vip", "loadbalancer", "masters_are_loadbalancers", "network_manifests"),
        "scaler_profile",
        # These say how scaler works, and may differ between machines.
        *("pki_dir", "admin_kubeconfig", "known_hosts", "binaries", "binaries_manifest", "worker_model", "api_tunnel"),
        *("installer_inventory", "timeout_factor", "lease_seconds", "reconnect_seconds", "peer_transfer", "hooks"),
        # These are recorded for the hosts that they concern.
        *("pools", "kube_apiserver_files", "etcd_files", "kubernetes_arch"),
    }
)


@cache
def digest(cluster: str, text: str) -> str:
    """Return a salted digest that is slow to compute, because ``text`` may have a password."""
    return hashlib.scrypt(text.encode(errors="replace"), salt=cluster.encode(), n=512, r=8, p=1, dklen=6).hex()


def read_text(path: Path) -> str:
    """Return a file as it would be read from git's output; empty if it cannot be read."""
    try:
        return path.read_text(encoding="utf-8", errors="replace") if path.is_file() else ""
    except OSError:
        return ""


class InventoryValues:
    """The settings of all ``hosts`` that are not on standby; ``files`` has the sources of each file on the hosts."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        settings = _fields_of(cluster.written_settings)
        self._shared = {name: value for name, value in settings.items() if name not in _NOT_APPLIED}
        self.files: dict[str, set[Path]] = defaultdict(set)
        hosts = cluster.hosts()
        alike = defaultdict(list)
        for group, names in names_by_group(cluster).items():
            for name in sorted(names):
                host = hosts[name]
                alike[group, host.pool, host.failure_domain, repr([host.variables, _marks_of(host)])].append(name)
        self.hosts = tuple(
            HostValues(group=group, hosts=tuple(names), values=self._digests_of(hosts[names[0]], group))
            for (group, *_), names in alike.items()
        )

    def _digests_of(self, host: Host, group: str) -> dict[str, str]:
        cluster = self._cluster
        values = self._shared | host.variables | _marks_of(host)
        values |= {"pool": host.pool, "pools": cluster.pool_of(host), "failure_domain": host.failure_domain}
        for access in cluster.registries_of(host).values():
            if access.password_variable:
                values[ENVIRONMENT + access.password_variable] = os.environ.get(access.password_variable)
        for path, source in node_inputs.files_in_group(cluster, host, group).items():
            values[path] = read_text(source)
            self.files[path].add(source)
        digests = {}
        for name, value in values.items():
            digests[name] = digest(cluster.name, json.dumps(value, sort_keys=True, default=_to_json))
        return digests


def _marks_of(host: Host) -> dict[str, object]:
    return host.model_dump(mode="json", include={"node_labels", "node_taints"})


def by_host(groups: Iterable[HostValues]) -> ValuesByHost:
    """Return the digests of each host."""
    values: ValuesByHost = {}
    for alike in groups:
        values |= {(alike.group, name): alike.values for name in alike.hosts}
    return values


def names_in(values: ValuesByHost) -> set[str]:
    """Return the settings that any host has."""
    return set().union(*values.values())


def _fields_of(model: BaseModel) -> dict[str, object]:
    """Return the fields that differ from their defaults, so that a release with a new field changes no digest."""
    fields = type(model).model_fields
    return {name: value for name, value in model if name in fields and value != fields[name].default}


def _to_json(value: object) -> object:
    if isinstance(value, SecretStr):
        return value.get_secret_value()
    return _fields_of(value) if isinstance(value, BaseModel) else str(value)
