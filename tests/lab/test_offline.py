"""The commands of the page "Work without internet", as they are printed there, on lab hosts."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest
import yaml
from pytest_httpserver import HTTPServer

from scaler import assets
from scaler.clients.local import releases
from scaler.clients.local.process import run
from scaler.clients.local.store import CACHE_VARIABLE, cache_dir
from scaler.lab import lab
from scaler.lab.components.store import fill
from scaler.lab.components.versions import choose, table
from scaler.model.component_versions import VARIABLES
from scaler.model.versions import release
from tests.lab import judge
from tests.lab.conftest import NAME, SCALER, create_hosts
from tests.servers import publishers, registry

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

PAGE = assets.PLAYBOOKS.parent / "docs" / "how-to" / "work-without-internet.md"
HOSTS = {"192.0.2.10": "lb1", "192.0.2.11": "m1", "192.0.2.21": "n1"}
NEWEST, PREVIOUS = table().newest["kubernetes"][:2]
# Lab hosts are containers, and reach no name server.
OF_THE_LAB = re.compile(
    r".*_version|coredns_forward|cgroup_driver|kubelet_config|ansible_ssh_private_key_file|known_hosts"
    r"|containerd_restrict_oom_score_adj|host_modules|haproxy_maxconn|kube_proxy_conntrack_.*"
)


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[Cluster]:
    name = f"{NAME}off"
    lab.down(name)
    fill(cache_dir() / "store", choose({"kubernetes": NEWEST}), progress=print)
    try:
        yield create_hosts(name, tmp_path / "state", "--kubernetes", PREVIOUS, "--masters", "1", "--workers", "1")
    finally:
        lab.down(name)
        for machine in ("outside", "site"):
            shutil.rmtree(tmp_path / machine, ignore_errors=True)


@contextmanager
def internet(hosts: Cluster, program: Path, directory: Path) -> Iterator[tuple[dict[str, str], dict[str, object]]]:
    """Serve the lab's binaries and images; yield the environment and the inventory's variables that lead there."""
    variables = yaml.safe_load(hosts.variables.read_text())
    store = Path(variables["binaries"])
    archives = {Path(path).stem: store / path for path in variables["images"]}
    platform = archives["pause"].parent.name
    with (
        HTTPServer("127.0.0.1", threaded=True) as sites,
        registry.serving(program, directory, "127.0.0.1", archives["pause"], tokens=False) as running,
    ):
        publishers.publish(sites, [store / name / f"v{variables[key]}" / platform for name, key in VARIABLES.items()])
        publishers.publish(sites, [store / "kubernetes" / f"v{NEWEST}" / platform])
        server = f"127.0.0.1:{running.port}"
        digests = {}
        for name in ("pause:1", "pause:2", "busybox:1", "coredns:1", "coredns:2"):
            source = f"docker-archive:{archives[name.partition(':')[0]]}"
            digests[name] = publishers.push(source, f"{server}/{name}", running.ca)
        settings = {name: value for name, value in variables.items() if OF_THE_LAB.fullmatch(name)}
        settings |= {
            "pause_image": f"{server}/pause:1",
            "verify_image": f"{server}/busybox:1@{digests['busybox:1']}",
            "coredns_image": f"{server}/coredns:1",
            "registries": {server: {"ca": str(running.ca)}},
        }
        logins = directory / "auth.json"
        logins.write_text(json.dumps({"auths": {server: {"auth": registry.LOGIN}}}))
        environment = dict.fromkeys(releases.MIRRORS.values(), sites.url_for(""))
        yield environment | {releases.OFFLINE: "", "REGISTRY_AUTH_FILE": str(logins)}, settings


def commands_of_the_page(hosts: Cluster) -> list[list[str]]:
    """Return the lines of each block with scaler's commands, with the lab's hosts."""
    page = re.sub("|".join(HOSTS), lambda found: str(hosts.hosts[HOSTS[found[0]]].address), PAGE.read_text())
    page = page.replace("--workers ", "--workers n1=").replace(" w1 ", " n1 ")
    # The lab may lack the newest patch. The upgrade on the site has to find the imported one by its minor.
    page = re.sub(r"--to [\d.]+", f"--to {release(NEWEST)} --with coredns=2", page)
    page = page.replace(f".tar --to {release(NEWEST)}", f".tar --to {NEWEST}")
    return [block.splitlines() for block in re.findall(r"(?ms)^```\n(scaler .*?)^```$", page)]


def test_the_page_leads_to_a_working_cluster_and_upgrades_it_after_the_publishers_have_stopped(
    hosts: Cluster, tmp_path: Path, pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    outside = tmp_path / "outside"
    site = tmp_path / "site"
    outside.mkdir()
    (site / ".ssh").mkdir(parents=True)
    shutil.copy(hosts.where.known_hosts, site / ".ssh" / "known_hosts")
    (new, export), imports, creation, (export_upgrade,), upgrade = commands_of_the_page(hosts)

    def shell(machine: Path, line: str) -> str:
        path = f"{Path(SCALER).parent}{os.pathsep}{os.environ['PATH']}"
        own = {"HOME": str(machine), CACHE_VARIABLE: str(machine / "cache"), "PATH": path}
        if re.match(r"scaler (init|add-|apply|upgrade)", line):
            line += " --yes"
        done = run(["bash", "-c", line], check=False, timeout=1200, env=hosts.environment | own, cwd=machine)
        print(f"$ {line}\n{done.out}{done.err}")  # noqa: T201 - for a failure
        assert done.status == 0, line
        return done.out

    change_pause = "sed -i s,/pause:1,/pause:2, inventories/prod/group_vars/all.yml"
    program = registry.debian_program("docker-registry", pytestconfig.cache.mkdir("debian"))
    with internet(hosts, program, tmp_path) as (environment, settings):
        hosts.environment |= environment
        for name, value in settings.items():
            text = value if isinstance(value, str) else json.dumps(value)
            new += f" --set {name}={shlex.quote(text)}"
        for line in (new, export, f"cp -r inventories {site}", change_pause, export_upgrade, f"mv *.tar {site}"):
            shell(outside, line)
    shutil.rmtree(outside)

    for line in (*imports, *creation):
        shell(site, line)
    kubeconfig = f"--kubeconfig={site}/inventories/prod/admin.kubeconfig"
    cluster = SimpleNamespace(hosts=hosts.hosts, kubectl_command=(hosts.kubectl_command[0], kubeconfig))
    monkeypatch.setattr(judge, "IMAGE", settings["verify_image"])
    judge.assert_cluster_works(cluster)

    for line in (change_pause, *upgrade):
        shell(site, line)
    judge.assert_cluster_works(cluster)
    nodes = json.loads(shell(site, "scaler kubectl --cluster prod -- get nodes -o json"))["items"]
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in nodes} == {f"v{NEWEST}"}
    assert "/coredns:2" in shell(site, "scaler kubectl --cluster prod -- -n kube-system get deployment -o wide")
    checked = json.loads(shell(site, "scaler inventory check --offline --cluster prod --output json"))["data"]
    assert (checked["offline"]["complete"], checked["todo"]) == (True, [])
    pinned = judge.Judge(cluster).ssh("n1", "ctr -n k8s.io images list | grep pinned=pinned")
    assert all(name in pinned for name in ("/pause:2", "/busybox@", "/coredns:2")), pinned
