"""Read the DaemonSet of a network: where it is, what its settings are, and whether its pods are Ready."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import ForbiddenError, KubeError, each_node, resources
from scaler.errors import PreflightError
from scaler.model.network import network_driver

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.inventory import Host
    from scaler.model.state import Node

# The reasons for which a container waits that is about to start.
_STARTING = ("ContainerCreating", "PodInitializing")


class DaemonSet(NamedTuple):
    """A DaemonSet: its namespace, its version by its image, and its container's environment with values of ConfigMaps.

    A pod of it is Ready on ``ready`` of ``wanted`` nodes. ``config_maps`` are those in its volumes.
    """

    name: str
    namespace: str
    version: str
    environment: Mapping[str, str]
    ready: int = 0
    wanted: int = 0
    driver: str = ""
    config_maps: tuple[str, ...] = ()


def find(kube: Kube, name: str, namespaces: Sequence[str], container: str = "") -> DaemonSet:
    """Return the DaemonSet called ``name`` in the first of ``namespaces`` that has it; raises PreflightError.

    Without it, return the DaemonSet of the same network that has the most nodes, whatever its name and namespace are.
    """
    for namespace in namespaces:
        if found := kube.find(resources.DAEMON_SETS, name, namespace=namespace):
            return _parse(kube, found, namespace, container)
    try:
        others = kube.get(resources.DAEMON_SETS)
    except ForbiddenError:
        names = [f"{name}-amd64", f"{name}-arm64"]
        others = [each for space in namespaces for each in kube.get(resources.DAEMON_SETS, names, namespace=space)]
    if alike := [each for each in others if _driver(each) and _driver(each) == network_driver(name, {})]:
        found = max(alike, key=lambda each: each.get("status", {}).get("desiredNumberScheduled", 0))
        return _parse(kube, found, found["metadata"]["namespace"], container)
    raise PreflightError(
        f"there is no DaemonSet {name} in {' or '.join(namespaces)}",
        hint="correct cni in the inventory: it names the network that the cluster has; nothing was changed",
    )


def _driver(manifest: JsonObject) -> str:
    return network_driver(manifest["metadata"]["name"], manifest["spec"]["template"]["spec"])


def _parse(kube: Kube, manifest: JsonObject, namespace: str, container: str) -> DaemonSet:
    containers = manifest["spec"]["template"]["spec"]["containers"]
    main = next((each for each in containers if each["name"] == container), containers[0])
    maps: dict[str, Mapping[str, str]] = {}
    environment = {}
    for each in main.get("env") or ():
        reference = (each.get("valueFrom") or {}).get("configMapKeyRef")
        if reference:
            name = reference["name"]
            if name not in maps:
                maps[name] = read_config_map(kube, name, namespace)
            environment[each["name"]] = maps[name].get(reference["key"], "")
        else:
            environment[each["name"]] = str(each.get("value", ""))
    status, volumes = manifest.get("status", {}), manifest["spec"]["template"]["spec"].get("volumes") or ()
    return DaemonSet(
        manifest["metadata"]["name"],
        namespace,
        version_of(main["image"]),
        environment,
        ready=int(status.get("numberReady", 0)),
        wanted=int(status.get("desiredNumberScheduled", 0)),
        driver=_driver(manifest),
        config_maps=tuple(each["configMap"]["name"] for each in volumes if "configMap" in each),
    )


def version_of(image: str) -> str:
    """Return the version in an image's tag (registry:5000/flannel:v0.22.0-amd64@sha256:…), empty where it has none."""
    _, _, tag = image.partition("@")[0].rpartition("/")[2].partition(":")
    return tag.removeprefix("v")


def read_config_map(kube: Kube, name: str, namespace: str) -> Mapping[str, str]:
    """Return the data of a ConfigMap; empty if there is none."""
    found = kube.find(resources.CONFIG_MAPS, name, namespace=namespace)
    return dict(found.get("data") or {}) if found else {}


