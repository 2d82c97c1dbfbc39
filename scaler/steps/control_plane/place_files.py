"""Install the files of a master, or of an etcd member on its own host, and start some of its units."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

from scaler.errors import StepError
from scaler.gateways.kube import kubeconfig
from scaler.gateways.local.files import sha256
from scaler.install.reference import master_bundle
from scaler.steps.base import played
from scaler.steps.control_plane import inherited, master_credentials
from scaler.steps.etcd.health import client_urls, peer_url
from scaler.steps.host_identity import RECEIPTS

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

ETCD_UNIT = "etcd.service"
APISERVER = "kube-apiserver.service"
CONTROLLERS = ("kube-controller-manager.service", "kube-scheduler.service")
PLAYBOOKS = {"masters": "master_install.yml", "etcd": "etcd_install.yml"}
REMOVALS = {"masters": "master_remove.yml", "etcd": "etcd_remove.yml"}
_PKI = ("etcd_pki", "kube_apiserver_pki", "kube_controller_manager_pki", "kube_scheduler_pki")


def place(
    context: StepContext,
    host: Host,
    run: Sequence[str] | None,
    *,
    etcd_servers: Sequence[str] = (),
    group: Literal["masters", "etcd"] | None = None,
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
    directory = _credentials(context, host, group, first=first)
    variables: dict[str, Any] = {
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
        variables["etcd_initial_cluster"] = context.initial_cluster.get(host.name, "")
        variables["etcd_initial_cluster_state"] = "existing"
    if context.initial_cluster.get(host.name) and not context.reference:
        variables["etcd_config"] = inherited.etcd_config(context, host)
    if start_seconds:
        variables["etcd_start_seconds"] = start_seconds
    if run is not None:
        variables["scaler_run"] = list(run)
    if group == "masters" and not first:
        etcd_servers = etcd_servers or context.etcd_servers.get(host.name) or other_members(context, host)
        context.etcd_servers[host.name] = tuple(etcd_servers)
    if etcd_servers:
        variables["kube_apiserver_etcd_servers"] = list(etcd_servers)
    if context.reference:
        members = context.initial_cluster.get(host.name, "")
        variables["scaler_receipt"] = RECEIPTS[group]
        variables["scaler_model"] = context.reference.variables(
            host, directory, initial_cluster=members, etcd_servers=etcd_servers, start_seconds=start_seconds
        )
    playbook = master_bundle.PLAYBOOK if context.reference else PLAYBOOKS[group]
    failure = played(context, playbook, group, [host], {host.name: variables}).get(host.name)
    if failure:
        raise StepError(f"{host.name}: {failure}")


def _credentials(context: StepContext, host: Host, group: str, *, first: bool) -> Path:
    """Return the private directory with the credentials of ``host``; they are issued once in a run."""
    directory, only = context.secrets(f"{host.name}-{group}"), group == "etcd"
    if context.reference:
        (directory / "ca.crt").write_bytes(kubeconfig.read(context.cluster.settings.admin_kubeconfig).ca)
    elif not (directory / "ca.crt").exists():
        names = {} if first else inherited.names(context, host, etcd_only=only)
        master_credentials.write(context.cluster, host, directory, context.clock.now(), etcd_only=only, names=names)
    return directory


def other_members(context: StepContext, host: Host) -> list[str]:
    """Return the client URLs of all voting members but ``host``'s, for an API server whose own does not vote yet."""
    members = [m for m in context.etcd.members() if peer_url(host) not in m.peer_urls]
    return client_urls(members)


def restore(context: StepContext, host: Host) -> None:
    """Stop the units of ``host`` and restore its previous state; raises StepError if that fails."""
    group = context.plan.makes
    failure = played(context, REMOVALS[group], group, [host], {}).get(host.name)
    if failure:
        raise StepError(f"{host.name} could not be cleaned: {failure}")
