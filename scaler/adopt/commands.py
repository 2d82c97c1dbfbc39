"""Which of scaler's commands work on a cluster that another installer set up, and why the others do not."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.adopt.installer import recognise
from scaler.adopt.kubeconfigs import lacks_address, server_name
from scaler.adopt.variables import has_plain_etcd, node_local_server
from scaler.install.reference import node_signer
from scaler.model.base import Value
from scaler.model.endpoints import is_loopback
from scaler.model.findings import Finding
from scaler.session.refused_commands import CONTROL_PLANE, ENDPOINT_ON_MASTER, LACKS_ADDRESS, PLAIN_ETCD, as_lines

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.adopt.model import ClusterReading, HostReading
    from scaler.model.worker_model import WorkerModel

NEW_MASTER = ("add-master", "replace-master")
USE_INSTALLER = "change masters and etcd members with the cluster's own installer"


class Command(Value):
    """Whether a command can run on this cluster; a supported command may have ``obstacles`` to remove first."""

    name: str
    supported: bool = True
    note: str = ""
    obstacles: tuple[Finding, ...] = ()

    @property
    def why(self) -> str:
        """The obstacles as text, or else the note."""
        return self.refusal.replace("\n", "; ") or self.note

    @property
    def removes_obstacles(self) -> bool:
        """Whether the command itself removes all its obstacles, once it is given an endpoint."""
        causes = {each.cause for each in self.obstacles}
        return self.name == "add-master" and bool(causes) and causes <= {PLAIN_ETCD, LACKS_ADDRESS, ENDPOINT_ON_MASTER}

    @property
    def refusal(self) -> str:
        """The text for ``refused_commands``, with a line for each obstacle."""
        return as_lines(self.obstacles)

    @property
    def is_stored(self) -> bool:
        """Whether a refusal belongs in ``refused_commands``; restore and defrag do not read that variable."""
        return self.name not in {"restore", "defrag"}

    def with_obstacle(self, obstacle: Finding, *, refuses: bool) -> Command:
        """Return the command with one more obstacle."""
        return self.model_copy(
            update={"supported": self.supported and not refuses, "obstacles": (*self.obstacles, obstacle)}
        )


def judge(
    snapshot: ClusterReading, *, etcd: bool, model: WorkerModel | None = None, front: Finding | None = None
) -> tuple[Command, ...]:
    """Return the commands with the obstacles that only ``adopt`` finds, for ``refused_commands``.

    With ``etcd``, its members can be queried. ``front`` is why the load balancers cannot be changed.
    """
    unknown = "" if etcd else "etcd's certificates were not found, so its state is unknown"
    no_tls = (
        [Finding.action("etcd-certificates-unknown", unknown, fix="run etcd with TLS, and set etcd_client")]
        if unknown
        else []
    )
    unreadable = list(no_tls)
    if plain := next(filter(has_plain_etcd, snapshot.etcd), None):
        no_tls = [_plain_etcd_obstacle(snapshot, plain)]
    if model:
        join = [*_name_obstacles(snapshot), *_api_obstacles(snapshot, model)]
    else:
        join = [*_join_obstacles(snapshot), *_template_obstacles(snapshot)]
    like = (
        f"are like {model.reference}"
        if model
        else "get scaler's own units and settings, not those of the existing nodes"
    )
    others = [*no_tls, *filter(None, [front])]
    new_master = list(_control_plane_obstacles(snapshot, [*_join_obstacles(snapshot), *others]))
    # The other changes issue no certificate for a node, and only restart API servers.
    members = list(_control_plane_obstacles(snapshot, [*_name_obstacles(snapshot), *others]))
    return (
        Command(name="status", note=unknown),
        Command(name="lint"),
        Command(name="verify"),
        Command(name="kubectl"),
        _command("snapshot", unreadable),
        _command("restore", no_tls or _restore_obstacles(snapshot)),
        _command("defrag", no_tls),
        Command(name="remove-node"),
        _command("add-node", join, f"new nodes {like}"),
        *(_command(name, new_master if name in NEW_MASTER else members) for name in CONTROL_PLANE),
    )


def _command(name: str, obstacles: list[Finding], note: str = "") -> Command:
    return Command(name=name, supported=not obstacles, note=note, obstacles=tuple(obstacles))


def _plain_etcd_obstacle(snapshot: ClusterReading, member: HostReading) -> Finding:
    message = f"etcd on {member.name} runs without TLS"
    if [host.name for host in (*snapshot.etcd, *snapshot.masters)] == [member.name, member.name]:
        return Finding.action(
            PLAIN_ETCD, message, fix="it gets TLS when masters are added: scaler add-master HOST HOST"
        )
    return Finding.action(
        "etcd-without-tls",
        message,
        fix="give each member --cert-file, --key-file, --trusted-ca-file and the same for peers, from a CA of its own; "
        f"let it listen at and advertise URLs like https://{member.address}:2379 and :2380 (etcdctl member update); "
        "set --etcd-servers, --etcd-cafile, --etcd-certfile and --etcd-keyfile of kube-apiserver; "
        "then set etcd_client as this prints it: scaler adopt --refresh",
    )


def _restore_obstacles(snapshot: ClusterReading) -> list[Finding]:
    """Return an obstacle for the first etcd member or API server that lacks its usual unit."""
    for component, hosts in (("etcd", snapshot.etcd), ("kube-apiserver", snapshot.masters)):
        for host in hosts:
            unit = host.unit(component)
            if not (unit and unit.files and unit.files[0].path.endswith(f"/{component}.service")):
                message = f"{host.name} has no {component}.service"
                return [Finding.action("unit-missing", message, fix="restore etcd with the cluster's own installer")]
    return []


def _control_plane_obstacles(snapshot: ClusterReading, others: Iterable[Finding]) -> Iterator[Finding]:
    installer = recognise(snapshot)
    if installer and installer.control_plane:
        yield Finding.action("control-plane-of-installer", installer.control_plane, fix="")
    elif any("kube-apiserver" in master.facts.contained for master in snapshot.masters):
        yield Finding.action(
            "control-plane-in-containers",
            "the control plane runs in containers, not as systemd services",
            fix=USE_INSTALLER,
        )
    else:
        yield from others


def _api_obstacles(snapshot: ClusterReading, model: WorkerModel) -> Iterator[Finding]:
    """Yield an obstacle if each node provides the API's address itself, and a node with the ``model`` would not."""
    # The reference may have left the cluster since the model was built.
    host = min(snapshot.workers, key=lambda each: each.name != model.reference, default=None)
    if host is None or not (server := node_local_server(snapshot, host)):
        return
    address, port = server
    by_unit = any(each.port == port and f"{each.unit}.service" in model.units for each in host.facts.listeners)
    # A static pod may have the port only in its image.
    by_pod = is_loopback(address) and model.has_static_pods
    pattern = rf"\b{port}\b" if is_loopback(address) else rf"\b{re.escape(address)}\b"
    if not (by_unit or by_pod or any(re.search(pattern, text) for text in model.texts.values())):
        yield Finding.action(
            "local-api-not-in-model",
            f"{host.name} provides the API at {address}:{port} itself, but the worker model does not",
            fix="add the unit or the static pod that does it to the worker model",
        )


