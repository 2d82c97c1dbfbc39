"""Real clusters for the tests of this folder: each begins with one master, and hosts on standby."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.access.kubectl import binary_of
from scaler.clients.kube import WITHOUT_PROXY
from scaler.clients.local.process import Completed, run
from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.tools import within
from scaler.session.session import read_cluster
from tests.components import with_versions
from tests.lab.judge import is_ready
from tests.pythons import OLDEST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.lab.machine import LabMachine

# Two processes that share the tests have a lab each.
NAME = os.environ.get("SCALER_TEST_LAB", "test") + os.environ.get("PYTEST_XDIST_WORKER", "")
FRONTED = os.environ.get("SCALER_TEST_LAB", "") + "fronted"
WORKERS = ("n1", "n2", "n3", "n4")
SCALER = str(Path(sys.executable).with_name("scaler"))

# What scaler could write on a host: every file's checksum, mode and owner.
TREE = """
import json, os, sys, zlib
found = {}
for top in ("/etc", "/usr/local", "/var/lib/scaler", "/var/cache/scaler", "/var/lib/kubelet", "/var/lib/kube-proxy",
            "/var/lib/cni", "/opt"):
    for place, directories, files in os.walk(top):
        directories[:] = [d for d in directories if not os.path.ismount(os.path.join(place, d)) and d != "pods"]
        for name in files:
            path = os.path.join(place, name)
            if os.path.islink(path):
                found[path] = os.readlink(path)
            elif os.path.isfile(path):
                info = os.stat(path)
                with open(path, "rb") as file:
                    sums = "%d bytes, CRC %08x" % (info.st_size, zlib.crc32(file.read()))
                found[path] = [sums, oct(info.st_mode), info.st_uid]
json.dump(found, sys.stdout)
"""
PROCESSES = """
import glob, json, sys
parents, there = {}, {}
for path in glob.glob("/proc/[0-9]*/stat"):
    try:
        text = open(path).read()
    except OSError:
        continue
    name, rest = text[text.index("(") + 1 : text.rindex(")")], text[text.rindex(")") + 2 :].split()
    pid = text.split()[0]
    parents[pid] = rest[1]
    if name in {UNITS}:
        there[pid] = name, rest[19]
found = {}
for pid, (name, began) in there.items():
    # Of these a child is one that works, and a child's child about to become another program, like a check; of other
    # units a child is that already.
    works = name in ("haproxy", "nginx", "keepalived") and parents.get(parents[pid]) == "1"
    if works or parents[pid] == "1":
        found[name + " " + pid] = began
