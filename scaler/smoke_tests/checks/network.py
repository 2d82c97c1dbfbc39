"""Check the network between the pods and hosts of different nodes, and that NetworkPolicies are enforced."""

from __future__ import annotations

from scaler.clients.timeouts import Exact
from scaler.smoke_tests.checks import (
    HOST_PORT,
    NO_OTHER_NODE,
    PORT,
    Absent,
    ApiCheck,
    CheckContext,
    Peer,
    ShellCheck,
    each_peer,
    fetch,
    fetch_pod_name,
)

# A policy engine watches pods and policies, and then writes its rules.
_POLICY_SECONDS = 15.0
# Prints how many ICMP messages of type 3 (destination unreachable) the kernel has received.
_UNREACHABLE = (
    "awk '/^IcmpMsg:/ { if (n++) { for (i = 2; i <= NF; i++) if (h[i] == \"InType3\") print $i } split($0, h) }' "
    "/proc/net/snmp"
)
# How many packets the sender has fragmented itself: FragOKs.
_FRAGMENTED = "awk '/^Ip: [0-9]/ {print $18} /^Ip6FragOKs/ {print $2}' /proc/net/snmp /proc/net/snmp6 2>/dev/null"


def _fetch_from_host(node: Peer) -> str:
    label = f"host {node.name} at {node.host_ip}, whose firewall must allow port {HOST_PORT},"
    return fetch(node.host_ip, label, HOST_PORT)


def _network_policy(context: CheckContext) -> str | Absent:
    if why := context.ready("guarded") or context.ready("ready"):
        return why
    name = context.target.name("guarded")
    address = (context.pod("guarded") or {})["status"]["podIP"]
    command = fetch_pod_name(address, PORT)

    def allowed() -> bool:
        return context.run("main", command).strip() == name

    def blocked() -> bool:
        return context.run("ready", command, "exec").strip() != name

    if not context.until(allowed, _POLICY_SECONDS):
        return "traffic that a NetworkPolicy allows is blocked"
    engine = context.target.facts.policy_engine
    if context.until(blocked, _POLICY_SECONDS if engine else Exact(2.0)):
        return "" if allowed() else "traffic that a NetworkPolicy allows is blocked"
    if engine:
        return f"a NetworkPolicy blocks no traffic, though {engine} is installed"
    return Absent("no network plugin here enforces NetworkPolicies")


def full_sized(address: str, what: str) -> str:
    """Return a shell command that sends one packet as large as the interface's MTU to ``address``.

    The command first waits until ``address`` answers small packets. The kernel sets Don't Fragment, so a link with a
    smaller MTU drops the large packet. The sender may then get an ICMP message and adapt, so only a pod that has not
    sent a large packet before can detect the smaller MTU. A lost packet is sent once more, in case it was lost by
    chance.
    """
    head = 48 if ":" in address else 28
    big = f"ping -c 1 -W 2 -s $((mtu - {head})) {address} >/dev/null 2>&1"
    text = f"$({_UNREACHABLE})"
    device = f"$(ip route get {address} | sed -n 's/.* dev \\([^ ]*\\).*/\\1/p')"
    return (
        # The first packet may have to wait for ARP, or for a route that is still being announced.
        f"i=0; until ping -c 1 -W 1 -s 56 {address} >/dev/null 2>&1; do i=$((i + 1)); "
        f"[ $i -lt 8 ] || {{ echo 'no answer to ICMP from {what}: large packets cannot be tested'; exit 3; }}; "
        f"done; dev={device}; mtu=$(cat /sys/class/net/${{dev:=eth0}}/mtu); "
        f"f=$({_FRAGMENTED}); a={text}; {big} && exit 0; {big}; s=$?; b={text}; "
        '[ $s = 0 ] && [ "$a" = "$b" ] && exit 0; '
        # Cilium sets the MTU on the pod's route, where busybox cannot read it, and loses fragments of ICMP.
        f'[ "$a" = "$b" ] && [ "$f" != "$({_FRAGMENTED})" ] && '
        f'{{ echo "the route to {what} has a smaller MTU than $dev: large packets cannot be tested"; exit 3; }}; '
        f'echo "a packet of $mtu bytes, the MTU of $dev, to {what} was lost; small ones come back"; exit 1'
    )


CHECKS = (
    # A NetworkPolicy admits the pods that it names, and no others.
    ApiCheck("network-policy", "policy", _network_policy, needs=("main", "ready", "guarded")),
    # A packet as large as the MTU of the pod's interface reaches pods on peers, before the path MTU is known.
    ShellCheck(
        "full-mtu",
        "ping",
        lambda t: each_peer(t, lambda peer: full_sized(peer.pod_ip, f"the pod on {peer.name} at {peer.pod_ip}")),
        first=True,
    ),
    # A packet as large as the MTU of a pod on a peer reaches the pod on this node.
    ShellCheck(
        "full-mtu-back",
        "peer-ping",
        lambda t: full_sized(t.own.pod_ip, f"the pod on {t.own.name} at {t.own.pod_ip}") if t.peers else NO_OTHER_NODE,
        first=True,
    ),
    # The hosts of peers reach the pod on this node, and port 18099 of its host.
    ShellCheck(
        "host-reached",
        "peer-host",
        lambda t: (
            f"({fetch(t.own.pod_ip, f'the pod on {t.own.name} at {t.own.pod_ip}')}) && ({_fetch_from_host(t.own)})"
            if t.peers
            else NO_OTHER_NODE
        ),
        needs=("host",),
    ),
    # This node's host reaches the pods on peers, and port 18099 of their hosts.
    ShellCheck(
        "host-reaches",
        "host",
        lambda t: each_peer(
            t,
            lambda peer: (
                f"({fetch(peer.pod_ip, f'the pod on {peer.name} at {peer.pod_ip}')}) && ({_fetch_from_host(peer)})"
            ),
        ),
        needs=("host",),
    ),
    # A pod on this node reaches port 18099 of the peers' hosts.
    ShellCheck(
        "pod-reaches-host",
        "node",
        lambda t: each_peer(t, _fetch_from_host),
        needs=("host",),
    ),
    # A pod on a peer reaches port 18099 of this node's host.
    ShellCheck(
        "pod-reaches-this-host",
        "peer",
        lambda t: _fetch_from_host(t.own) if t.peers else NO_OTHER_NODE,
        needs=("host",),
    ),
    # A pod on a peer reaches the pod on this node, with full-sized packets.
    ShellCheck(
        "reached-from-old-node",
        "peer",
        lambda t: fetch(t.own.pod_ip, f"the pod on {t.own.name} at {t.own.pod_ip}") if t.peers else NO_OTHER_NODE,
        full=False,
    ),
    # The pod on this node reaches a pod on a peer, with full-sized packets.
    ShellCheck(
        "reaches-old-node",
        "node",
        lambda t: each_peer(t, lambda peer: fetch(peer.pod_ip, f"the pod on {peer.name} at {peer.pod_ip}")),
        full=False,
    ),
)
