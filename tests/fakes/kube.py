"""A cluster in memory behind the real client of the API."""

from __future__ import annotations

import base64
import copy
import json
import re
import threading
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any

import httpx2 as httpx
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from scaler.clients.kube import Kube, NoAnswerError, SilentServerError, resources
from scaler.clients.kube.resources import Resource
from scaler.model.versions import minor
from scaler.pki.certificates import new_key
from tests.fakes import kube_server
from tests.fakes.kube_server import Loopback, Request, Status, StatusError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from tests.fakes.clock import FakeClock

__all__ = ["TIMEOUT", "FakeKube", "JsonObject", "Request", "Status", "all_well", "node"]

JsonObject = dict[str, Any]
TIMEOUT = "no answer within 20 s"
_NAME = re.compile(r"[a-z0-9]([-.:a-z0-9]*[a-z0-9])?")
_TOKEN = re.compile(r"bootstrap-token-([a-z0-9]{6})")
_GROUPS = {"ReplicaSet": "apps/v1", "StatefulSet": "apps/v1", "DaemonSet": "apps/v1", "Job": "batch/v1"}


class FakeKube(Kube):
    """The real client, without retries, and its API server, which allocates pod CIDRs, starts pods and signs CSRs.

    ========================  =====================================================================================
    ``cidrs``                 the ranges that it can still allocate
    ``down``                  why no request is answered; TIMEOUT makes them time out
    ``unreached``             the same for one server, "" for the load balancer
    ``failed_checks``         the checks of /readyz that fail on a server
    ``refuse``                a Status for a request, or the message of a 403
    ``policy``                why admission denies an object
    ``custom``                the resources of CRDs; that of a stored object with an ``apiVersion`` is added
    ``before_get``            called before objects are read; ``on_approved`` and ``on_lease`` after those writes
    ``pod_answers``           the output of a script in a pod on a node; ``pod_log`` its log
    ``pod_ends``              whether a deleted pod ends at once; its controller creates another on an uncordoned node
    ``pod_has_ipv6``          whether pods on a node get a second address; ``dual_stack`` whether Services can
    ``pod_statuses``          the status of pods that do not start, by name
    ``pod_fits``              whether the scheduler may place a test pod on a node
    ``place_pod``             which of the uncordoned nodes gets the replacement of a pod
    ``pods_keep_status``      whether a pod that has started is left alone, which is much faster for many pods
    ``kubelet_fails``         why the API servers get no answer from a node's kubelet
    ``unavailable``           the servers that do not reach an aggregated API, by its path
    ``without_issuers``       the servers that have not loaded their OIDC issuers
    ``requests``, ``evicted``   the requests, and the pods that it evicted, in order
    ========================  =====================================================================================
    """

    def __init__(self, clock: FakeClock, *, version: str = "1.20.2", cidrs: Sequence[str] = ()) -> None:
        super().__init__(Loopback(self.handle), clock, attempts=1)
        self.clock = clock
        self.kubernetes = version
        self.metrics_of: dict[str, str] = {}
        self.cidrs = list(cidrs)
        self.cidr_delay = 0.0
        self.down = ""
        self.unreached: Callable[[str], str] = lambda _: ""
        self.failed_checks: Callable[[str], Sequence[str]] = lambda _: ()
        self.custom: list[Resource] = []
        self.requests: list[Request] = []
        self.signs = True
        self.watches = False
        self.objects: dict[tuple[str, str, str], JsonObject] = {}
        self.ever: list[JsonObject] = []
        self.on_approved: list[Callable[[JsonObject], None]] = []
        self.on_lease: list[Callable[[JsonObject], None]] = []
        self.before_get: list[Callable[[], None]] = []
        self.refuse: Callable[[Request], Status | str | None] = lambda _: None
        self.pod_log: Callable[[str], str] = lambda _: "scaler-verify-runs\n"
        self.pod_answers: Callable[[str, str], str] = all_well
        self.pod_starts: Callable[[str], bool] = lambda _: True
        self.pod_has_ipv6: Callable[[str], bool] = lambda _: False
        self.pod_statuses: dict[str, JsonObject] = {}
        self.dual_stack = False
        self.pod_fits: Callable[[str], bool] = lambda _: True
        self.pod_ends: Callable[[str], bool] = lambda _: True
        self.place_pod: Callable[[list[str]], str] = lambda names: next(iter(names), "")
        self.pods_keep_status = False
        self.kubelet_fails: Callable[[str], str] = lambda _: ""
        self.policy: Callable[[JsonObject], str] = lambda _: ""
        self.authorizes: Callable[[JsonObject], bool] = lambda _: True
        self.unavailable: dict[str, set[str]] = {}
        self.without_issuers: set[str] = set()
        self.evicted: list[str] = []
        self._key = new_key()
        self._guard = threading.RLock()
        self._serial = 0
        for namespace in ("default", "kube-system"):
            self._store({"kind": "Namespace", "metadata": {"name": namespace}})

    def watch(self, resource: Resource, **selection: Any) -> Iterator[tuple[str, JsonObject]]:
        """End at once unless ``watches`` is set: objects change here only when they are read, and so do the hooks."""
        return super().watch(resource, **selection) if self.watches else iter(())

    # What tests read and set.

    def of(self, kind: str) -> dict[str, JsonObject]:
        return {name: item for (k, _, name), item in self.objects.items() if k == kind}

    def tokens(self) -> set[str]:
        """Return the names of the Secrets, except the journals and the record of what was applied."""
        return {name for name in self.of("Secret") if not name.startswith(("scaler-run-", "scaler-applied"))}

    def add_node(self, name: str, **changes: Any) -> JsonObject:
        item = node(name, **changes)
        self._store(item)
        return item

    def add_pod(self, name: str, node: str, owner: str = "", **more: Any) -> JsonObject:
        """Add a pod on ``node``; ``owner`` is its controller as KIND/NAME."""
        kind, _, parent = owner.partition("/")
        reference = {"apiVersion": _GROUPS.get(kind, "v1"), "kind": kind, "name": parent, "uid": f"uid-{parent}"}
        owners = [{**reference, "controller": True}] if owner else []
        metadata = {
            "name": name,
            "namespace": more.pop("namespace", "default"),
            "labels": dict(more.pop("labels", {})),
            "annotations": dict(more.pop("annotations", {})),
            "ownerReferences": owners,
        }
        status = {"phase": more.pop("phase", "Running")}
        item = {"kind": "Pod", "metadata": metadata, "spec": {"nodeName": node, **more}, "status": status}
        self._store(item)
        return item

    def add(self, kind: str, name: str, namespace: str = "", **more: Any) -> JsonObject:
        """Add any other object."""
        meta = {"name": name, **({"namespace": namespace} if namespace else {})}
        item = {"kind": kind, "metadata": meta, **more}
        self._store(item)
        return item

    def add_dns(self) -> None:
        """Add the Service kube-dns with a Ready endpoint."""
        self.add("Service", "kube-dns", "kube-system", spec={"clusterIP": "10.96.0.10", "ports": [{"port": 53}]})
        self.add("Endpoints", "kube-dns", "kube-system", subsets=[{"addresses": [{"ip": "10.244.0.2"}]}])

    def submit(self, name: str, **spec: object) -> None:
        """Add a CertificateSigningRequest, as a kubelet would."""
        item = {"kind": "CertificateSigningRequest", "metadata": {"name": name}, "spec": dict(spec), "status": {}}
        with self._guard:
            self._store(item)

    def approved(self) -> set[str]:
        found = self.of("CertificateSigningRequest").items()
        return {n for n, csr in found if csr["status"].get("conditions")}

    # The server.

    def handle(self, server: str, http: httpx.Request) -> httpx.Response:
        """Answer a request to ``server``."""
        with self._guard:
            request, resource = kube_server.parse(http, self._resources)
            if request.verb in {"get", "list"} and resource and resource.kind != "Lease" and not request.subresource:
                for hook in self.before_get:
                    hook()
            if why := self.down or self.unreached(server):
                raise (NoAnswerError if why == TIMEOUT else SilentServerError)(why)
            if request.name in self.unavailable:
                is_unavailable = server in self.unavailable[request.name]
                return (
                    httpx.Response(503, text="error trying to reach service")
                    if is_unavailable
                    else httpx.Response(200, json={})
                )
            if resource is None and request.name.startswith("/api"):
                eviction = "v1" if minor(self.kubernetes) >= (1, 22) else "v1beta1"
                return httpx.Response(200, json=kube_server.discovery(request.name, self._resources(), eviction))
            self.requests.append(request)
            if refusal := self.refuse(request):
                raise StatusError(*(Status(403, "Forbidden", refusal) if isinstance(refusal, str) else refusal))
            if resource is None:
                return self._answer_path(server, request.name)
            if request.kind == "TokenReview":
                error = "authenticator not initialized" if server in self.without_issuers else "verify token"
                return httpx.Response(201, json={"status": {"error": f"[invalid bearer token, oidc: {error}]"}})
            answer = self._answer(request, http)
            if isinstance(answer, httpx.Response):
                return answer
            typed = answer if request.verb == "list" else {"apiVersion": resource.api_version, **answer}
            return httpx.Response(200, content=json.dumps(typed))

    def _resources(self) -> Iterator[Resource]:
        yield from resources.STABLE
        version = "v1" if minor(self.kubernetes) >= (1, 21) else "v1beta1"
        yield Resource("policy", "poddisruptionbudgets", version, "PodDisruptionBudget", namespaced=True)
        yield Resource("discovery.k8s.io", "endpointslices", version, "EndpointSlice", namespaced=True)
        yield from self.custom

    def _answer_path(self, server: str, path: str) -> httpx.Response:
        if path == "/version":
            return httpx.Response(200, json={"gitVersion": f"v{self.kubernetes}"})
        if path == "/metrics":
            return httpx.Response(200, text=f"go_goroutines 100\n{self.metrics_of.get(server, '')}")
        assert path == "/readyz", path
        failed = "".join(f"[-]{name} failed: reason withheld\n" for name in self.failed_checks(server))
        return httpx.Response(
            500 if failed else 200, text=f"[+]ping ok\n{failed}readyz check failed" if failed else "ok"
        )

    def _answer(self, request: Request, http: httpx.Request) -> JsonObject | httpx.Response:  # noqa: C901, PLR0911, PLR0912 - one case a verb
        verb, kind, name, namespace, subresource, body = request
        if verb in {"get", "list"}:
            self._allocate()
            self._start_pods()
        if verb == "list":
            items = [x for (k, s, _), x in self.objects.items() if k == kind and namespace in {"", s}]
            items = kube_server.select(items, http.url.params)
            if "watch" in http.url.params:
                return httpx.Response(
                    200, text="".join(f"{json.dumps({'type': 'ADDED', 'object': x})}\n" for x in items)
                )
            return kube_server.page(items, http)
        if verb == "create" and not subresource:
            return self._create(request, dry_run="dryRun" in http.url.params)
        if verb == "update" and kind == "Lease" and (kind, namespace, name) not in self.objects:
            # An update creates a missing Lease, unless it names the UID of the one that it replaces.
            self._must_match({"uid": ""}, {"uid": body["metadata"].get("uid", "")})
            return self._create(request, dry_run=False)
        stored = self._existing(kind, name, namespace)
        if verb == "get":
            return self._answer_kubelet(stored, subresource, http.url.params) if subresource else stored
        if subresource == "eviction":
            self._evict(stored, body)
            return {"kind": "Status", "status": "Success"}
        if verb == "delete":
            return self._delete(stored, body)
        self._must_match(stored["metadata"], body.get("metadata", {}))
        if "dryRun" in http.url.params:
            return stored
        if verb == "patch":
            changed = copy.deepcopy(stored)
            kube_server.merge(changed, body, strategic="strategic" in http.headers["Content-Type"])
            if "kind" in body:
                self._admit(changed)
            kube_server.merge(stored, body, strategic="strategic" in http.headers["Content-Type"])
        else:
            kept = {key: value for key, value in stored["metadata"].items() if key in {"uid", "creationTimestamp"}}
            stored.clear()
            stored.update(body, metadata=body["metadata"] | kept)
        self._written(stored)
        if subresource == "approval":
            self._approve(stored)
        if subresource == "finalize" and not stored["metadata"].get("finalizers"):
            del self.objects[kind, namespace, name]
        return stored

    def _create(self, request: Request, *, dry_run: bool) -> JsonObject:
        body: JsonObject = copy.deepcopy(request.body)
        if request.kind.endswith("SubjectAccessReview"):
            return {**body, "status": {"allowed": self.authorizes(body["spec"])}}
        if request.namespace:
            body["metadata"].setdefault("namespace", request.namespace)
        self._admit(body)
        if (request.kind, request.namespace, request.name) in self.objects:
            raise StatusError(409, "AlreadyExists", f'{request.kind} "{request.name}" already exists')
        if not dry_run:
            self._store(body)
            self._written(body)
        return body

    def _written(self, stored: JsonObject) -> None:
        self._serial += 1
        stored["metadata"]["resourceVersion"] = str(self._serial)
        for hook in self.on_lease if stored["kind"] == "Lease" else ():
            hook(copy.deepcopy(stored))

    @staticmethod
    def _must_match(meta: JsonObject, wanted: JsonObject) -> None:
        if any(key in wanted and wanted[key] != meta.get(key) for key in ("uid", "resourceVersion")):
            raise StatusError(409, "Conflict", "Precondition failed: the object has been modified")

    def _delete(self, stored: JsonObject, options: JsonObject) -> JsonObject:
        kind, meta = stored["kind"], stored["metadata"]
        self._must_match(meta, options.get("preconditions") or {})
        if options.get("dryRun"):
            return stored
        slow = kind == "Pod" and options.get("gracePeriodSeconds") != 0 and not self.pod_ends(meta["name"])
        is_unscheduled = kind == "Pod" and not stored["spec"].get("nodeName")
        if (slow and not is_unscheduled) or (kind == "Node" and meta.get("finalizers")):
            meta.setdefault("deletionTimestamp", self.clock.now().isoformat())
            return stored
        if kind == "Pod":
            self._ended(stored)
        else:
            del self.objects[kind, meta.get("namespace", ""), meta["name"]]
        for key in [key for key in self.objects if kind == "Namespace" and key[1] == meta["name"]]:
            del self.objects[key]
        if kind == "Secret":
            self._collect_garbage(meta["uid"])
        return {"kind": "Status", "status": "Success", "metadata": {}}

    def _collect_garbage(self, owner_uid: str) -> None:
        for key, item in list(self.objects.items()):
            if any(owner.get("uid") == owner_uid for owner in item["metadata"].get("ownerReferences", ())):
                del self.objects[key]

    def _answer_kubelet(self, stored: JsonObject, subresource: str, query: httpx.QueryParams) -> httpx.Response:
        name = stored["metadata"]["name"]
        if subresource == "proxy/healthz":
            if why := self.kubelet_fails(name):
                raise StatusError(503, "ServiceUnavailable", why)
            return httpx.Response(200, text="ok")
        if subresource == "log":
            return httpx.Response(200, text=self.pod_log(stored["spec"]["nodeName"]))
        if subresource == "portforward":
            port = int(query["ports"]).to_bytes(2, "little")
            return kube_server.upgraded((0, port), (1, port), (0, f"HTTP/1.0 200 OK\r\n\r\n{name}\n".encode()))
        assert subresource == "exec", subresource
        output = self.pod_answers(stored["spec"]["nodeName"], query.get_list("command")[-1])
        return kube_server.upgraded((1, b""), (1, output.encode()), (3, b'{"status": "Success"}'))

    def _store(self, item: JsonObject) -> None:
        self._serial += 1
        meta = item["metadata"]
        meta.setdefault("uid", f"uid-{self._serial}")
        meta.setdefault("resourceVersion", str(self._serial))
        group, _, version = item.get("apiVersion", "").rpartition("/")
        if group and not any(each.kind == item["kind"] for each in self._resources()):
            plural = re.sub("y$", "ie", item["kind"].lower()) + "s"
            self.custom.append(Resource(group, plural, version, item["kind"], "namespace" in meta))
        meta.setdefault("creationTimestamp", self.clock.now().isoformat())
        if item["kind"] == "Service":
            item["spec"].setdefault("clusterIP", "10.96.0.77")
            if self.dual_stack and item["spec"].get("ipFamilyPolicy", "SingleStack") != "SingleStack":
                item["spec"]["clusterIPs"] = [item["spec"]["clusterIP"], "fd00:96::77"]
            for port in item["spec"].get("ports", []) if item["spec"].get("type") == "NodePort" else []:
                port.setdefault("nodePort", 30000 + self._serial)
        if item["kind"] == "CertificateSigningRequest":
            item.setdefault("status", {})
            item["spec"].setdefault("username", "kubernetes-admin")
            item["spec"].setdefault("groups", ["system:masters"])
        self.objects[item["kind"], meta.get("namespace", ""), meta["name"]] = item
        self.ever.append(copy.deepcopy(item))

    def _admit(self, body: JsonObject) -> None:
        kind, name, space = body["kind"], body["metadata"]["name"], body["metadata"].get("namespace", "")
        if not _NAME.fullmatch(name):
            raise StatusError(422, "Invalid", f'{kind} "{name}" is invalid: metadata.name: Invalid value: "{name}"')
        if space:
            self._existing("Namespace", space)
        if kind == "CertificateSigningRequest":
            x509.load_pem_x509_csr(base64.b64decode(body["spec"]["request"]))
        if body.get("type") == "bootstrap.kubernetes.io/token":
            data = body["stringData"]
            match = _TOKEN.fullmatch(name)
            if not match or match[1] != data["token-id"] or not re.fullmatch("[a-z0-9]{16}", data["token-secret"]):
                raise StatusError(422, "Invalid", f'Secret "{name}" is invalid')
        if why := self.policy(body):
            raise StatusError(403, "Forbidden", f'{kind} "{name}" is forbidden: {why}')

    def _all(self, kind: str) -> list[JsonObject]:
        return [item for (k, _, _), item in self.objects.items() if k == kind]

    def _evict(self, pod: JsonObject, eviction: JsonObject) -> None:
        if eviction["apiVersion"] != ("policy/v1" if minor(self.kubernetes) >= (1, 22) else "policy/v1beta1"):
            raise StatusError(400, "BadRequest", f"no {eviction['apiVersion']}")
        self._must_match(pod["metadata"], eviction["deleteOptions"]["preconditions"])
        if any(self._allowed(budget) < 1 for budget in self._all("PodDisruptionBudget") if _guards(budget, pod)):
            message = "Cannot evict pod as it would violate the pod's disruption budget."
            raise StatusError(429, "TooManyRequests", message, {"causes": [{"reason": "DisruptionBudget"}]})
        self.evicted.append(pod["metadata"]["name"])
        self._delete(pod, {})

    def _allowed(self, budget: JsonObject) -> int:
        """Count as the API does how many of a budget's pods may be evicted, and write it into its status."""
        self._start_pods()
        conditions = [pod["status"]["conditions"][0]["status"] for pod in self._all("Pod") if _guards(budget, pod)]
        healthy, wanted = conditions.count("True"), self._desired_healthy(budget)
        budget["status"] = {
            "currentHealthy": healthy,
            "desiredHealthy": wanted,
            "disruptionsAllowed": max(0, healthy - wanted),
        }
        return max(0, healthy - wanted)

    def _desired_healthy(self, budget: JsonObject) -> int:
        if "minAvailable" in budget["spec"]:
            return int(budget["spec"]["minAvailable"])
        guarded = [pod["metadata"] for pod in self._all("Pod") if _guards(budget, pod)]
        owners = {(x["kind"], meta["namespace"], x["name"]) for meta in guarded for x in meta["ownerReferences"][:1]}
        return int(sum(self.objects[key]["spec"]["replicas"] for key in owners) - budget["spec"]["maxUnavailable"])

    def _ended(self, pod: JsonObject) -> None:
        """Remove a pod, and let its controller create another."""
        meta = pod["metadata"]
        del self.objects["Pod", meta["namespace"], meta["name"]]
        owner = next(iter(meta.get("ownerReferences", ())), None)
        if owner is None or owner["kind"] not in {"StatefulSet", "ReplicaSet"}:
            return
        uncordoned = [n["metadata"]["name"] for n in self._all("Node") if not n["spec"].get("unschedulable")]
        if {"operator": "Exists"} in pod["spec"].get("tolerations", ()) and pod["spec"]["nodeName"] in self.of("Node"):
            uncordoned = [pod["spec"]["nodeName"]]  # it tolerates the cordon, and the scheduler prefers the empty node
        name = meta["name"] if owner["kind"] == "StatefulSet" else f"{meta['name']}x"
        kept = {k: v for k, v in meta.items() if k in {"namespace", "labels", "annotations", "ownerReferences"}}
        spec = {**pod["spec"], "nodeName": self.place_pod(uncordoned)}
        self._store({"kind": "Pod", "metadata": {**kept, "name": name}, "spec": spec, "status": {}})

    def _existing(self, kind: str, name: str, space: str = "") -> JsonObject:
        try:
            return self.objects[kind, space, name]
        except KeyError:
            raise StatusError(404, "NotFound", f'{kind} "{name}" not found', {"name": name}) from None

    def _approve(self, csr: JsonObject) -> None:
        if self.signs:
            csr["status"]["certificate"] = self._sign(csr)
        for hook in self.on_approved:
            hook(csr)

    def _sign(self, csr: JsonObject) -> str:
        request = x509.load_pem_x509_csr(base64.b64decode(csr["spec"]["request"]))
        now = self.clock.now()
        builder = x509.CertificateBuilder().subject_name(request.subject).issuer_name(request.subject)
        builder = builder.public_key(request.public_key()).serial_number(x509.random_serial_number())
        builder = builder.not_valid_before(now).not_valid_after(now + timedelta(days=365))
        signed = builder.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
        return base64.b64encode(signed).decode()

    def _allocate(self) -> None:
        if not self.cidrs:
            return
        for item in self.of("Node").values():
            age = self.clock.now().isoformat() >= self._plus(item["metadata"]["creationTimestamp"])
            if not item.setdefault("spec", {}).get("podCIDR") and self.cidrs and age:
                item["spec"]["podCIDR"] = self.cidrs.pop(0)

    def _plus(self, created: str) -> str:
        return (datetime.fromisoformat(created) + timedelta(seconds=self.cidr_delay)).isoformat()

    def _scheduled(self, fields: list[JsonObject]) -> str:
        """Return the node that a pod is bound to, or the first uncordoned one that it may be on."""
        names = [name for each in fields for name in each["values"]]
        if fields[0]["operator"] == "In":
            return str(names[0])
        uncordoned = [name for name, item in self.of("Node").items() if not item["spec"].get("unschedulable")]
        return next((name for name in uncordoned if name not in names and self.pod_fits(name)), "")

    def _start_pods(self) -> None:
        for number, pod in enumerate(self._all("Pod")):
            if self.pods_keep_status and "podIP" in pod.get("status", ()):
                continue
            if pod.get("status", {}).get("phase") in {"Succeeded", "Failed"}:
                continue
            if pod["spec"].get("schedulerName", "default-scheduler") != "default-scheduler":
                pod["status"] = {"phase": "Pending"}
                continue
            if status := self.pod_statuses.get(pod["metadata"]["name"]):
                pod["status"] = status
                continue
            if "matchFields" in str(wanted := pod["spec"].get("affinity")):
                terms = wanted["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
                pod["spec"]["nodeName"] = self._scheduled(terms[0]["matchFields"])
            runs = bool(pod["spec"].get("nodeName")) and self.pod_starts(pod["spec"]["nodeName"])
            if not runs and pod["metadata"].get("labels", {}).get("app") == "scaler-verify":
                meta = {"name": pod["metadata"]["name"], "namespace": pod["metadata"]["namespace"]}
                event = {"type": "Warning", "reason": "Failed", "message": "no such image", "involvedObject": meta}
                self.objects["Event", meta["namespace"], meta["name"]] = {"kind": "Event", "metadata": meta, **event}
            pod["status"] = {
                "phase": "Running" if runs else "Pending",
                **({"podIP": f"10.244.9.{number + 1}"} if runs else {}),
                "conditions": [{"type": "Ready", "status": "True" if runs else "False"}],
            }
            if runs and self.pod_has_ipv6(pod["spec"]["nodeName"]):
                pod["status"]["podIPs"] = [{"ip": pod["status"]["podIP"]}, {"ip": f"fd00:244::{number + 1}"}]


def _guards(budget: JsonObject, pod: JsonObject) -> bool:
    labels: dict[str, str] = budget["spec"]["selector"]["matchLabels"]
    same = budget["metadata"]["namespace"] == pod["metadata"]["namespace"]
    return bool(same) and labels.items() <= pod["metadata"].get("labels", {}).items()


def all_well(_node: str, script: str) -> str:
    """Answer a verification's script as a pod does whose checks all hold."""
    return "".join(f"{name}\t0\t\n" for name in re.findall(r"%s\\n' (\S+) \$s", script))


def node(name: str, *, ready: bool = True, address: str = "", cidr: str = "", **more: Any) -> JsonObject:
    """Return a Node as the API returns it."""
    info = {"machineID": more.pop("machine_id", f"machine-{name}"), "systemUUID": more.pop("uuid", f"UUID-{name}")}
    info["kubeletVersion"] = "v1.20.2"
    condition = {"type": "Ready", "status": "True" if ready else "False", "message": more.pop("why", "it is well")}
    return {
        "kind": "Node",
        "metadata": {
            "name": name,
            "annotations": dict(more.pop("annotations", {})),
            "labels": dict(more.pop("labels", {})),
        },
        "spec": {**({"podCIDR": cidr} if cidr else {}), **more},
        "status": {
            "conditions": [condition],
            "addresses": [{"type": "InternalIP", "address": address}] if address else [],
            "nodeInfo": info,
        },
    }
