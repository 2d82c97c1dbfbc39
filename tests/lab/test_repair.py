"""A job repairs a worker."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.gateways.kube import Kube, resources
from tests.lab.test_reboot import boots, count_boots, is_ready

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]


def test_a_job_reboots_a_worker_whose_kubelet_has_stopped(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    count_boots(cluster, "n1")
    jobs = cluster.where.inventory / "jobs.yaml"
    job = {"schedule": "daily", "action": {"do": "repair"}, "guards": {"max_change": 1, "no_unfinished": False}}
    jobs.write_text(json.dumps({"jobs": {"repair": job}}))
    try:
        cluster.hosts["n1"].exec(["systemctl", "stop", "kubelet"])
        # The node controller would take most of a minute to report this.
        status = {"conditions": [{"type": "Ready", "status": "Unknown", "lastTransitionTime": "2020-01-01T00:00:00Z"}]}
        kube = Kube.connect(cluster.where.inventory / "admin.kubeconfig")
        kube.patch(resources.NODES, "n1", {"status": status}, subresource="status")
        done = cluster.scaler("job", "run", "repair", "--cluster", cluster.where.name, "--output", "json")
        rebooted = json.loads(done.out)["data"].get("rebooted")
        assert (done.status, rebooted, boots(cluster, "n1"), is_ready(cluster, "n1")) == (0, ["n1"], 1, True), done.out
    finally:
        jobs.unlink()
        cluster.hosts["n1"].exec(["systemctl", "start", "kubelet"])
        cluster.kubectl("annotate", "node", "n1", "scaler.dev/rebooted-for-repair-")
