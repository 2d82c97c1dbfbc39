"""What needs a kernel module that the hosts' machine may lack: kube-proxy's mode ipvs, and Calico's IP-in-IP."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from tests.lab.conftest import create_cluster, create_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab


def has_module(name: str) -> bool:
    """Load a module of this machine's kernel, which all hosts of a lab share."""
    if modprobe := shutil.which("modprobe"):
        subprocess.run([modprobe, name], check=False, capture_output=True)
    return Path("/sys/module", name).exists()


@pytest.fixture
def name(request: pytest.FixtureRequest) -> Iterator[str]:
    lab.down(request.param)
    yield request.param
    lab.down(request.param)


@pytest.mark.parametrize("name", ["ipvs"], indirect=True)
def test_services_work_by_ipvs_or_init_names_the_missing_module(name: str, tmp_path: Path) -> None:
    up = ("--workers", "2", "--loadbalancers", "0", "--set", "kube_proxy_mode=ipvs")
    if not has_module("ip_vs"):
        cluster = create_hosts(name, tmp_path, *up)
        refused = cluster.scaler("init", "--cluster", name, "--yes", "--output", "json")
        assert refused.status == 4, refused.out
        assert "m1: refused: proxy: its kernel has no ip_vs" in json.loads(refused.out)["error"]["message"]
        pytest.skip("this machine's kernel has no ip_vs: init was refused, and no Service was forwarded by it")
    cluster = create_cluster(name, tmp_path, keep=False, up=up)
    code, response = cluster.add("n1", "n2")
    assert code == 0, response
    assert cluster.hosts["n1"].exec(["ls", "/sys/class/net/kube-ipvs0"]).out
    verified = cluster.scaler("verify", "n1", "n2", "--checks", "services,dns", "--cluster", name, "--output", "json")
    assert verified.status == 0, verified.out


@pytest.mark.parametrize("name", ["ipip"], indirect=True)
def test_a_node_without_ipip_is_refused_where_calicos_pool_needs_it(name: str, tmp_path: Path) -> None:
    if has_module("ipip"):
        pytest.skip("this machine's kernel has ipip: no host lacks it")
    up = ("--workers", "1", "--loadbalancers", "0", "--network", "calico-bgp")
    cluster = create_cluster(name, tmp_path, keep=False, up=up)
    pool = ("ippools.crd.projectcalico.org", "default-ipv4-ippool")
    cluster.kubectl("patch", *pool, "--type=merge", "-p", '{"spec": {"ipipMode": "CrossSubnet"}}')
    code, response = cluster.add("n1")
    assert code == 4, response
    assert "ipip" in response["error"]["message"]
