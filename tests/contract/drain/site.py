"""A namespace with nodes of its own on the real control plane, so that several cases can run at once."""

from __future__ import annotations

import copy
from contextlib import suppress
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.kube import Kube, KubeError, nodes, pods, resources
from scaler.clients.local.process import run
from scaler.drain.check import check_drain
from scaler.drain.steps.cordon import CORDON_NODES
from scaler.drain.steps.drain_nodes import DRAIN_NODES
from scaler.engine.context import RunContext
from scaler.model.findings import later_of
from scaler.model.plans.plan import RecordedIdentity, StepSpec
from scaler.model.plans.pool_plan import PoolPlan, PoolUnit, Wants
from scaler.model.state import ClusterState
from tests.contract.drain.objects import ZONE, Json, manifest
from tests.messages import texts
from tests.unit.workloads import HOSTNAME

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.drain.forecast.forecast import Forecast
    from scaler.model.drain import Drain
    from scaler.model.pods import Pod
    from tests.servers.kubernetes import ApiServer
    from tests.servers.workloads import Kubelets

CLOCK = SystemClock()
SECONDS = 120


class _Context(RunContext):
    traffic_wait_seconds = 0
    drain_surge = True


def until(condition: Callable[[], object], what: str) -> None:
    assert not wait_while(CLOCK, lambda: not condition(), timeout=SECONDS, every=0.2), f"not seen: {what}"


