"""Build the objects that checks need on each node; a part is only created if a chosen check needs it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.verify.checks import HOST_PORT, MAIN_SIZE, PORT, Facts
from scaler.verify.manifests import (
    JsonObject,
    Place,
    container,
    labelled,
    meta,
    metadata,
    pod,
    server_probes,
    service,
    serving,
    spec,
    until_terminated,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping


class Part(NamedTuple):
    """A part: its name, its objects, and whether the cluster supports them.

    The name of its pod is that of the part with the node's number.
    """

    name: str
    objects: Callable[[Place], list[JsonObject]]
    there: Callable[[Facts, str], bool] = lambda _facts, _node: True


def _volumes(place: Place) -> list[JsonObject]:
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


def _main(place: Place) -> list[dict[str, Any]]:
    volumes = _volumes(place)
    main = container(
        place,
        "main",
        serving(),
        size=MAIN_SIZE,
        ports=[{"containerPort": PORT}],
        volumeMounts=[{"name": each["name"], "mountPath": f"/verify/{each['name']}"} for each in volumes],
        **server_probes(),
    )
    headless = f"{place.prefix}headless"
    return [service(place, "main", "on"), pod(place, "main", [main], volumes=volumes, subdomain=headless)]


def _port(place: Place) -> list[dict[str, Any]]:
    return [service(place, "main", "port", type="NodePort")]


def _ping(place: Place) -> list[dict[str, Any]]:
    # The ping of busybox needs a raw socket, and only root keeps an added capability.
    root = {"runAsNonRoot": False, "runAsUser": 0, "capabilities": {"add": ["NET_RAW"]}}
    return [pod(place, "ping", [container(place, "ping", until_terminated("true"), securityContext=root)])]


def _host(place: Place) -> list[dict[str, Any]]:
    host = container(place, "host", serving(HOST_PORT), **server_probes(HOST_PORT))
    return [pod(place, "host", [host], hostNetwork=True, hostPID=True)]


_READY_PORTS = {"exec": 0, "tcp": 9005, "http": 9006}


def _switched(place: Place, kind: str) -> dict[str, Any]:
    port = _READY_PORTS[kind]
    # The file ``off`` decides, so that a check can change the result of the probe by a command in the container.
    script = (
        f"trap 'exit 0' TERM; while :; do {begin(kind, port)}; while [ ! -e /tmp/off ]; do sleep 0.3; done; "
        f'{end(kind)}; while [ -e /tmp/off ]; do sleep 0.3; done; [ "$p" ] && kill $p; wait; done'
    )
    probe = {**handler(kind, port), "periodSeconds": 1, "failureThreshold": 1}
    return container(place, kind, script, readinessProbe=probe)


def _ready(place: Place) -> list[dict[str, Any]]:
    return [
        service(place, "ready", "ready"),
        pod(place, "ready", [_switched(place, kind) for kind in KINDS]),
    ]


# The kinds of probes. Each container gets ports of its own, since the containers of a pod share them.
KINDS = ("exec", "tcp", "http")


_ALIVE_PORTS = {"exec": 0, "tcp": 9001, "http": 9002}


_START_PORTS = {"exec": 0, "tcp": 9003, "http": 9004}


# Longer than a liveness probe would take to kill the container, if no startup probe delayed it.
_LATE_SECONDS = 5


# The exit code of a container that the kubelet has terminated; none of them exits by itself. Events would show that,
# too, but a kubelet only reports the first twenty or so for one pod, and then few.
TERMINATED = 7


def terminated_by_kubelet(pod: Mapping[str, Any] | None) -> set[str]:
    """Return the containers of a pod that were restarted after the kubelet had terminated them."""
    statuses = (pod or {}).get("status", {}).get("containerStatuses", ())
    ended = {each["name"]: each.get("lastState", {}).get("terminated", {}).get("exitCode") for each in statuses}
    return {each["name"] for each in statuses if each["restartCount"] and ended[each["name"]] == TERMINATED}


def handler(kind: str, port: int) -> dict[str, Any]:
    """Return the handler of a probe of this kind."""
    handlers: dict[str, dict[str, Any]] = {
        "exec": {"exec": {"command": ["test", "-e", "/tmp/ok"]}},  # noqa: S108 - inside a container
        "tcp": {"tcpSocket": {"port": port}},
        "http": {"httpGet": {"port": port, "path": "/ok"}},
    }
    return handlers[kind]


def begin(kind: str, port: int) -> str:
    """Return a command that makes the probe succeed."""
    files = "mkdir -p /tmp/www; touch /tmp/ok /tmp/www/ok"
    return files if kind == "exec" else f"{files}; httpd -f -p {port} -h /tmp/www & p=$!"


def end(kind: str) -> str:
    """Return a command that makes the probe fail."""
    return {"exec": "rm /tmp/ok", "tcp": "kill $p", "http": "rm /tmp/www/ok"}[kind]


def _failing_liveness(place: Place, kind: str) -> dict[str, Any]:
    port = _ALIVE_PORTS[kind]
    probe = {**handler(kind, port), "initialDelaySeconds": 1, "periodSeconds": 1, "failureThreshold": 2}
    script = until_terminated(f"{begin(kind, port)}; sleep 3; {end(kind)}", status=TERMINATED)
    return container(place, f"live-{kind}", script, livenessProbe=probe)


def _late_startup(place: Place, kind: str) -> dict[str, Any]:
    port = _START_PORTS[kind]
    probe_handler = handler(kind, port)
    return container(
        place,
        f"start-{kind}",
        until_terminated(f"sleep {_LATE_SECONDS}; {begin(kind, port)}", status=TERMINATED),
        startupProbe={**probe_handler, "periodSeconds": 1, "failureThreshold": 60},
        # It would kill the container within a second if the startup probe did not delay it.
        livenessProbe={**probe_handler, "periodSeconds": 1, "failureThreshold": 1, "timeoutSeconds": 5},
    )


def _probed(place: Place) -> list[dict[str, Any]]:
    never = container(
        place,
        "start-never",
        until_terminated("true", status=TERMINATED),
        startupProbe={"exec": {"command": ["false"]}, "periodSeconds": 1, "failureThreshold": 2},
    )
    containers = [
        *(_failing_liveness(place, kind) for kind in KINDS),
        *(_late_startup(place, kind) for kind in KINDS),
        never,
    ]
    return [pod(place, "probed", containers)]


def _limits(place: Place) -> list[dict[str, Any]]:
    eat, burn = "exec dd if=/dev/zero of=/dev/null bs=512M count=1", "trap 'exit 0' TERM; while :; do :; done"
    eater = container(place, "eater", eat, resources={"limits": {"memory": "32Mi"}})
    burner = container(place, "burner", burn, resources={"limits": {"cpu": "50m"}})
    return [pod(place, "limits", [eater, burner], restartPolicy="Never")]


def _claimed(place: Place) -> list[dict[str, Any]]:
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
        # Only the scheduler binds a claim that waits for its first consumer.
        pod(place._replace(bound=False), "claimed", [one], volumes=volumes),
    ]


def _mapped(place: Place) -> list[dict[str, Any]]:
    return [pod(place, "mapped", [container(place, "mapped", until_terminated("true"))], hostUsers=False)]


def _guarded(place: Place) -> list[dict[str, Any]]:
    policy = {
        "podSelector": {"matchLabels": labelled(place, "guarded")},
        "policyTypes": ["Ingress"],
        "ingress": [
            {
                "from": [{"podSelector": {"matchLabels": labelled(place, "main")}}],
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
        pod(place, "guarded", [container(place, "guarded", serving())]),
    ]


def _ordered(place: Place) -> list[dict[str, Any]]:
    name = place.name("ordered")
    probe = {"tcpSocket": {"port": PORT}, "initialDelaySeconds": 2, "periodSeconds": 1}
    template = {
        "metadata": metadata(place, labelled(place, "ordered")),
        "spec": spec(place, [container(place, "ordered", serving(), readinessProbe=probe)]),
    }
    data = {
        "serviceName": name,
        "replicas": 2,
        "podManagementPolicy": "OrderedReady",
        "selector": {"matchLabels": labelled(place, "ordered")},
        "template": template,
    }
    return [
        service(place, "ordered", "ordered", clusterIP="None"),
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": meta(place, "ordered"), "spec": data},
    ]


def _rolled(place: Place) -> list[dict[str, Any]]:
    probe = {"exec": {"command": ["true"]}, "periodSeconds": 1}
    one = container(
        place, "rolled", until_terminated("true"), readinessProbe=probe, env=[{"name": "VERSION", "value": "1"}]
    )
    data = {
        "replicas": 1,
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
        "selector": {"matchLabels": labelled(place, "rolled")},
        "template": {"metadata": metadata(place, labelled(place, "rolled")), "spec": spec(place, [one])},
    }
    return [{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta(place, "rolled"), "spec": data}]


PARTS = {
    part.name: part
    for part in (
        # The pod that most checks talk to: it has limits, volumes of every simple kind, and a server.
        Part("main", _main),
        # A Service of type NodePort for that pod.
        Part("port", _port),
        # A pod that may send ICMP packets.
        Part("ping", _ping),
        # A pod in the network and PID namespaces of the host, to read the node's state from outside of its pods.
        Part("host", _host),
        # A pod with a Service, whose containers are made unready from outside, each with another kind of probe.
        Part("ready", _ready),
        # A pod of containers whose liveness and startup probes are made to fail, or to succeed late.
        Part("probed", _probed),
        # A pod with a container beyond its memory limit, and one that wants more than its CPU limit.
        Part("limits", _limits),
        # A pod with a volume that it claims from the cluster's default StorageClass.
        Part("claimed", _claimed, there=lambda facts, _: bool(facts.storage_class)),
        # A pod in a user namespace of its own.
        Part("mapped", _mapped, there=lambda facts, node: node in facts.user_namespaces),
        # A pod that only one other pod may reach, by a NetworkPolicy.
        Part("guarded", _guarded),
        # A StatefulSet of two pods, which are created one after the other and keep their names.
        Part("ordered", _ordered),
        # A Deployment of one pod, for a rolling update to a second version.
        Part("rolled", _rolled),
    )
}
