"""Check Services: ClusterIP, NodePort, headless, external names, load balancers, session affinity."""

from __future__ import annotations

import json

from scaler.verify.checks import (
    NO_DNS,
    OTHER_NODE,
    TIMEOUT_SECONDS,
    Absent,
    ApiCheck,
    JoinCheck,
    Target,
    TestContext,
    each_peer,
    fetch,
    name_of,
    resolves,
)
from scaler.verify.manifests import service_of


def _headless(scene: TestContext) -> str:
    address, name = scene.target.own.pod_ip, f"{scene.target.prefix}headless"

    def listed() -> bool:
        slices = [each for each in scene.objects("EndpointSlice") if service_of(each) == name]
        return any(address in point["addresses"] for each in slices for point in each["endpoints"] or ())

    if scene.until(listed, TIMEOUT_SECONDS):
        return ""
    return f"the headless Service does not list {address}, the pod on {scene.target.own.name}"


# A cloud may take this long to create a load balancer.
_BALANCER_SECONDS = 60


def _load_balancer(scene: TestContext) -> str | Absent:
    if not scene.target.facts.balancer:
        return Absent("no Service of this cluster has the address of a load balancer")
    if not scene.until(lambda: bool(_address(scene)), _BALANCER_SECONDS):
        return f"the Service of type LoadBalancer has no address after {_BALANCER_SECONDS} s"
    address = _address(scene)
    return scene.run("main", f"({fetch(address, f'the load balancer at {address}')}) || true").strip()


def _address(scene: TestContext) -> str:
    parsed = json.loads(scene.call("get", "service", f"{scene.target.prefix}balanced", "--output=json"))
    points = parsed.get("status", {}).get("loadBalancer", {}).get("ingress")
    return str(points[0].get("ip") or points[0].get("hostname") or "") if points else ""


# Without session affinity, one of two pods would answer all of these requests by chance only once in a thousand times.
_TIMES = 11


def _session_affinity(target: Target) -> str | Absent:
    if not target.peers:
        return Absent("only one pod to choose from, since there is no other Ready node")
    once = name_of(target.affine_ip)
    return (
        f"end=$(($(date +%s) + {TIMEOUT_SECONDS})); "
        f'until n=$({once}); [ "$n" ] || [ "$(date +%s)" -ge $end ]; do sleep 0.5; done; '
        f'[ "$n" ] || {{ echo "the Service at {target.affine_ip} does not answer"; exit 1; }}; '
        f"for _ in $(seq {_TIMES - 1}); do m=$({once}); "
        f'[ "$m" = "$n" ] || {{ echo "one client came to $n and then to ${{m:-nobody}}"; exit 1; }}; done'
    )


CHECKS = (
    # The name of a Service of type ExternalName resolves like its external name.
    JoinCheck(
        "external-name",
        "node",
        lambda t: resolves(t.domain_name("elsewhere"), t.service_ip) if t.facts.dns else NO_DNS,
        group="services",
        needs=("elsewhere",),
    ),
    # A headless Service lists this node's pod by its own address.
    ApiCheck("headless", "services", _headless, needs=("main", "headless")),
    # A Service of type LoadBalancer gets an address, which answers from this node.
    ApiCheck("load-balancer", "services", _load_balancer, needs=("main", "balanced")),
    # A NodePort on other nodes leads to the pod on this one.
    JoinCheck(
        "node-port",
        "node",
        lambda t: each_peer(
            t,
            lambda peer: fetch(
                peer.host_ip,
                f"NodePort {t.own.node_port} of {peer.name} at {peer.host_ip}, which leads to the pod on {t.own.name},",
                t.own.node_port,
            ),
        ),
        group="services",
        needs=("port",),
    ),
    # A NodePort on this node leads to pods on other nodes.
    JoinCheck(
        "node-port-here",
        "peer",
        lambda t: each_peer(
            t,
            lambda peer: fetch(
                t.own.host_ip,
                f"NodePort {peer.node_port} of {t.own.name} at {t.own.host_ip}, which leads to the pod on {peer.name},",
                peer.node_port,
            ),
        ),
        group="services",
        needs=("port",),
    ),
    # A Service's ClusterIP answers from the new node.
    JoinCheck(
        "service-answers",
        "node",
        lambda t: fetch(t.service_ip, f"the Service at {t.service_ip}"),
        group="services",
        full=False,
    ),
    # A Service's ClusterIP answers from the host's own network, which kubelets and pods with hostNetwork use.
    JoinCheck(
        "service-from-host",
        "host",
        lambda t: fetch(t.service_ip, f"the Service at {t.service_ip}"),
        group="services",
    ),
    # A Service leads from one pod to another on the same node, which requires that bridged packets pass kube-proxy's
    # rules.
    JoinCheck(
        "service-on-same-node",
        "ready",
        lambda t: fetch(t.own.service_ip, f"the Service at {t.own.service_ip}, whose pod is on the same node,"),
        group="services",
    ),
    # A Service's ClusterIP leads from another node to the pod on this one.
    JoinCheck(
        "service-reaches-node",
        "peer",
        lambda t: (
            fetch(t.own.service_ip, f"the Service of {t.own.name}'s pod at {t.own.service_ip}")
            if t.peers
            else OTHER_NODE
        ),
        group="services",
    ),
    # A Service with session affinity leads one client to one pod, each time.
    JoinCheck("session-affinity", "node", _session_affinity, group="services", needs=("affine",)),
)
