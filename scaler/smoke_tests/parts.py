"""Build the parts: the named sets of test objects on each node. Only parts that a chosen check needs are created."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.timeouts import scaled_int
from scaler.smoke_tests.checks import HOST_PORT, MAIN_SIZE, PORT, ClusterFeatures
from scaler.smoke_tests.manifests import (
    JsonObject,
    PodPlace,
    container,
    http_server,
    meta,
    metadata,
    part_labels,
    pod,
    server_probes,
    service,
    spec,
    until_terminated,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping


class NodePart(NamedTuple):
    """A named set of test objects for one node; ``supported`` decides whether the cluster and the node can run them.

    The part's pod is named after the part and the node's number, such as main-0.
    """

    name: str
    objects: Callable[[PodPlace], list[JsonObject]]
    supported: Callable[[ClusterFeatures, str], bool] = lambda _facts, _node: True


def _volumes(place: PodPlace) -> list[JsonObject]:
    sources = [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": 3600}},
        {"downwardAPI": {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}},
    ]
    return [
        {"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}},
        {"name": "config", "configMap": {"name": f"{place.prefix}verify"}},
        {"name": "secret", "secret": {"secretName": f"{place.prefix}verify", "defaultMode": 0o440}},
        {"name": "projected", "projected": {"sources": sources}},
    ]


def _main(place: PodPlace) -> list[JsonObject]:
    volumes = _volumes(place)
    main = container(
        place,
        "main",
        http_server(),
        size=MAIN_SIZE,
        ports=[{"containerPort": PORT}],
        volumeMounts=[{"name": each["name"], "mountPath": f"/verify/{each['name']}"} for each in volumes],
        **server_probes(),
    )
    headless = f"{place.prefix}headless"
    return [service(place, "main", "on"), pod(place, "main", [main], volumes=volumes, subdomain=headless)]


def _port(place: PodPlace) -> list[JsonObject]:
    return [service(place, "main", "port", type="NodePort")]


def _ping(place: PodPlace) -> list[JsonObject]:
    # The ping of busybox needs a raw socket, and only root keeps an added capability.
    root = {"runAsNonRoot": False, "runAsUser": 0, "capabilities": {"add": ["NET_RAW"]}}
    return [pod(place, "ping", [container(place, "ping", until_terminated("true"), securityContext=root)])]


def _host(place: PodPlace) -> list[JsonObject]:
    host = container(place, "host", http_server(HOST_PORT), **server_probes(HOST_PORT))
    return [pod(place, "host", [host], hostNetwork=True, hostPID=True)]


def _switchable_container(place: PodPlace, kind: str) -> JsonObject:
    port, pause = _READINESS_PORTS[kind], f"sleep {0.3 * place.slowdown:g}"
    # The probe fails while /tmp/off exists, so a check can switch the container's readiness with exec.
    script = (
        f"trap 'exit 0' TERM; while :; do {_pass_probe(kind, port)}; while [ ! -e /tmp/off ]; do {pause}; done; "
        f'{_fail_probe(kind)}; while [ -e /tmp/off ]; do {pause}; done; [ "$p" ] && kill $p; wait; done'
    )
    probe = {**_probe_handler(kind, port), "periodSeconds": 1, "failureThreshold": 1}
    return container(place, kind, script, readinessProbe=probe)


def _ready(place: PodPlace) -> list[JsonObject]:
    return [
        service(place, "ready", "ready"),
        pod(place, "ready", [_switchable_container(place, kind) for kind in PROBE_KINDS]),
    ]


# The kinds of probes. Each container gets its own port, since the containers of a pod share a network namespace.
PROBE_KINDS = ("exec", "tcp", "http")
_LIVENESS_PORTS = {"exec": 0, "tcp": 9001, "http": 9002}
_STARTUP_PORTS = {"exec": 0, "tcp": 9003, "http": 9004}
_READINESS_PORTS = {"exec": 0, "tcp": 9005, "http": 9006}
# The delay of a slow start: without a startup probe, the liveness probe would kill the container in this time.
_SLOW_START_SECONDS = 5
# The exit code with which the probe containers answer the kubelet's SIGTERM; they never exit by themselves. Events are
# no reliable record of these kills, since a kubelet throttles a pod's events after the first twenty or so.
SIGTERM_EXIT_CODE = 7


def terminated_by_kubelet(pod: Mapping[str, Any] | None) -> set[str]:
    """Return the containers of a pod that were restarted after the kubelet had terminated them."""
    statuses = (pod or {}).get("status", {}).get("containerStatuses", ())
    ended = {each["name"]: each.get("lastState", {}).get("terminated") for each in statuses if each["restartCount"]}
    # During a slow restart, the garbage collector may delete the previous container, so a missing exit code counts too.
    return {
        name
        for name, last in ended.items()
        if not last or last.get("reason") == "ContainerStatusUnknown" or last["exitCode"] == SIGTERM_EXIT_CODE
    }


def _probe_handler(kind: str, port: int) -> JsonObject:
    """Return the handler of a probe of this kind."""
    handlers: dict[str, dict[str, Any]] = {
        "exec": {"exec": {"command": ["test", "-e", "/tmp/ok"]}},  # noqa: S108 - inside a container
        "tcp": {"tcpSocket": {"port": port}},
        "http": {"httpGet": {"port": port, "path": "/ok"}},
    }
    return handlers[kind]


def _pass_probe(kind: str, port: int) -> str:
    """Return a command that makes the probe succeed."""
    files = "mkdir -p /tmp/www; touch /tmp/ok /tmp/www/ok"
    return files if kind == "exec" else f"{files}; httpd -f -p {port} -h /tmp/www & p=$!"


def _fail_probe(kind: str) -> str:
    """Return a command that makes the probe fail."""
    return {"exec": "rm /tmp/ok", "tcp": "kill $p", "http": "rm /tmp/www/ok"}[kind]


def _failing_liveness(place: PodPlace, kind: str) -> JsonObject:
    port = _LIVENESS_PORTS[kind]
    probe = {**_probe_handler(kind, port), "initialDelaySeconds": 1, "periodSeconds": 1, "failureThreshold": 2}
    script = until_terminated(f"{_pass_probe(kind, port)}; sleep 3; {_fail_probe(kind)}", status=SIGTERM_EXIT_CODE)
    return container(place, f"live-{kind}", script, livenessProbe=probe)


def _late_startup(place: PodPlace, kind: str) -> JsonObject:
    port = _STARTUP_PORTS[kind]
    probe_handler, delay = _probe_handler(kind, port), _SLOW_START_SECONDS * place.slowdown
    return container(
        place,
        f"start-{kind}",
        until_terminated(f"sleep {delay}; {_pass_probe(kind, port)}", status=SIGTERM_EXIT_CODE),
        startupProbe={**probe_handler, "periodSeconds": 1, "failureThreshold": scaled_int(60)},
        # This probe would kill the container at its first try if the startup probe did not delay it.
        livenessProbe={**probe_handler, "periodSeconds": 1, "failureThreshold": 1},
    )


def _probed(place: PodPlace) -> list[JsonObject]:
    never = container(
        place,
        "start-never",
        until_terminated("true", status=SIGTERM_EXIT_CODE),
        startupProbe={"exec": {"command": ["false"]}, "periodSeconds": 1, "failureThreshold": 2},
    )
    containers = [
        *(_failing_liveness(place, kind) for kind in PROBE_KINDS),
        *(_late_startup(place, kind) for kind in PROBE_KINDS),
        never,
    ]
    return [pod(place, "probed", containers)]


def _limits(place: PodPlace) -> list[JsonObject]:
    eat, burn = "exec dd if=/dev/zero of=/dev/null bs=512M count=1", "trap 'exit 0' TERM; while :; do :; done"
    eater = container(place, "eater", eat, resources={"limits": {"memory": "32Mi"}})
    burner = container(place, "burner", burn, resources={"limits": {"cpu": "50m"}})
    return [pod(place, "limits", [eater, burner], restartPolicy="Never")]


def _claimed(place: PodPlace) -> list[JsonObject]:
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "16Mi"}}}
    one = container(place, "claimed", until_terminated("true"), volumeMounts=[{"name": "claim", "mountPath": "/claim"}])
    volumes = [{"name": "claim", "persistentVolumeClaim": {"claimName": place.name("claimed")}}]
    return [
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": meta(place, "claimed"),
            "spec": claim,
        },
        # The pod must pass through the scheduler, or a claim with WaitForFirstConsumer is never bound.
        pod(place._replace(use_node_name=False), "claimed", [one], volumes=volumes),
    ]


def _mapped(place: PodPlace) -> list[JsonObject]:
    return [pod(place, "mapped", [container(place, "mapped", until_terminated("true"))], hostUsers=False)]


def _guarded(place: PodPlace) -> list[JsonObject]:
    policy = {
        "podSelector": {"matchLabels": part_labels(place, "guarded")},
        "policyTypes": ["Ingress"],
        "ingress": [
            {
                "from": [{"podSelector": {"matchLabels": part_labels(place, "main")}}],
                "ports": [{"port": PORT, "protocol": "TCP"}],
            }
        ],
    }
    return [
        {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": meta(place, "guarded"),
            "spec": policy,
        },
        # No probe: some policy engines always admit the node's kubelet, others only with a rule.
        pod(place, "guarded", [container(place, "guarded", http_server())]),
    ]


def _ordered(place: PodPlace) -> list[JsonObject]:
    name = place.name("ordered")
    probe = {"tcpSocket": {"port": PORT}, "initialDelaySeconds": 2, "periodSeconds": 1}
    template = {
        "metadata": metadata(place, part_labels(place, "ordered")),
        "spec": spec(place, [container(place, "ordered", http_server(), readinessProbe=probe)]),
    }
    stateful_set = {
        "serviceName": name,
        "replicas": 2,
        "podManagementPolicy": "OrderedReady",
        "selector": {"matchLabels": part_labels(place, "ordered")},
        "template": template,
    }
    return [
        service(place, "ordered", "ordered", clusterIP="None"),
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": meta(place, "ordered"), "spec": stateful_set},
    ]


def _rolled(place: PodPlace) -> list[JsonObject]:
    probe = {"exec": {"command": ["true"]}, "periodSeconds": 1}
    one = container(
        place, "rolled", until_terminated("true"), readinessProbe=probe, env=[{"name": "VERSION", "value": "1"}]
    )
    deployment = {
        "replicas": 1,
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
        "selector": {"matchLabels": part_labels(place, "rolled")},
        "template": {"metadata": metadata(place, part_labels(place, "rolled")), "spec": spec(place, [one])},
    }
    return [{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta(place, "rolled"), "spec": deployment}]


PARTS = {
    part.name: part
    for part in (
        # The pod that most checks talk to: it has limits, volumes of every simple kind, and a server.
        NodePart("main", _main),
        # A Service of type NodePort for the main pod.
        NodePart("port", _port),
        # A pod that may send ICMP packets.
        NodePart("ping", _ping),
        # A pod in the network and PID namespaces of the host, to read the node's state from outside of its pods.
        NodePart("host", _host),
        # A pod and its Service. The pod has a container for each kind of readiness probe, which a check can make fail.
        NodePart("ready", _ready),
        # A pod of containers whose liveness and startup probes are made to fail, or to succeed late.
        NodePart("probed", _probed),
        # A pod with two containers: one exceeds its memory limit, the other needs more than its CPU limit.
        NodePart("limits", _limits),
        # A pod with a volume that it claims from the cluster's default StorageClass.
        NodePart("claimed", _claimed, supported=lambda facts, _: bool(facts.storage_class)),
        # A pod in a user namespace of its own.
        NodePart("mapped", _mapped, supported=lambda facts, node: node in facts.user_namespaces),
        # A pod with a NetworkPolicy that admits only the main pod of the same node.
        NodePart("guarded", _guarded),
        # A StatefulSet of two pods, which are created one after the other and keep their names.
        NodePart("ordered", _ordered),
        # A Deployment of one pod, for a rolling update to a second version.
        NodePart("rolled", _rolled),
    )
}