def has_wrong_address(kube: Kube, host: Host, address: str, address_of: Callable[[Node], str | None]) -> bool:
    """Return whether the network uses another ``address`` for ``host`` than the host's own.

    This applies only if it uses the InternalIP of all other Ready nodes. Otherwise it runs over another interface, and
    any address is accepted.
    """
    if address in {"", host.address}:
        return not address
    return all(address_of(n) == n.internal_ip for n in each_node(kube) if n.ready and n.name != host.name)


def why_not_ready(kube: Kube, daemonset: DaemonSet, node: str) -> str:
    """Return why no pod of ``daemonset``, or of its twin for another architecture, is Ready on ``node``; else empty."""
    advice = ""
    if not daemonset.ready:
        advice = f"; it is Ready on none of {daemonset.wanted} nodes: repair the cluster's network, not this host"
    for pod in kube.get(resources.PODS, namespace=daemonset.namespace, fields=f"spec.nodeName={node}"):
        owners = _owners(pod)
        drivers = {network_driver(owner, pod.get("spec", {})) for owner in owners} - {""}
        if daemonset.name in owners or daemonset.driver in drivers:
            return pod_problem(kube, pod, advice)
    return describe_missing_pod(daemonset.namespace, daemonset.name)


def describe_missing_pod(namespace: str, name: str) -> str:
    """Return the problem of a node on which the DaemonSet ``name`` has no pod."""
    return f"no pod of DaemonSet {namespace}/{name} runs there"


def agent_problems(kube: Kube, node: str) -> list[str]:
    """Return why pods of DaemonSets in the host's network, as any network's agent is, are not Ready on ``node``."""
    pods = kube.get(resources.PODS, fields=f"spec.nodeName={node}")
    problems = [pod_problem(kube, pod) for pod in pods if pod["spec"].get("hostNetwork") and _owners(pod)]
    return [problem for problem in problems if problem]


def _owners(pod: JsonObject) -> list[str]:
    return [each["name"] for each in pod["metadata"].get("ownerReferences") or () if each["kind"] == "DaemonSet"]


def pod_problem(kube: Kube, pod: JsonObject, advice: str = "") -> str:
    """Return why ``pod`` is not Ready, followed by ``advice`` if a container fails; empty if the pod is Ready."""
    if any(c["type"] == "Ready" and c["status"] == "True" for c in pod.get("status", {}).get("conditions") or ()):
        return ""
    return f"pod {pod['metadata']['name']} is not Ready: {_why_not_ready(kube, pod, advice)}"


def _why_not_ready(kube: Kube, pod: JsonObject, advice: str) -> str:
    """Return why a container does not run, with its last log line and ``advice``; else a failed probe or the phase."""
    namespace = pod["metadata"]["namespace"]
    status = pod.get("status", {})
    for each in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        waiting = each.get("state", {}).get("waiting", {})
        ended = each.get("lastState", {}).get("terminated", {})
        reason = waiting.get("reason") or ended.get("reason") or ""
        if each.get("ready") or not reason or (reason in _STARTING and not ended):
            continue
        line = _last_log_line(kube, namespace, pod["metadata"]["name"], each["name"]) if ended else ""
        why = ": ".join(filter(None, (f"container {each['name']}", reason, line or waiting.get("message", ""))))
        return why + advice
    return _last_probe_failure(kube, namespace, pod["metadata"]["name"]) or f"phase {status.get('phase', 'unknown')}"


def _last_probe_failure(kube: Kube, namespace: str, pod: str) -> str:
    """Return the last line of the latest failed probe of a running pod."""
    chosen = f"involvedObject.name={pod},reason=Unhealthy"
    with suppress(KubeError):
        events = kube.get(resources.EVENTS, namespace=namespace, fields=chosen)
        events.sort(key=lambda each: each.get("lastTimestamp") or "")
        return events[-1]["message"].strip().splitlines()[-1] if events else ""
    return ""


def _last_log_line(kube: Kube, namespace: str, pod: str, container: str) -> str:
    with suppress(KubeError):
        return kube.logs(namespace, pod, container=container, previous=True, tail=1).strip()
    return ""
