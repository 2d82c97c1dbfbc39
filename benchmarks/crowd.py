"""Fill a lab's cluster with Nodes that have no host: ``python -m benchmarks.crowd LAB COUNT``; 0 removes them.

Each is Ready and cordoned, has 30 images and a pod CIDR of its own, and is a worker in the inventory. Their addresses
are in a part of the labs' range that no lab has. Smoke tests need a peer with a kubelet, so add one real worker first.
For more than 250, create the lab with ``--set pod_cidr_node_mask=29``.
"""

from __future__ import annotations

import argparse
import hashlib
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from ipaddress import IPv4Network
from typing import TYPE_CHECKING

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap

from scaler.clients.kube import Kube, resources
from scaler.clients.local.process import run
from scaler.errors import LabError
from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.network import SUBNETS, machine_networks
from scaler.lab.tools import wait_until
from scaler.session.session import read_cluster

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from scaler.clients.kube import JsonObject
    from scaler.lab.machine import LabMachine

ADDRESSES = list(SUBNETS.subnets(new_prefix=19))[-1]
# After the names of real hosts, which are therefore the first peers of smoke tests.
PREFIX = "other-"
LABEL = "scaler.dev/benchmark"
_MARK = "scaler benchmark: other hosts"
_CONTROLLERS, _ROUTES = "kube-controller-manager.service", "pod-routes.service"
# The number with which pod-routes marks its routes.
_ROUTE_PROTOCOL = "197"
_SETTLE_SECONDS = 300
_DROP_IN = f"/run/systemd/system/{_CONTROLLERS}.d"
_IMAGES = [
    {
        "names": [f"{image}@sha256:{hashlib.sha256(image.encode()).hexdigest()}", f"{image}:1.0.0"],
        "sizeBytes": 100_000_000,
    }
    for image in (f"scaler.local/benchmark/service-{number}" for number in range(30))
]
# The second is the taint that kube-controller-manager wants on a cordoned Node.
_TAINTS = [{"key": key, "effect": "NoSchedule"} for key in (LABEL, "node.kubernetes.io/unschedulable")]
_CONDITIONS = {"MemoryPressure": "False", "DiskPressure": "False", "PIDPressure": "False", "Ready": "True"}
# The annotation that kube-controller-manager wants on each Node, by the most Nodes that it is for.
_TTL = {100: "0", 500: "15", 1000: "30", 2000: "60", ADDRESSES.num_addresses: "300"}


