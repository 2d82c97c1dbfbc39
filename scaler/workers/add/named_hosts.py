"""Choose the hosts that add-node names, with the pool and the variables that they will have as workers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field, ValidationError

from scaler.errors import GuardError, InputError
from scaler.inventory import preview
from scaler.model.base import Value, input_error
from scaler.model.machine_pools import Carried, HostLabels, Taints
from scaler.model.summaries import host_list
from scaler.nodes.join import new_hosts
from scaler.workers.scale.planning import find_pool

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host


class _Options(Value):
    labels: HostLabels = Field(alias="--label")
    taints: Taints = Field(alias="--taint")


def choose(cluster: Cluster, given: Sequence[str | Host], pool: str | None, marks: Carried | None = None) -> list[Host]:
    """Return the ``given`` hosts, in ``pool`` if there is one, and with more ``marks``; none of them is contacted.

    Raises InputError if the inventory contradicts the command line, and GuardError if the pool would exceed its max.
    """
    find_pool(cluster, pool)
    hosts = list(new_hosts.choose(cluster, given))
    if pool:
        hosts = [_put_into_pool(cluster, host, pool) for host in hosts]
        _must_fit_into_pool(cluster, hosts, pool)
        hosts = _with_settings_of_pool(cluster, hosts)
    return [host.with_marks(host.own_marks | marks) for host in hosts] if marks else hosts


def parse_marks(labels: Sequence[str], taints: Sequence[str]) -> Carried | None:
    """Return the values of --label and --taint; raises InputError."""
    pairs = [label.partition("=") for label in labels]
    for key, equals, _ in pairs:
        if not equals:
            raise InputError(f"--label {key}: is not KEY=VALUE", hint=f"for an empty value, write --label {key}=")
    given = {key: value for key, _, value in pairs}
    if twice := next((key for key, _, value in pairs if given[key] != value), None):
        raise InputError(f"--label {twice} is given with two values")
    try:
        marks = _Options.model_validate({"--label": given, "--taint": taints})
    except ValidationError as e:
        raise input_error("the command line", e, names={"[key]": ""}) from e
    return Carried(labels=marks.labels, taints=marks.taints) if labels or taints else None


def _put_into_pool(cluster: Cluster, host: Host, pool: str) -> Host:
    """Return ``host`` in ``pool``; raises InputError if it has another pool, or is a worker without one."""
    if host.pool == pool:
        return host
    is_worker = any(worker.name == host.name for worker in cluster.workers)
    if host.pool or is_worker:
        state = f"in pool {host.pool}" if host.pool else "a worker without a pool"
        next_step = ", then run: scaler apply" if is_worker else ""
        raise InputError(
            f"{host.name} is {state} in {cluster.hosts_file}",
            hint=f"leave it out; or set its pool to {pool} there{next_step}",
        )
    return host.model_copy(update={"pool": pool})


def _must_fit_into_pool(cluster: Cluster, hosts: Sequence[Host], pool: str) -> None:
    """Raise GuardError if ``hosts`` would grow ``pool`` beyond its max."""
    most = cluster.settings.pools[pool].max
    members = {worker.name for worker in cluster.working(pool)}
    added = [host.name for host in hosts if host.name not in members]
    size = len(members) + len(added)
    if added and most is not None and size > most:
        raise GuardError(
            f"pool {pool} has max {most}, and would have {size} workers with {host_list(added)}",
            hint=f"name fewer hosts, or raise max of pool {pool} in the inventory",
        )


def _with_settings_of_pool(cluster: Cluster, hosts: list[Host]) -> list[Host]:
    """Return ``hosts``; those that the inventory lacks have the settings that their pool gives them, like its BMCs'."""
    listed = cluster.hosts()
    edited = [host for host in hosts if host.name not in listed or host.pool != listed[host.name].pool]
    future = preview.inherited(cluster, edited, "workers") if edited else {}
    for host in edited:
        if future.get(host.name, host).pool != host.pool:
            raise InputError(
                f"{host.name}: variables in {cluster.directory} give it another pool",
                hint=f"correct them in host_vars or {cluster.hosts_file.name}, or choose another name",
            )
    new = future.keys() - listed.keys()
    return [host.model_copy(update={"power": future[host.name].power}) if host.name in new else host for host in hosts]
