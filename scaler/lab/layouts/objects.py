"""The objects that an installer creates in its new cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

import yaml

from scaler.clients.ansible.templates import render
from scaler.lab import images
from scaler.lab.layouts.values import DNS, POD_NETWORK6
from scaler.lab.network import POD_NETWORK
from scaler.lab.networks import LabNetwork, calico, manifest

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.kube import JsonObject
    from scaler.lab.layouts.values import Build


def of_cluster(build: Build) -> str:
    """Return the Nodes with their pod CIDRs, the DNS of the cluster, and the layout's own objects."""
    nodes = []
    for role, kind in build.layout.nodes.items():
        for host in build.hosts_in(role):
            cidr = build.places[host.name].pod_cidr
            # Calico does not use the pod CIDRs, which the controller manager may then allocate in both families.
            fixed = {"calico": False, "flannel": True}.get(build.choices.network.component, kind.pod_cidr)
            spec = {"unschedulable": kind.cordoned, **({"podCIDR": cidr, "podCIDRs": [cidr]} if fixed else {})}
            metadata = {"name": host.name, "labels": kind.labels}
            nodes.append({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec})
    dns = render(
        "coredns/coredns.yaml.j2",
        cluster_domain="cluster.local",
        cluster_dns=DNS,
        coredns_image=images.COREDNS_TAG,
        coredns_forward="",
    )
    addons = [] if build.layout.own_network else [dns]
    return "\n---\n".join([yaml.safe_dump_all(nodes), *addons, build.filled(build.layout.objects, build.masters[0])])


def of_network(build: Build, store: Path) -> list[JsonObject]:
    """Return the objects of the pod network, with the layout's directory for CNI plugins."""
    layout, network, master = build.layout, build.choices.network, build.masters[0]
    if network is LabNetwork.routed:
        return []
    pod_cidr = f"{POD_NETWORK},{POD_NETWORK6}" if layout.dual_stack else str(POD_NETWORK)
    client = layout.calico_etcd_client
    found = manifest.read(network, store, build.versions, pod_cidr, calico.ETCD_MANIFEST if client else "")
    if client:
        paths = {"ca": layout.cas[client.ca].certificate, "cert": client.certificate, "key": client.key}
        pems = {name: master.exec(["cat", path]).out for name, path in paths.items()}
        calico.use_etcd(found, ",".join(f"https://{each.address}:2379" for each in build.hosts_in("etcd")), paths, pems)
    for pod in (each["spec"]["template"]["spec"] for each in found if each["kind"] in {"DaemonSet", "Deployment"}):
        for volume in pod.get("volumes", ()):
            if volume.get("hostPath", {}).get("path") == "/opt/cni/bin":
                volume["hostPath"]["path"] = layout.directory_of("bridge")
        # A probe starts a large program, which takes an emulated machine many seconds.
        for container in pod["containers"] if any(host.spec.vm for host in build.workers) else ():
            container.pop("livenessProbe", None)
            container.get("readinessProbe", {}).update(periodSeconds=30, timeoutSeconds=60)
    return found
