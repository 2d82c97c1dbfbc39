"""Check the network between the pods and hosts of different nodes."""

from __future__ import annotations

from scaler.facts.packets import full_sized
from scaler.verify.checks import HOST_PORT, OTHER_NODE, JoinCheck, each_peer, fetch

CHECKS = (
    # A packet as large as the MTU of a pod's interface reaches the pods on other nodes, even if no other was sent
    # before.
    JoinCheck(
        "full-mtu",
        "ping",
        lambda t: each_peer(t, lambda peer: full_sized(peer.pod_ip, f"the pod on {peer.name} at {peer.pod_ip}")),
        first=True,
    ),
    # A packet as large as the MTU of a pod on another node reaches the pod on this node.
    JoinCheck(
        "full-mtu-back",
        "peer-ping",
        lambda t: full_sized(t.own.pod_ip, f"the pod on {t.own.name} at {t.own.pod_ip}") if t.peers else OTHER_NODE,
        first=True,
    ),
    # Other nodes' hosts reach this node's pods and its host.
    JoinCheck(
        "host-reached",
        "peer-host",
        lambda t: (
            f"({fetch(t.own.pod_ip, f'the pod on {t.own.name} at {t.own.pod_ip}')}) && "
            f"({fetch(t.own.host_ip, f'host {t.own.name} at {t.own.host_ip}', HOST_PORT)})"
            if t.peers
            else OTHER_NODE
        ),
        needs=("host",),
    ),
    # The host reaches other nodes' pods and hosts.
    JoinCheck(
        "host-reaches",
        "host",
        lambda t: each_peer(
            t,
            lambda peer: (
                f"({fetch(peer.pod_ip, f'the pod on {peer.name} at {peer.pod_ip}')}) && "
                f"({fetch(peer.host_ip, f'host {peer.name} at {peer.host_ip}', HOST_PORT)})"
            ),
        ),
        needs=("host",),
    ),
    # A pod on this node reaches other nodes' hosts.
    JoinCheck(
        "pod-reaches-host",
        "node",
        lambda t: each_peer(t, lambda peer: fetch(peer.host_ip, f"host {peer.name} at {peer.host_ip}", HOST_PORT)),
        needs=("host",),
    ),
    # A pod on another node reaches this node's host.
    JoinCheck(
        "pod-reaches-this-host",
        "peer",
        lambda t: fetch(t.own.host_ip, f"host {t.own.name} at {t.own.host_ip}", HOST_PORT) if t.peers else OTHER_NODE,
        needs=("host",),
    ),
    # A pod on an old node reaches one on the new node, with full-sized packets.
    JoinCheck(
        "reached-from-old-node",
        "peer",
        lambda t: fetch(t.own.pod_ip, f"the pod on {t.own.name} at {t.own.pod_ip}") if t.peers else OTHER_NODE,
        full=False,
    ),
    # A pod on the new node reaches one on an old node, with full-sized packets.
    JoinCheck(
        "reaches-old-node",
        "node",
        lambda t: each_peer(t, lambda peer: fetch(peer.pod_ip, f"the pod on {peer.name} at {peer.pod_ip}")),
        full=False,
    ),
)
