"""Check that the host's own packet filter lets pods talk to each other, and API servers to the kubelet."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.iptables import Packet, dropped_by
from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

_KUBELET_PORT = 10250


def _check(subject: Subject) -> Iterator[Violation]:
    firewall, pods = subject.facts.firewall, subject.cluster.settings.pod_cidr
    yield from _iptables(subject)
    for chain, has_rules in firewall.dropping.items():
        yield Violation(
            f"nftables drops forwarded packets, like those of pods: chain {chain} has the policy drop",
            f"accept packets from and to {pods} in that chain",
            warning=has_rules,
        )


def _iptables(subject: Subject) -> Iterator[Violation]:
    settings, host, model = subject.cluster.settings, subject.host, subject.model
    link, pods = subject.facts.link_of(host.address), settings.pod_cidr
    if link is None or ":" in host.address:
        return
    masters = [master for master in subject.cluster.masters if master.name != host.name]
    # Daemons of networks add their own rules that accept the packets of pods.
    bridged = settings.cni == "routed" or (model is not None and model.uses("peer_ip"))
    for source, rules in subject.facts.firewall.rules.items():
        if ":INPUT_ZONES " in rules:
            # firewalld wrote these, and its own check has the remedies that last.
            continue
        who = f"{source}, which is loaded at boot," if source.startswith("/") else source
        if bridged and (rule := dropped_by(rules, "FORWARD", Packet(pods, pods, link.name))):
            yield Violation(
                f"{who} drops the packets of pods: {rule}",
                f"add -I FORWARD -s {pods} -j ACCEPT and the same with -d, also to the rules that are loaded at boot",
            )
        for master in masters:
            if rule := dropped_by(rules, "INPUT", Packet(master.address, host.address, link.name, _KUBELET_PORT)):
                yield Violation(
                    f"{who} keeps the API server on {master.name} from the kubelet's port {_KUBELET_PORT}: {rule}",
                    "accept that TCP port from the masters, also in the rules that are loaded at boot",
                )
                break


CHECK = Check("firewall", _check, of_nodes=True)
