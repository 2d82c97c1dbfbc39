"""Check that a pod has namespaces of its own, and does not share those of the host."""

from __future__ import annotations

from scaler.model import versions
from scaler.verify.checks import Absent, ApiCheck, TestContext

_READ = "for n in pid net mnt uts ipc; do echo $n $(readlink /proc/self/ns/$n); done; echo name $(hostname)"

_FIRST = '; echo first $(tr "\\000" " " < /proc/1/cmdline | cut -c1-5); echo processes $(ls -d /proc/[0-9]* | wc -l)'


def _pod_namespaces(scene: TestContext) -> str:
    if why := scene.ready("host"):
        return why
    pod, host = (
        _pairs(scene.run("main", _READ + _FIRST)),
        _pairs(scene.run("host", _READ)),
    )
    wanted = scene.target.name("main")
    if pod.get("first", "") != "sh -c":
        return f"process 1 of the pod is not its own: {pod.get('first')}"
    if pod.get("name") != wanted:
        return f"the pod's host name is {pod.get('name')}, not {wanted}"
    shared = [name for name in ("pid", "net", "mnt", "uts", "ipc") if not pod.get(name) or pod[name] == host.get(name)]
    return f"the pod shares {', '.join(shared)} with the host or with another pod" if shared else ""


def _pairs(text: str) -> dict[str, str]:
    return {line.partition(" ")[0]: line.partition(" ")[2] for line in text.splitlines()}


_SINCE = (1, 33)


def _user_namespace(scene: TestContext) -> str | Absent:
    target = scene.target
    if versions.minor(target.facts.version) < _SINCE:
        return Absent(f"Kubernetes {target.facts.version} has user namespaces off by default (on from 1.33)")
    if target.own.name not in target.facts.user_namespaces:
        return Absent("the node's runtime does not support user namespaces")
    if why := scene.ready("mapped"):
        return why
    inside, outside, _ = scene.run("mapped", "cat /proc/self/uid_map").split(maxsplit=2)
    return f"root of the pod is user {outside} of the host" if (inside, outside) == ("0", "0") else ""


CHECKS = (
    # A pod has processes, network, mounts and a host name of its own, and none of the host's.
    ApiCheck("pod-namespaces", "namespaces", _pod_namespaces, needs=("main", "host")),
    # A pod that requests a user namespace of its own is not root on the host.
    ApiCheck("user-namespace", "namespaces", _user_namespace, needs=("main", "mapped")),
)
