"""The job ``certs`` on the lab's cluster."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.clients.clock import SystemClock, retry, wait_while
from scaler.clients.kube import Kube, csrs
from scaler.session.session import read_cluster

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def test_the_job_approves_a_kubelets_request_and_status_shows_what_it_read(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    kube, where = Kube.connect(read_cluster(cluster.where.name).settings.admin_kubeconfig), cluster.where
    cluster.hosts["n1"].exec(["sh", "-c", "rm /var/lib/kubelet/pki/kubelet-server-*.pem; systemctl restart kubelet"])
    assert not wait_while(SystemClock(), lambda: not any(each.pending for each in csrs(kube)), timeout=60, every=0.5)

    jobs = where.inventory / "jobs.yaml"
    jobs.write_text("jobs: {certs: {schedule: daily, action: {do: certs, renew: true}}}")
    try:
        done = cluster.scaler("job", "run", "certs", "--cluster", where.name, "--output", "json")
    finally:
        jobs.unlink()
    assert done.status == 0, done.out + done.err
    retry(SystemClock(), lambda: kube.probe_kubelet("n1"), when=lambda _: True, seconds=30)
    status = json.loads(cluster.scaler("status", "--cluster", where.name, "--output", "json").out)["data"]
    assert {each["host"] for each in status["certificates"] if "read_at" in each} == {"n1"}
