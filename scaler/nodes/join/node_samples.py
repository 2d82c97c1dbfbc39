"""Read a few running nodes while new hosts are probed, so that preflight can compare them."""

from __future__ import annotations

from concurrent.futures import FIRST_COMPLETED, wait
from typing import TYPE_CHECKING

from scaler.clients.parallel import catch_error
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import scaled
from scaler.model.facts import NodeSetup
from scaler.model.findings import Finding
from scaler.preflight import HostFinding, on_host

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from concurrent.futures import Future

    from scaler.clients.parallel import Threads
    from scaler.clients.ssh import Ssh
    from scaler.errors import ScalerError
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState

# A node that is down is still Ready for a while, so one is not enough.
PER_HOST = 2
# How long after the probes the plan waits for the first node, and then for the others.
_FIRST_SECONDS = 3.0
_OTHERS_SECONDS = 0.3


def choose(cluster: Cluster, state: ClusterState, hosts: Sequence[Host], becomes: str) -> dict[str, list[Host]]:
    """Return the Ready nodes to compare each of ``hosts`` with; for a worker, those of its pool if there are any."""
    # A host that runs only etcd is not a node, so there is nothing to compare.
    if becomes == "etcd":
        return {host.name: [] for host in hosts}
    new_names = {host.name for host in hosts}
    ready = {node.name for node in state.nodes if node.ready and node.name not in new_names}
    masters = [master for master in cluster.masters if master.name in ready]
    if becomes != "workers":
        return {host.name: masters[:PER_HOST] for host in hosts}
    workers_without_masters = cluster.working()
    workers = [worker for worker in workers_without_masters if worker.name in ready]
    nodes_by_new_host = {}
    for host in hosts:
        same_pool = [worker for worker in workers if worker.pool == host.pool]
        most_similar = same_pool or workers or masters
        nodes_by_new_host[host.name] = most_similar[:PER_HOST]
    return nodes_by_new_host


class NodeSamples:
    """Read the running nodes to compare the new hosts with, each once, in the threads of ``pool``."""

    def __init__(
        self, pool: Threads, ssh: Ssh, nodes_by_new_host: Mapping[str, list[Host]], resolv_confs: list[str]
    ) -> None:
        """Start to read the nodes to compare each new host with; a shared node is read once."""
        self._nodes_by_new_host = nodes_by_new_host
        self._task_by_node: dict[str, Future[NodeSetup | ScalerError]] = {}
        for nodes in nodes_by_new_host.values():
            for node in nodes:
                if node.name not in self._task_by_node:
                    self._task_by_node[node.name] = pool.submit(_read, ssh, node, resolv_confs)

    def wait(self) -> None:
        """Wait until the first node has answered, then briefly for the others; both waits have a timeout."""
        wait(self._task_by_node.values(), timeout=scaled(_FIRST_SECONDS), return_when=FIRST_COMPLETED)
        wait(self._task_by_node.values(), timeout=scaled(_OTHERS_SECONDS))

    def setups_for(self, host: Host) -> tuple[dict[str, NodeSetup], list[HostFinding]]:
        """Return the setups of the nodes to compare ``host`` with, by name; and a warning if none could be read."""
        setups = {}
        errors = []
        for node in self._nodes_by_new_host[host.name]:
            task = self._task_by_node[node.name]
            if not task.done() or task.cancelled():
                errors.append(f"{node.name} did not answer in time")
                continue
            result = task.result()
            if isinstance(result, NodeSetup):
                setups[node.name] = result
            else:
                errors.append(result.message)
        all_reads_failed = bool(errors) and not setups
        if not all_reads_failed:
            return setups, []
        message = f"its runtime and mount helpers are not compared with a running node: {'; '.join(errors)}"
        return {}, [on_host(host.name, "running_nodes", Finding.note("running-nodes-unread", message))]


def _read(ssh: Ssh, node: Host, resolv_confs: list[str]) -> NodeSetup | ScalerError:
    """Return the setup of a running ``node``, or the error if it cannot be read."""
    remote_function = "node.setup.read_running"
    request = {"resolv_confs": resolv_confs}
    return catch_error(
        lambda: host_script.read(ssh, node, remote_function, request, NodeSetup, failed="it could not be read")
    )
