"""Check Services (ClusterIP, NodePort, headless, external names, load balancers, session affinity) and DNS."""

from __future__ import annotations

from scaler.clients.kube import resources
from scaler.clients.timeouts import limit_text, scaled_int
from scaler.smoke_tests.checks import (
    NO_DNS,
    NO_OTHER_NODE,
    NOT_THERE,
    TIMEOUT_SECONDS,
    Absent,
    ApiCheck,
    CheckContext,
    CheckTarget,
    ShellCheck,
    each_peer,
    fetch,
    fetch_pod_name,
    resolves,
)
from scaler.smoke_tests.manifests import service_of


def _headless(context: CheckContext) -> str:
    address, name = context.target.own.pod_ip, f"{context.target.prefix}headless"

    def listed() -> bool:
        slices = [each for each in context.objects("EndpointSlice") if service_of(each) == name]
        return any(address in point["addresses"] for each in slices for point in each["endpoints"] or ())

    if context.until(listed, TIMEOUT_SECONDS):
        return ""
    return f"the headless Service does not list {address}, the pod on {context.target.own.name}"


# A cloud may take this long to create a load balancer.
_BALANCER_SECONDS = 60


def _load_balancer(context: CheckContext) -> str | Absent:
    if not context.target.facts.balancer:
        return Absent("no Service of this cluster has the address of a load balancer")
    if not context.until(lambda: bool(_balancer_address(context)), _BALANCER_SECONDS):
        return "the Service of type LoadBalancer got no address in time"
    address = _balancer_address(context)
    return context.run("main", f"({fetch(address, f'the load balancer at {address}')}) || true").strip()


def _balancer_address(context: CheckContext) -> str:
    service = context.kube.find(resources.SERVICES, f"{context.target.prefix}balanced", namespace=context.namespace)
    points = (service or {}).get("status", {}).get("loadBalancer", {}).get("ingress")
    return str(points[0].get("ip") or points[0].get("hostname") or "") if points else ""


# The number of requests. Without session affinity, the chance that they all reach the same of two pods is 1 in 1024.
_AFFINITY_REQUESTS = 11


def _session_affinity(target: CheckTarget) -> str | Absent:
    if not target.peers:
        return NO_OTHER_NODE
    once = fetch_pod_name(target.affine_ip)
    return (
        f"end=$(($(date +%s) + {scaled_int(TIMEOUT_SECONDS)})); "
        f'until n=$({once}); [ "$n" ] || [ "$(date +%s)" -ge $end ]; do sleep 0.5; done; '
        f'[ "$n" ] || {{ echo "the Service at {target.affine_ip} does not answer"; exit 1; }}; '
        f"for _ in $(seq {_AFFINITY_REQUESTS - 1}); do m=$({once}); "
        f'[ "$m" = "$n" ] || {{ echo "one client reached $n and then ${{m:-no pod}}"; exit 1; }}; done'
    )


def _hairpin(target: CheckTarget) -> str:
    address = target.own.service_ip
    advice = "; if other Services answer, set hairpinMode: true for the bridge in the CNI configuration"
    download = fetch(address, f"the Service at {address}, whose pod is the client,")
    return f'why=$({download}) || {{ echo "$why{advice}"; exit 1; }}'


def _dns_statefulset(context: CheckContext) -> str | Absent:
    if not context.target.facts.dns:
        return NO_DNS
    name = f"{context.target.name('ordered')}-1"
    if why := context.ready(name):
        return why
    address = (context.pod(name) or {})["status"]["podIP"]
    full = name + "." + context.target.domain_name(f"ordered-{context.target.number}")
    return context.run("main", f"({resolves(full, address)}) || true").strip()


_ANSWER_SECONDS = 10


