"""A job is run by hand, as its timer runs it; test_jobs has the timers themselves."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from tests.lab.judge import assert_cluster_works

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.gate]


def test_a_job_scales_the_cluster_and_its_guard_refuses_more(cluster: Cluster) -> None:
    cluster.pristine()
    jobs = cluster.where.inventory / "jobs.yaml"
    grow = {"schedule": "daily", "action": {"do": "scale", "workers": 1}}
    more = {"schedule": "daily", "action": {"do": "scale", "workers": 4}, "guards": {"max_change": 2}}
    with jobs.open("w") as file:
        YAML().dump({"cluster": cluster.where.name, "jobs": {"grow": grow, "more": more}}, file)

    def run(*argv: str) -> tuple[int, dict[str, Any]]:
        done = cluster.scaler("job", *argv, "--cluster", str(cluster.where.inventory), "--output", "json")
        assert done.out, done.err
        return done.status, json.loads(done.out)["data"]

    try:
        code, record = run("run", "grow")
        assert (code, record["result"], record["added"]) == (0, "done", ["n1"]), record
        code, record = run("run", "more")
        assert (code, record["added"], record["removed"]) == (5, [], []), record
        assert set(cluster.nodes()) == {"m1", "n1"}
        code, envelope = run("history")
        assert (code, [each["job"] for each in envelope["records"]]) == (0, ["more", "grow"]), envelope
    finally:
        jobs.unlink()
    assert_cluster_works(cluster)
