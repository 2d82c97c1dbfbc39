"""The client of the Kubernetes API. Objects are JSON, as the API has them."""

from __future__ import annotations

import copy
import json
import re
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from http import HTTPStatus
from itertools import count, islice
from typing import TYPE_CHECKING, Any, Self

import httpx2 as httpx

from scaler.clients.clock import SystemClock, retry, wait_while
from scaler.clients.kube import errors, resources, streams
from scaler.clients.kube.connection import ApiConnection
from scaler.clients.kube.errors import KubeError, NotFoundError, UnknownResourceError
from scaler.clients.kube.outages import ApiOutages
from scaler.clients.kube.resources import CSRS, NODES, PODS, Resource
from scaler.clients.parallel import Threads, catch_error
from scaler.clients.timeouts import Exact, limit_text, scaled
from scaler.errors import ScalerError, UnreachableError
from scaler.model.state import STARTUP_TAINT, ApiObject, ListPage

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.clients.routes import Routes

JsonObject = dict[str, Any]

PAGE_SIZE = 500
# Requests for several objects are sent so many at a time, since each waits for up to three round trips.
AT_ONCE = 8
# An API server asks for pauses of up to 32 s.
_THROTTLED_SECONDS, _LONGEST_PAUSE_SECONDS = 120.0, 32
_PROBE_SECONDS = 5.0
_JSON = "application/json"
_METADATA = f"{_JSON};as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,{_JSON}"
_TABLE = f"{_JSON};as=Table;g=meta.k8s.io;v=v1"
_FAILED_CHECK = re.compile(r"^\[-\](\S+)", re.MULTILINE)
_FROM_KUBELET = re.compile(r"/(pods/[^/]+/(log|exec|portforward)|nodes/[^/]+/proxy/.*)$")


