"""Remove a worker under the traffic of a small site, and cause faults meanwhile."""

from __future__ import annotations

import json
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from scaler.lab.tools import within
from tests.lab.judge import run
from tests.lab.site import NAMESPACE, applications, running_site
from tests.lab.site.balancers import HAPROXY

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from concurrent.futures import Future

    from scaler.clients.local.process import Completed
    from tests.lab.conftest import Cluster
    from tests.lab.site import Site
    from tests.lab.site.applications import Json

STAYING, LEAVING = "n1", "n2"
HOSTNAME = "kubernetes.io/hostname"
# Outlasts each outage here, also if the API server is slow to start.
LEASE_SECONDS = 120
WAIT_SECONDS = 180


def shop(*, start_seconds: int = 0) -> list[Json]:
    """Return one replica that prefers the leaving node, and its Service. Elsewhere it needs ``start_seconds``."""
    return [single_replica(applications.server(start_seconds=start_seconds, quick_on=LEAVING)), shop_service()]


def crashing_shop() -> list[Json]:
    """Return a shop without a readiness probe, which exits after 4 s on all nodes but the leaving one."""
    spec = applications.server()
    (container,) = spec["containers"]
    del container["readinessProbe"]
    crash = f"trap 'exit 1' USR1; [ $NODE = {LEAVING} ] || (sleep 4; kill -USR1 1) &"
    container["command"] = ["sh", "-c", crash + applications.SERVER, "0"]
    return [single_replica(spec), shop_service()]


def single_replica(spec: Json) -> Json:
    term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [LEAVING]}]}
    affinity = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": term}]}
    labels = {"app": "shop", "component": "web"}
    template = {"metadata": {"labels": labels}, "spec": spec | {"affinity": {"nodeAffinity": affinity}}}
    return applications.manifest("apps/v1", "Deployment", "shop", selector={"matchLabels": labels}, template=template)


def shop_service() -> Json:
    service = applications.service("shop", "shop")
    service["spec"]["selector"]["component"] = "web"
    return service


def wider_daemon() -> Json:
    """Return a DaemonSet whose selector also matches the pod of the shop."""
    spec = applications.pod({"command": ["sleep", "999999"]}, {}) | {"terminationGracePeriodSeconds": 1}
    daemon = applications.workload("DaemonSet", "shop", spec)
    return daemon | {"metadata": {"name": "shop-agent"}}


def held_daemon() -> Json:
    """Return the site's slow daemon, with a preStop hook that lasts as long as ``holding_daemons``."""
    pre_stop = applications.pre_stop("echo preStop >> /lives/$HOSTNAME; while [ -e /shared/hold ]; do sleep 0.2; done")
    container = {"command": ["sh", "-c", applications.DAEMON], "lifecycle": pre_stop}
    spec = applications.pod(container, {"/lives": "/srv/shared/lives", "/shared": "/srv/shared"})
    return applications.workload("DaemonSet", "daemon", spec | {"terminationGracePeriodSeconds": WAIT_SECONDS})


def bare_pod(name: str) -> Json:
    """Return a pod for the leaving node, without a controller, and with an emptyDir at /data."""
    spec = applications.pod({"command": ["sleep", "999999"]}, {"/data": ""})
    spec |= {"volumes": [{"name": "data", "emptyDir": {}}], "nodeSelector": {HOSTNAME: LEAVING}}
    return applications.manifest("v1", "Pod", name, restartPolicy="Never", terminationGracePeriodSeconds=1, **spec)


@contextmanager
def small_site(cluster: Cluster, *objects: Json) -> Iterator[Site]:
    """Run ``objects``, and the Service ``control``, whose pod no drain touches. Clients use only cluster IPs."""
    control = applications.workload(
        "Deployment", "control", applications.server() | {"nodeSelector": {HOSTNAME: STAYING}}
    )
    only = [control, applications.service("control", "control"), *objects]
    with running_site(cluster, HAPROXY._replace(sections=()), rate=5, only=only) as site:
        with cluster.variables.open("a") as variables:
            variables.write(f"lease_seconds: {LEASE_SECONDS}\n")
        assert list(shop_pods(site)) == [LEAVING]
        yield site


