"""Check that the hosts to remove are the machines of their Nodes, or with --dead that they are permanently lost.

The machine ID identifies a host; its address may change. Both checks take their hints from one place, so that neither
suggests what the other refuses.
"""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.clients.silence import is_silent
from scaler.clients.ssh import JumpHostError, SudoError, on_each
from scaler.engine.host_identity import other_owner, read_identity
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.model.names import is_address
from scaler.model.plans.plan import RecordedIdentity
from scaler.nodes.leave import detach_host, keep_out
from scaler.nodes.leave.reset_hosts import has_foreign_hosts

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.engine.host_identity import HostIdentity
    from scaler.model.etcd import EtcdState
    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host
    from scaler.model.membership import MembershipTable
    from scaler.model.state import ClusterState, Node
    from scaler.session.session import Session

_UNCHANGED = "nothing was changed"


class SilentHostError(PreflightError):
    """Report that the leaving host ``name`` does not answer."""

    def __init__(self, name: str, cause: str, *, hint: str) -> None:
        super().__init__(f"{name} cannot be reached to be cleaned: {cause}", hint=hint)
        self.name = name


def must_be_same(
    session: Session,
    state: ClusterState,
    hosts: Sequence[Host],
    *,
    group: str,
    warn: Callable[[Finding], None] = lambda _: None,
) -> dict[str, RecordedIdentity]:
    """Return the IDs of each host and its Node; refuse a host that does not answer or is not the expected machine.

    ``warn`` gets a finding for each CA key that would stay on a host after its removal.
    """
    identities = {}
    problems = []
    hints = []
    results = on_each(hosts, lambda host: read_identity(session.ssh, host, group))
    for host in hosts:
        result = results[host.name]
        node = state.node(host.name)
        if isinstance(result, JumpHostError):
            raise PreflightError(result.message, hint=result.hint)
        if isinstance(result, ScalerError):
            if is_silent(result):
                raise SilentHostError(host.name, result.message, hint=_absent_host_hint(host, node, group))
            raise PreflightError(result.message, hint=_failed_login_hint(host, result))
        for problem, hint in _differences(session.cluster, state, host, result, group):
            problems.append(problem)
            hints.append(hint)
        uid = node.metadata.uid if node else ""
        has_receipt = result.claim is not None
        identities[host.name] = RecordedIdentity(uid=uid, machine_id=result.machine_id, receipt=has_receipt)
    if problems:
        raise PreflightError("\n".join(problems), hint=hints[0])
    # On a host that another installer set up, the plan also names the credentials to delete.
    if not has_foreign_hosts(session.installer, group):
        return identities
    return detach_host.with_credentials(session.ssh, session.cluster, hosts, identities, group, warn)


def must_be_lost(
    session: Session, state: ClusterState, hosts: Sequence[Host], *, group: str = "workers"
) -> dict[str, RecordedIdentity]:
    """Return the IDs of each host's Node; refuse a host that is Ready, or that may be the one that answers SSH."""
    identities, cluster = {}, session.cluster
    results = on_each(hosts, lambda host: read_identity(session.ssh, host, group))
    for host in hosts:
        found, node = results[host.name], state.node(host.name)
        answers = f"{host.name} is not dead: SSH answers there"
        if isinstance(found, JumpHostError):
            lost_too = f"if its jump host or proxy is lost too, take that out of the settings of {host.name}"
            raise JumpHostError(found.message, hint=f"{found.hint}; {lost_too}")
        if isinstance(found, ScalerError):
            if not is_silent(found):
                raise PreflightError(f"{answers} ({found.message})", hint=_failed_login_hint(host, found))
        elif not _is_another_machine(cluster, state, host, found):
            hints = (hint for _, hint in _differences(cluster, state, host, found, group))
            listed = "" if host.name in cluster.hosts() else f"put it under '{group}' in the inventory, and "
            clean = f"{listed}leave --dead out: scaler then cleans the host over SSH; {_UNCHANGED}"
            raise PreflightError(answers, hint=next(hints, clean))
        if node is not None and node.ready:
            raise PreflightError(
                f"{host.name} is not dead: its node is Ready", hint=_absent_host_hint(host, node, group)
            )
        machine = node.status.info.machine_id if node else ""
        identities[host.name] = RecordedIdentity(uid=node.metadata.uid if node else "", machine_id=machine)
    if group != "etcd" and state.nodes:
        keep_out.must_be_deniable(session.kube, {name: each.machine_id for name, each in identities.items()})
    return identities


@contextmanager
def with_host_hints(session: Session, state: ClusterState, hosts: Sequence[Host], *, group: str) -> Iterator[None]:
    """Give an error of SSH the hint of ``must_be_same``, if one of ``hosts`` is the cause."""
    try:
        yield
    except UnreachableError as e:
        try:
            must_be_same(session, state, hosts, group=group)
        except PreflightError as refusal:
            raise type(e)(e.message, hint=refusal.hint) from e
        raise


