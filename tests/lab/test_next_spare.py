"""A host on standby passes preflight, but its network drops the packets of pods."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from tests.lab.judge import assert_cluster_works
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

FAULT = (
    "add table ip switch; add chain ip switch port { type filter hook prerouting priority -300; }; "
    "add rule ip switch port iifname host0 ip saddr 10.244.0.0/16 drop"
)


@pytest.fixture
def mail(cluster: Cluster, tmp_path: Path) -> Iterator[Path]:
    """Define a job that scales to two workers; return the file that gets its mail about failures."""
    cluster.pristine()
    sendmail, jobs = tmp_path / "sendmail", cluster.where.inventory / "jobs.yaml"
    sendmail.write_text('#!/bin/sh\ncat > "$0.out"\n')
    sendmail.chmod(0o755)
    up = {"schedule": "daily", "action": {"do": "scale", "workers": 2}, "guards": {"max_change": 1}}
    jobs.write_text(json.dumps({"jobs": {"up": up}, "notify": [{"mail": ["ops"], "sendmail": str(sendmail)}]}))
    yield tmp_path / "sendmail.out"
    jobs.unlink()
    cluster.pristine()


def test_a_job_takes_the_next_host_and_the_faulty_one_is_last_until_it_has_joined(
    cluster: Cluster, mail: Path, tmp_path: Path
) -> None:
    cluster.have_workers("n1")
    cluster.hosts["n2"].exec(["nft", FAULT])

    done = cluster.scaler("job", "run", "up", "--cluster", cluster.where.name)
    assert done.status == 0, done.out + done.err
    assert set(cluster.nodes()) == {"m1", "n1", "n3"}
    assert cluster.processes("n2") == {}
    assert mail.read_text() == naming("added n3", "n2 failed to join")
    assert "later: n2" in mail.read_text()

    cluster.forget_shared_runs()
    _, planned = cluster.change("scale", "--workers", "+1", "--plan", SCALER_STATE_DIR=str(tmp_path / "other"))
    assert [host["name"] for host in planned["data"]["plan"]["hosts"]] == ["n4"]
    assert list(planned["data"]["passed_over"]) == ["n2"]

    cluster.hosts["n2"].exec(["nft", "delete table ip switch"])
    cluster.have_workers("n1", "n2", "n3")
    records = cluster.kubectl("-n", "kube-system", "get", "configmap", "scaler-standby-failed-joins", "-o", "json")
    assert not json.loads(records).get("data")
    assert_cluster_works(cluster)
