"""Return what scaler understands of an inventory, without secrets."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.model.findings import Finding
from scaler.model.redaction.known import SECRETS
from scaler.session.addresses import unresolved

if TYPE_CHECKING:
    from scaler.inventory.reading import Inspected
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Host

GROUPS = ("masters", "etcd", "loadbalancers", "workers", "standby")


def data(found: Inspected) -> dict[str, Any]:
    """Return the groups, hosts and variables of a self-managed cluster; without a valid cluster it has no variables."""
    cluster, incomplete = found.cluster, found.incomplete
    hosts = {host.name: host for group in GROUPS for host in found.groups[group]}
    return {
        "cluster": cluster.name if cluster else found.directory.name,
        "directory": str(found.directory),
        "groups": {group: [host.name for host in found.groups[group]] for group in GROUPS},
        "hosts": {name: _host(host) for name, host in hosts.items()},
        "ignored_hosts": [host._asdict() for host in found.ignored],
        "variables": without_secrets(cluster.settings.model_dump(mode="json")) if cluster else {},
        "missing_variables": list(found.missing),
        "warnings": [],
        "next": incomplete.hint if incomplete else "",
    }


def findings(found: Inspected) -> list[Finding]:
    """Return what the operator should correct in the inventory."""
    warnings = [*found.warnings, *unresolved(host for group in GROUPS for host in found.groups[group])]
    if incomplete := found.incomplete:
        warnings.append(Finding.action("variables-missing", incomplete.message, fix=incomplete.hint))
    return warnings


def _host(host: Host) -> dict[str, Any]:
    return {
        **SECRETS.hide_json(host.connection.model_dump(mode="json")),
        "listed_as": host.listed_as or None,
        "address": host.address,
        "ssh_address": host.connection.address,
        "unresolved": host.unresolved or None,
        "arch": host.arch,
        "pool": host.pool,
        "failure_domain": host.failure_domain,
        "node_labels": host.node_labels,
        "node_taints": [taint.text for taint in host.node_taints],
        "variables": without_secrets(host.variables),
        **({"power": without_secrets(host.power.model_dump(mode="json"))} if host.power else {}),
    }


def managed_variables(cluster: CloudCluster) -> dict[str, Any]:
    """Return the variables of a managed cluster."""
    variables = without_secrets(cluster.settings.model_dump(mode="json"))
    return {"cluster": cluster.name, "directory": str(cluster.directory), "variables": variables}


def without_secrets(value: Any) -> Any:  # noqa: ANN401 - any JSON
    """Return variables, or one value, for output; a table would part a short secret from the name that marks it."""
    if isinstance(value, dict):
        return SECRETS.hide_variables(value)
    return SECRETS.hide_variables({"value": value})["value"]
