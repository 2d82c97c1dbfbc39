"""A single replica that needs 20 s to start fails no request while its node is drained, also under an HPA."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from tests.lab.judge import assert_cluster_works
from tests.lab.site import NAMESPACE, Site, applications, running_site
from tests.lab.worker_counts import resize, workers

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

APPS = ("single", "autoscaled")


@pytest.fixture(scope="module")
def site(cluster: Cluster) -> Iterator[Site]:
    before = workers(cluster)
    resize(cluster, 1)
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "autoscaled"}
    objects = [
        *applications.applications(),
        *(body for app in APPS for body in applications.single_replica(app)),
        # It would delete the second pod if scaler raised the replicas.
        applications.manifest("autoscaling/v1", "HorizontalPodAutoscaler", "one", scaleTargetRef=target, maxReplicas=1),
    ]
    with running_site(cluster, only=objects) as running:
        yield running
    cluster.have_workers(*before)


def pods_of(cluster: Cluster, app: str) -> dict[str, str]:
    """Return the node of each pod."""
    listed = json.loads(cluster.kubectl(NAMESPACE, "get", "pods", f"--selector=app={app}", "--output=json"))
    return {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in listed["items"]}


def test_their_node_is_removed(cluster: Cluster, site: Site) -> None:
    (old,) = workers(cluster)
    resize(cluster, 2)
    with site.undisturbed(f"remove-node {old}, with single replicas") as traffic:
        cluster.does("remove-node", old)
    assert [len(traffic[f"service/{app}"].nodes) for app in APPS] == [2, 2]


def test_a_job_removes_their_node(cluster: Cluster, site: Site) -> None:
    (old,) = workers(cluster)
    (new,) = set(resize(cluster, 2)) - {old}
    cluster.kubectl("annotate", "node", new, "cluster-autoscaler.kubernetes.io/scale-down-disabled=true")
    action = {"do": "scale", "workers": 1, "no_outage": True}
    jobs = cluster.where.inventory / "jobs.yaml"
    jobs.write_text(json.dumps({"jobs": {"night": {"schedule": "daily", "action": action}}}))
    try:
        with site.undisturbed("a job scales from 2 workers to 1, with single replicas"):
            done = cluster.scaler("job", "run", "night", "--cluster", cluster.where.name)
            assert (done.status, workers(cluster)) == (0, [new]), done.out + done.err
    finally:
        jobs.unlink()
        cluster.kubectl("annotate", "node", new, "cluster-autoscaler.kubernetes.io/scale-down-disabled-")


def test_all_workers_reboot_and_they_move_once(cluster: Cluster, site: Site) -> None:
    (full,) = workers(cluster)
    (empty,) = set(resize(cluster, 2)) - {full}
    with site.undisturbed(f"reboot {full} {empty}, with single replicas") as traffic:
        cluster.does("reboot", full, empty)
    assert [list(pods_of(cluster, app).values()) for app in APPS] == [[empty], [empty]]
    assert [set(traffic[f"service/{app}"].nodes) for app in APPS] == [{full, empty}] * 2
    assert_cluster_works(cluster)