def _dns_answers(target: CheckTarget) -> str | Absent:
    """Return a shell line that resolves kubernetes.default, for which no DNS cache can have a negative answer."""
    if not target.facts.dns:
        return NO_DNS
    return (
        f"command -v nslookup >/dev/null || {{ echo verify_image has no nslookup; exit {NOT_THERE}; }}; "
        f"domain={target.facts.domain}; while read -r key values; do for v in $values; do case $key:$v in "
        'search:svc.*) own=${own:-${v#svc.}};; nameserver:*) servers="$servers $v";; esac; done; '
        "done </etc/resolv.conf; name=kubernetes.default.svc.${own:-$domain}; "
        f"end=$(($(date +%s) + {scaled_int(_ANSWER_SECONDS)})); "
        # The nslookup of busybox before 1.29 has no options.
        "queries=1; until a=$(for q in $queries; do nslookup ${name%.}. 2>&1 & done; wait); "
        'case $a in *Name:*) exit 0;; esac; [ "$(date +%s)" -ge $end ]; '
        # Each query reaches one DNS pod, and takes 5 s if that pod's node has just failed.
        "do queries='1 2 3 4 5 6 7 8'; sleep 0.5; done; "
        f'echo "DNS server$servers does not resolve $name in {limit_text(_ANSWER_SECONDS)}:" '
        '$(echo "$a" | tail -n 1 | sed "s/^[;*]* //"); exit 1'
    )


# The DNS server in the pod's resolv.conf, which may be a node-local cache, resolves kubernetes.default.
DNS_ANSWERS = ShellCheck("dns-answers", "node", _dns_answers, group="dns", full=False)
# A Service of type LoadBalancer gets an address, which answers from this node.
LOAD_BALANCER = ApiCheck("load-balancer", "services", _load_balancer, needs=("main", "balanced"))

CHECKS = (
    DNS_ANSWERS,
    # The name of a Service of type ExternalName resolves like its external name.
    ShellCheck(
        "external-name",
        "node",
        lambda t: resolves(t.domain_name("elsewhere"), t.service_ip) if t.facts.dns else NO_DNS,
        group="services",
        needs=("elsewhere",),
    ),
    # A headless Service lists the pod on this node as an endpoint.
    ApiCheck("headless", "services", _headless, needs=("main", "headless")),
    LOAD_BALANCER,
    # A NodePort on a peer forwards to the pod on this node.
    ShellCheck(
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
    # A NodePort on this node forwards to a pod on a peer.
    ShellCheck(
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
    # A Service's ClusterIP answers a pod on this node.
    ShellCheck(
        "service-answers",
        "node",
        lambda t: fetch(t.service_ip, f"the Service at {t.service_ip}"),
        group="services",
        full=False,
    ),
    # A Service's ClusterIP answers from the host's own network, which kubelets and pods with hostNetwork use.
    ShellCheck(
        "service-from-host",
        "host",
        lambda t: fetch(t.service_ip, f"the Service at {t.service_ip}"),
        group="services",
    ),
    # A pod reaches another pod on the same node through a Service. This requires that bridged packets pass through
    # kube-proxy's rules.
    ShellCheck(
        "service-on-same-node",
        "ready",
        lambda t: fetch(t.own.service_ip, f"the Service at {t.own.service_ip}, whose pod is on the same node,"),
        group="services",
    ),
    # A pod on a peer reaches the pod on this node through a Service's ClusterIP.
    ShellCheck(
        "service-reaches-node",
        "peer",
        lambda t: (
            fetch(t.own.service_ip, f"the Service of {t.own.name}'s pod at {t.own.service_ip}")
            if t.peers
            else NO_OTHER_NODE
        ),
        group="services",
    ),
    # A pod reaches itself through its Service. On a bridge, this requires hairpin mode.
    ShellCheck("service-hairpin", "node", _hairpin, group="services"),
    # A Service with session affinity sends all requests of a client to the same pod.
    ShellCheck("session-affinity", "ready", _session_affinity, group="services", needs=("affine",)),
    # The name of a headless Service resolves to the addresses of its pods.
    ShellCheck(
        "dns-headless",
        "node",
        lambda t: resolves(t.domain_name("headless"), t.own.pod_ip) if t.facts.dns else NO_DNS,
        group="dns",
        needs=("headless",),
    ),
    # The names that are given with --outside resolve.
    ShellCheck(
        "dns-outside",
        "node",
        lambda t: (
            NO_DNS
            if not t.facts.dns
            else "; ".join(f"({resolves(f'{name}.')}) || exit 1" for name in t.facts.outside)
            or Absent("no outside name was given with --outside")
        ),
        group="dns",
    ),
    # The name of a Service resolves to its ClusterIP, with the DNS server that pods on this node use.
    ShellCheck(
        "dns-service",
        "node",
        lambda t: resolves(t.domain_name("verify"), t.service_ip) if t.facts.dns else NO_DNS,
        group="dns",
    ),
    # The name of a StatefulSet's pod resolves to its address.
    ApiCheck("dns-statefulset", "dns", _dns_statefulset, needs=("main", "ordered")),
)
