"""Calico in a lab: images with Calico's own programs and scripts, and its manifest, adapted to the lab's hosts."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from scaler.lab.components import CALICO_PLUGINS
from scaler.lab.images import TarEntry, docker_archive, tools, tree

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from pathlib import Path

    from scaler.clients.kube import JsonObject

IMAGES = "scaler.local/lab/calico-"
ETCD_MANIFEST = "calico-etcd.yaml"
_THEIRS = re.compile(r"quay\.io/calico/([a-z-]+:v[\d.]+)")
_CNI = ("calico", "install", *CALICO_PLUGINS)
_CONTROLLERS = ("kube-controllers", "check-status")
# Debian's BIRD does not support Calico's option for the name of an IP-in-IP tunnel.
_TUNNEL = re.compile(r"krt_tunnel = [^;]*;")
# The backends without BIRD. With vxlan, Felix sets the routes, also those of IP-in-IP.
_BACKENDS = {"calico-vxlan": "vxlan", "calico-ipip": "vxlan", "calico-policy": "none"}
# Lab hosts have no BPF file system.
_BPF = {"ebpf-bootstrap", "bpffs", "sys-fs", "nodeproc"}


def pack(leaf: Path, source: Path, cache: Path, architecture: str) -> None:
    """Build images from the programs in ``leaf`` and files of the module in ``source``, and copy its manifests."""
    programs = {name: (leaf / name).read_bytes() for name in ("calico-node", *_CNI, *_CONTROLLERS)}
    for name in programs:
        (leaf / name).unlink()

    manifest = (source / "manifests" / "calico.yaml").read_text(encoding="utf-8")
    (leaf / "calico.yaml").write_text(manifest, encoding="utf-8")
    (leaf / ETCD_MANIFEST).write_bytes((source / "manifests" / ETCD_MANIFEST).read_bytes())
    tags = {name.partition(":")[0]: name for name in _THEIRS.findall(manifest)}

    def write(name: str, layer: Iterable[TarEntry], command: str, *environment: str) -> None:
        image = docker_archive(f"{IMAGES}{tags[name]}", [*layer], [command], architecture, environment=environment)
        (leaf / f"calico-{name}.tar").write_bytes(image)

    node = {entry.name: entry for entry in tools(cache)}
    node |= {entry.name: entry for entry in _files(source)}
    node["usr/bin/calico-node"] = TarEntry("usr/bin/calico-node", data=programs["calico-node"])
    # Without that variable confd cannot reload BIRD.
    write("node", node.values(), "start_runit", "SVDIR=/etc/service/enabled")
    cni = [TarEntry(f"opt/cni/bin/{name}", data=programs[name]) for name in _CNI]
    write(
        "cni",
        [*cni, TarEntry("opt/cni/bin/calico-ipam", target="calico"), TarEntry("tmp", 0o1777)],
        "/opt/cni/bin/install",
    )
    controllers = [TarEntry(f"usr/bin/{name}", data=programs[name]) for name in _CONTROLLERS]
    write("kube-controllers", [*controllers, TarEntry("status", 0o1777)], "/usr/bin/kube-controllers")


def _files(source: Path) -> Iterator[TarEntry]:
    """Return the files of the node image that are no programs, all executable: a Go module does not keep file modes."""
    for top, below in (("node/filesystem/etc", "etc"), ("node/filesystem/sbin", "usr/sbin"), ("confd/etc", "etc")):
        for entry in tree(source / top):
            data = entry.data
            if entry.name.endswith("bird_ipam.cfg.template"):
                data = _TUNNEL.sub("", (data or b"").decode()).encode()
            yield TarEntry(f"{below}/{entry.name}", 0o755, data, entry.target)


def adapt(objects: Iterable[JsonObject], way: str, pod_cidr: str) -> list[JsonObject]:
    """Return Calico's objects with the lab's images and addresses, configured for the network ``way``."""
    found = [*objects]
    for each in found:
        name = each["metadata"]["name"]
        if name == "calico-config":
            _configure(each["data"], way, dual_stack="," in pod_cidr)
        for container in _containers(each):
            container["image"] = _THEIRS.sub(rf"{IMAGES}\1", container["image"])
            if container["name"] == "calico-kube-controllers":
                # Calico's own image runs as this user.
                container["securityContext"]["runAsUser"] = 999
        if name == "calico-node" and each["kind"] == "DaemonSet":
            _set_up(each["spec"]["template"]["spec"], way, pod_cidr)
    return [*found, *(_reflectors() if way == "calico-reflectors" else ())]


def use_etcd(objects: Iterable[JsonObject], endpoints: str, paths: Mapping[str, str], pems: Mapping[str, str]) -> None:
    """Fill in the manifest for etcd: pods get ca, cert and key from a Secret, the CNI plugin from host ``paths``."""
    by_name: dict[str, Any] = {each["metadata"]["name"]: each for each in objects}
    by_name["calico-etcd-secrets"]["stringData"] = {f"etcd-{name}": pem for name, pem in pems.items()}
    data = by_name["calico-config"]["data"]
    data |= {"etcd_endpoints": endpoints} | {f"etcd_{name}": f"/calico-secrets/etcd-{name}" for name in pems}
    fixed = {"ENDPOINTS": endpoints, "CA_CERT_FILE": paths["ca"], "CERT_FILE": paths["cert"], "KEY_FILE": paths["key"]}
    data["cni_network_config"] = re.sub(r"__ETCD_(\w+)__", lambda found: fixed[found[1]], data["cni_network_config"])


def _configure(data: dict[str, str], way: str, *, dual_stack: bool) -> None:
    data["calico_backend"] = _BACKENDS.get(way, "bird")
    if way == "calico-policy":
        own = '"type": "host-local", "subnet": "usePodCidr"'
        data["cni_network_config"] = data["cni_network_config"].replace('"type": "calico-ipam"', own)
    elif dual_stack:
        both = '"calico-ipam", "assign_ipv4": "true", "assign_ipv6": "true"'
        data["cni_network_config"] = data["cni_network_config"].replace('"calico-ipam"', both)


def _containers(each: JsonObject) -> list[dict[str, Any]]:
    pod = each.get("spec", {}).get("template", {}).get("spec", {})
    return [*pod.get("initContainers", ()), *pod.get("containers", ())]


def _set_up(pod: dict[str, Any], way: str, pod_cidr: str) -> None:
    without = _BPF | ({"upgrade-ipam"} if way == "calico-policy" else set())
    pod["initContainers"] = [each for each in pod["initContainers"] if each["name"] not in without]
    pod["volumes"] = [each for each in pod["volumes"] if each["name"] not in without]
    (node,) = pod["containers"]
    node["volumeMounts"] = [each for each in node["volumeMounts"] if each["name"] not in without]
    ipv4, _, ipv6 = pod_cidr.partition(",")
    pool = {
        "CALICO_IPV4POOL_CIDR": ipv4,
        "CALICO_IPV4POOL_IPIP": "Never",
        "CALICO_IPV4POOL_VXLAN": "CrossSubnet" if way == "calico-vxlan" else "Never",
    }
    if way == "calico-ipip":
        pool |= {"CALICO_IPV4POOL_IPIP": "Always", "FELIX_ProgramClusterRoutes": "Enabled"}
    if ipv6:
        pool |= {"IP6": "autodetect", "FELIX_IPV6SUPPORT": "true", "CALICO_IPV6POOL_CIDR": ipv6}
        pool["CALICO_IPV6POOL_VXLAN"] = "Always" if way in _BACKENDS else "Never"
    alone = {"NO_DEFAULT_POOLS": "true", "USE_POD_CIDR": "true", "IP": "none"}
    # calico-node is built without cgo, so it cannot clean up after eBPF.
    wanted = {"FELIX_DebugSkipCTLBCleanup": "true", **(alone if way == "calico-policy" else pool)}
    node["env"] = [each for each in node["env"] if each["name"] not in wanted]
    node["env"] += [{"name": name, "value": value} for name, value in wanted.items()]
    if way in _BACKENDS:
        for probe in ("livenessProbe", "readinessProbe"):
            command = node[probe]["exec"]["command"]
            node[probe]["exec"]["command"] = [word for word in command if not word.startswith("-bird")]


def _reflectors() -> list[JsonObject]:
    """Return the objects that make nodes peer only with the route reflectors: the nodes with label route-reflector."""

    def build_object(kind: str, name: str, **spec: Any) -> JsonObject:  # noqa: ANN401 - any of an object's fields
        return {"apiVersion": "crd.projectcalico.org/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}

    return [
        build_object("BGPConfiguration", "default", nodeToNodeMeshEnabled=False),
        build_object("BGPPeer", "to-reflectors", nodeSelector="all()", peerSelector="has(route-reflector)"),
    ]