class Kube:
    """A client for one API server, or for the load balancer before them; threads may share it.

    A request that gets no response is repeated, so that a failover of the load balancer does not cause a rollback.
    While a run holds the Lease, the request also waits until the API is back. So a write may be carried out twice: one
    that must not hit a newer object needs a precondition. A method for several objects tries all of them, and then
    raises the first refusal.
    """

    def __init__(self, connection: ApiConnection, clock: Clock, *, server: str = "", attempts: int = 4) -> None:
        self.connection, self.server, self._clock = connection, server, clock
        self._timeout, self._attempts, self._shares = 20.0, attempts, False
        self._throttled_seconds = _THROTTLED_SECONDS
        self.outages = ApiOutages(clock)
        self._waits_for_api = True
        # Whether a cloud provider runs the control plane; the hints of errors depend on that.
        self.managed = False
        # By the UID of a pod, until when its eviction is throttled.
        self._throttled: dict[str, tuple[float, KubeError]] = {}
        self._discovered: dict[str, JsonObject] = {}

    @staticmethod
    def connect(
        kubeconfig: Path,
        *,
        server: str = "",
        routes: Routes | None = None,
        proxy_variables: bool = False,
        managed: bool = False,
    ) -> Kube:
        """Return a client for the cluster of ``kubeconfig``, which is read at the first request."""
        client = Kube(ApiConnection(kubeconfig, routes, proxy_variables=proxy_variables), SystemClock(), server=server)
        client.managed = managed
        return client

    def at(self, server: str, *, is_only: bool = False) -> Self:
        """Return a client for the API server at HOST:PORT; unless that ``is_only``, its outage is none of the API."""
        client = copy.copy(self)
        client.server, client._waits_for_api = server, False  # noqa: SLF001
        client.outages = self.outages if is_only else ApiOutages(self._clock)
        return client

    def within(self, seconds: float) -> Self:
        """Return a client that tries each request once, with this timeout, which also limits waits for Retry-After."""
        client = copy.copy(self)
        client._timeout, client._throttled_seconds, client._attempts = seconds, seconds, 1  # noqa: SLF001
        client._waits_for_api = False  # noqa: SLF001
        return client

    def sharing(self) -> Self:
        """Return a client whose writes share connections, as reads do; it may repeat one without noticing."""
        client = copy.copy(self)
        client._shares = True  # noqa: SLF001
        return client

    def retry_throttled[T](self, request: Callable[[], T]) -> T:
        """Repeat a throttled ``request`` after its Retry-After; without one, as often as a read."""
        attempt = count(1)

        def repeats(e: ScalerError) -> bool:
            return isinstance(e, errors.TooManyRequestsError) and (e.retry_after > 0 or next(attempt) < self._attempts)

        return retry(self._clock, request, when=repeats, seconds=self._throttled_seconds)

    def retry_on_conflict[T](self, update: Callable[[], T]) -> T:
        """Repeat ``update``, which reads an object and writes it, while the object is changed in between."""
        return retry(self._clock, update, when=lambda e: isinstance(e, errors.ObjectChangedError), attempts=10)

    def must_be_ready(self) -> None:
        """Probe /readyz once; raises NotReadyError if the server answers that it is not ready."""
        try:
            with self._open("GET", "/readyz", "/readyz", accept="*/*") as response:
                body = response.read().strip()
        except KubeError as e:
            if failed := _FAILED_CHECK.findall(e.detail):
                raise errors.NotReadyError(tuple(failed)) from e
            raise
        if body != b"ok":
            raise KubeError("/readyz: the response is not that of an API server")

    def why_not_ready(self) -> str:
        """Probe /readyz once; return why that fails, or an empty text. Raises TunnelError if that is unknown."""
        try:
            self.must_be_ready()
        except errors.TunnelError:
            raise
        except ScalerError as e:
            return e.message
        return ""

    def version(self) -> str:
        """Return the server's version, such as 1.30.0 or 1.29.1-gke.1589020."""
        return str(self._json("GET", "/version", "/version")["gitVersion"]).removeprefix("v")

    def metrics(self) -> str:
        """Return the server's metrics in Prometheus' text format."""
        return self._parsed(bytes.decode, "GET", "/metrics", "/metrics", accept="text/plain")

    def get(
        self,
        resource: Resource | tuple[Resource, ...],
        names: Iterable[str] = (),
        *,
        namespace: str = "",
        labels: str = "",
        fields: str = "",
        metadata_only: bool = False,
        limit: int | None = None,
    ) -> list[JsonObject]:
        """Return the objects called ``names`` that exist; without names, all that match the selectors.

        Without ``namespace``, a list covers all namespaces. With ``limit``, it ends after that many objects.
        """
        wanted, objects = list(names), list[JsonObject]()
        for each in map(self._resolve, _several(resource)):
            if wanted:
                objects += filter(None, _try_each(partial(self.find, each, namespace=namespace), wanted))
                continue
            pages = self._pages(each, namespace, labels, fields, _METADATA if metadata_only else _JSON, limit)
            items = islice((item for page in pages for item in page["items"] or ()), limit)
            objects += ({**item, "apiVersion": each.api_version, "kind": each.kind} for item in items)
        return objects

    def scan[M: ApiObject](
        self, resource: Resource, model: type[M], *, labels: str = "", fields: str = "", metadata_only: bool = False
    ) -> Iterator[M]:
        """Yield the objects of all namespaces as ``model``; a page is read only when its first object is needed.

        This is for long lists: fields that the model does not have never become objects of Python.
        """
        path, accept = self._resolve(resource).path(), _METADATA if metadata_only else _JSON
        query = {"limit": PAGE_SIZE, "labelSelector": labels, "fieldSelector": fields}
        parse = ListPage[model].model_validate_json  # type: ignore[valid-type]
        while True:
            page = self._parsed(parse, "GET", path, f"list {resource}", query=query, accept=accept)
            yield from page.items or ()
            query["continue"] = page.metadata.next_page
            if not query["continue"]:
                return

    def find(self, resource: Resource, name: str, *, namespace: str = "") -> JsonObject | None:
        """Return one object, None if it does not exist."""
        with suppress(NotFoundError):
            return self._json("GET", self._path(resource, namespace, name), f"get {resource} {name}")
        return None

    def table(self, resource: Resource, *, namespace: str = "", labels: str = "", fields: str = "") -> list[JsonObject]:
        """Return the rows that kubectl would print, each with its cells by the name of their column."""
        pages = list(self._pages(self._resolve(resource), namespace, labels, fields, _TABLE))
        columns = [column["name"] for column in pages[0]["columnDefinitions"]]
        return [dict(zip(columns, row["cells"], strict=False)) for page in pages for row in page["rows"] or ()]

    def watch(
        self, resource: Resource, *, seconds: int, namespace: str = "", labels: str = "", fields: str = ""
    ) -> Iterator[tuple[str, JsonObject]]:
        """Yield each existing object as ADDED, then for ``seconds`` each that is ADDED, MODIFIED or DELETED."""
        query = {"watch": "true", "timeoutSeconds": max(1, seconds), "labelSelector": labels, "fieldSelector": fields}
        path, action = self._resolve(resource).path(namespace), f"watch {resource}"
        with self.within(Exact(seconds + scaled(self._timeout)))._open("GET", path, action, query=query) as response:  # noqa: SLF001
            pending = b""
            for chunk in response.iter_bytes():
                *lines, pending = (pending + chunk).split(b"\n")
                for event in map(json.loads, lines):
                    if event["type"] == "ERROR":
                        raise errors.from_response(action, event["object"]["code"], json.dumps(event["object"]))
                    yield event["type"], event["object"]

    def create(self, objects: Iterable[JsonObject], *, dry_run: bool = False, strict: bool = False) -> list[JsonObject]:
        """Create ``objects``, and return them as stored. With ``strict``, Kubernetes 1.25+ refuses unknown fields."""
        query = {"dryRun": "All" if dry_run else "", "fieldValidation": "Strict" if strict else ""}

        def create_one(body: JsonObject) -> JsonObject:
            resource, namespace, name = self._identify(body)
            path = self._path(resource, namespace)
            try:
                return self._json("POST", path, f"create {resource} {name}", body, query=query)
            except KubeError as e:
                # An earlier attempt may have created it. A quota then refuses this one before the name is compared.
                found = self.find(resource, name, namespace=namespace) if e.repeated and name and not dry_run else None
                if found is None or not _is_made_from(found, body):
                    raise
                return found

        # An object may need an earlier one, and concurrent writes to a ResourceQuota conflict.
        bodies = list(objects)
        return _try_each(create_one, bodies, AT_ONCE if all(each["kind"] == CSRS.kind for each in bodies) else 1)

    def apply(self, objects: Iterable[JsonObject]) -> None:
        """Create ``objects``, or patch those that exist; a key that an object leaves out is not removed."""

        # Not server-side: Kubernetes 1.20 refuses it for a Service whose ports leave out the protocol.
        def apply_one(body: JsonObject) -> None:
            resource, namespace, name = self._identify(body)
            if self.find(resource, name, namespace=namespace) is None:
                with suppress(errors.AlreadyExistsError):
                    self.create([body])
                    return
            strategic = resource in resources.STABLE
            changes = _replacing_ports(body) if strategic else body
            self.patch(resource, name, changes, namespace=namespace, strategic=strategic)

        _try_each(apply_one, objects, 1)

    def replace(self, body: JsonObject, *, subresource: str = "", dry_run: bool = False) -> JsonObject:
        """Replace an object; raises ObjectChangedError if it no longer has the ``resourceVersion`` in ``body``."""
        resource, namespace, name = self._identify(body)
        path = self._path(resource, namespace, name, subresource)
        return self._json("PUT", path, f"update {resource} {name}", body, query={"dryRun": "All" if dry_run else ""})

    def patch(
        self,
        resource: Resource,
        name: str,
        changes: JsonObject,
        *,
        namespace: str = "",
        strategic: bool = False,
        subresource: str = "",
        dry_run: bool = False,
    ) -> JsonObject:
        """Merge ``changes`` into an object: None removes a key, and only a ``strategic`` patch merges lists."""
        media = f"application/{'strategic-' if strategic else ''}merge-patch+json"
        path = self._path(resource, namespace, name, subresource)
        query = {"dryRun": "All" if dry_run else ""}
        return self._json("PATCH", path, f"patch {resource} {name}", changes, media=media, query=query)

    def label(self, nodes: Iterable[str], labels: Mapping[str, str | None]) -> None:
        """Set labels of Nodes; None removes one."""
        self._patch_nodes(nodes, {"metadata": {"labels": dict(labels)}})

    def annotate(self, nodes: Iterable[str], annotations: Mapping[str, str | None]) -> None:
        """Set annotations of Nodes; None removes one."""
        self._patch_nodes(nodes, {"metadata": {"annotations": dict(annotations)}})

    def cordon(self, nodes: Iterable[str]) -> None:
        """Mark Nodes as unschedulable."""
        self._patch_nodes(nodes, {"spec": {"unschedulable": True}})

    def uncordon(self, nodes: Iterable[str]) -> None:
        """Mark Nodes as schedulable, and remove scaler's startup taint."""

        def uncordon_one(name: str) -> None:
            self.untaint(self.patch(NODES, name, {"spec": {"unschedulable": False}}), STARTUP_TAINT)

        _try_each(lambda name: self.retry_on_conflict(partial(uncordon_one, name)), nodes)

    def untaint(self, node: JsonObject, key: str, *, uncordon: bool = False) -> None:
        """Remove the taint ``key`` if ``node`` has it; raises ObjectChangedError if the Node was changed since."""
        meta, taints = node["metadata"], node["spec"].get("taints") or []
        if (kept := [taint for taint in taints if taint["key"] != key]) != taints:
            spec = {"taints": kept, **({"unschedulable": False} if uncordon else {})}
            # The patch replaces the whole list.
            self.patch(NODES, meta["name"], {"metadata": {"resourceVersion": meta["resourceVersion"]}, "spec": spec})

    def delete(
        self,
        resource: Resource,
        names: Iterable[str],
        *,
        namespace: str = "",
        wait: bool = False,
        grace_seconds: int | None = None,
        preconditions: Mapping[str, str] | None = None,
        dry_run: bool = False,
    ) -> None:
        """Delete objects, and their dependents in the background; a missing one is no error."""
        options = {
            "propagationPolicy": "Background",
            "gracePeriodSeconds": grace_seconds,
            "preconditions": preconditions and dict(preconditions),
            "dryRun": ["All"] if dry_run else None,
        }
        uids: dict[str, str] = {}

        def delete_one(name: str) -> None:
            with suppress(NotFoundError):
                left = self._json("DELETE", self._path(resource, namespace, name), f"delete {resource} {name}", options)
                uids[name] = left["metadata"].get("uid", "")

        def remaining() -> list[str]:
            # A controller may have created another object of the same name.
            found = (each["metadata"] for each in self.get(resource, uids, namespace=namespace))
            return [each["name"] for each in found if each["uid"] == uids[each["name"]]]

        _try_each(delete_one, names)
        if wait and uids and (left := wait_while(self._clock, remaining, timeout=self._timeout, every=0.2)):
            raise errors.NoAnswerError(f"{resource} {', '.join(left)} not deleted within {limit_text(self._timeout)}")

    def delete_all(
        self,
        resource: Resource | tuple[Resource, ...],
        *,
        namespace: str,
        labels: str = "",
        wait: bool = False,
        grace_seconds: int | None = None,
    ) -> None:
        """Delete the objects in ``namespace`` that match ``labels``."""
        if not namespace:
            raise ValueError("delete_all needs a namespace")

        # By name: Services have no deletecollection before Kubernetes 1.23, and few roles allow that verb.
        def delete_listed(each: Resource, *, wait: bool) -> None:
            listed = self.get(each, namespace=namespace, labels=labels, metadata_only=True)
            names = [item["metadata"]["name"] for item in listed]
            self.delete(each, names, namespace=namespace, wait=wait, grace_seconds=grace_seconds)

        _try_each(partial(delete_listed, wait=False), _several(resource), 1)
        if wait:
            _try_each(partial(delete_listed, wait=True), _several(resource))

    def evict(self, namespace: str, name: str, uid: str) -> None:
        """Evict the pod with ``uid``; raises TooManyRequestsError if a PodDisruptionBudget forbids that now.

        A throttled eviction fails without a request until its Retry-After has passed, so a drain keeps its timeout.
        """
        if (throttled := self._throttled.get(uid)) and self._clock.monotonic() < throttled[0]:
            raise throttled[1]
        served = next(each for each in self._discover("/api/v1")["resources"] if each["name"] == "pods/eviction")
        eviction = {
            "apiVersion": f"policy/{served['version']}",
            "kind": "Eviction",
            "metadata": {"name": name, "namespace": namespace},
            "deleteOptions": {"preconditions": {"uid": uid}},
        }
        try:
            with self._open("POST", PODS.path(namespace, name, "eviction"), f"evict pod {name}", eviction):
                pass
        except errors.TooManyRequestsError as e:
            if "DisruptionBudget" not in e.causes:
                self._throttled[uid] = (self._clock.monotonic() + e.retry_after, e)
            raise

    def approve(self, names: Iterable[str]) -> None:
        """Approve CertificateSigningRequests."""
        approval = {"type": "Approved", "status": "True", "reason": "ScalerApprove", "message": "Approved by scaler."}

        def approve_one(name: str) -> None:
            csr = self._json("GET", CSRS.path(name=name), f"get {CSRS} {name}")
            conditions = csr.setdefault("status", {}).get("conditions") or []
            if not any(each["type"] == "Approved" for each in conditions):
                csr["status"]["conditions"] = [*conditions, approval]
                self.replace(csr, subresource="approval")

        # kube-controller-manager may approve the same request at the same time.
        _try_each(lambda name: self.retry_on_conflict(partial(approve_one, name)), names)

    def allows(self, user: str, groups: Iterable[str], **attributes: str) -> bool:
        """Return whether ``user`` is authorized for a request with these ``resourceAttributes``."""
        spec = {"user": user, "groups": list(groups), "resourceAttributes": attributes}
        return bool(self._review(resources.ACCESS_REVIEWS, spec)["allowed"])

    def can_i(self, **attributes: str) -> bool:
        """Return whether the kubeconfig's own user is authorized for a request with these ``resourceAttributes``."""
        return bool(self._review(resources.OWN_ACCESS_REVIEWS, {"resourceAttributes": attributes})["allowed"])

    def why_token_is_refused(self, token: str) -> str:
        """Return the errors of the server's authenticators for ``token``."""
        return str(self._review(resources.TOKEN_REVIEWS, {"token": token}).get("error", ""))

    def _review(self, review: Resource, spec: JsonObject) -> JsonObject:
        (result,) = self.create([{"apiVersion": review.api_version, "kind": review.kind, "metadata": {}, "spec": spec}])
        return dict(result["status"])

    def logs(
        self, namespace: str, pod: str, *, container: str = "", previous: bool = False, tail: int | None = None
    ) -> str:
        """Return the log of a container, or its last ``tail`` lines; ``previous``: before its last restart."""
        query = {"container": container or self._default_container(namespace, pod), "previous": previous}
        path = PODS.path(namespace, pod, "log")
        with self._open(
            "GET", path, f"logs of pod {pod}", query={**query, "tailLines": tail}, accept="*/*"
        ) as response:
            return response.read().decode(errors="replace")

    def execute(self, namespace: str, pod: str, argv: Sequence[str], *, container: str = "") -> str:
        """Run a command in a pod and return its standard output; raises CommandError if it fails."""
        container = container or self._default_container(namespace, pod)
        query = {"command": list(argv), "container": container, "stdout": True, "stderr": True}
        with self._channels(PODS.path(namespace, pod, "exec"), f"exec in pod {pod}", query) as channels:
            return channels.read_output()

    def fetch_forwarded(self, namespace: str, pod: str, port: int, path: str) -> bytes:
        """Return the response of an HTTP server in a pod, through a forwarded port."""
        action = f"port-forward to pod {pod}"
        with self._channels(PODS.path(namespace, pod, "portforward"), action, {"ports": port}) as channels:
            return channels.fetch(path)

    def probe_kubelet(self, node: str) -> None:
        """Probe a kubelet's /healthz once, over the API server's connection for logs and exec."""
        with self._open("GET", NODES.path(name=node, subresource="proxy/healthz"), f"kubelet of {node}", accept="*/*"):
            pass

    def probe_api(self, api_version: str) -> None:
        """Request the resources of an API group's version; the server forwards that to an aggregated API."""
        path = f"/apis/{api_version}"
        self._json("GET", path, path)

    def resource_of(self, api_version: str, kind: str) -> Resource:
        """Return the resource of objects with this ``apiVersion`` and ``kind``; raises UnknownResourceError."""
        stable = (each for each in resources.STABLE if (each.api_version, each.kind) == (api_version, kind))
        found = next(stable, None) or next((each for each in self._served(api_version) if each.kind == kind), None)
        if found is None:
            self._discovered.clear()
            raise UnknownResourceError(f"the API server has no kind {kind} in {api_version}")
        return found

    def _resolve(self, resource: Resource) -> Resource:
        """Return ``resource`` in the version that the server prefers."""
        if resource.version:
            return resource
        for version in self._discover(f"/apis/{resource.group}").get("versions", ()):
            for each in self._served(version["groupVersion"]):
                if each.plural == resource.plural:
                    return each
        # It may be installed later.
        self._discovered.clear()
        raise UnknownResourceError(f"the API server has no resource {resource}")

    def _served(self, api_version: str) -> list[Resource]:
        group, _, version = api_version.rpartition("/")
        listed = self._discover(f"/{'apis' if group else 'api'}/{api_version}").get("resources", ())
        return [Resource(group, x["name"], version, x["kind"], x["namespaced"]) for x in listed if "/" not in x["name"]]

    def _discover(self, path: str) -> JsonObject:
        with suppress(UnknownResourceError, NotFoundError):
            return self._discovered.get(path) or self._discovered.setdefault(path, self._json("GET", path, path))
        return {}

    def _identify(self, body: JsonObject) -> tuple[Resource, str, str]:
        meta = body["metadata"]
        return self.resource_of(body["apiVersion"], body["kind"]), meta.get("namespace", ""), meta.get("name", "")

    def _path(self, resource: Resource, namespace: str, name: str | None = None, subresource: str = "") -> str:
        if name == "":
            # The request would go to all objects of the resource.
            raise KubeError(f"an object of {resource} has no name")
        return self._resolve(resource).path(namespace or "default", name or "", subresource)

    def _patch_nodes(self, names: Iterable[str], changes: JsonObject) -> None:
        _try_each(lambda name: self.patch(NODES, name, changes), names)

    def _default_container(self, namespace: str, name: str) -> str:
        """Return the container that kubectl would choose; the API server refuses to choose among several."""
        pod = self._json("GET", PODS.path(namespace, name), f"get {PODS} {name}")
        names: list[str] = [each["name"] for each in pod["spec"].get("containers", ())]
        wanted = pod["metadata"].get("annotations", {}).get("kubectl.kubernetes.io/default-container")
        return str(wanted) if wanted in names else next(iter(names), "")

    def _pages(
        self, resource: Resource, namespace: str, labels: str, fields: str, accept: str, size: int | None = None
    ) -> Iterator[JsonObject]:
        query = {"limit": min(size or PAGE_SIZE, PAGE_SIZE), "labelSelector": labels, "fieldSelector": fields}
        # Otherwise each row of a table has its object's metadata.
        query["includeObject"] = "None" if accept == _TABLE else ""
        while True:
            page = self._json("GET", resource.path(namespace), f"list {resource}", query=query, accept=accept)
            yield page
            query["continue"] = page["metadata"].get("continue")
            if not query["continue"]:
                return

    @contextmanager
    def _channels(self, path: str, action: str, query: JsonObject) -> Iterator[streams.Channels]:
        with self._open("GET", path, action, query=query, accept="*/*", upgrade=True) as response:
            yield streams.Channels(response.extensions["network_stream"], action, self._timeout)

    def _json(self, method: str, path: str, action: str, body: JsonObject | None = None, **how: Any) -> JsonObject:  # noqa: ANN401
        return self._parsed(lambda data: dict(json.loads(data)), method, path, action, body, **how)

    def _parsed[T](
        self,
        parse: Callable[[bytes], T],
        method: str,
        path: str,
        action: str,
        body: JsonObject | None = None,
        **how: Any,  # noqa: ANN401
    ) -> T:
        attempts = count()

        def request() -> T:
            with self._open(method, path, action, body, reuse=method == "GET" or self._shares, **how) as response:
                try:
                    return parse(response.read())
                except (TypeError, ValueError) as e:
                    raise KubeError(f"{action}: the response is not that of an API server") from e

        def attempt() -> T:
            repeated = next(attempts) > 0
            try:
                return self.retry_throttled(request)
            except KubeError as e:
                e.repeated = repeated
                raise

        failures = count(1)

        def repeats(error: ScalerError) -> bool:
            if not isinstance(error, UnreachableError) or (isinstance(error, errors.TunnelError) and error.is_final):
                return False
            return self._outlasts_outage() or next(failures) < self._attempts

        return retry(self._clock, attempt, when=repeats)

    def _outlasts_outage(self) -> bool:
        """Wait while the API is down and the run's Lease holds; return whether it was down, and is back."""
        seconds = self.outages.seconds_to_wait() if self._waits_for_api else 0

        def is_down() -> bool:
            error = catch_error(self.within(_PROBE_SECONDS).must_be_ready)
            return isinstance(error, UnreachableError | errors.NotReadyError)

        return seconds > 0 and is_down() and not wait_while(self._clock, is_down, timeout=Exact(seconds), every=1.0)

    @contextmanager
    def _open(  # noqa: PLR0913 - all but four are named
        self,
        method: str,
        path: str,
        action: str,
        body: JsonObject | None = None,
        *,
        query: JsonObject | None = None,
        accept: str = _JSON,
        media: str = _JSON,
        upgrade: bool = False,
        reuse: bool = False,
    ) -> Iterator[httpx.Response]:
        """Send one request and yield its response if it succeeded; ``action`` names the request in errors."""
        # The API server names the manager of fields after the user agent.
        headers = {"Accept": accept, "Accept-Encoding": "gzip", "Content-Type": media, "User-Agent": "scaler"}
        headers |= streams.upgrade_headers() if upgrade else {}
        params = {key: value for key, value in (query or {}).items() if value not in (None, "")}
        content = None if body is None else json.dumps(body)
        request = httpx.Request(method, path, params=params, headers=headers, content=content)
        from_kubelet = bool(_FROM_KUBELET.search(path))
        with (
            nullcontext() if from_kubelet else self.outages.observing(),
            self.connection.open(self.server, request, scaled(self._timeout), reuse=reuse) as response,
        ):
            if not (response.status_code == HTTPStatus.SWITCHING_PROTOCOLS if upgrade else response.is_success):
                text = response.read().decode(errors="replace")
                error = errors.from_response(
                    action, response.status_code, text, from_kubelet=from_kubelet, managed=self.managed
                )
                if (seconds := response.headers.get("Retry-After", "")).isdecimal():
                    error.retry_after = min(float(seconds), _LONGEST_PAUSE_SECONDS)
                    if isinstance(error, errors.TooManyRequestsError):
                        error.retry_after, error.hint = float(seconds), f"run the same command again in {seconds} s"
                raise error
            yield response


