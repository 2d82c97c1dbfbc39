"""Check that an inventory can be applied, compare it with the cluster, and name its files for --commit."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app import addresses
from scaler.app.inventory import running
from scaler.app.runs import checkout
from scaler.app.runs.commit import InventoryEdits
from scaler.engine import history
from scaler.errors import InputError
from scaler.gateways.inventory.sources import OWN_FILE
from scaler.install import settings_record
from scaler.maintenance.apply.differences import HostDifferences

if TYPE_CHECKING:
    from scaler.app.change import ChangeReport
    from scaler.app.session import Session
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import CombinedPlan, Plan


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
    """Compare the inventory's groups with the hosts that run; raises an error if the inventory is out of date."""
    session.cluster = session.cluster.listed or session.cluster
    session.require_local_files()
    addresses.must_be_known(session.cluster.control_plane.values())
    report.say(f"comparing cluster {session.name} with its inventory")
    found = running.inspect(session)
    for warning in checkout.must_have_seen_changes(session):
        report.warn(warning)
    return HostDifferences(found)


def settings_digests(cluster: Cluster, plan: CombinedPlan) -> dict[str, str]:
    """Return the digest of the settings of each new node; it covers the files that the variables only name."""
    digests: dict[str, str] = {}
    if cluster.settings.adopted:
        return digests
    for part in plan.rounds:
        for name in part.hosts_of("adds-node"):
            digests[name] = settings_record.digest(cluster, part.host(name), master=part.adds_to != "workers")
    return digests


def edits(cluster: Cluster, plan: Plan) -> InventoryEdits:
    """Return the files with variables: the operator's edits are what apply commits."""
    del plan
    directory = cluster.directory
    files = [directory / OWN_FILE, *directory.glob("group_vars/**/*"), *directory.glob("host_vars/**/*")]
    return InventoryEdits(files, subject="apply the inventory")
