"""A real control plane with imitated kubelets, on which Deployments, budgets and quotas work."""

from __future__ import annotations

import contextlib
import json
import ssl
import threading
import time
from collections import Counter
from datetime import UTC, datetime
from ipaddress import IPv4Address
from itertools import count
from typing import TYPE_CHECKING, Any

import httpx2 as httpx

from tests.servers import kubernetes

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

Json = dict[str, Any]
CONTROLLERS = (
    *("deployment", "replicaset", "replicationcontroller", "statefulset", "daemonset"),
    *("disruption", "resourcequota", "endpointslice", "garbagecollector"),
)
# The controller of nodes taints a cordoned Node. Nothing sends heartbeats here.
NODE_CONTROLLER = ("nodelifecycle", "--node-monitor-grace-period=24h", "--node-startup-grace-period=24h")
START_SECONDS = 0.5
# A kubelet restarts a container at once after its first crash, and backs off after the next ones.
BACKOFF_SECONDS = 10


class Kubelets:
    """Start each scheduled pod, end each deleted one, and record the lowest number of Ready pods of each app.

    An app is a namespace with the label ``app``. The pods of a ``broken`` app do not become Ready. A new pod of a
    ``crashing`` app exits that many seconds after each start. A claim whose name begins with "rwo" is mounted by one
    node at a time. ``killed`` has the pods that ended without their grace period, each with its node.
    """

    def __init__(self, http: httpx.Client, namespace: str = "", *, shutdown_seconds: float = 0.1) -> None:
        self._http = http
        self._path = f"/api/v1/namespaces/{namespace}/pods" if namespace else "/api/v1/pods"
        self._shutdown_seconds = shutdown_seconds
        self._lock = threading.RLock()
        self._pods: dict[str, Json] = {}
        self._handled: set[tuple[str, str]] = set()
        self._running: set[str] = set()
        self._starts: Counter[str] = Counter()
        self._crash_looping: set[str] = set()
        # By UID: when the container last started, and the state of its last run that has ended.
        self._started_at: dict[str, str] = {}
        self._last_states: dict[str, Json] = {}
        self._addresses: dict[str, str] = {}
        self._free_addresses = (str(IPv4Address("10.244.0.0") + number) for number in count(2))
        # What each stopped kubelet does once it runs again.
        self._postponed: dict[str, list[tuple[Callable[[Json], None], Json]]] = {}
        self.broken: set[tuple[str, str]] = set()
        self.crashing: dict[tuple[str, str], float] = {}
        self.lowest: dict[tuple[str, str], int] = {}
        self.highest: dict[tuple[str, str], int] = {}
        self.killed: dict[str, str] = {}
        self.on_exit: Callable[[], None] = lambda: None

    def ready(self, namespace: str) -> Counter[str]:
        """Return the number of Ready pods by app."""
        with self._lock:
            return Counter(_app(pod)[1] for pod in self._pods.values() if _app(pod)[0] == namespace and _serves(pod))

    def runs(self, uid: str) -> bool:
        """Return whether the container of a pod runs now, whatever the API reports."""
        return uid in self._running

    def crashes(self, uid: str) -> bool:
        """Return whether the container of a pod exits after each start."""
        pod = self._pods.get(uid)
        return pod is not None and uid in self._crash_looping and _app(pod) in self.crashing

    def begin_counting(self, namespace: str) -> None:
        for app, ready in self.ready(namespace).items():
            self.lowest[namespace, app] = self.highest[namespace, app] = ready

    def freeze(self, node: str) -> None:
        """Let the kubelet of ``node`` do nothing; its Node stays Ready."""
        with self._lock:
            self._postponed.setdefault(node, [])

    def halt(self, node: str) -> None:
        """Stop the kubelet of ``node``, and kill its containers."""
        with self._lock:
            self.freeze(node)
            for uid, pod in self._pods.items():
                if uid in self._running and pod["spec"]["nodeName"] == node:
                    self._kill(pod)
                    self._postponed[node].append((self._start, pod))
        self.on_exit()

    def resume(self, node: str) -> None:
        """Let the kubelet of ``node`` work again."""
        with self._lock:
            for action, pod in self._postponed.pop(node, ()):
                self._after(0, action, pod)

    def run(self) -> None:
        """Follow the pods until the API server ends."""
        for change, pod in watch(self._http, self._path):
            self._on_event(change, pod)

    def _on_event(self, change: str, pod: Json) -> None:
        meta, app = pod["metadata"], _app(pod)
        with self._lock:
            self._pods[meta["uid"]] = pod
            if change == "DELETED":
                del self._pods[meta["uid"]]
                self._kill(pod)
            neighbours = [other for other in self._pods.values() if _app(other)[0] == app[0]]
        if change == "DELETED":
            self.on_exit()
        ready = sum(_serves(other) for other in neighbours if _app(other) == app)
        self.lowest[app] = min(self.lowest.get(app, 0), ready)
        self.highest[app] = max(self.highest.get(app, 0), ready)
        for other in neighbours:
            if not other["spec"].get("nodeName"):
                continue
            if "deletionTimestamp" in other["metadata"]:
                self._once(self._shutdown_seconds, self._end, other)
            elif _app(other) not in self.broken and _can_mount(other, neighbours):
                self._once(START_SECONDS, self._start, other)

    def _once(self, seconds: float, action: Callable[[Json], None], pod: Json) -> None:
        key = (action.__name__, pod["metadata"]["uid"])
        if key not in self._handled:
            self._handled.add(key)
            self._after(seconds, action, pod)

    def _after(self, seconds: float, action: Callable[[Json], None], pod: Json) -> None:
        timer = threading.Timer(seconds, self._act, (action, pod))
        timer.daemon = True
        timer.start()

    def _act(self, action: Callable[[Json], None], pod: Json) -> None:
        with self._lock:
            if (postponed := self._postponed.get(pod["spec"]["nodeName"])) is not None:
                postponed.append((action, pod))
                return
        # The server may have ended meanwhile.
        with contextlib.suppress(httpx.TransportError, RuntimeError):
            action(pod)

    def _start(self, pod: Json) -> None:
        uid = pod["metadata"]["uid"]
        with self._lock:
            if uid not in self._pods or "deletionTimestamp" in self._pods[uid]["metadata"]:
                return
            if not self._starts[uid]:
                self._addresses[uid] = next(self._free_addresses)
                if _app(pod) in self.crashing:
                    self._crash_looping.add(uid)
            self._starts[uid] += 1
            self._started_at[uid] = _now()
            self._running.add(uid)
            lifetime = self.crashing.get(_app(pod)) if uid in self._crash_looping else None
        began = time.monotonic()
        self._report(pod, {"running": {"startedAt": self._started_at[uid]}})
        if lifetime:
            # A slow API server must not let the container run longer.
            self._after(began + lifetime - time.monotonic(), self._crash, pod)

    def _crash(self, pod: Json) -> None:
        uid = pod["metadata"]["uid"]
        self._running.discard(uid)
        self.on_exit()
        ended = {"exitCode": 1, "reason": "Error", "startedAt": self._started_at[uid], "finishedAt": _now()}
        self._last_states[uid] = {"terminated": ended}
        self._report(pod, {"waiting": {"reason": "CrashLoopBackOff"}})
        self._after(START_SECONDS if self._starts[uid] == 1 else BACKOFF_SECONDS, self._start, pod)

    def _end(self, pod: Json) -> None:
        uid = pod["metadata"]["uid"]
        self._running.discard(uid)
        self.on_exit()
        self._http.request("DELETE", _path(pod), json={"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})

    def _kill(self, pod: Json) -> None:
        if pod["metadata"]["uid"] in self._running:
            self._running.discard(pod["metadata"]["uid"])
            self.killed[pod["metadata"]["name"]] = pod["spec"]["nodeName"]

    def _report(self, pod: Json, state: Json) -> None:
        """Write the status of a pod whose containers are in ``state``."""
        uid, is_ready = pod["metadata"]["uid"], "running" in state
        each = {"state": state, "ready": is_ready, "started": is_ready, "restartCount": self._starts[uid] - 1}
        each["lastState"] = self._last_states.get(uid, {})
        condition = {"status": str(is_ready), "lastTransitionTime": _now()}
        status = {
            "phase": "Running",
            "podIP": self._addresses[uid],
            "podIPs": [{"ip": self._addresses[uid]}],
            "conditions": [{"type": name, **condition} for name in ("Ready", "ContainersReady")],
            "containerStatuses": [
                {"name": container["name"], "image": container["image"], "imageID": "", **each}
                for container in pod["spec"]["containers"]
            ],
        }
        patch = json.dumps({"metadata": {"uid": uid}, "status": status})
        headers = {"Content-Type": "application/strategic-merge-patch+json"}
        self._http.patch(f"{_path(pod)}/status", content=patch, headers=headers)


def watch(http: httpx.Client, path: str) -> Iterator[tuple[str, Json]]:
    """Yield each change of the objects at ``path``, until the API server ends."""
    query = {"watch": "true", "timeoutSeconds": "36000"}
    with contextlib.suppress(httpx.TransportError), http.stream("GET", path, params=query, timeout=None) as response:
        for event in map(json.loads, response.iter_lines()):
            if event["type"] != "ERROR":
                yield event["type"], event["object"]


def _now() -> str:
    return f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"


def _path(pod: Json) -> str:
    return f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"


def _app(pod: Json) -> tuple[str, str]:
    return pod["metadata"]["namespace"], pod["metadata"].get("labels", {}).get("app", "")


def _serves(pod: Json) -> bool:
    is_ready = any((each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", ()))
    return is_ready and "deletionTimestamp" not in pod["metadata"]


def _exclusive_claims(pod: Json) -> set[str]:
    claims = (volume.get("persistentVolumeClaim", {}).get("claimName", "") for volume in pod["spec"].get("volumes", ()))
    return {name for name in claims if name.startswith("rwo")}


def _can_mount(pod: Json, neighbours: list[Json]) -> bool:
    claims, node = _exclusive_claims(pod), pod["spec"]["nodeName"]
    elsewhere = (
        other for other in neighbours if other["status"]["phase"] == "Running" and other["spec"]["nodeName"] != node
    )
    return not claims or not any(claims & _exclusive_claims(other) for other in elsewhere)


def client(server: kubernetes.ApiServer) -> httpx.Client:
    """Return a client of ``server`` with all permissions."""
    trust = ssl.create_default_context(cafile=str(server.kubeconfig.with_name("roots.pem")))
    headers = {"Authorization": f"Bearer {kubernetes.TOKEN}"}
    return httpx.Client(base_url=server.url, headers=headers, verify=trust, trust_env=False, timeout=60)


@contextlib.contextmanager
def control_plane(directory: Path) -> Iterator[tuple[kubernetes.ApiServer, int]]:
    """Run the API server, the scheduler and the controllers; yield the server and the controllers' process ID."""
    name, *options = NODE_CONTROLLER
    with (
        kubernetes.running(directory, "--shutdown-watch-termination-grace-period=1s") as server,
        kubernetes.scheduler(server, directory),
        kubernetes.controllers(server, directory, *CONTROLLERS, name, options=options) as pid,
    ):
        yield server, pid


@contextlib.contextmanager
def running(directory: Path) -> Iterator[tuple[kubernetes.ApiServer, Kubelets]]:
    """Run the control plane, and the kubelets of all nodes."""
    with control_plane(directory) as (server, _):
        kubelets = Kubelets(client(server))
        threading.Thread(target=kubelets.run, daemon=True).start()
        yield server, kubelets
