"""Build pieces of the test objects' manifests: metadata, containers, pod specs, Services and shell scripts."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.timeouts import scaled_int
from scaler.model.pods import VERIFICATION
from scaler.model.state import Taint
from scaler.model.verify_pods import RUN_LABEL, VerifyPods
from scaler.smoke_tests.checks import BODY_BYTES, PORT
from scaler.smoke_tests.quotas import Size, fit_limit_ranges

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.state import Node

JsonObject = dict[str, Any]

APP = VERIFICATION
LOG_LINE = "scaler-verify-runs"
# The content of a pod's volumes, which a check reads.
CONFIG, SECRET = "from-a-configmap", "from-a-secret"
CORDON = Taint(key="node.kubernetes.io/unschedulable", effect="NoSchedule")
_NOBODY = 65534
_SMALL: Size = {"requests": {"cpu": "1m", "memory": "8Mi"}, "limits": {"cpu": "250m", "memory": "64Mi"}}
_TMP = "/tmp"  # noqa: S108 - inside a container


class PodPlace(NamedTuple):
    """The settings from which the test objects of one node are built.

    ``number`` identifies the node in the names of objects. ``site`` is the inventory's verify_pods. ``limit_ranges``
    are the items of the namespace's LimitRanges, and ``taints`` are the node's taints. With ``use_node_name``, pods set
    nodeName and so bypass the scheduler. ``slowdown`` multiplies the intervals at which the pods start processes.
    """

    namespace: str
    node: str
    number: int
    image: str
    run: str = ""
    site: VerifyPods = VerifyPods()
    limit_ranges: tuple[JsonObject, ...] = ()
    taints: tuple[Taint, ...] = ()
    use_node_name: bool = False
    seccomp: bool = True
    slowdown: int = 1

    @property
    def prefix(self) -> str:
        """Return the prefix of the names of all test objects."""
        return name_prefix(self.run, self.site)

    @property
    def labels(self) -> dict[str, str]:
        """Return the labels that select all objects of the verification, and no others."""
        return {**APP, RUN_LABEL: self.run}

    def name(self, part: str) -> str:
        """Return the object name for ``part``, with the node's number: the node's name may be too long."""
        return f"{self.prefix}{part}-{self.number}"


def name_prefix(run: str, site: VerifyPods) -> str:
    """Return the name prefix of a run's test objects; only a namespace that other objects share needs a prefix."""
    return f"scaler-{run}-" if site.namespace else ""


def taints_of(node: Node) -> tuple[Taint, ...]:
    """Return the taints of a Node; a cordoned Node gets the unschedulable taint even before Kubernetes has added it."""
    return tuple(dict.fromkeys([*node.spec.taints, *([CORDON] if node.spec.unschedulable else [])]))


def metadata(place: PodPlace, labels: Mapping[str, str]) -> JsonObject:
    """Return metadata with ``labels``, and with the labels and annotations from verify_pods."""
    return {"labels": {**place.site.labels, **labels}, "annotations": dict(place.site.annotations)}


def meta(place: PodPlace, part: str, *, name: str = "") -> JsonObject:
    """Return the full metadata of an object of ``part``; the object is named after ``name``, or else after the part."""
    return {"name": place.name(name or part), "namespace": place.namespace, **metadata(place, part_labels(place, part))}


def part_labels(place: PodPlace, part: str) -> dict[str, str]:
    """Return the labels that select this node's objects for ``part``."""
    return {**place.labels, "part": part, "number": str(place.number)}


