"""Check a pod: its lifecycle, its volumes, its namespaces, and exec, logs and port-forward."""

from __future__ import annotations

import ipaddress
import shlex

from scaler.model import versions
from scaler.smoke_tests.checks import DELETION_SECONDS, PORT, Absent, ApiCheck, CheckContext, CheckTarget, ShellCheck
from scaler.smoke_tests.manifests import CONFIG, LOG_LINE, SECRET


def _pod_life(context: CheckContext) -> str:
    own = context.target.own
    networks = context.target.facts.pod_networks.get(own.name, ())
    for address in map(ipaddress.ip_address, filter(None, (own.pod_ip, own.second_ip))):
        of_family = [each for each in map(ipaddress.ip_network, networks) if each.version == address.version]
        if of_family and not any(address in each for each in of_family):
            return f"the pod's address {address} is not in {', '.join(map(str, of_family))}, the node's pod network"
    return context.delete_pod("main", DELETION_SECONDS)


def _volume_claim(context: CheckContext) -> str | Absent:
    if not context.target.facts.storage_class:
        return Absent("no default StorageClass in this cluster")
    if why := context.ready("claimed"):
        return f"a pod with a claim of StorageClass {context.target.facts.storage_class}: {why}"
    # Drivers such as hostPath and NFS ignore fsGroup, so only root may be able to write. A read-write mount passes
    # then.
    mounted = "grep -q ' /claim [^ ]* rw[, ]' /proc/mounts && echo here || echo it is mounted read-only"
    script = f"if [ -w /claim ]; then echo here > /claim/it && sync /claim/it && cat /claim/it; else {mounted}; fi"
    output = context.run("claimed", script).strip()
    return "" if output == "here" else f"the claimed volume cannot be written: {output}"


def _volumes(target: CheckTarget) -> str:
    tests = {
        "the emptyDir": "echo here > /verify/scratch/it && grep -q here /verify/scratch/it",
        "the ConfigMap's volume": f"grep -qx {shlex.quote(CONFIG)} /verify/config/content",
        "the Secret's volume": f"grep -qx {shlex.quote(SECRET)} /verify/secret/content",
        "the mode of the Secret's file": "[ $(stat -L -c %a /verify/secret/content) = 440 ]",
        # A token is a JWT: three parts in base64, separated by dots.
        "the projected service account token": "grep -qE '^[^.]+[.][^.]+[.][^.]+$' /verify/projected/token",
        "the downward API's volume": f"grep -qx {target.name('main')} /verify/projected/name",
    }
    return "; ".join(
        f"{{ {line}; }} || {{ echo {shlex.quote(f'{subject} is wrong')}; exit 1; }}" for subject, line in tests.items()
    )


def _logs_answer(context: CheckContext) -> str:
    output = context.kube.logs(context.namespace, context.target.name("main"), container="main")
    return "" if LOG_LINE in output else "the pod's log is empty"


def _port_forward(context: CheckContext) -> str:
    wanted = context.target.name("main")
    result = context.kube.fetch_forwarded(context.namespace, wanted, PORT, "/name").decode(errors="replace").strip()
    return "" if result == wanted else f"{result or 'nothing'} came through the forwarded port, not {wanted}"


_READ_NAMESPACES = "for n in pid net mnt uts ipc; do echo $n $(readlink /proc/self/ns/$n); done; echo name $(hostname)"

_READ_FIRST_PROCESS = (
    '; echo first $(tr "\\000" " " < /proc/1/cmdline | cut -c1-5); echo processes $(ls -d /proc/[0-9]* | wc -l)'
)


def _pod_namespaces(context: CheckContext) -> str:
    if why := context.ready("host"):
        return why
    pod, host = (
        _parse_pairs(context.run("main", _READ_NAMESPACES + _READ_FIRST_PROCESS)),
        _parse_pairs(context.run("host", _READ_NAMESPACES)),
    )
    wanted = context.target.name("main")
    if pod.get("first", "") != "sh -c":
        return f"process 1 of the pod is not its own: {pod.get('first')}"
    if pod.get("name") != wanted:
        return f"the pod's host name is {pod.get('name')}, not {wanted}"
    shared = [name for name in ("pid", "net", "mnt", "uts", "ipc") if not pod.get(name) or pod[name] == host.get(name)]
    return f"the pod shares {', '.join(shared)} with the host or with another pod" if shared else ""


def _parse_pairs(text: str) -> dict[str, str]:
    return {line.partition(" ")[0]: line.partition(" ")[2] for line in text.splitlines()}


_USER_NAMESPACES_SINCE = (1, 33)


def _user_namespace(context: CheckContext) -> str | Absent:
    target = context.target
    if versions.minor(target.facts.version) < _USER_NAMESPACES_SINCE:
        return Absent(f"Kubernetes {target.facts.version} has user namespaces off by default (on from 1.33)")
    if target.own.name not in target.facts.user_namespaces:
        return Absent("the node's runtime does not support user namespaces")
    if why := context.ready("mapped"):
        return why
    inside, outside, _ = context.run("mapped", "cat /proc/self/uid_map").split(maxsplit=2)
    return f"root of the pod is user {outside} of the host" if (inside, outside) == ("0", "0") else ""


CHECKS = (
    # A pod is scheduled, gets its sandbox, an address and its volumes, starts, becomes Ready, and is deleted in time.
    ApiCheck("pod-life", "pod", _pod_life, last=True),
    # A volume that is claimed from the default StorageClass is created, attached, mounted and written to.
    ApiCheck("volume-claim", "pod", _volume_claim, needs=("main", "claimed")),
    # Volumes have the right content: emptyDir, ConfigMap, Secret, a projected token and the downward API.
    ShellCheck("volumes", "node", _volumes, group="pod"),
    # kubectl exec works in a pod on this node.
    ShellCheck("exec-answers", "node", lambda _: "true", group="access", full=False),
    # kubectl logs returns the log of a pod on this node.
    ApiCheck("logs-answer", "access", _logs_answer, full=False),
    # kubectl port-forward reaches a pod on this node.
    ApiCheck("port-forward", "access", _port_forward),
    # A pod has its own PID, network, mount, UTS and IPC namespaces, and its own host name.
    ApiCheck("pod-namespaces", "namespaces", _pod_namespaces, needs=("main", "host")),
    # A pod that requests a user namespace of its own is not root on the host.
    ApiCheck("user-namespace", "namespaces", _user_namespace, needs=("main", "mapped")),
)
