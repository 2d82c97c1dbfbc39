"""Settings that pass each program's validation and still do harm, on one master behind two HAProxies with a VIP."""

from __future__ import annotations

import json
import os
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.layout import Lab
from scaler.lab.tools import wait_until
from tests.lab.conftest import Cluster, keep_labs, running_cluster
from tests.lab.inventory_edits import set_variables
from tests.lab.judge import assert_cluster_works
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab

NAME = os.environ.get("SCALER_TEST_LAB", "") + "repairs"
BALANCERS = ("lb1", "lb2")
HAPROXY = "/etc/haproxy/haproxy.cfg"
API_SERVER = "/etc/systemd/system/kube-apiserver.service"
# Replaces text in a file, and records the result as scaler's own.
REWRITE = """
import base64, hashlib, json, pathlib, sys
path, old, new = sys.argv[1:]
file, record = pathlib.Path(path), pathlib.Path("/var/lib/scaler/written")
assert old in file.read_text()
content = file.read_text().replace(old, new, 1).encode()
file.write_bytes(content)
written = json.loads(record.read_text())
written["files"][path].update(sha256=hashlib.sha256(content).hexdigest(), text=base64.b64encode(content).decode())
record.write_text(json.dumps(written))
"""
ONLY_RBAC = """
apiVersion: apiserver.config.k8s.io/v1
kind: AuthorizationConfiguration
authorizers: [{type: RBAC, name: rbac}]
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    up = ("--vip", "--loadbalancers", "2", "--masters", "1", "--workers", "0")
    with running_cluster(NAME, Lab(NAME).root / "state", keep=keep_labs(), up=up) as cluster:
        yield cluster


@contextmanager
def variables(cluster: Cluster, **values: Any) -> Iterator[None]:
    text = cluster.variables.read_text()
    set_variables(cluster, **values)
    try:
        yield
    finally:
        cluster.variables.write_text(text)


def failure_of(cluster: Cluster, *command: str) -> str:
    code, envelope = cluster.change(*command)
    assert code != 0
    return str(envelope["error"]["message"])


def install_unverified(cluster: Cluster, name: str, path: str, old: str, new: str, command: str) -> None:
    """Leave a setting as a release does that takes it for verified: without kept files."""
    cluster.hosts[name].exec(["python3", "-c", REWRITE, path, old, new])
    cluster.hosts[name].exec(["sh", "-c", f"systemctl daemon-reload; {command}"], check=False)


def status(cluster: Cluster) -> list[str]:
    data = json.loads(cluster.scaler("status", "--cluster", NAME, "--output", "json").out)["data"]
    return [problem["message"] for problem in data["problems"] if not problem["warning"]]


def assert_repaired(cluster: Cluster) -> None:
    wait_until(lambda: not status(cluster), "the cluster is healthy", timeout=90)
    assert cluster.scaler("apply", "--check", "--cluster", NAME).status == 0


@pytest.mark.parametrize("command", [("apply",), ("add-master", "m1")])
def test_a_failed_reload_is_rolled_back(cluster: Cluster, command: tuple[str, ...]) -> None:
    if "add-master" in command:
        unused = cluster.hosts["m1"].spec.address + 100
        for name in BALANCERS:
            stale = f"server m9 {unused}:6443 tcp-ut 5s\n    server m1"
            install_unverified(cluster, name, HAPROXY, "server m1", stale, "systemctl reload haproxy")
    # Only the start shows that the host lacks the address.
    with variables(cluster, lb_bind="10.255.255.1:6443"):
        assert failure_of(cluster, *command) == naming("haproxy.service", "cannot bind")
    for name in BALANCERS:
        cluster.hosts[name].exec(["systemctl", "restart", "haproxy"])
    cluster.does(*command)
    assert_repaired(cluster)


def test_more_connections_than_open_files_are_refused(cluster: Cluster) -> None:
    with variables(cluster, haproxy_maxconn=1000000):
        assert failure_of(cluster, "apply") == naming("HAProxy", "open files")


def test_keepalived_must_run_with_its_new_priority(cluster: Cluster) -> None:
    path = cluster.where.inventory / "host_vars" / "lb2.yml"
    path.parent.mkdir(exist_ok=True)
    drop_in = "/run/systemd/system/keepalived.service.d"
    ignore_reloads = f"mkdir -p {drop_in}; printf '[Service]\nExecReload=\nExecReload=/bin/true\n' > {drop_in}/a.conf"
    cluster.hosts["lb2"].exec(["sh", "-c", f"{ignore_reloads}; systemctl daemon-reload"])
    path.write_text("keepalived_priority: 140\n")
    assert failure_of(cluster, "apply") == naming("keepalived.service", "priority 140")
    cluster.hosts["lb2"].exec(["sh", "-c", f"rm -r {drop_in}; systemctl daemon-reload"])
    for priority in (140, 149):
        path.write_text(f"keepalived_priority: {priority}\n")
        assert cluster.does("apply")["configured"] == ["lb2"]


def test_an_api_server_that_denies_kubelets_is_rolled_back(cluster: Cluster) -> None:
    # The plan cannot judge a file that scaler does not write.
    path = "/etc/only-rbac.yaml"
    cluster.hosts["m1"].exec(["sh", "-c", 'echo "$0" > "$1"', ONLY_RBAC, path])
    with variables(cluster, kube_apiserver_extra_args={"authorization-mode": None, "authorization-config": path}):
        assert failure_of(cluster, "apply") == naming("system:node:m1", "leases")
    assert_repaired(cluster)


@pytest.mark.parametrize("stopped", [("lb2",), BALANCERS])
def test_reverting_maxconn_starts_the_load_balancers(cluster: Cluster, stopped: tuple[str, ...]) -> None:
    for name in BALANCERS:
        verb = "restart" if name in stopped else "reload"
        install_unverified(cluster, name, HAPROXY, "maxconn 400", "maxconn 1000000", f"systemctl {verb} haproxy")
    problems = status(cluster)
    cluster.does("apply")
    assert (naming("lb1", "reload") in problems) == ("lb1" not in stopped)
    assert_repaired(cluster)


@pytest.mark.parametrize(
    ("unit", "path", "old", "new"),
    [
        ("kube-apiserver", API_SERVER, "--v=2", "--v=2 --token-auth-file=/missing"),
        ("kube-apiserver", API_SERVER, "--anonymous-auth=true", "--anonymous-auth=false"),
        ("etcd", "/etc/etcd/etcd.conf", "ETCD_NAME", "ETCD_MAX_WALS=many\nETCD_NAME"),
        ("kubelet", "/var/lib/kubelet/config.yaml", "kind:", "eventBurst: -1\nkind:"),
    ],
    ids=["api-server", "anonymous", "etcd", "kubelet"],
)
def test_reverting_a_setting_repairs_the_master(cluster: Cluster, unit: str, path: str, old: str, new: str) -> None:
    install_unverified(cluster, "m1", path, old, new, f"systemctl restart {unit}")
    wait_until(lambda: bool(status(cluster)), "the cluster is unhealthy", timeout=120)
    cluster.does("apply")
    assert_repaired(cluster)


def test_the_cluster_works_afterwards(cluster: Cluster) -> None:
    assert_cluster_works(cluster)
