"""Former names of functions in scaler.install."""

from scaler.install.installer import choose
from scaler.install.reference.workers import entries_to_add as to_add
from scaler.install.reference.workers import hosts_file_lines as of_new_hosts
from scaler.install.workers import route_warnings as warnings
from scaler.model.inventory import Cluster, Host
from scaler.model.state import ClusterState
from scaler.plan.plan import Entries

__all__ = ["of_new_hosts", "to_add", "to_remove", "warnings"]


def to_remove(cluster: Cluster, state: ClusterState, hosts: "tuple[Host, ...] | list[Host]") -> Entries | None:
    """Return where ``hosts`` may have entries."""
    return choose(cluster.settings).workers.entries_to_remove(cluster, state, hosts)
