"""The main flows on hosts with the Python of older distributions: 3.6 as on RHEL 8, 3.9 as on RHEL 9."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab, pythons
from scaler.lab.layouts import LabLayout
from tests.lab.conftest import NAME, create_hosts
from tests.lab.foreign import adopted

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = [pytest.mark.lab, pytest.mark.rotating("release")]

# As on RHEL 8 without the package python3.
ONLY_PLATFORM_PYTHON = "mv /usr/bin/python3 /usr/libexec/platform-python"


@pytest.fixture(params=["3.6", "3.9"])
def release(request: pytest.FixtureRequest) -> str:
    if request.param not in pythons.installed():
        pytest.skip(f"Python {request.param} is not installed: pyenv install {request.param}")
    return str(request.param)


def test_a_cluster_is_created_and_grows_and_shrinks(release: str, tmp_path: Path) -> None:
    name = f"{NAME}py"
    lab.down(name)
    try:
        cluster = create_hosts(name, tmp_path, "--python", release, "--masters", "3", "--workers", "2", "--vip")
        assert all(f" {release}." in host.exec(["python3", "-V"]).out for host in cluster.hosts.values())
        for host in ("lb1", "n2"):
            cluster.hosts[host].exec(ONLY_PLATFORM_PYTHON.split())
        before = cluster.tree("n1")
        for verb, *argv in (("init",), ("prefetch", "n2"), ("add-node", "n1", "n2"), ("add-master", "m2", "m3")):
            code, result = cluster.change(verb, *argv)
            assert code == 0, result["error"]
        for verb in ("status", "lint"):
            done = cluster.scaler(verb, "--cluster", name, "--output", "json")
            assert done.status == 0, json.loads(done.out)
        for verb, *argv in (("remove-node", "n1", "n2"), ("remove-master", "m3", "--allow-even")):
            code, result = cluster.change(verb, *argv)
            assert code == 0, result["error"]
        assert sorted(cluster.nodes()) == ["m1", "m2"]
        assert cluster.tree("n1") == before
    finally:
        lab.down(name)


def test_an_adopted_cluster_gains_and_loses_workers(release: str, tmp_path: Path) -> None:
    with adopted(LabLayout.kubeasz, tmp_path, ["--python", release], []) as cluster:
        cluster.put_on_standby("n3")
        assert cluster.does("add-node", "n3", "--yes")["added"] == ["n3"]
        keys = "ls /etc/kubernetes/*.kubeconfig || true"
        assert cluster.shell("n1", keys)
        assert cluster.does("remove-node", "n1", "n3", "--yes")["removed"] == ["n1", "n3"]
        assert [cluster.shell(host, keys) for host in ("n1", "n3")] == ["", ""]
        assert cluster.does("status")["problems"] == []
