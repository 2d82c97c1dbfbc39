"""Run the installer's playbook on a new master or etcd host, with what the run knows of etcd by now."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.gateways.local.files import sha256
from scaler.install.masters import Group, Installation, TemplateMasters
from scaler.steps.base import run_playbook
from scaler.steps.control_plane import inherited
from scaler.steps.etcd.health import client_urls, peer_url

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

ETCD_UNIT = "etcd.service"
APISERVER = "kube-apiserver.service"
CONTROLLERS = ("kube-controller-manager.service", "kube-scheduler.service")
REMOVALS = {"masters": "master_remove.yml", "etcd": "etcd_remove.yml"}
_PKI = ("etcd_pki", "kube_apiserver_pki", "kube_controller_manager_pki", "kube_scheduler_pki")


def install_host(
    context: StepContext,
    host: Host,
    run: Sequence[str] | None,
    *,
    etcd_servers: Sequence[str] = (),
    group: Group | None = None,
    first: bool = False,
    start_seconds: int = 0,
) -> None:
    """Install missing files on ``host`` and start the units ``run`` (None: all); raises StepError with the unit's log.

    ``etcd_servers`` are the API server's ``--etcd-servers``: by default those that it got last in this run, or else
    every voting member except its own. ``group`` is by default the group to which the plan adds hosts. etcd's
    configuration is written only when ``context.initial_cluster`` has the members that it starts with; the ``first``
    member of a cluster starts with itself alone. If ``start_seconds`` is not 0, scaler waits for etcd's start for at
    most that many seconds; the start then continues by itself.
    """
    group = group or ("etcd" if context.plan.makes == "etcd" else "masters")
    if group == "masters" and not first:
        etcd_servers = etcd_servers or context.etcd_servers.get(host.name) or other_members(context, host)
        context.etcd_servers[host.name] = tuple(etcd_servers)
    directory, initial_cluster = context.secrets(f"{host.name}-{group}"), context.initial_cluster.get(host.name, "")
    installation = Installation(
        host=host,
        group=group,
        directory=directory,
        initial_cluster=initial_cluster,
        etcd_servers=etcd_servers,
        start_seconds=start_seconds,
        read_names=lambda: {} if first else inherited.read_names(context, host, etcd_only=group == "etcd"),
        read_quota=lambda: inherited.read_quota(context),
    )
    # The first host of a cluster has no other to be built after.
    installer = TemplateMasters() if first else context.installer.masters
    variables = installer.variables(context.cluster, installation, context.clock.now())
    variables |= {
        "node_name": host.name,
        "node_ip": host.address,
        **dict.fromkeys(_PKI, directory),
        "etcd_wanted": group == "etcd" or context.own_etcd,
        "scaler_claim": {
            "cluster": context.cluster.name,
            "node": host.name,
            "run": context.run,
            "ca": sha256(directory / "ca.crt"),
        },
    }
    if not first:
        variables |= {"etcd_initial_cluster": initial_cluster, "etcd_initial_cluster_state": "existing"}
    if start_seconds:
        variables["etcd_start_seconds"] = start_seconds
    if run is not None:
        variables["scaler_run"] = list(run)
    if etcd_servers:
        variables["kube_apiserver_etcd_servers"] = list(etcd_servers)
    if failure := run_playbook(context, installer.playbooks[group], group, [host], {host.name: variables}).get(
        host.name
    ):
        raise StepError(f"{host.name}: {failure}")


def other_members(context: StepContext, host: Host) -> list[str]:
    """Return the client URLs of all voting members but ``host``'s, for an API server whose own does not vote yet."""
    members = [m for m in context.etcd.members() if peer_url(host) not in m.peer_urls]
    return client_urls(members)


def reset_host(context: StepContext, host: Host) -> None:
    """Stop the units of ``host`` and restore its previous state; raises StepError if that fails."""
    group = context.plan.makes
    if failure := run_playbook(context, REMOVALS[group], group, [host], {}).get(host.name):
        raise StepError(f"{host.name} could not be reset: {failure}")
