"""Check that an inventory can be applied, compare it with the cluster, and name its files for --commit."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.applied import running
from scaler.change.commit import InventoryEdits
from scaler.clients.local.places import own_file
from scaler.control_plane.load_balancers.steps.backends import read_backends
from scaler.engine import history
from scaler.engine.open_runs import open_runs_by_host
from scaler.errors import InputError, ScalerError
from scaler.inventory import node_inputs
from scaler.maintenance.apply.differences import HostDifferences
from scaler.model.findings import Finding
from scaler.network import load_balancers
from scaler.nodes import returned_hosts
from scaler.session import addresses

if TYPE_CHECKING:
    from scaler.change.change import ChangeReport
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def must_have_cluster(cluster: Cluster) -> None:
    """Raise InputError if the cluster has not been created yet; nothing is contacted."""
    kubeconfig = cluster.settings.admin_kubeconfig
    if not kubeconfig.exists() and not cluster.settings.adopted:
        raise InputError(
            f"cluster {cluster.name} does not seem to exist yet: there is no {kubeconfig}",
            hint="if it exists, copy that file from another administrator; otherwise create it first: scaler init",
        )
    for run in history.unfinished(history.runs(cluster.name)):
        if run.plan and run.plan.creates_cluster:
            raise InputError(f"run {run.name} has not finished creating the cluster", hint="finish it: scaler init")


def read_differences(session: Session, report: ChangeReport) -> HostDifferences:
    """Compare the inventory's groups with the hosts that run, and give these to the session."""
    session.use(session.cluster.listed or session.cluster)
    session.require_local_files()
    addresses.must_be_known(session.cluster.control_plane.values())
    report.say(f"comparing cluster {session.name} with its inventory")
    found = running.inspect(session)
    for name in found.stopped_balancers:
        program = load_balancers.own_program(found.cluster.settings)
        fix = f"unless it gets new settings, run there: systemctl start {program}"
        report.warn(Finding.action("balancer-stopped", f"{program} is stopped", fix=fix, subject=name))
    found.stale_balancers.extend(_find_stale_workers(session, found.cluster))
    returned = returned_hosts.among(session.for_next_plan(found.cluster), found.cluster.hosts().values())
    session.use(found.cluster)
    return HostDifferences(found, returned)


def _find_stale_workers(session: Session, cluster: Cluster) -> list[str]:
    """Return the workers whose local load balancer has missed a change of the masters, unless a run is unfinished."""
    if cluster.settings.loadbalancer != "local" or cluster.settings.adopted:
        return []
    if open_runs_by_host(history.runs(cluster.name)):
        return []
    masters = {master.address for master in cluster.masters}
    stale = []
    # The comparison of settings names the workers that cannot be read.
    with suppress(ScalerError):
        context = session.for_next_plan(cluster).context_for_planning("add-master")
        for name, backends in read_backends(context).items():
            if {backend.address for backend in backends} != masters:
                stale.append(name)
    return stale


def edits(cluster: Cluster, plan: Plan) -> InventoryEdits:
    """Return the files with variables, which the operator has edited, and the files that must not be committed."""
    del plan
    directory = cluster.directory
    settings = cluster.settings
    named = (*node_inputs.local_files(cluster), *settings.kube_apiserver_files.values(), *settings.etcd_files.values())
    left_out = dict.fromkeys(named, "a file that a variable names may have a key or a password")
    paths = [own_file(directory), *directory.glob("group_vars/**/*"), *directory.glob("host_vars/**/*")]
    files = [path for path in paths if path.is_file()]
    return InventoryEdits(files, subject="apply the inventory", left_out=left_out)