def must_have_old_addresses(
    etcd: EtcdState, table: MembershipTable, state: ClusterState, hosts: Sequence[Host]
) -> None:
    """Refuse a host that etcd or a load balancer has at another address than the inventory: it is not found there."""
    members = {urlsplit(url).hostname or "": member.name for member in etcd.members for url in member.peer_urls}
    for host in hosts:
        node = state.node(host.name)
        known = [address for address, name in members.items() if name == host.name and is_address(address)]
        known += [node.internal_ip] if node and node.internal_ip in {*members, *table.hosts} else []
        if known and host.address not in known:
            raise PreflightError(
                f"{host.name}: the inventory has {host.address}, but the control plane has it at {known[0]}",
                hint=f"set node_ip to {known[0]} for it in the inventory, and keep its present address as "
                f"ansible_host; {_UNCHANGED}",
            )


def running_host_hint(host: Host, group: str) -> str:
    """Return the hint for a host that does not answer SSH, while its Node is Ready or its etcd member is healthy."""
    return (
        f"the cluster still reports {host.name} as healthy. If it has just failed or been powered off, wait a minute "
        "until the cluster has noticed, then use --dead. If it is running, repair SSH there, "
        f"or {_new_address_hint(host, group)}; {_UNCHANGED}"
    )


def _belongs_elsewhere(cluster: Cluster, state: ClusterState, host: Host, identity: HostIdentity) -> str:
    """Return which other node the host is, by scaler's receipt or by a Node's address and machine ID; else empty."""
    if identity.claim is not None:
        return other_owner(identity, host, cluster.name)
    for node in _nodes_with_machine_id(state, identity.machine_id):
        if node.name != host.name and node.internal_ip == host.address:
            return f"the host is node {node.name}"
    return ""


def _nodes_with_machine_id(state: ClusterState, machine_id: str) -> list[Node]:
    return [node for node in state.nodes if node.status.info.machine_id == machine_id]


def _is_another_machine(cluster: Cluster, state: ClusterState, host: Host, identity: HostIdentity) -> bool:
    """Return whether the machine that answers as ``host``, with ``identity``, is certainly not that of its Node."""
    node = state.node(host.name)
    expected_id = node.status.info.machine_id if node else ""
    if expected_id == identity.machine_id:
        return False
    if _belongs_elsewhere(cluster, state, host, identity):
        return True
    has_receipt = identity.claim is not None
    if not expected_id or has_receipt:
        return False
    if _nodes_with_machine_id(state, identity.machine_id):
        return True
    # A machine that has a node's files may be the same one with a new ID.
    return not identity.files


def _differences(
    cluster: Cluster, state: ClusterState, host: Host, identity: HostIdentity, group: str
) -> Iterator[tuple[str, str]]:
    """Yield each sign that the host is not the machine of its Node, with a hint."""
    node = state.node(host.name)
    # If it is certainly another machine, this hint replaces the hints that assume a mistake.
    absent_hint = _absent_host_hint(host, node, group) if _is_another_machine(cluster, state, host, identity) else ""
    if owner := _belongs_elsewhere(cluster, state, host, identity):
        hint = absent_hint or f"correct its name or cluster_name in the inventory; {_UNCHANGED}"
        yield f"{host.name}: {owner}", hint
    if node is None:
        return
    expected_id = node.status.info.machine_id
    if expected_id and expected_id != identity.machine_id:
        restart = "if it is the same machine, have its kubelet report the new ID: systemctl restart kubelet"
        hint = absent_hint or f"{restart}; {_reused_address_hint(host)}"
        yield f"{host.name}: the host has machine-id {identity.machine_id}, its node {expected_id}", hint
    elif node.internal_ip and node.internal_ip != host.address and identity.claim is None:
        # Clones share a machine ID. Without scaler's receipt, only the address shows which of them this is.
        clones = [other.name for other in _nodes_with_machine_id(state, identity.machine_id) if other is not node]
        if clones or not expected_id:
            addresses = f"the inventory has {host.address}, its Node has {node.internal_ip}"
            doubt = f"is also {clones[0]}'s" if clones else "is unknown"
            remedy = f"check its ansible_host, then set node_ip to {node.internal_ip} for it in the inventory"
            yield f"{host.name}: {addresses}, and its machine-id {doubt}", f"{remedy}; {_UNCHANGED}"


def _absent_host_hint(host: Host, node: Node | None, group: str) -> str:
    """Return what to do if the node's machine does not answer at its address."""
    if node is not None and node.ready:
        return running_host_hint(host, group)
    return (
        f"repair it, or {_new_address_hint(host, group)}; if it is permanently lost or was reinstalled, use --dead, "
        f"which changes nothing on the host; {_UNCHANGED}"
    )


def _failed_login_hint(host: Host, error: ScalerError) -> str:
    # sudo runs only after the host's key and the login were accepted.
    return f"{error.hint or 'repair it'}; {_UNCHANGED if isinstance(error, SudoError) else _reused_address_hint(host)}"


def _reused_address_hint(host: Host) -> str:
    return (
        f"if another machine has its address now, set ansible_host to the node's new address, or to an unused one if "
        f"it is lost, and node_ip to {host.address}; {_UNCHANGED}"
    )


def _new_address_hint(host: Host, group: str) -> str:
    # etcd and the load balancers have the old address.
    keep = "" if group == "workers" else f", and node_ip to {host.address}"
    return f"if it has another address now, set ansible_host to that in the inventory{keep}"