def _template_obstacles(snapshot: ClusterReading) -> Iterator[Finding]:
    """Yield why a new node with scaler's own files would not be Ready."""
    if snapshot.api.kubeadm:
        return
    remedy = "adopt the cluster again when it has a Ready worker, whose files new nodes then get"
    for master in snapshot.masters:
        server = master.running("kube-apiserver")
        tokens = server.flag("enable-bootstrap-token-auth") if server else None
        if server and (tokens is None or tokens.value.lower() == "false"):
            message = f"the API server on {master.name} accepts no bootstrap tokens (--enable-bootstrap-token-auth)"
            yield Finding.action("no-bootstrap-tokens", message, fix=f"set that flag on each master, or {remedy}")
            break
    for master in snapshot.masters:
        commands = {unit.component: unit.argv for unit in master.set_up.units}
        if reason := node_signer.MasterSigning(master.name, commands, master.facts.certificates).obstacle():
            yield Finding.action("no-node-signer", reason, fix=node_signer.REMEDY)
            break
    if not snapshot.api.daemonsets:
        yield Finding.action(
            "no-network-daemonset",
            "the cluster has no DaemonSet that sets up the pod network on a new node",
            fix=remedy,
        )


def _join_obstacles(snapshot: ClusterReading) -> list[Finding]:
    """Return why no master, and no worker without a model, can join, for the first master that has an obstacle."""
    found = (list(_master_obstacles(master)) for master in snapshot.masters if not snapshot.api.kubeadm)
    return next(filter(None, found), [])


def _master_obstacles(master: HostReading) -> Iterator[Finding]:
    if lacks_address(master):
        yield _address_obstacle(master)


def _name_obstacles(snapshot: ClusterReading) -> Iterator[Finding]:
    """Yield the API servers that can be verified neither by their address nor by a name that all of them have."""
    if not server_name(snapshot.masters):
        yield from map(_address_obstacle, filter(lacks_address, snapshot.masters))


def _address_obstacle(master: HostReading) -> Finding:
    return Finding.action(
        LACKS_ADDRESS,
        f"the certificate of the API server on {master.name} lacks its address",
        fix=f"issue that certificate again with {master.address}; with new masters: scaler add-master HOST HOST",
    )