def container(place: PodPlace, name: str, script: str, *, size: Size = _SMALL, **more: Any) -> JsonObject:  # noqa: ANN401 - any field
    """Return a container that runs a shell script, within the restricted Pod Security profile.

    Two merge patches apply: first verify_pods.container, then ``more``, the fields that the check needs.
    """
    security = {
        # Some policies look for runAsNonRoot only in the pod, others only in the container, so both set it.
        "runAsNonRoot": True,
        "privileged": False,
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    defaults = {
        "name": name,
        "image": place.image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", script],
        "securityContext": security,
        "resources": fit_limit_ranges(size, place.limit_ranges),
    }
    result = _merge_patch(_merge_patch(defaults, place.site.container), more)
    for probe in {"startupProbe", "readinessProbe", "livenessProbe"} & more.keys():
        # The kubelet's default of 1 s is too short for an exec probe through Docker on a busy host.
        result[probe] = {"timeoutSeconds": scaled_int(5), **result[probe]}
        if "exec" in more[probe]:
            result[probe]["periodSeconds"] *= place.slowdown
    if _TMP in script:
        result["volumeMounts"] = [*result.get("volumeMounts", ()), {"name": f"tmp-{name}", "mountPath": _TMP}]
    return result


def server_probes(port: int = PORT) -> JsonObject:
    """Return a readiness and a liveness probe for a server at ``port``; some admission policies require both."""
    connect = {"tcpSocket": {"port": port}}
    return {"readinessProbe": {**connect, "periodSeconds": 1}, "livenessProbe": {**connect, "failureThreshold": 30}}


def spec(place: PodPlace, containers: Sequence[JsonObject], **more: Any) -> JsonObject:  # noqa: ANN401 - any field
    """Return the spec of a pod that is pinned to ``place.node``, and tolerates the taints that would keep it off.

    Two merge patches apply: first verify_pods.spec, then ``more``.
    """
    here = {"key": "metadata.name", "operator": "In", "values": [place.node]}
    wanted = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchFields": [here]}]}}
    effects = {"NoExecute"} if place.use_node_name else {"NoExecute", "NoSchedule"}
    security: JsonObject = {"runAsNonRoot": True, "runAsUser": _NOBODY, "runAsGroup": _NOBODY, "fsGroup": _NOBODY}
    defaults = {
        **({"nodeName": place.node} if place.use_node_name else {"affinity": {"nodeAffinity": wanted}}),
        "terminationGracePeriodSeconds": scaled_int(5),
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "securityContext": security | ({"seccompProfile": {"type": "RuntimeDefault"}} if place.seccomp else {}),
        "tolerations": [
            *(_toleration(taint) for taint in place.taints if taint.effect in effects),
            *(each.model_dump(exclude_none=True) for each in place.site.tolerations),
        ],
        "containers": list(containers),
    }
    result = _merge_patch(_merge_patch(defaults, place.site.spec), more)
    mounts = [mount["name"] for each in containers for mount in each.get("volumeMounts", ())]
    scratch = [{"name": name, "emptyDir": {"sizeLimit": "1Mi"}} for name in mounts if name.startswith("tmp-")]
    return {**result, "volumes": [*result.get("volumes", ()), *scratch]}


def pod(place: PodPlace, part: str, containers: Sequence[JsonObject], **more: Any) -> JsonObject:  # noqa: ANN401 - any field
    """Return the manifest of this node's pod for ``part``."""
    return {"apiVersion": "v1", "kind": "Pod", "metadata": meta(place, part), "spec": spec(place, containers, **more)}


def service(place: PodPlace, part: str, name: str, **more: Any) -> JsonObject:  # noqa: ANN401 - any field
    """Return a Service that selects only this node's pods for ``part``."""
    service_spec = {"selector": part_labels(place, part), "ports": [{"port": PORT, "targetPort": PORT}], **more}
    return {"apiVersion": "v1", "kind": "Service", "metadata": meta(place, part, name=name), "spec": service_spec}


def _toleration(taint: Taint) -> dict[str, str]:
    match = {"operator": "Equal", "value": taint.value} if taint.value else {"operator": "Exists"}
    return {"key": taint.key, **match, "effect": taint.effect}


def _merge_patch(original: Mapping[str, Any], patch: Mapping[str, Any]) -> JsonObject:
    """Apply a JSON merge patch (RFC 7386)."""
    result = dict(original)
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        elif isinstance(value, dict):
            result[key] = _merge_patch(result[key] if isinstance(result.get(key), dict) else {}, value)
        else:
            result[key] = value
    return result


def until_terminated(script: str, *, status: int = 0) -> str:
    """Return a script that runs ``script``, and then waits for SIGTERM.

    A shell that is process 1 has to catch the signal; otherwise, it would not exit.
    """
    return f"trap 'exit {status}' TERM; {script}; while :; do sleep 3600 & wait $!; done"


def http_server(port: int = PORT, *, before: str = "") -> str:
    """Return a script that serves /body (BODY_BYTES long) and /name (the host name) over HTTP until SIGTERM."""
    return (
        f"mkdir -p /tmp/www && head -c {BODY_BYTES} /dev/zero > /tmp/www/body && hostname > /tmp/www/name; {before}"
        f"echo {LOG_LINE}; trap 'exit 0' TERM; httpd -f -p {port} -h /tmp/www & wait $!"
    )


def service_of(endpoint_slice: JsonObject) -> str:
    """Return the name of the Service that an EndpointSlice belongs to."""
    return str(endpoint_slice["metadata"]["labels"].get("kubernetes.io/service-name", ""))