json.dump(found, sys.stdout)
"""
UNITS = {
    "kubelet",
    "kube-proxy",
    "containerd",
    "kube-apiserver",
    "etcd",
    "kube-controller",
    "kube-scheduler",
    "haproxy",
    "nginx",
    "keepalived",
}


@dataclass
class Cluster:
    """The lab's cluster, and scaler as its user runs it."""

    where: Lab
    state: Path
    hosts: dict[str, LabMachine]
    baseline: bytes = b""
    untouched: dict[str, dict[str, Any]] = field(default_factory=dict)
    environment: dict[str, str] = field(default_factory=dict)
    # A command that scaler is started through, for example in a mount namespace with other DNS names.
    wrapper: tuple[str, ...] = ()

    def scaler(self, *argv: str, **environment: str) -> Completed:
        """Run scaler as a user does; below the hosts' own work, since in life the controller is another machine."""
        return run(
            [*self.wrapper, "nice", "-n", "10", SCALER, *argv],
            check=False,
            timeout=1200,
            env={**self.environment, **environment},
        )

    def start(self, *argv: str) -> subprocess.Popen[str]:
        """Start scaler and leave it running, its JSON lines to be read."""
        return subprocess.Popen(
            [*self.wrapper, "nice", "-n", "10", SCALER, *argv],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
            env={**os.environ, **self.environment},
        )

    def add(self, *argv: str, **more: str) -> tuple[int, dict[str, Any]]:
        """Run ``scaler add-node … --yes --output json``; return the exit code and the envelope."""
        return self.change("add-node", *argv, **more)

    def change(self, verb: str, *argv: str, **more: str) -> tuple[int, dict[str, Any]]:
        """Run ``scaler VERB … --yes --output json``; return the exit code and the envelope."""
        done = self.scaler(verb, *argv, "--cluster", self.where.name, "--yes", "--output", "json", **more)
        assert done.out, done.err
        return done.status, json.loads(done.out)

    def does(self, verb: str, *argv: str) -> Any:
        """Make a change that must succeed; return its data."""
        code, envelope = self.change(verb, *argv)
        assert code == 0, json.dumps(envelope, indent=1)
        return envelope["data"]

    def have_workers(self, *names: str, leaving: tuple[str, ...] = ()) -> None:
        """Let exactly ``names`` be nodes beside the masters, by scaler itself; ``leaving`` is said to those that go."""
        # A test may have added a host under another name.
        if self.nodes().keys() - self.hosts.keys():
            self.pristine()
        there = set(self.nodes()) - {master.name for master in read_cluster(self.where.name).masters}
        # A test that was cut short may leave a Node whose host is empty.
        for name in [name for name in there if not self._has_kubelet(name)]:
            self.delete_node(name)
            there.remove(name)
        if there - set(names):
            self.does("remove-node", *sorted(there - set(names)), *leaving)
        if set(names) - there:
            self.does("add-node", *sorted(set(names) - there))
            self.wait_for_dns()

    def delete_node(self, name: str) -> None:
        """Delete the Node of an empty host with its DNS pods, which Kubernetes would collect only after a minute."""
        self.kubectl("delete", "node", name)
        self._delete_system_pods(name)

    def _delete_system_pods(self, node: str) -> None:
        self.kubectl("-n", "kube-system", "delete", "pods", f"--field-selector=spec.nodeName={node}", "--force")

    def wait_for_dns(self) -> None:
        """Wait until no DNS pod starts or terminates, so that a test sees only its own changes."""

        def settled() -> bool:
            listed = self.kubectl("-n", "kube-system", "get", "pods", "--selector=k8s-app=kube-dns", "-o", "json")
            pods = json.loads(listed)["items"]
            if [is_ready(pod) for pod in pods] == [True, True]:
                return True
            # After a restart of the API server, the scheduler may choose a Node that was deleted just before.
            for name in {pod["spec"].get("nodeName") for pod in pods} - {None, *self.nodes()}:
                self._delete_system_pods(name)
            return False

        within(30, settled, every=0.5)

    def _has_kubelet(self, name: str) -> bool:
        return self.hosts[name].exec(["test", "-e", "/usr/local/bin/kubelet"], check=False).status == 0

    def kubectl(self, *argv: str, stdin: str = "") -> str:
        """Run the cluster's kubectl, without scaler before it: tests wait by it, and scaler takes ten times as long."""
        return run([*self.kubectl_command, *argv], stdin=stdin, env=WITHOUT_PROXY).out

    @cached_property
    def kubectl_command(self) -> tuple[str, str]:
        known = read_cluster(self.where.name)
        return str(binary_of(known)), f"--kubeconfig={known.settings.admin_kubeconfig}"

    def nodes(self) -> dict[str, Any]:
        """Return the Nodes by name."""
        return {n["metadata"]["name"]: n for n in json.loads(self.kubectl("get", "nodes", "-o", "json"))["items"]}

    @property
    def inventory(self) -> Path:
        """The inventory's hosts file."""
        return self.where.inventory / "hosts.yml"

    @property
    def kubernetes(self) -> str:
        """The version of its Kubernetes."""
        return read_cluster(self.where.name).settings.kubernetes_version

    @property
    def variables(self) -> Path:
        """The inventory's variables."""
        return self.where.inventory / "group_vars" / "all.yml"

    def tree(self, host: str) -> dict[str, Any]:
        """Return every file of ``host`` that scaler could have written."""
        output: dict[str, Any] = json.loads(self.hosts[host].exec(["python3", "-c", TREE]).out)
        return output

    def processes(self, host: str) -> dict[str, str]:
        """Return the components' processes on ``host`` with their start times."""
        script = PROCESSES.replace("{UNITS}", repr(sorted(UNITS)))
        output: dict[str, str] = json.loads(self.hosts[host].exec(["python3", "-c", script]).out)
        return output

    def pristine(self) -> None:
        """Bring everything back to one master and empty hosts on standby."""
        self.fresh(*WORKERS)
        # Last, since a kubelet that is just starting registers its Node.
        for name in self.nodes():
            if name != "m1":
                self.delete_node(name)
        for name in self.kubectl("-n", "kube-system", "get", "configmaps", "-o", "name").split():
            if name.startswith("configmap/scaler-standby-"):
                self.kubectl("-n", "kube-system", "delete", name)
        self.forget_shared_runs()
        self.inventory.write_bytes(self.baseline)
        self.wait_for_dns()

    def forget_shared_runs(self) -> None:
        """Delete the journals in the cluster, so that a test with a new state directory finds no earlier runs."""
        self.kubectl("-n", "kube-system", "delete", "secrets", "--selector=scaler.dev/journal", "--wait=false")

    def fresh(self, *names: str) -> None:
        """Make ``names`` empty hosts again, but for those on which scaler has left nothing since they were that."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(self._fresh, names))

    def _fresh(self, name: str) -> None:
        if not (self.hosts[name].running and self._traces(name) == self.untouched[name]):
            self.reset_host(name)
            self.untouched[name] = self._traces(name)

    def reset_host(self, name: str) -> None:
        """Make ``name`` an empty host again, with its address and host key, whatever was done to it."""
        self.hosts[name].reset()
        self.hosts[name].power_on()

    def _traces(self, name: str) -> dict[str, Any]:
        """Return the state that shows whether scaler has left anything on a host."""
        host = self.hosts[name]
        rules, links = (host.exec(argv).out for argv in (["iptables", "-S"], ["ls", "/sys/class/net"]))
        gigabytes = round(host.disk.free() / 1e9, 1)
        return {
            "tree": self.tree(name),
            "processes": self.processes(name),
            "rules": rules,
            "links": links,
            "gigabytes": gigabytes,
        }


def create_hosts(name: str, state: Path, *up: str) -> Cluster:
    """Make the lab ``name``, or what is missing of it, and no cluster in it."""
    if os.geteuid() != 0:
        pytest.fail("the lab takes root")
    run([SCALER, "lab", "up", "--name", name, *with_versions(up)], timeout=5400)
    hosts = {host.name: host for host in lab.find_hosts(name)}
    return Cluster(Lab(name), state, hosts, environment={"SCALER_STATE_DIR": str(state)})


def create_cluster(name: str, state: Path, *, keep: bool, up: tuple[str, ...] = ()) -> Cluster:
    """Make the lab ``name`` and the cluster in it, or take those that are there where ``keep`` says so."""
    if not keep:
        lab.down(name)
    cluster = create_hosts(name, state, *up)
    baseline, fresh = cluster.where.root / "baseline.yml", cluster.where.root / "fresh.json"
    if not baseline.exists():
        fresh.write_text(json.dumps({host: cluster._traces(host) for host in cluster.hosts}))
        run([SCALER, "init", "--cluster", name, "--yes"], timeout=300, env=cluster.environment)
        shutil.copy2(cluster.inventory, baseline)
    else:
        cluster.forget_shared_runs()
    cluster.baseline, cluster.untouched = baseline.read_bytes(), json.loads(fresh.read_text())
    return cluster


@contextmanager
def running_cluster(name: str, state: Path, *, keep: bool = False, up: tuple[str, ...] = ()) -> Iterator[Cluster]:
    """Create a cluster as ``create_cluster`` does; without ``keep``, remove its lab afterwards."""
    try:
        yield create_cluster(name, state, keep=keep, up=up)
    finally:
        if not keep:
            lab.down(name)


# What measures how long a write waits (marker ``alone``) comes first, while nothing else stands on the machine.
ALONE = (
    # It removes its own cluster before the shared ones are created.
    "test_set_endpoint",
    # Each begins with the masters that the one before it leaves, since one more takes minutes.
    "test_etcd_grows",
    "test_masters_grow",
    "test_api_clients",
    "test_leader_leaves",
    "test_master_faults",
)
# These work on the worker that the first of them adds.
ONE_WORKER = ("test_job", "test_reboot", "test_renewal", "test_upgrade", "test_routine")
# Each of these goes on with the workers that the one before it leaves.
MAIN_FLOWS = ("test_join", "test_removal", "test_three_masters")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Put the tests on hosts behind all others, and those that measure first among them."""

    def place(item: pytest.Item) -> int:
        if item.path.parent != Path(__file__).parent:
            return 0
        order = [*ALONE, "others", *ONE_WORKER, *MAIN_FLOWS]
        return 1 + order.index(item.path.stem if item.path.stem in order else "others")

    items.sort(key=place)


def keep_labs() -> bool:
    """Return whether labs stay up between runs."""
    return bool(os.environ.get("SCALER_TEST_KEEP_LAB"))


@pytest.fixture(scope="session")
def fronted(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster behind two HAProxies with a VIP, for tests that add masters; with as many of them as the last left."""
    up = ("--vip", "--loadbalancers", "2", "--masters", "4", "--workers", "0")
    with running_cluster(FRONTED, tmp_path_factory.mktemp("state"), keep=keep_labs(), up=up) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    # A host of a kept lab keeps the Python that it was created with.
    old = OLDEST_PYTHON and not (keep_labs() and Lab(NAME).host_dir("n2").exists())
    up = ("--workers", str(len(WORKERS)), *(("--python", f"n2={OLDEST_PYTHON}") if old else ()))
    with running_cluster(NAME, tmp_path_factory.mktemp("state"), keep=keep_labs(), up=up) as cluster:
        yield cluster
