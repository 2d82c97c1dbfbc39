"""Check that no other machine has the host's name, address, machine-id, product_uuid or MAC."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.preflight import Check, NewHost, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

# Tunnel interfaces have an IP address or nothing in place of a MAC, and a MAC of zeros identifies no machine.
_MAC = re.compile(r"(?!(?:00:)*00$)[0-9a-f]{2}(?::[0-9a-f]{2}){5,}")
_CLONE = "a cloned machine: remove /etc/machine-id, run systemd-machine-id-setup, and reboot it"


def _check(subject: NewHost) -> Iterator[Violation]:
    facts, host = subject.facts, subject.host
    if not facts.machine_id:
        yield Violation("/etc/machine-id is empty", "run systemd-machine-id-setup")
    if host.address not in facts.addresses:
        source = f", to which {host.connection.address} resolves," if host.by_dns else ""
        yield Violation(
            f"address {host.address}{source} is not on the host (it has {', '.join(facts.addresses)})",
            "correct node_ip" if host.node_ip else "set node_ip to its address in the cluster, or correct ansible_host",
        )
    yield from _among_nodes(subject)
    for other, theirs in subject.others:
        if facts.machine_id and theirs.machine_id == facts.machine_id:
            yield Violation(f"machine-id {facts.machine_id} is also {other.name}'s", _CLONE)
        if facts.product_uuid and theirs.product_uuid == facts.product_uuid:
            yield Violation(
                f"product_uuid {facts.product_uuid} is also {other.name}'s", "give the virtual machine its own UUID"
            )
        shared = sorted(mac for mac in set(theirs.macs) & set(facts.macs) if _MAC.fullmatch(mac))
        if shared:
            yield Violation(f"MAC {shared[0]} is also {other.name}'s", "give the interface its own MAC address")


def _among_nodes(subject: NewHost) -> Iterator[Violation]:
    facts, host = subject.facts, subject.host
    for node in subject.state.nodes:
        info = node.status.info
        if node.name == host.name:
            if info.machine_id and info.machine_id != facts.machine_id:
                yield Violation(
                    f"node {node.name} exists and is another machine (machine-id {info.machine_id})",
                    f"choose another name, or remove that node first: scaler remove-node {node.name}",
                )
            continue
        if node.internal_ip == host.address:
            yield Violation(f"address {host.address} is already used by node {node.name}", "correct the address")
        if info.machine_id and info.machine_id == facts.machine_id:
            yield Violation(f"machine-id {facts.machine_id} is also node {node.name}'s", _CLONE)
        if facts.product_uuid and info.system_uuid.lower() == facts.product_uuid:
            yield Violation(f"product_uuid is also node {node.name}'s", "give the virtual machine its own UUID")


CHECKS = [Check("identity", _check)]
