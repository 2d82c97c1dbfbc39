"""The nodes and workloads of one case, and what their clients notice. Nothing here asks scaler what happened."""

from __future__ import annotations

import threading
import time
from collections import Counter
from typing import TYPE_CHECKING, Any

from tests.contract.drain import objects
from tests.contract.drain.site import Site, until
from tests.servers import workloads

if TYPE_CHECKING:
    from collections.abc import Collection

    from tests.contract.drain.faults.draw import Case, Workload
    from tests.servers.kubernetes import ApiServer

Json = dict[str, Any]
DAEMON = "agent"
GRACE_SECONDS, SHUTDOWN_SECONDS = 5, 1.5
_KEEP_OFF = [{"key": "setup", "effect": "NoSchedule"}]


class Cluster:
    """A site with its own kubelets. ``outages`` has the apps that were without an endpoint that serves."""

    def __init__(self, server: ApiServer, case: Case) -> None:
        self.name = f"seed{case.seed}"
        self.http = workloads.client(server)
        self.kubelets = workloads.Kubelets(self.http, self.name, shutdown_seconds=SHUTDOWN_SECONDS)
        self.site = Site(server, self.kubelets, self.name)
        self.replicas = {each.name: each.replicas for each in case.workloads}
        self.drained: list[str] = []
        self.staying: list[str] = []
        self.outages: set[str] = set()
        self.log: list[str] = []
        self._began = time.monotonic()
        self._lock = threading.RLock()
        self._services = [*self.replicas, DAEMON]
        self._slices: dict[str, Json] = {}
        # The EndpointSlices as kube-proxy last saw them, while it is not connected.
        self._stale_slices: dict[str, Json] | None = None
        self._is_judging = False
        self.kubelets.on_exit = self._record_outages
        for follow in (self.kubelets.run, self._follow_slices):
            threading.Thread(target=follow, daemon=True).start()

    def note(self, message: str) -> None:
        self.log.append(f"{time.monotonic() - self._began:6.1f}  {message}")

    def patch(self, path: str, changes: Json, **query: str) -> None:
        headers = {"Content-Type": "application/merge-patch+json"}
        self.http.patch(path, json=changes, headers=headers, params=query).raise_for_status()

    def nodes(self) -> dict[str, Json]:
        listed = self.http.get("/api/v1/nodes", params={"labelSelector": f"site={self.name}"}).json()
        return {node["metadata"]["name"]: node for node in listed["items"]}

    def build(self, case: Case) -> None:
        """Start the drawn number of pods on the nodes that are drained, and then the others on those that stay."""
        self.drained = [self.site.add_node() for _ in range(case.drained)]
        for each in case.workloads:
            self.site.create(*_manifests(each))
        self._wait_for({each.name: each.drained for each in case.workloads})
        self._taint(_KEEP_OFF)
        self.staying = [self.site.add_node() for _ in range(case.staying)]
        for each in case.workloads:
            path = f"/apis/apps/v1/namespaces/{self.name}/{each.kind.lower()}s/{each.name}"
            self.patch(path, {"spec": {"replicas": each.replicas}})
        self._wait_for(self.replicas)
        self._taint(None)
        self.site.create(objects.daemon_set(DAEMON, terminationGracePeriodSeconds=GRACE_SECONDS), _service(DAEMON))
        until(lambda: not self.lacking(self.site.names), "all workloads have their endpoints")
        self.site.settle()
        self._is_judging = True

    def lacking(self, nodes: Collection[str]) -> list[str]:
        """Return the apps that lack a pod which runs for good, and is an endpoint; the daemon needs ``nodes``."""
        endpoints = {uid for app in self._services for uid in self._endpoints(app, self._slices)}
        running: Counter[str] = Counter()
        for pod in self.http.get(f"/api/v1/namespaces/{self.name}/pods").json()["items"]:
            uid, app = pod["metadata"]["uid"], pod["metadata"]["labels"].get("app")
            is_reached = uid in endpoints or app not in self._services
            is_wanted = "deletionTimestamp" not in pod["metadata"] and (
                app != DAEMON or pod["spec"].get("nodeName") in nodes
            )
            running[app] += is_reached and is_wanted and self.kubelets.runs(uid) and not self.kubelets.crashes(uid)
        return sorted(Counter({**self.replicas, DAEMON: len(nodes)}) - running)

    def disconnect_kube_proxy(self, seconds: float) -> None:
        """Let clients use the present endpoints for ``seconds``."""
        with self._lock:
            self._stale_slices = dict(self._slices)
        timer = threading.Timer(seconds, self._connect_kube_proxy)
        timer.daemon = True
        timer.start()

    def close(self) -> None:
        self._is_judging = False
        for kind in ("apis/apps/v1/{}/replicasets", "api/v1/{}/replicationcontrollers", "api/v1/{}/services"):
            self.http.delete("/" + kind.format(f"namespaces/{self.name}"))
        self.site.close()

    def _connect_kube_proxy(self) -> None:
        self.note("kube-proxy has the present endpoints again")
        self._stale_slices = None

    def _taint(self, taints: list[Json] | None) -> None:
        for name in self.drained:
            self.patch(f"/api/v1/nodes/{name}", {"spec": {"taints": taints}})

    def _wait_for(self, replicas: dict[str, int]) -> None:
        until(lambda: self.kubelets.ready(self.name) == Counter(replicas), f"the Ready pods {replicas}")

    def _follow_slices(self) -> None:
        path = f"/apis/discovery.k8s.io/v1/namespaces/{self.name}/endpointslices"
        for change, body in workloads.watch(self.http, path):
            with self._lock:
                self._slices[body["metadata"]["name"]] = {**body, "endpoints": []} if change == "DELETED" else body
            self._record_outages()

    def _endpoints(self, app: str, slices: dict[str, Json]) -> list[str]:
        """Return the UIDs of the pods that are ready endpoints of ``app``."""
        with self._lock:
            own = [each for each in slices.values() if each["metadata"]["labels"]["kubernetes.io/service-name"] == app]
        endpoints = [endpoint for each in own for endpoint in each["endpoints"] or ()]
        return [endpoint["targetRef"]["uid"] for endpoint in endpoints if endpoint["conditions"]["ready"]]

    def _record_outages(self) -> None:
        with self._lock:
            for app in set(self._services) - self.outages if self._is_judging else ():
                if not any(map(self.kubelets.runs, self._endpoints(app, self._stale_slices or self._slices))):
                    self.outages.add(app)
                    self.note(f"OUTAGE: {app} has no ready endpoint that runs")


def _manifests(workload: Workload) -> list[Json]:
    name, pod = workload.name, {"terminationGracePeriodSeconds": GRACE_SECONDS}
    if workload.kind == "StatefulSet":
        body = objects.stateful_set(name, workload.drained, **pod)
    else:
        body = objects.deployment(name, workload.drained, workload.strategy, **pod)
    # A wider selector has only this label.
    body["spec"]["template"]["metadata"]["labels"]["group"] = name
    budgets = [objects.budget(name, **workload.budget)] if workload.budget else []
    return [body, _service(name), *budgets]


def _service(app: str) -> Json:
    return objects.manifest("v1", "Service", app, selector={"app": app}, ports=[{"port": 80}])