class Crowd:
    """The Nodes without hosts in a lab with one master."""

    def __init__(self, name: str) -> None:
        cluster = read_cluster(str(Lab(name).inventory))
        self._settings, self._hosts_file = cluster.settings, cluster.hosts_file
        # Otherwise each of thousands of writes opens a connection.
        self._kube = Kube.connect(cluster.settings.admin_kubeconfig).sharing()
        self._hosts = {host.name: host for host in lab.find_hosts(name)}
        self._master = self._hosts[cluster.masters[0].name]
        # From the end: kube-controller-manager gives real nodes the first ones.
        self._pod_cidrs = [*IPv4Network(self._settings.pod_cidr).subnets(new_prefix=self._settings.pod_cidr_node_mask)]
        self._pod_cidrs.reverse()

    def resize(self, count: int) -> None:
        """Let the API and the inventory have exactly ``count`` of them; with 0 the cluster is as it was before."""
        if not 0 <= count < ADDRESSES.num_addresses - 1:
            raise LabError(f"{ADDRESSES} has no room for {count} hosts")
        if count + len(self._hosts) > len(self._pod_cidrs):
            raise LabError(
                f"the pod network has only {len(self._pod_cidrs)} pod CIDRs",
                hint="create the lab with --set pod_cidr_node_mask=29",
            )
        if any(ADDRESSES.overlaps(taken) for taken in machine_networks() if taken.prefixlen):
            raise LabError(f"{ADDRESSES} is in use on this machine")
        wanted = {f"{PREFIX}{number:04}": number for number in range(1, count + 1)}
        for host in self._hosts.values():
            if host.running:
                _set_routes(host, present=count > 0)
        there = {node["metadata"]["name"] for node in self._kube.get(resources.NODES, labels=LABEL, metadata_only=True)}
        if there != set(wanted) or not count:
            with self._without_watchers(count):
                self._set_grace_period(long=count > 0)
                _for_each(lambda name: self._kube.delete(resources.NODES, [name]), there - set(wanted))
                _for_each(lambda name: self._create(name, wanted[name], count), set(wanted) - there)
        self._write_inventory(wanted)

    @contextmanager
    def _without_watchers(self, count: int) -> Iterator[None]:
        """Stop the programs that would react to each Node; afterwards wait until they know all ``count``."""
        running = (host for host in self._hosts.values() if host.running)
        routers = [host for host in running if host.exec(["systemctl", "is-active", _ROUTES], check=False).status == 0]
        units = [(self._master, _CONTROLLERS), *((host, _ROUTES) for host in routers)]
        try:
            for host, unit in units:
                host.exec(["systemctl", "stop", unit])
            # The next process need not wait for the Lease to expire.
            self._kube.delete(resources.LEASES, ["kube-controller-manager"], namespace="kube-system")
            old_events = self._registration_events()
            yield
        finally:
            for host, unit in units:
                host.exec(["systemctl", "start", unit])
        self._wait_for_controllers(old_events)
        has_static_routes = self._settings.cni_routing == "static"
        if has_static_routes:
            wait_until(
                lambda: all(_count_routes(host) >= count for host in routers),
                "the nodes have their routes",
                timeout=_SETTLE_SECONDS,
                every=3,
            )

    def _wait_for_controllers(self, old_events: set[str]) -> None:
        """Wait until kube-controller-manager has reported the Nodes; at 20 events a second, that takes a minute."""
        counts = [0]

        def has_finished() -> bool:
            counts.append(len(self._registration_events() - old_events))
            # It drops the events that do not fit into its queue, so their final number is unknown.
            return counts[-1] == counts[-2] > 0

        wait_until(has_finished, "kube-controller-manager has registered the Nodes", timeout=_SETTLE_SECONDS, every=3)

    def _registration_events(self) -> set[str]:
        events = self._kube.get(resources.EVENTS, fields="reason=RegisteredNode", metadata_only=True)
        return {event["metadata"]["name"] for event in events}

    def _set_grace_period(self, *, long: bool) -> None:
        """Keep Nodes Ready without heartbeats: those of thousands would take a processor from what is measured."""
        self._master.exec(["rm", "-rf", _DROP_IN])
        if long:
            unit = self._master.exec(["cat", f"/etc/systemd/system/{_CONTROLLERS}"]).out
            (start,) = re.findall(r"^ExecStart=(?:.*\\\n)*.*", unit, re.MULTILINE)
            self._master.exec(["mkdir", "-p", _DROP_IN])
            text = f"[Service]\nExecStart=\n{start} --node-monitor-grace-period=24h\n"
            self._master.exec(["tee", f"{_DROP_IN}/benchmark.conf"], stdin=text)
        self._master.exec(["systemctl", "daemon-reload"])

    def _create(self, name: str, number: int, count: int) -> None:
        address, pod_cidr = str(ADDRESSES[number]), str(self._pod_cidrs[number - 1])
        body = node(name, address, pod_cidr, self._settings.kubernetes_version, count)
        self._kube.create([body])
        # The API server adds the taint not-ready to each new Node.
        self._kube.patch(resources.NODES, name, {"spec": {"taints": _TAINTS}})

    def _write_inventory(self, wanted: dict[str, int]) -> None:
        yaml = YAML()
        lines = self._hosts_file.read_text(encoding="utf-8").splitlines(keepends=True)
        tree = yaml.load("".join(line for line in lines if not line.lstrip().startswith(PREFIX)))
        workers = tree["all"]["children"]["workers"]
        hosts = workers["hosts"] = workers["hosts"] or CommentedMap()
        for name, number in wanted.items():
            hosts[name] = CommentedMap(ansible_host=str(ADDRESSES[number]))
            hosts[name].fa.set_flow_style()
        if hosts:
            hosts.fa.set_block_style()
        yaml.dump(tree, self._hosts_file)


