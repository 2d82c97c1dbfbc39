# ruff: noqa: PGH004
# ruff: noqa
# mypy: ignore-errors
"""kubectl's arguments, for the callers that do not use the client yet."""

import json
from scaler.gateways.kube import KubeError, SilentServerError
from scaler.gateways.kube.shim import refusal
from tests.fakes.kube_server import StatusError

_KINDS = {
    "node": "Node",
    "nodes": "Node",
    "secrets": "Secret",
    "namespaces": "Namespace",
    "services": "Service",
    "pods": "Pod",
    "configmaps": "ConfigMap",
    "endpoints": "Endpoints",
    "certificatesigningrequests.v1.certificates.k8s.io": "CertificateSigningRequest",
    "poddisruptionbudgets": "PodDisruptionBudget",
    "persistentvolumes": "PersistentVolume",
    "volumeattachments.storage.k8s.io": "VolumeAttachment",
    "statefulsets": "StatefulSet",
    "deployments.apps": "Deployment",
    "daemonsets.apps": "DaemonSet",
    "leases.coordination.k8s.io": "Lease",
    "endpointslices.discovery.k8s.io": "EndpointSlice",
    "storageclasses": "StorageClass",
    "serviceaccounts": "ServiceAccount",
    "apiservices.apiregistration.k8s.io": "APIService",
    "events": "Event",
    "limitranges": "LimitRange",
    "resourcequotas": "ResourceQuota",
    "networkpolicies": "NetworkPolicy",
    "deployments": "Deployment",
    "persistentvolumeclaims": "PersistentVolumeClaim",
    "ReplicaSet": "ReplicaSet",
    "Job": "Job",
    "jobs.batch": "Job",
}


def _has(told, labels):
    return bool(labels.items() <= told["metadata"].get("labels", {}).items())


class Shim:
    def call(self, argv, *, stdin="", timeout=30):
        server, self = self.server, self.connection._handle.__self__
        words = [word for word in argv if not word.startswith("--request-timeout=")]
        with self._guard:
            if why := self.down or self.unreached(server):
                raise SilentServerError(why)
            if said := self.refuse(words):
                raise refusal(words, said)
            try:
                if words[:2] == ["create", "--dry-run=server"]:
                    for each in json.loads(stdin)["items"]:
                        self._admit(each)
                    return ""
                return self._call(words)
            except StatusError as e:
                status = e.response.json()
                raise KubeError(f"kubectl create: Error from server ({status['reason']}): {status['message']}")

    def _call(self, argv: list[str]) -> str:  # noqa: C901, PLR0911, PLR0912 - one case a verb
        match argv:
            case ["get", "--raw", "/readyz"]:
                return "ok"
            case ["get", "--raw", "/readyz?verbose"]:
                return "[+]ping ok\n[+]etcd ok\nreadyz check passed\n"
            case ["get", "--raw", path] if path.endswith("/proxy/healthz"):
                if why := self.kubelet_fails(path.split("/")[4]):
                    raise KubeError(f"kubectl get --raw: {why}")
                return "ok"
            case ["get", "--raw", "/version"]:
                return json.dumps({"gitVersion": f"v{self.kubernetes}"})
            case ["version", "-o", "json"]:
                return json.dumps({"serverVersion": {"gitVersion": f"v{self.kubernetes}"}})
            case ["certificate", "approve", *names]:
                for name in names:
                    self._existing("CertificateSigningRequest", name)["status"]["conditions"] = [
                        {"type": "Approved", "status": "True"}
                    ]
                    self._approve(self._existing("CertificateSigningRequest", name))
            case ["annotate", "nodes", *rest]:
                names = [word for word in rest if "=" not in word and not word.startswith("--") and word[-1] != "-"]
                for name in names:
                    self._annotate(name, [word for word in rest if word not in names and not word.startswith("--")])
            case ["cordon" | "uncordon" as verb, *names]:
                for name in names:
                    self._existing("Node", name)["spec"]["unschedulable"] = verb == "cordon"
            case ["get", "pods", "--all-namespaces", selector, "-o", "json"]:
                self._start_pods()
                on = selector.removeprefix("--field-selector=spec.nodeName=")
                return json.dumps({"items": [p for p in self._all("Pod") if p["spec"]["nodeName"] == on]})
            case ["get", "poddisruptionbudgets", "--all-namespaces", "-o", "json"]:
                return json.dumps({"items": self._all("PodDisruptionBudget")})
            case ["get", "nodes", "-l", selector, "-o", "json"]:
                label = tuple(selector.split("="))
                nodes = [told for told in self._all("Node") if label in told["metadata"].get("labels", {}).items()]
                return json.dumps({"items": nodes})
            case ["get", "namespaces", "-l", selector, "-o", "json"]:
                label = tuple(selector.split("="))
                spaces = [
                    told for told in self._all("Namespace") if label in told["metadata"].get("labels", {}).items()
                ]
                return json.dumps({"items": spaces})
            case ["get", kinds, "-A", "-o", "json"]:
                wanted = {_KINDS[kind] for kind in kinds.split(",")}
                return json.dumps({"items": [told for (k, _, _), told in self.objects.items() if k in wanted]})
            case ["delete", "-n", space, "pod", name, "--wait=false"]:
                self._existing("Pod", name, space)
                if self.pod_ends(name):
                    del self.objects["Pod", space, name]
            case ["delete", "-n", space, _, "-l", selector, *_]:
                labels = dict(word.split("=") for word in selector.split(","))
                for key in [k for k, told in self.objects.items() if k[1] == space and _has(told, labels)]:
                    del self.objects[key]
            case ["get", kinds, "-n", space, "-l", selector, "-o", "json"]:
                wanted, labels = {_KINDS[kind] for kind in kinds.split(",")}, dict([selector.split("=")])
                found = [each for (k, s, _), each in self.objects.items() if k in wanted and s == space]
                return json.dumps({"items": [each for each in found if _has(each, labels)]})
            case ["get", kinds, *rest, "-o", "json"]:
                wanted = {_KINDS[kind] for kind in kinds.split(",")}
                space = rest[1] if rest[:1] == ["-n"] else ""
                items = [told for (k, s, _), told in self.objects.items() if k in wanted and s == space]
                return json.dumps({"kind": "List", "items": items})
            case ["delete", "pods", *names, "-n", space, "--ignore-not-found", "--force", "--grace-period=0", _]:
                for name in names:
                    self._ended(self.objects["Pod", space, name])
            case ["delete", "pods", "--all", "-n", space, *_]:
                for key in [k for k in self.objects if k[:2] == ("Pod", space)]:
                    del self.objects[key]
            case ["get", "-n", _, "events", *_]:
                return "Warning Failed: no such image\nNormal Pulling: pulling image\n"
            case ["logs", "-n", space, name]:
                return self.pod_log(self._existing("Pod", name, space)["spec"]["nodeName"])
            case ["exec", "-n", space, name, *_, "--", "sh", "-c", script]:
                return self.pod_answers(self._existing("Pod", name, space)["spec"]["nodeName"], script)
            case _:
                raise KubeError(f"error: unknown command {argv}")
        return ""

    def _annotate(self, name: str, words: list[str]) -> None:
        annotations = self._existing("Node", name)["metadata"].setdefault("annotations", {})
        for word in words:
            key, equals, value = word.partition("=")
            if equals:
                annotations[key] = value
            else:
                annotations.pop(key.removesuffix("-"), None)
