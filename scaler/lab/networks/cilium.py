"""Cilium in a lab: one image with its programs and Debian's clang, and the objects of its Helm chart."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.local.process import run
from scaler.lab.images import TarEntry, docker_archive, tools, tree

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from scaler.clients.kube import JsonObject

IMAGE = "scaler.local/lab/cilium"
# The path of each program in the image. Go names a program after its package.
_PLACES = {
    "daemon": "usr/bin/cilium-agent",
    "operator": "usr/bin/cilium-operator-generic",
    "cilium-dbg": "usr/bin/cilium-dbg",
    "responder": "usr/bin/cilium-health-responder",
    "mount": "usr/bin/cilium-mount",
    "sysctlfix": "usr/bin/cilium-sysctlfix",
    "cilium-cni": "opt/cni/bin/cilium-cni",
}
_SCRIPTS = (
    "images/cilium/init-container.sh",
    "plugins/cilium-cni/install-plugin.sh",
    "plugins/cilium-cni/cni-uninstall.sh",
)
# The agent compiles its eBPF programs on the node.
_CLANG = "clang-19"
_PACKAGES = (_CLANG, "bash", "mount", "util-linux")
_VALUES = (
    # With Hubble the chart creates keys, which all labs would share.
    "hubble.enabled=false",
    "operator.replicas=1",
    # The hosts share this machine's kernel, so Cilium attaches programs only to their links, and none to cgroups.
    "kubeProxyReplacement=false",
    "socketLB.enabled=false",
)


def pack(leaf: Path, source: Path, cache: Path, architecture: str) -> None:
    """Build an image from the programs in ``leaf`` and files of the module in ``source``, and render its chart."""
    image = f"{IMAGE}:v{(source / 'VERSION').read_text(encoding='utf-8').strip()}"
    values = ",".join([*_VALUES, f"image.override={image}", f"operator.image.override={image}"])
    chart = source / "install" / "kubernetes" / "cilium"
    rendered = run([str(leaf / "helm"), "template", "cilium", str(chart), "--namespace=kube-system", f"--set={values}"])
    (leaf / "cilium.yaml").write_text(rendered.out, encoding="utf-8")
    layer = [
        *(each for each in tools(cache, *_PACKAGES) if not each.name.startswith(("usr/include/", "usr/lib/gcc/"))),
        TarEntry("usr/bin/clang", target=_CLANG),
        *(TarEntry(place, data=(leaf / name).read_bytes()) for name, place in _PLACES.items()),
        *(TarEntry(path.rpartition("/")[2], data=(source / path).read_bytes()) for path in _SCRIPTS),
        *(each._replace(name=f"var/lib/cilium/bpf/{each.name}") for each in tree(source / "bpf")),
    ]
    (leaf / "cilium.tar").write_bytes(docker_archive(image, layer, ["cilium-dbg"], architecture))
    for name in ("helm", *_PLACES):
        (leaf / name).unlink()


def adapt(objects: Iterable[JsonObject], _: str, pod_cidr: str) -> list[JsonObject]:
    """Return Cilium's objects with the lab's addresses, and without access to this machine's kernel settings."""
    # The lab cannot build Envoy, which only policies for HTTP need.
    found = [each for each in objects if not each["metadata"]["name"].startswith("cilium-envoy")]
    for each in found:
        if each["metadata"]["name"] == "cilium-config":
            each["data"]["cluster-pool-ipv4-cidr"] = pod_cidr
        if each["kind"] == "DaemonSet":
            _confine(each["spec"]["template"]["spec"])
    return found


def _confine(pod: JsonObject) -> None:
    # The agent would set kernel.unprivileged_bpf_disabled for the whole machine. Only a reboot resets it.
    (agent,) = pod["containers"]
    (kernel,) = (mount for mount in agent["volumeMounts"] if mount["mountPath"] == "/host/proc/sys/kernel")
    agent["volumeMounts"].remove(kernel)
    # Kernel modules are shared too. Some machines lack SYS_RESOURCE, which eBPF needs only before Linux 5.11.
    for container in (*pod["initContainers"], agent):
        added = container["securityContext"].get("capabilities", {}).get("add", [])
        added[:] = [name for name in added if name not in {"SYS_MODULE", "SYS_RESOURCE"}]