def _several(resource: Resource | tuple[Resource, ...]) -> tuple[Resource, ...]:
    return (resource,) if isinstance(resource, Resource) else resource


def _is_made_from(stored: JsonObject, body: JsonObject) -> bool:
    """Return whether an object has the labels and annotations of ``body``; the API server changes other fields."""
    meta, given = stored["metadata"], body["metadata"]
    marked = all((given.get(key) or {}).items() <= meta.get(key, {}).items() for key in ("labels", "annotations"))
    return marked and "deletionTimestamp" not in meta


def _replacing_ports(part: Any, key: str = "") -> Any:  # noqa: ANN401 - any JSON value
    """Return a strategic patch that replaces lists of ports: merged by number, 53/UDP and 53/TCP would be one."""
    if isinstance(part, dict):
        return {name: _replacing_ports(value, name) for name, value in part.items()}
    if isinstance(part, list):
        return [*part, {"$patch": "replace"}] if key == "ports" else list(map(_replacing_ports, part))
    return part


def _try_each[T, R](request: Callable[[T], R], subjects: Iterable[T], at_once: int = AT_ONCE) -> list[R]:
    """Send ``request`` for each subject, also after one was refused; then raise the first refusal."""
    results, refusals, waiting = [], [], iter(subjects)
    while batch := list(islice(waiting, at_once)):
        with Threads(at_once) as pool:
            outcomes = [pool.submit(request, each).result if batch[1:] else partial(request, each) for each in batch]
        for outcome in outcomes:
            try:
                results.append(outcome())
            except errors.UnauthorizedError:
                raise
            except KubeError as e:
                refusals.append(e)
    if refusals:
        raise refusals[0]
    return results
