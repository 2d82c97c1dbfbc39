"""Inject the fault of a case, and take it back."""

from __future__ import annotations

import base64
import threading
from itertools import count
from typing import TYPE_CHECKING

from tests.contract.drain import objects
from tests.contract.drain.faults.draw import VICTIM, Fault
from tests.contract.drain.faults.servers import WEBHOOK_SECONDS, Webhook
from tests.contract.drain.site import until
from tests.servers.tls import authority
from tests.unit.workloads import HOSTNAME

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.contract.drain.faults.cluster import Cluster
    from tests.contract.drain.faults.draw import Case
    from tests.contract.drain.faults.servers import ApiProxy

AUTOSCALER_TAINT = "ToBeDeletedByClusterAutoscaler"
_WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"


class Injection:
    """``stop_controllers`` returns once the controller manager is stopped; ``dead`` has the dead worker."""

    def __init__(self, case: Case, cluster: Cluster, proxy: ApiProxy, stop_controllers: Callable[[], object]) -> None:
        self._case, self._cluster, self._proxy, self._stop_controllers = case, cluster, proxy, stop_controllers
        self._webhook: Webhook | None = None
        self.has_begun = False
        self.dead: set[str] = set()

    def begin(self) -> None:
        case, cluster = self._case, self._cluster
        self.has_begun = True
        match case.fault:
            case Fault.api_away:
                self._cut_api()
            case Fault.controllers_away:
                self._stop_controllers()
            case Fault.uncordon if case.variant == "by the autoscaler":
                self._clean_taints()
            case Fault.uncordon:
                self._start_bare_pod(cluster.drained[case.moment.node])
            case Fault.crash:
                cluster.kubelets.crashing[cluster.name, VICTIM] = case.variant
            case Fault.selector:
                self._start_adopter()
            case Fault.webhook:
                self._register_webhook()
            case Fault.dead_worker:
                node = cluster.drained[case.moment.node] if case.variant == "drained" else cluster.staying[0]
                self.dead.add(node)
                cluster.kubelets.freeze(node)
        cluster.note(f"FAULT: {case.fault}")

    def end(self) -> None:
        """Repair what keeps pods from running."""
        self._cluster.kubelets.crashing.clear()
        while self.dead:
            self._cluster.kubelets.resume(self.dead.pop())
        if self._webhook:
            self._cluster.http.delete(f"{_WEBHOOKS}/{self._cluster.name}")

    def _cut_api(self) -> None:
        """Cut the response to one of the next requests, and all connections after it."""
        proxy, seconds, requests = self._proxy, self._case.variant, count()

        def end() -> None:
            proxy.is_away = False
            self._cluster.note("the API is back")

        def count_response() -> None:
            if next(requests) == self._case.seed % 5:
                proxy.is_away = True
                self._cluster.note("the API is away")
                # The longer the outage, the longer a client of the API backs off.
                self._cluster.disconnect_kube_proxy(2 * seconds)
                timer = threading.Timer(seconds, end)
                timer.daemon = True
                timer.start()

        proxy.before_response = count_response

    def _clean_taints(self) -> None:
        """Remove the autoscaler's taint and the cordon, as the Cluster Autoscaler does when it starts."""
        for name, node in self._cluster.nodes().items():
            taints = node["spec"].get("taints", [])
            if any(taint["key"] == AUTOSCALER_TAINT for taint in taints):
                self._uncordon(name, [taint for taint in taints if taint["key"] != AUTOSCALER_TAINT])

    def _uncordon(self, name: str, taints: list[dict[str, str]]) -> None:
        # The node controller would remove the cordon's taint a moment later.
        kept = [taint for taint in taints if taint["key"] != "node.kubernetes.io/unschedulable"]
        self._cluster.patch(f"/api/v1/nodes/{name}", {"spec": {"unschedulable": False, "taints": kept}})
        self._cluster.note(f"{name} is uncordoned")

    def _start_bare_pod(self, node: str) -> None:
        cluster = self._cluster
        self._uncordon(node, cluster.nodes()[node]["spec"].get("taints", []))
        cluster.site.create(objects.pod("bare", "bare", nodeName=node, volumes=objects.on_disk("data")))
        cluster.replicas["bare"] = 1
        until(lambda: cluster.kubelets.ready(cluster.name)["bare"], "the bare pod runs")

    def _start_adopter(self) -> None:
        """Start a controller that selects the victim's pods, and so adopts one that has no controller."""
        cluster, kind, labels = self._cluster, self._case.variant, {"group": VICTIM}
        template = objects.pod_template("adopter", "10m")
        template["metadata"]["labels"] |= labels
        if kind == "DaemonSet":
            body = objects.manifest("apps/v1", kind, "adopter", selector={"matchLabels": labels}, template=template)
        else:
            template["spec"]["nodeSelector"] = {HOSTNAME: cluster.staying[0]}
            version, selector = ("apps/v1", {"matchLabels": labels}) if kind == "ReplicaSet" else ("v1", labels)
            body = objects.manifest(version, kind, "adopter", replicas=1, selector=selector, template=template)
        cluster.site.create(body)
        until(lambda: cluster.kubelets.ready(cluster.name)["adopter"], "the adopter's pods run")

    def _register_webhook(self) -> None:
        cluster = self._cluster
        self._webhook = webhook = Webhook()
        ca = base64.b64encode(authority().cert_pem.bytes()).decode()
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["pods"]}
        hook = {
            "name": "labels.example.test",
            "clientConfig": {"url": f"https://{webhook.address}/", "caBundle": ca},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": cluster.name}},
            "rules": [rule],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "timeoutSeconds": WEBHOOK_SECONDS,
        }
        cluster.http.post(_WEBHOOKS, json={"metadata": {"name": cluster.name}, "webhooks": [hook]}).raise_for_status()
        (pod, *_) = (each for each in cluster.site.pods() if each.spec.node in cluster.staying)

        def is_in_effect() -> bool:
            path = f"/api/v1/namespaces/{cluster.name}/pods/{pod.metadata.name}"
            cluster.patch(path, {"metadata": {"annotations": {"probe": "yes"}}}, dryRun="All")
            return webhook.was_called

        until(is_in_effect, "the API server calls the webhook")
        webhook.denial = self._case.variant
