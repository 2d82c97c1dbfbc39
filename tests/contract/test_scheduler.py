"""The forecast of a drain, compared with what a real scheduler does; Nodes and pods are only objects in the API."""

from __future__ import annotations

import logging
import random
import ssl
from collections import Counter
from typing import TYPE_CHECKING, Any, NamedTuple

import httpx2 as httpx
import pytest

from scaler.clients import kube
from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.kube import pods
from scaler.drain.forecast.forecast import forecast
from scaler.drain.forecast.obstacles import Cause
from scaler.model.drain import Drain
from tests.servers import kubernetes
from tests.unit.workloads import HOSTNAME, REQUIRED, claimed, terms

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.cloud, pytest.mark.api_server]

GPU = "example.test/gpu"
DEDICATED = {"key": "dedicated", "value": "db", "effect": "NoSchedule"}
PODS, CLAIMS = "/api/v1/namespaces/default/pods", "/api/v1/namespaces/default/persistentvolumeclaims"
NODES, VOLUMES = "/api/v1/nodes", "/api/v1/persistentvolumes"
Json = dict[str, Any]


class Case(NamedTuple):
    nodes: list[Json]
    pods: list[Json]
    # The nodes that can use the volume of each claim.
    volumes: dict[str, list[str]]
    leaving: list[str]


def node(name: str, has: Json, labels: Json, **spec: Any) -> Json:
    status = {"allocatable": has, "capacity": has, "conditions": [{"type": "Ready", "status": "True"}]}
    return {"metadata": {"name": name, "labels": {HOSTNAME: name, **labels}}, "spec": spec, "status": status}


def container(requests: Json, name: str = "main", **more: Any) -> Json:
    limits = {GPU: requests[GPU]} if GPU in requests else {}
    return {"name": name, "image": "none", "resources": {"requests": requests, "limits": limits}, **more}


def pod(name: str, app: str, spec: Json) -> Json:
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "uid": app, "controller": True}
    return {"metadata": {"name": name, "labels": {"app": app}, "ownerReferences": [owner]}, "spec": spec}


def random_node(name: str, dice: random.Random, *, leaves: bool) -> Json:
    has = {
        "cpu": dice.choice(["2", "3500m", "4", "8"]),
        "memory": dice.choice(["4Gi", "6000M", "16Gi"]),
        "pods": dice.choice(["4", "110", "110"]),
        GPU: dice.choice(["0", "1", "2"]),
    }
    spec = {"taints": [DEDICATED]} if dice.random() < 0.15 else {"unschedulable": dice.random() < 0.08}
    labels = {"disk": dice.choice(["ssd", "ssd", "hdd"]), "rack": str(dice.randint(1, 3))}
    return node(name, has, labels, **({"unschedulable": True} if leaves else spec))


def random_spec(app: str, dice: random.Random) -> Json:
    requests = {"cpu": dice.choice(["100m", "0.5", "1", "1500m"]), "memory": dice.choice(["64Mi", "1Gi", "2e9"])}
    apart = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": app}}}
    rack = {"matchExpressions": [{"key": "rack", "operator": dice.choice(["Gt", "NotIn"]), "values": ["1"]}]}
    sidecar = container({"cpu": "300m"}, "sidecar", restartPolicy="Always")
    traits: list[Json] = [
        {"containers": [container({**requests, GPU: "1"})]},
        {"containers": [container(requests, ports=[{"containerPort": 80, "hostPort": 80}])]},
        {"initContainers": [sidecar, container({"cpu": "1200m"}, "first")]},
        {"tolerations": [DEDICATED]},
        {"nodeSelector": {"disk": "ssd"}},
        {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [rack]}}}},
        {"affinity": {"podAntiAffinity": {REQUIRED: [apart]}}},
        {"volumes": claimed(app)},
    ]
    chosen = {key: value for trait in traits if dice.random() < 0.1 for key, value in trait.items()}
    return {"containers": [container(requests)], **chosen}


def random_case(seed: int) -> Case:
    dice = random.Random(seed)  # noqa: S311 - the same cases in each run
    leaving = [f"s{seed}-old{n}" for n in range(dice.randint(1, 2))]
    staying = [f"s{seed}-n{n}" for n in range(dice.randint(2, 5))]
    nodes = [random_node(name, dice, leaves=name in leaving) for name in (*leaving, *staying)]
    running, volumes = [], {}
    for app in (f"s{seed}-app{n}" for n in range(dice.randint(2, 5))):
        spec = random_spec(app, dice)
        places = [dice.choice(leaving) for _ in range(dice.randint(1, 2))] + dice.sample(staying, dice.randint(0, 1))
        running += [pod(f"{app}-{n}", app, {**spec, "nodeName": name}) for n, name in enumerate(places)]
        if "volumes" in spec:
            volumes[app] = [*leaving, *dice.sample(staying, 2)]
    return Case(nodes, running, volumes, leaving)