def shop_pods(site: Site) -> dict[str, Json]:
    """Return the pods of the shop, by node."""
    pods = site.judge.get("pods", NAMESPACE, "--selector=component=web")
    return {pod["spec"].get("nodeName", ""): pod for pod in pods.values()}


def starts_of_shop(site: Site, node: str) -> int:
    """Return how often containers of the shop have started on ``node``, also those of deleted pods."""
    events = site.judge.get("events", NAMESPACE, "--field-selector=reason=Started")
    of_shop = [event for name, event in events.items() if name.startswith("shop-")]
    return sum(event["count"] for event in of_shop if event["source"]["host"] == node)


@contextmanager
def holding_daemons(site: Site) -> Iterator[None]:
    hold = site.lives.with_name("hold")
    hold.touch()
    try:
        yield
    finally:
        hold.unlink()


@contextmanager
def stopped_api(cluster: Cluster) -> Iterator[None]:
    master = cluster.hosts["m1"]
    try:
        master.exec(["systemctl", "stop", "kube-apiserver"])
        yield
    finally:
        master.exec(["systemctl", "start", "kube-apiserver"], timeout=WAIT_SECONDS)
        probe = [*cluster.kubectl_command, "get", "--raw=/readyz"]
        assert within(WAIT_SECONDS, lambda: run(probe).returncode == 0, every=1), "the API server does not start"


class Removal:
    """A run of remove-node in the background."""

    def __init__(self, process: Future[Completed]) -> None:
        self._process = process

    def wait_until(self, condition: Callable[[], bool]) -> None:
        """Wait for the moment of a fault; fail if the run ends before it."""
        assert within(WAIT_SECONDS, lambda: self._process.done() or condition(), every=0.3), "the moment never came"
        assert not self._process.done(), "the run ended before the fault"

    @property
    def code(self) -> int:
        return self._process.result().status

    @property
    def envelope(self) -> Any:
        return self._lines()[-1]

    def hosts_of(self, kind: str) -> list[str]:
        """Return the hosts of the events of ``kind``."""
        return [host for event in self._lines() if event.get("kind") == kind for host in event["hosts"]]

    def report(self) -> str:
        """Return the events without repetitions, and the result."""
        lines: dict[str, str] = {}
        for event in self._lines()[:-1]:
            text = " ".join(event[key] for key in ("kind", "step", "message") if key in event)
            without_countdown = re.sub(r"\d+ s\b", "", text)
            lines.setdefault(without_countdown, f"{event.get('at', '')} {text}")
        result = {key: self.envelope.get(key) for key in ("exit_code", "error", "findings")}
        return "\n".join([*lines.values(), json.dumps(result)])

    def _lines(self) -> list[Any]:
        done = self._process.result()
        assert done.out, done.err
        return [json.loads(line) for line in done.out.splitlines()]


@contextmanager
def removing(cluster: Cluster, *options: str) -> Iterator[Removal]:
    """Start to remove the leaving node. The block ends with the run, whose output pytest shows after a failure."""
    argv = ["remove-node", LEAVING, *options, "--cluster", cluster.where.name, "--yes", "--output=jsonl"]
    with ThreadPoolExecutor() as pool:
        removal = Removal(pool.submit(cluster.scaler, *argv))
        try:
            yield removal
        finally:
            print(removal.report())  # noqa: T201


def unfinished_runs(cluster: Cluster) -> list[str]:
    listed = cluster.scaler("runs", "list", "--cluster", cluster.where.name, "--output=json")
    return [each["run"] for each in json.loads(listed.out)["data"]["runs"] if each["half_way"]]
