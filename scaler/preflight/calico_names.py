"""Check that a new host gets a name of its own in Calico's etcd.

Two machines with one name overwrite each other's address there, and share their blocks of pod addresses.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.network.cni.calico.objects import Calico

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from scaler.model.facts import HostFacts
    from scaler.preflight import NewHost

_NAME_FILE = "/var/lib/calico/nodename"


def violations(subject: NewHost) -> Iterator[Finding]:
    """Refuse a host that calico-node would give the name of a node, or of another new host."""
    network, facts = subject.network, subject.facts
    if not isinstance(network, Calico) or not network.uses_host_names:
        return
    name = _name_of(facts)
    taken = {each: owner for each, owner in _owners(subject, network).items() if owner != subject.host.name}
    naming = f"Calico would name it {name}, after {_NAME_FILE if facts.calico_name else 'its host name'}"
    if name in taken:
        yield Finding.unmet(
            "calico-name-taken",
            f"{naming}; {taken[name]} has that name too, so the pods of one of them would be unreachable",
            fix=f"run on {subject.host.name}: {_rename_command(subject, taken)}",
        )
    elif network.node_names is None and name != subject.host.name:
        command = _rename_command(subject, {*taken, name})
        yield Finding.action(
            "calico-name-unknown", naming, fix=f"if `calicoctl get nodes` lists that name, first run there: {command}"
        )


def _name_of(facts: HostFacts) -> str:
    return facts.calico_name or facts.hostname.lower()


def _owners(subject: NewHost, network: Calico) -> dict[str, str]:
    """Return the node or the new host that keeps each name."""
    new = [(subject.host, subject.facts), *subject.others]
    by_address = {host.address: host.name for host, _ in new}
    recorded = network.node_names
    if recorded is None:
        recorded = {node.name: node.name for node in subject.state.nodes}
    owners = {}
    for name, node in recorded.items():
        # A host may return under another Node's name, and find its own record.
        address = network.subnets.get(node, "").partition("/")[0]
        owners[name] = by_address.get(address, node)
    wanted = {host.name: _name_of(facts) for host, facts in new}
    # Among new hosts, the one that has this name in the inventory comes first.
    for host_name in sorted(wanted, key=lambda each: (wanted[each] != each, each)):
        owners.setdefault(wanted[host_name], host_name)
    return owners


def _rename_command(subject: NewHost, taken: Collection[str]) -> str:
    """Return the command that gives the host a name that is not ``taken``."""
    host, facts = subject.host, subject.facts
    commands = [f"rm {_NAME_FILE}"] if facts.calico_name else []
    free = f"node-{host.address.replace('.', '-')}" if host.name in taken else host.name
    if facts.hostname.lower() != free:
        commands.append(f"hostnamectl set-hostname {free}")
    return " && ".join(commands)