def _count_routes(host: LabMachine) -> int:
    return len(host.exec(["ip", "route", "show", "proto", _ROUTE_PROTOCOL]).out.splitlines())


def _set_routes(host: LabMachine, *, present: bool) -> None:
    """Let the kernel of ``host`` accept ADDRESSES as gateways, like neighbours, but send no packet to them."""
    device = host.exec(["ip", "-o", "address", "show", "to", str(host.address)]).out.split()[1]
    # Packets take the route with the lowest metric; the check of a gateway reads only routes to a link.
    for route in (["unreachable", str(ADDRESSES), "metric", "1"], [str(ADDRESSES), "dev", device, "metric", "2"]):
        host.exec(["ip", "route", "replace" if present else "delete", *route], check=present)


def node(name: str, address: str, pod_cidr: str, version: str, count: int) -> JsonObject:
    """Return a Ready, cordoned Node as its kubelet would report it, in a cluster of ``count``."""
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
    times = {"lastHeartbeatTime": now, "lastTransitionTime": now}
    identity = hashlib.sha256(name.encode()).hexdigest()[:32]
    system = {"os": "linux", "arch": "amd64"}
    labels = {f"{beta}kubernetes.io/{key}": value for key, value in system.items() for beta in ("", "beta.")}
    ttl = next(seconds for most, seconds in _TTL.items() if count <= most)
    capacity = {"cpu": "16", "memory": "64Gi", "ephemeral-storage": "200Gi", "pods": "110"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": {**labels, "kubernetes.io/hostname": name, LABEL: "true"},
            "annotations": {"node.alpha.kubernetes.io/ttl": ttl},
        },
        "spec": {"podCIDR": pod_cidr, "podCIDRs": [pod_cidr], "unschedulable": True, "taints": _TAINTS},
        "status": {
            "addresses": [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}],
            "capacity": capacity,
            "allocatable": capacity,
            "conditions": [
                {"type": kind, "status": status, "reason": "Benchmark", "message": "set by the benchmark", **times}
                for kind, status in _CONDITIONS.items()
            ],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
            "images": _IMAGES,
            "nodeInfo": {
                **dict.fromkeys(("machineID", "systemUUID", "bootID"), identity),
                "architecture": system["arch"],
                "operatingSystem": system["os"],
                "kubeletVersion": f"v{version}",
                "containerRuntimeVersion": "containerd://2.0.0",
            },
        },
    }


@contextmanager
def fence() -> Iterator[Callable[[], int]]:
    """Reject this machine's packets to the hosts that do not exist; yield a function that counts them."""

    def packets() -> int:
        lines = run(["iptables-save", "-c", "-t", "filter"]).out.splitlines()
        return int(next(line for line in lines if _MARK in line).removeprefix("[").partition(":")[0])

    rule = ["OUTPUT", "-d", str(ADDRESSES), "-m", "comment", "--comment", _MARK, "-j", "REJECT"]
    run(["iptables", "-w", "-I", *rule])
    try:
        yield packets
    finally:
        run(["iptables", "-w", "-D", *rule])


def _for_each(request: Callable[[str], None], names: set[str]) -> None:
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(request, sorted(names)))


def main() -> None:
    """Resize the crowd of a lab."""
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("lab", help="the name of a lab with one master")
    options.add_argument("count", type=int, help="how many Nodes without hosts it has afterwards")
    given = options.parse_args()
    try:
        Crowd(given.lab).resize(given.count)
    except LabError as e:
        raise SystemExit(e.message) from e


if __name__ == "__main__":
    main()
