"""Judge a cluster by the state of the fakes. Nothing here asks scaler."""

from __future__ import annotations

import re
from itertools import takewhile
from typing import TYPE_CHECKING

from tests.fakes.certificates import certificates_of
from tests.fakes.daemonsets import out_of_service
from tests.life.edits import SETTINGS, broken_value_in

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from tests.life.advice import Result
    from tests.life.world.cluster import LivingCluster

GROUPS = {"node": "workers", "master": "masters", "etcd": "etcd", "loadbalancer": "loadbalancers"}
KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy")


def faults(cluster: LivingCluster) -> Iterator[str]:
    """Yield each reason why the cluster is not healthy."""
    groups = cluster.groups()
    for group in GROUPS.values():
        for name in groups[group]:
            yield from _lacks(cluster, group, name)
    for name in sorted(cluster.machines.keys() - groups["etcd"]):
        yield from _remains(cluster, "etcd", name)
    for name in sorted(cluster.machines.keys() - groups["masters"]):
        yield from (f"{name} is still {what}" for what, holds in _as_backend(cluster, name).items() if holds)
    if why := cluster._unreached(cluster.settings.api_endpoint):
        yield f"the endpoint does not answer: {why}"


def leftovers(cluster: LivingCluster) -> Iterator[str]:
    """Yield what harms no application, and must still be gone once all advice was followed."""
    groups = cluster.groups()
    for name in sorted(cluster.reboots.cordoned()):
        yield f"{name} is cordoned"
    for name in sorted(out_of_service(cluster.kube)):
        yield f"{name} is out of service"
    for name in sorted(cluster.kube.of("Node").keys() - {*groups["masters"], *groups["workers"]}):
        yield f"the Node {name} is not in the inventory"


def unmet(cluster: LivingCluster, line: str, result: Result) -> Iterator[str]:
    """Yield what ``line`` asked for and does not hold, although ``result`` has exit code 0."""
    command, *words = line.split()
    hosts = list(takewhile(lambda word: not word.startswith("--"), words))
    options = dict(re.findall(r"--([\w-]+)(?: ([^\s-]\S*))?", line))
    verb, _, role = command.partition("-")
    if role in GROUPS:
        found = _membership(cluster, verb, GROUPS[role], [options["name"]] if "name" in options else hosts)
    elif command == "apply" and hosts:
        found = _other_settings(cluster, hosts)
    elif command == "apply" and "plan" not in options:
        found = _not_applied(cluster, exactly="prune" in options or "check" in options)
    else:
        found = _maintenance(cluster, command, hosts, options)
    # What the command has named as skipped, or as left for later, is not claimed to hold.
    excused = set(result.later)
    yield from (fault for fault in found if excused.isdisjoint(fault.split()))


def _membership(cluster: LivingCluster, verb: str, group: str, hosts: list[str]) -> Iterator[str]:
    leaving = {"add": [], "remove": hosts, "replace": hosts[:1]}[verb]
    for name in hosts:
        if name in leaving:
            yield from _remains(cluster, group, name)
        else:
            yield from _lacks(cluster, group, name)


def _not_applied(cluster: LivingCluster, *, exactly: bool) -> Iterator[str]:
    """Yield how the cluster differs from its inventory; hosts on standby count only if it must match ``exactly``."""
    groups = cluster.groups()
    for group in GROUPS.values():
        for name in groups[group]:
            yield from (f"{name} is not {what}" for what, holds in _places(cluster, group, name).items() if not holds)
        for name in groups["standby"] if exactly else ():
            yield from _remains(cluster, group, name)
    yield from _other_settings(cluster, cluster.machines)


def _other_settings(cluster: LivingCluster, hosts: Collection[str]) -> Iterator[str]:
    """Yield each service on the listed ones of ``hosts`` that lacks the inventory's settings, now or after a boot."""
    groups = cluster.groups()
    hosts_by_service = {
        "kubelet": groups["masters"] + groups["workers"],
        "kube-apiserver": groups["masters"],
        "etcd": groups["etcd"],
    }
    for service, setting in SETTINGS.items():
        wanted = cluster.role_variables.get("all", {}).get(setting.variable, {})
        for name in sorted(set(hosts_by_service[service]).intersection(hosts)):
            on_disk = cluster.service_settings.on_disk(name, service)
            loaded = cluster.service_settings.loaded.get((name, service), "")
            runs = f"{service}.service" in cluster.machines[name].units
            if broken_value_in(on_disk):
                yield f"{service} on {name} does not start with its files"
            for key, value in wanted.items():
                if str(value) not in on_disk:
                    yield f"the files of {service} on {name} lack {key}: {value}"
                elif runs and str(value) not in loaded:
                    yield f"{service} on {name} runs without {key}: {value}"


