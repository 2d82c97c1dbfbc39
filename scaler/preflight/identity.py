"""Check that no other machine has the host's name, address, machine-id, product_uuid or MAC."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.preflight import Check, NewHost

if TYPE_CHECKING:
    from collections.abc import Iterator

# Tunnel interfaces have an IP address or nothing in place of a MAC, and a MAC of zeros identifies no machine.
_MAC = re.compile(r"(?!(?:00:)*00$)[0-9a-f]{2}(?::[0-9a-f]{2}){5,}")
_CLONE = "a cloned machine: remove /etc/machine-id, run systemd-machine-id-setup, and reboot it"


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that the host has its address, and shares no name, address or machine ID with a Node or a new host."""
    facts, host = subject.facts, subject.host
    if not facts.machine_id:
        yield Finding.unmet("machine-id-empty", "/etc/machine-id is empty", fix="run systemd-machine-id-setup")
    if host.address not in facts.addresses:
        source = f", to which {host.connection.address} resolves," if host.by_dns else ""
        yield Finding.unmet(
            "address-not-on-host",
            f"address {host.address}{source} is not on the host (it has {', '.join(facts.addresses)})",
            fix="correct node_ip"
            if host.node_ip
            else "set node_ip to its address in the cluster, or correct ansible_host",
        )
    yield from _among_nodes(subject)
    for other, theirs in subject.others:
        if facts.machine_id and theirs.machine_id == facts.machine_id:
            yield Finding.unmet("machine-id-taken", f"machine-id {facts.machine_id} is also {other.name}'s", fix=_CLONE)
        if facts.product_uuid and theirs.product_uuid == facts.product_uuid:
            yield Finding.unmet(
                "product-uuid-taken",
                f"product_uuid {facts.product_uuid} is also {other.name}'s",
                fix="give the virtual machine its own UUID",
            )
        shared = sorted(mac for mac in set(theirs.macs) & set(facts.macs) if _MAC.fullmatch(mac))
        if shared:
            yield Finding.unmet(
                "mac-taken", f"MAC {shared[0]} is also {other.name}'s", fix="give the interface its own MAC address"
            )


def _among_nodes(subject: NewHost) -> Iterator[Finding]:
    facts, host = subject.facts, subject.host
    for node in subject.state.nodes:
        info = node.status.info
        if node.name == host.name:
            if info.machine_id and info.machine_id != facts.machine_id:
                yield Finding.unmet(
                    "node-name-taken",
                    f"node {node.name} exists and is another machine (machine-id {info.machine_id})",
                    fix=f"choose another name, or remove that node first: scaler remove-node {node.name}",
                )
            continue
        if node.internal_ip == host.address:
            yield Finding.unmet(
                "address-taken",
                f"address {host.address} is already used by node {node.name}",
                fix="correct the address",
            )
        if info.machine_id and info.machine_id == facts.machine_id:
            yield Finding.unmet(
                "machine-id-taken", f"machine-id {facts.machine_id} is also node {node.name}'s", fix=_CLONE
            )
        if facts.product_uuid and info.system_uuid.lower() == facts.product_uuid:
            yield Finding.unmet(
                "product-uuid-taken",
                f"product_uuid is also node {node.name}'s",
                fix="give the virtual machine its own UUID",
            )


CHECKS = [Check("identity", _check)]
