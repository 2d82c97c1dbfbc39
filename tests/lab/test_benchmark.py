"""Each contender of the benchmark does its work: once, on one worker."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from benchmarks.bed import Bed
from benchmarks.contenders import collect, floor, plain

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def ready(cluster: Cluster) -> set[str]:
    return {
        name
        for name, node in cluster.nodes().items()
        if any(each["type"] == "Ready" and each["status"] == "True" for each in node["status"]["conditions"])
    }


def test_each_contender_of_the_benchmark_adds_a_worker(cluster: Cluster, tmp_path: Path) -> None:
    cluster.pristine()
    variables = cluster.variables.read_text()
    # Not on n2, whose Python is too old for Ansible's own modules in the plain playbook.
    bed = Bed(cluster.where.name, 3)
    try:
        assets = collect(bed, tmp_path)
        assert ready(cluster) == {"m1", "n1"}, "scaler"
        assert floor(bed, bed.workers[2:], assets.bundle).figures["bytes"]
        plain(bed, bed.workers[2:], assets.proxy)
        assert ready(cluster) == {"m1", "n1", "n3"}, "the plain playbook"
    finally:
        cluster.variables.write_text(variables)
        bed.standby()
