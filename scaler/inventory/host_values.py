"""Complete the evaluated variables of each host: with ansible.cfg, scaler.yml, and the host's pool."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.ansible_reader.evaluated import evaluation_error
from scaler.inventory import connections, hosts, ignored, power, scopes

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.errors import InputError
    from scaler.inventory.ansible import RawInventory

    Variables = dict[str, dict[str, Any]]


def evaluation_errors(found: RawInventory) -> list[InputError]:
    """Return one error for each variable that cannot be evaluated for a host that needs it."""
    members = {group: set(names) for group, names in found.members.items()}
    hosts_by_message: dict[str, list[str]] = {}
    for host, errors in found.values.errors.items():
        for variable, message in errors.items():
            is_used = any(host in members[group] for group in scopes.used_by(variable))
            if variable not in hosts.MAY_FAIL and (is_used or variable in hosts.NEEDED):
                hosts_by_message.setdefault(message, []).append(host)
    return [evaluation_error(f"{message} (for {ignored.some(names)})") for message, names in hosts_by_message.items()]


def complete(found: RawInventory) -> tuple[Variables, Variables]:
    """Return the variables of each host, and those that the hosts on standby have once they are workers."""
    by_host = found.values.by_host
    pools = next((values["pools"] for values in by_host.values() if "pools" in values), None)
    configured = connections.usable_defaults({name: value for name, (value, _) in found.configured.items()})
    without_power = power.without_settings(pools)

    def completed(host: str, values: Mapping[str, Any]) -> dict[str, Any]:
        adopted: Mapping[Any, str] = found.files.layout.hosts.get(host, {})
        given = connections.with_defaults({**values, **adopted}, configured)
        if found.selection.is_shared:
            given = _as_other_playbooks_mean_it(
                given, has_pools=bool(pools) or not (found.selection.missing or found.files.own)
            )
        # The cluster's settings are printed and sent to playbooks, and must have no password of a BMC.
        return power.with_pool(given, pools) | ({"pools": without_power} if "pools" in given else {})

    as_workers = {host: completed(host, by_host[host] | values) for host, values in found.as_workers.items()}
    return {host: completed(host, values) for host, values in by_host.items()}, as_workers


def _as_other_playbooks_mean_it(values: dict[str, Any], *, has_pools: bool) -> dict[str, Any]:
    """Return ``values`` without what only a team's own playbooks can mean, and with labels as they would set them."""
    # The playbooks run on that host; scaler logs in to it like to any other.
    if values.get("ansible_connection") in {"local", "ansible.builtin.local"}:
        del values["ansible_connection"]
    if not has_pools:
        values.pop("pool", None)
    labels = values.get("node_labels")
    if isinstance(labels, list):
        labels = dict(str(label).partition("=")[::2] for label in labels)
    if isinstance(labels, dict):
        values["node_labels"] = {key: "" if value is None else str(value) for key, value in labels.items()}
    return values