class Site:
    """``operate`` is called while pods are awaited or drained: it does what the operators of the site would."""

    def __init__(self, server: ApiServer, kubelets: Kubelets, name: str) -> None:
        self.server, self.kubelets, self.name = server, kubelets, name
        self.kube = Kube.connect(server.kubeconfig)
        self.names: list[str] = []
        self.warnings: list[str] = []
        self.operate: Callable[[], None] = lambda: None
        self.kube.create([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}])

    def add_node(self, cpu: str = "4", zone: str = "a", **spec: Any) -> str:
        name = f"{self.name}-n{len(self.names) + 1}"
        has = {"cpu": cpu, "memory": "16Gi", "pods": "110"}
        status = {"allocatable": has, "capacity": has, "conditions": [{"type": "Ready", "status": "True"}]}
        metadata = {"name": name, "labels": {HOSTNAME: name, ZONE: zone, "site": self.name}}
        self.kube.create([{"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec, "status": status}])
        self.names.append(name)
        return name

    def create(self, *objects: Json) -> None:
        """Create ``objects``, whose pods run only on this site's nodes, and the claims that they name."""
        for body in map(copy.deepcopy, objects):
            body["metadata"]["namespace"] = self.name
            spec = body["spec"] if body["kind"] == "Pod" else body["spec"].get("template", {}).get("spec", {})
            spec.setdefault("nodeSelector", {})["site"] = self.name
            for volume in spec.get("volumes", ()):
                if "persistentVolumeClaim" in volume:
                    self._create_claim(volume["persistentVolumeClaim"]["claimName"])
            self.kube.create([body])

    def _create_claim(self, name: str) -> None:
        if self.kube.find(resources.PERSISTENT_VOLUME_CLAIMS, name, namespace=self.name):
            return
        size, volume = {"storage": "1Gi"}, f"{self.name}-{name}"
        modes = ["ReadWriteOnce" if name.startswith("rwo") else "ReadWriteMany"]
        reference = {"namespace": self.name, "name": name}
        source = {"driver": "disks.example.test", "volumeHandle": volume}
        self.kube.create(
            [
                manifest(
                    "v1", "PersistentVolume", volume, capacity=size, accessModes=modes, claimRef=reference, csi=source
                )
            ]
        )
        self.kube.patch(resources.PERSISTENT_VOLUMES, volume, {"status": {"phase": "Bound"}}, subresource="status")
        body = manifest(
            "v1", "PersistentVolumeClaim", name, volumeName=volume, accessModes=modes, resources={"requests": size}
        )
        body["metadata"] |= {"namespace": self.name, "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
        self.kube.create([body])

    def pods(self, app: str = "") -> list[Pod]:
        return pods.in_namespace(self.kube, self.name, f"app={app}" if app else "")

    def is_settled(self) -> bool:
        """Return whether each pod is Ready or unschedulable, and the status of all objects shows the pods."""
        self.operate()
        existing = self.pods()
        if not all(pod.working or pod.unschedulable for pod in existing):
            return False
        ready = self.kubelets.ready(self.name)
        kinds = (resources.DEPLOYMENTS, resources.STATEFUL_SETS, resources.DAEMON_SETS)
        for body in self.kube.get(kinds, namespace=self.name):
            app, status = body["metadata"]["name"], body["status"]
            own = [pod for pod in existing if pod.metadata.labels["app"] == app]
            # A StatefulSet creates no pod after one that is not Ready.
            is_complete = len(own) == body["spec"].get("replicas", len(own)) or any(pod.unschedulable for pod in own)
            if not (own and is_complete and status.get("readyReplicas", status.get("numberReady", 0)) == ready[app]):
                return False
        for budget in (each for each in pods.budgets(self.kube) if each.metadata.namespace == self.name):
            if not budget.current or budget.status.healthy != sum(
                pod.working and budget.guards(pod) for pod in existing
            ):
                return False
        quotas = self.kube.get(resources.RESOURCE_QUOTAS, namespace=self.name)
        return all(each["status"].get("used", {}).get("pods") == str(len(existing)) for each in quotas)

    def settle(self) -> None:
        """Wait until nothing changes any more, and begin to count Ready pods."""
        until(self.is_settled, f"the pods of {self.name} have started")
        self.kubelets.begin_counting(self.name)

    def lowest(self, app: str) -> int:
        return self.kubelets.lowest[self.name, app]

    def highest(self, app: str) -> int:
        return self.kubelets.highest[self.name, app]

    def plan(self, names: Sequence[str], drain: Drain) -> Forecast:
        """Return scaler's forecast; raises PreflightError."""
        cluster = SimpleNamespace(settings=SimpleNamespace(drain_surge=True))
        session: Any = SimpleNamespace(kube=self.kube, cluster=cluster)
        state = ClusterState(server_version=self.kube.version(), nodes=tuple(nodes(self.kube, self.names)))
        return check_drain(session, state, names, drain)

    def remove(self, names: Sequence[str], drain: Drain, *, at_once: bool = False) -> dict[str, str]:
        """Plan, cordon, drain and delete the nodes with scaler's steps; return what failed or is left, by node."""
        units = tuple(PoolUnit(name=name, what="node") for name in names)
        plan = PoolPlan(
            change="remove-node",
            cluster=self.name,
            hosts=units,
            steps=(StepSpec(step="nodes_drained", hosts=tuple(names)),),
            drain=drain,
            pods=self.plan(names, drain).pods,
            identities={node.name: RecordedIdentity(uid=node.metadata.uid) for node in nodes(self.kube, names)},
            wants=Wants(),
        )
        context = _Context(run="test", plan=plan, kube=self.kube, clock=CLOCK, say=lambda _: self.operate())
        failures = CORDON_NODES.apply(context, units)
        for batch in [units] if at_once else [(unit,) for unit in units]:
            failures |= DRAIN_NODES.apply(context, batch)
            for name in (unit.name for unit in batch if unit.name not in failures):
                self._delete_node(name)
        context.finish()
        self.warnings = texts(context.findings)
        return later_of(context.findings) | failures

    def remove_with_kubectl(self, names: Sequence[str], seconds: int) -> bool:
        """Cordon, drain and delete the nodes with kubectl; return whether each drain succeeded."""
        self.kube.cordon(names)
        self.operate()
        kubectl = [str(self.server.kubectl), f"--kubeconfig={self.server.kubeconfig}"]
        for name in names:
            drain = ["drain", name, "--ignore-daemonsets", "--allow-volume-loss", f"--timeout={seconds}s"]
            if run([*kubectl, *drain], check=False).status:
                return False
            self._delete_node(name)
        return True

    def _delete_node(self, name: str) -> None:
        self.kube.delete(resources.NODES, [name])
        self.names.remove(name)
        pods.delete_orphans(self.kube, name)

    def close(self) -> None:
        """Delete the workloads and the nodes, which would slow down later cases."""
        for kind in (
            resources.DEPLOYMENTS,
            resources.STATEFUL_SETS,
            resources.DAEMON_SETS,
            resources.DISRUPTION_BUDGETS,
            resources.PODS,
        ):
            with suppress(KubeError):
                names = [body["metadata"]["name"] for body in self.kube.get(kind, namespace=self.name)]
                self.kube.delete(kind, names, namespace=self.name, grace_seconds=0)
        self.kube.delete(resources.NODES, self.names)