class Api:
    """The API server with its scheduler."""

    def __init__(self, server: kubernetes.ApiServer, directory: Path) -> None:
        trust = ssl.create_default_context(cafile=str(directory / "roots.pem"))
        headers = {"Authorization": f"Bearer {kubernetes.TOKEN}"}
        self.http = httpx.Client(base_url=server.url, headers=headers, verify=trust, trust_env=False, timeout=60)
        self.kube = kube.Kube.connect(server.kubeconfig)

    def create(self, path: str, *objects: Json) -> None:
        for each in objects:
            response = self.http.post(path, json=each)
            assert response.is_success, response.text

    def delete(self, path: str, **selector: str) -> None:
        self.http.delete(path, params={"gracePeriodSeconds": "0", **selector}).raise_for_status()

    def create_volume(self, name: str, nodes: list[str]) -> None:
        size, modes = {"storage": "1Mi"}, {"accessModes": ["ReadWriteMany"]}
        spec = {
            "capacity": size,
            "hostPath": {"path": "/x"},
            "claimRef": {"namespace": "default", "name": name},
            **modes,
        }
        volume = {"metadata": {"name": name}, "spec": {**spec, "nodeAffinity": {"required": terms(HOSTNAME, *nodes)}}}
        self.create(VOLUMES, volume)
        self.http.put(f"{VOLUMES}/{name}/status", json={**volume, "status": {"phase": "Bound"}}).raise_for_status()
        metadata = {"name": name, "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
        self.create(
            CLAIMS, {"metadata": metadata, "spec": {"volumeName": name, "resources": {"requests": size}, **modes}}
        )

    def load(self, case: Case) -> None:
        self.delete(PODS)
        self.delete(NODES)
        self.create(NODES, *case.nodes)
        for name, nodes in case.volumes.items():
            self.create_volume(name, nodes)
        self.create(PODS, *case.pods)

    def wait_for_scheduler(self, name: str) -> None:
        """Wait until the scheduler has seen all nodes and volumes: it then binds a pod that needs newer ones."""
        taint = {"key": "last", "effect": "NoSchedule"}
        self.create(NODES, node(name, {"pods": "1"}, {}, taints=[taint]))
        self.create_volume(name, [name])
        self.create(
            PODS, pod(name, name, {"containers": [container({})], "tolerations": [taint], "volumes": claimed(name)})
        )
        assert not wait_while(SystemClock(), lambda: self.states()[name] != "bound", timeout=120, every=0.05)

    def states(self) -> dict[str, str]:
        def state(item: Json) -> str:
            reasons = [each.get("reason") for each in item["status"].get("conditions", ())]
            return "bound" if item["spec"].get("nodeName") else "pending" if "Unschedulable" in reasons else ""

        return {item["metadata"]["name"]: state(item) for item in self.http.get(PODS).json()["items"]}

    def recreate(self, evicted: list[Json], nodes: dict[str, str]) -> list[str]:
        """Create the ``evicted`` pods again, for their ``nodes`` if these are given; return those that stay Pending."""
        for each in evicted:
            self.delete(f"{PODS}/{each['metadata']['name']}")
        for each in evicted:
            chosen = {HOSTNAME: nodes[each["metadata"]["name"]]} if nodes else {}
            spec = {**each["spec"], "nodeName": "", "nodeSelector": {**each["spec"].get("nodeSelector", {}), **chosen}}
            self.create(PODS, {**each, "spec": spec})
        assert not wait_while(SystemClock(), lambda: not all(self.states().values()), timeout=120, every=0.05)
        return [name for name, state in self.states().items() if state == "pending"]


@pytest.fixture
def api(tmp_path: Path) -> Iterator[Api]:
    with kubernetes.running(tmp_path) as server, kubernetes.scheduler(server, tmp_path):
        client = Api(server, tmp_path)
        with client.http:
            yield client


@pytest.mark.parametrize("seeds", [30, 80])
def test_the_plan_never_refuses_what_fits_and_never_passes_what_lacks_resources(api: Api, seeds: int) -> None:
    verdicts: Counter[str] = Counter()
    for seed in range(seeds):
        case = random_case(seed)
        api.load(case)
        result = forecast(pods.workload(api.kube, kube.nodes(api.kube)), case.leaving, Drain())
        api.wait_for_scheduler(f"s{seed}-last")
        evicted = [each for each in case.pods if each["spec"]["nodeName"] in case.leaving]
        pending = api.recreate(evicted, {})
        if any(each.cause == Cause.room for each in result.obstacles):
            verdicts["refused"] += 1
            assert pending, f"seed {seed}: the scheduler placed what the plan refused: {result.obstacles}"
            continue
        verdicts["fits" if result.fits else "tight, pending" if pending else "tight, placed"] += 1
        assert not (result.fits and pending), f"seed {seed}: the plan passed {pending} without a warning"
        planned = {each.name: each.room_on for each in result.pods}
        assert api.recreate(evicted, planned) == [], f"seed {seed}: there is no room where the plan has found it"
    logging.getLogger(__name__).info("verdicts: %s", dict(verdicts))
    assert min(verdicts["refused"], verdicts["fits"]) >= seeds // 10
