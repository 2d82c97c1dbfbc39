"""Plan the drain of workers that become masters."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.add import recipe
from scaler.drain.check import check_drain
from scaler.errors import PreflightError
from scaler.model.findings import Finding
from scaler.model.plans.step import DrainStep
from scaler.nodes.leave.checks import must_be_same

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.drain import Drain
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState
    from scaler.session.session import Session


def must_be_possible(cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> None:
    """Raise PreflightError if one of ``hosts`` is a worker and the cluster is adopted.

    An adopted cluster was built by another installer, so a new master copies the setup of an existing master.
    That copy would conflict with the node that is installed on a worker.
    """
    non_master_workers = cluster.working()
    inventory_workers = {host.name for host in non_master_workers}
    workers = [
        host.name for host in hosts if host.name in inventory_workers or recipe.has_worker_node(host, cluster, state)
    ]
    copies_existing_master = cluster.settings.masters_from_reference
    if workers and copies_existing_master:
        raise PreflightError(
            f"{', '.join(workers)}: a worker of an adopted cluster cannot become a master while it is a node",
            hint=f"run the same command again after: scaler remove-node {' '.join(workers)}",
        )


def add_to_plan(session: Session, state: ClusterState, plan: Plan, drain: Drain) -> Plan:
    """Return ``plan`` with the pods to evict from the workers that become masters, and with warnings about them.

    Raises PreflightError if the options in ``drain`` do not allow an eviction.
    """
    # The only hosts that this plan drains are the workers that become masters.
    worker_names = plan.hosts_of(DrainStep)
    if not worker_names:
        return plan
    workers = [plan.host(name) for name in worker_names]
    # Check that each host is the same machine as its Node, and get its machine ID and the Node's UID.
    identities = must_be_same(session, state, workers, group="workers")
    forecast = check_drain(session, state, worker_names, drain)
    message = "this worker is drained, and gets the role and the taints of a master"
    warnings = [Finding.impact("worker-promoted", message, subject=name) for name in worker_names]
    usable_nodes = [node for node in state.nodes if node.name not in worker_names and node.takes_pods]
    if not usable_nodes and not session.cluster.settings.master_is_worker:
        warnings.append(Finding.impact("no-node-takes-pods", "no node is left that takes pods without tolerations"))
    warnings += [*plan.warnings, *forecast.warnings]
    return plan.model_copy(
        update={"drain": drain, "identities": identities, "pods": tuple(forecast.pods), "warnings": tuple(warnings)}
    )
