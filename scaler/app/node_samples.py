"""Read a few running nodes while new hosts are probed, so that preflight can compare them."""

from __future__ import annotations

from concurrent.futures import FIRST_COMPLETED, wait
from typing import TYPE_CHECKING

from scaler.gateways.parallel import catch_error
from scaler.gateways.ssh import host_script
from scaler.gateways.timeouts import scaled
from scaler.model.facts import NodeSetup
from scaler.preflight import Finding

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from concurrent.futures import Future

    from scaler.errors import ScalerError
    from scaler.gateways.parallel import Threads
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState

# A node that is down is still Ready for a while, so one is not enough.
PER_HOST = 2
# How long after the probes the plan waits for the first node, and then for the others.
_FIRST_SECONDS = 3.0
_OTHERS_SECONDS = 0.3


def choose(cluster: Cluster, state: ClusterState, hosts: Sequence[Host], becomes: str) -> dict[str, list[Host]]:
    """Return the Ready nodes to compare each of ``hosts`` with; for a worker, those of its pool if there are any."""
    ready = {node.name for node in state.nodes if node.ready} - {host.name for host in hosts}
    masters = [each for each in cluster.masters if each.name in ready and becomes != "etcd"]
    workers = [each for each in cluster.working() if each.name in ready and becomes == "workers"]
    chosen = {}
    for host in hosts:
        same_pool = [each for each in workers if each.pool == host.pool]
        chosen[host.name] = (same_pool or workers or masters)[:PER_HOST]
    return chosen


class NodeSamples:
    """Reads the ``chosen`` nodes of all new hosts in ``pool``, each once."""

    def __init__(self, pool: Threads, ssh: Ssh, chosen: Mapping[str, list[Host]], resolv_confs: list[str]) -> None:
        self._chosen = chosen
        self._reads: dict[str, Future[NodeSetup | ScalerError]] = {}
        for nodes in chosen.values():
            for node in nodes:
                if node.name not in self._reads:
                    self._reads[node.name] = pool.submit(_read, ssh, node, resolv_confs)

    def wait(self) -> None:
        """Wait briefly for the nodes that have not answered yet."""
        wait(self._reads.values(), scaled(_FIRST_SECONDS), FIRST_COMPLETED)
        wait(self._reads.values(), scaled(_OTHERS_SECONDS))

    def of(self, host: Host) -> tuple[dict[str, NodeSetup], list[Finding]]:
        """Return the nodes for ``host`` that have answered, by name; and a warning if none has."""
        setups, errors = {}, []
        for node in self._chosen[host.name]:
            read = self._reads[node.name]
            result = read.result() if read.done() and not read.cancelled() else None
            if isinstance(result, NodeSetup):
                setups[node.name] = result
            else:
                errors.append(result.message if result else f"{node.name} did not answer in time")
        if setups or not errors:
            return setups, []
        message = f"its runtime and mount helpers are not compared with a running node: {'; '.join(errors)}"
        return {}, [Finding(check="running_nodes", host=host.name, message=message, warning=True)]


def _read(ssh: Ssh, node: Host, resolv_confs: list[str]) -> NodeSetup | ScalerError:
    function, request = "node.setup.read_running", {"resolv_confs": resolv_confs}
    return catch_error(lambda: host_script.read(ssh, node, function, request, NodeSetup, failed="it could not be read"))
