"""The commands of the page "Start with your own hosts", as they are printed there, on lab hosts."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler import assets
from scaler.clients.local.process import run
from scaler.clients.local.store import CACHE_VARIABLE, cache_dir
from scaler.lab import lab
from scaler.lab.tools import wait_until
from tests.lab.conftest import NAME, SCALER, create_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

PAGE = assets.PLAYBOOKS.parent / "docs" / "how-to" / "start-with-your-own-hosts.md"
HOSTS = {"192.0.2.10": "lb1", "192.0.2.11": "m1", "192.0.2.12": "m2", "192.0.2.13": "m3", "192.0.2.21": "n1"}
# Lab hosts are containers, and reach neither a registry nor a name server.
OF_THE_LAB = re.compile(
    r".*_version|.*images?|coredns_forward|cgroup_driver|kubelet_config"
    r"|containerd_restrict_oom_score_adj|host_modules|haproxy_maxconn|kube_proxy_conntrack_.*"
)


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[Cluster]:
    """Return empty hosts, and the environment of a user who has logged in to them with the key in an SSH agent."""
    name, agent = f"{NAME}own", tmp_path / "agent"
    lab.down(name)
    with subprocess.Popen(["ssh-agent", "-D", "-a", str(agent)], stdout=subprocess.DEVNULL) as process:
        try:
            cluster = create_hosts(name, tmp_path / "state", "--masters", "3", "--workers", "1")
            cluster.environment |= {
                "SSH_AUTH_SOCK": str(agent),
                "HOME": str(tmp_path),
                CACHE_VARIABLE: str(cache_dir()),
            }
            cluster.environment |= {"PATH": f"{Path(SCALER).parent}{os.pathsep}{os.environ['PATH']}"}
            wait_until(agent.exists, "the SSH agent listens", timeout=10)
            run(["ssh-add", str(cluster.where.client_key)], env=cluster.environment)
            (tmp_path / ".ssh").mkdir()
            shutil.copy(cluster.where.known_hosts, tmp_path / ".ssh" / "known_hosts")
            yield cluster
        finally:
            process.terminate()
            lab.down(name)


def test_the_page_ends_with_three_masters_behind_one_endpoint_a_worker_and_dns(hosts: Cluster, tmp_path: Path) -> None:
    def shell(line: str) -> str:
        done = run(["bash", "-c", f"cd {tmp_path} && {line}"], check=False, timeout=1200, env=hosts.environment)
        assert done.status == 0, f"{line}\n{done.out}\n{done.err}"
        return done.out

    page = PAGE.read_text(encoding="utf-8")
    page = re.sub("|".join(HOSTS), lambda found: str(hosts.hosts[HOSTS[found[0]]].address), page)
    blocks = "".join(re.findall(r"(?ms)^```\n(.*?)^```$", page))
    new, *others = re.findall(r"(?m)^(?:\$ )?(scaler .*)", blocks)
    variables = {k: v for k, v in yaml.safe_load(hosts.variables.read_text()).items() if OF_THE_LAB.fullmatch(k)}
    words = [f"--set={k}={v if isinstance(v, str) else json.dumps(v)}" for k, v in variables.items()]
    shell(f"{new} {shlex.join(words)}")
    # The lab's binaries are not the published ones.
    shutil.copy(hosts.where.inventory / "binaries.sha256", tmp_path / "inventories" / "prod")
    for line in others:
        print(shell(line + " --yes" * bool(re.match(r"scaler (init|add-)", line))))  # noqa: T201 - for a failure

    status = json.loads(shell("scaler status --cluster prod --output json"))["data"]
    assert (status["problems"], len(status["etcd"]["members"])) == ([], 3)
    server = shell("scaler kubectl --cluster prod -- config view -o 'jsonpath={.clusters[0].cluster.server}'")
    assert server == f"https://{hosts.hosts['lb1'].address}:6443"
    assert json.loads(shell("scaler verify w1 --checks dns --cluster prod --output json"))["data"]["passed"] == ["w1"]
    hosts.hosts["m1"].stop()
    nodes = shell("scaler kubectl --cluster prod -- get nodes -o name").split()
    assert nodes == ["node/m1", "node/m2", "node/m3", "node/w1"]