def _maintenance(cluster: LivingCluster, command: str, hosts: list[str], options: dict[str, str]) -> Iterator[str]:  # noqa: C901 - one case a command
    groups = cluster.groups()
    nodes = [name for name in (*groups["masters"], *groups["workers"]) if name not in cluster.off]
    match command:
        case "scale" if len(cluster.kube.of("Node").keys() & groups["workers"]) != int(options["workers"]):
            yield f"the workers are {groups['workers']}"
        case "prefetch":
            yield from (f"{name} has no binaries" for name in hosts if name not in cluster.prefetched)
        case "reboot":
            yield from (f"{name} was not rebooted" for name in hosts if name not in cluster.reboots.log)
        case "upgrade":
            yield from _behind(cluster, nodes, KUBERNETES, options["to"])
            if "with" in options:
                yield from _behind(cluster, groups["etcd"], ["etcd"], options["with"].removeprefix("etcd="))
        case "certs":
            yield from _old_certificates(cluster, hosts[1:], all_are_due="all" in options)
        case "defrag":
            yield from (f"{member.name} is fragmented" for member in cluster.etcd.all if member.unused)
        case "set-endpoint":
            endpoint = options.get("address") or f"{options['vip']}:6443"
            yield from _not_moved(cluster, set(nodes) & set(groups["workers"]), endpoint)
        case "restore" | "init" if not cluster.serves:
            yield "no API server is ready"
        case "restore":
            schedulable = cluster.kube.of("Node").keys() - cluster.reboots.cordoned()
            for name in sorted(schedulable.intersection(nodes)):
                if cluster.nodes.reports(name) and not cluster.nodes.has_network(name):
                    yield f"{name} is schedulable, and its pods have no network"


def _behind(cluster: LivingCluster, hosts: Collection[str], components: Collection[str], wanted: str) -> Iterator[str]:
    for name, versions in cluster.running(*components).items():
        if name in hosts and versions != {wanted}:
            yield f"{name} runs {sorted(versions)}"


def _old_certificates(cluster: LivingCluster, hosts: Collection[str], *, all_are_due: bool) -> Iterator[str]:
    for name in hosts:
        loaded = cluster.loaded[name, "kube-proxy"]
        if loaded != certificates_of(cluster.place(name) / "kube-proxy.kubeconfig"):
            yield f"kube-proxy on {name} has not loaded its certificate"
        if all_are_due and (name, "kube-proxy") not in cluster.restarts:
            yield f"kube-proxy on {name} has its first certificate"


def _not_moved(cluster: LivingCluster, workers: Collection[str], endpoint: str) -> Iterator[str]:
    if cluster.settings.api_endpoint != endpoint:
        yield f"the inventory has the endpoint {cluster.settings.api_endpoint}"
    for name in sorted(workers):
        if cluster.servers(name) - {endpoint}:
            yield f"{name} uses {sorted(cluster.servers(name))}"


def _lacks(cluster: LivingCluster, group: str, name: str) -> Iterator[str]:
    facts = _places(cluster, group, name) | _services(cluster, group, name)
    yield from (f"{name} is not {what}" for what, holds in facts.items() if not holds)


def _remains(cluster: LivingCluster, group: str, name: str) -> Iterator[str]:
    yield from (f"{name} is still {what}" for what, holds in _places(cluster, group, name).items() if holds)


def _places(cluster: LivingCluster, group: str, name: str) -> dict[str, bool]:
    """Return for each list in which a host of ``group`` belongs whether it is there."""
    groups, address = cluster.groups(), cluster.machines[name].host.address
    places = {f"in the group {group}": name in groups[group]}
    if group == "workers" or (group == "masters" and cluster.settings.masters_are_nodes):
        places["a Node"] = name in cluster.kube.of("Node")
    if group == "masters":
        places |= _as_backend(cluster, name)
    if group == "etcd" or (group == "masters" and set(groups["etcd"]) & set(groups["masters"])):
        places["a member"] = cluster.etcd.at(f"https://{address}:2380") is not None
        for master, servers in cluster.lists().items():
            if master in groups["masters"]:
                places[f"in --etcd-servers of {master}"] = address in servers
    if group == "loadbalancers":
        places["a load balancer"] = name in cluster.balancers and cluster.balancers[name].runs
    return places


def _as_backend(cluster: LivingCluster, name: str) -> dict[str, bool]:
    places = {}
    for front in cluster.groups()["loadbalancers"]:
        balancer = cluster.balancers.get(front)
        if balancer and balancer.runs:
            places[f"a backend of {front}"] = name in balancer.servers
    return places


def _services(cluster: LivingCluster, group: str, name: str) -> dict[str, bool]:
    """Return for each thing that a host of ``group`` must do whether it does."""
    facts = {"powered on": name not in cluster.off}
    facts |= {f"running {unit}": False for unit in cluster.stopped_units(name)}
    if group in {"workers", "masters"}:
        facts["Ready"] = cluster.nodes.reports(name)
        facts["on the pod network"] = cluster.nodes.has_network(name)
    if group == "masters":
        facts["serving the API"] = cluster.ready(cluster.machines[name].host.address)
        facts["in rotation"] = all(name not in front.drained for front in cluster.balancers.values() if front.runs)
    if group == "etcd":
        facts["a voting member"] = name in cluster.etcd.voters and name not in cluster.apart
    return facts
