"""Which of scaler's commands work on a cluster that another installer set up, and why the others do not."""

from __future__ import annotations

from typing import TYPE_CHECKING

from cryptography import x509

from scaler.adopt.installer import recognise
from scaler.adopt.kubeconfigs import server_name
from scaler.model.base import Value

if TYPE_CHECKING:
    from scaler.adopt.model import ClusterReading, HostReading
    from scaler.model.worker_model import WorkerModel

_CONTROL_PLANE = ("add-master", "add-etcd", "remove-master", "remove-etcd", "replace-master")


class Command(Value):
    """A command: whether it works on the cluster, and why not, or what to know about it."""

    name: str
    works: bool = True
    why: str = ""


def judge(
    snapshot: ClusterReading, *, etcd: bool, model: WorkerModel | None = None, front: str = ""
) -> tuple[Command, ...]:
    """Return what each command can do on the cluster; ``etcd``: its members can be queried.

    ``front`` is why its load balancers cannot be changed.
    """
    unknown = "" if etcd else "etcd's certificates were not found, so its state is unknown"
    refusal = _join_refusal(snapshot, own_files=model is None)
    join = refusal or _describe_new_nodes(model)
    masters = _control_plane_refusal(snapshot) or unknown or front
    return (
        Command(name="status", why=unknown),
        Command(name="lint"),
        Command(name="verify"),
        Command(name="kubectl"),
        Command(name="snapshot", works=etcd, why=unknown),
        Command(name="remove-node"),
        Command(name="add-node", works=not refusal, why=join),
        *(Command(name=name, works=not masters, why=masters) for name in _CONTROL_PLANE),
    )


def _control_plane_refusal(snapshot: ClusterReading) -> str:
    installer = recognise(snapshot)
    if installer and installer.control_plane:
        return installer.control_plane
    if any("kube-apiserver" in master.facts.contained for master in snapshot.masters):
        return "the control plane runs in containers, not as systemd services"
    return _join_refusal(snapshot, own_files=False)


def _describe_new_nodes(model: WorkerModel | None) -> str:
    if model is None:
        return "new nodes get scaler's own units and settings, not those of the existing nodes"
    secret = ", ".join(path for path, file in model.files.items() if file.secret)
    first = ["decided about the differences"] * bool(model.undecided)
    first += [f"provided {secret} (--with-secrets copies them)"] * bool(secret)
    return f"new nodes are like {model.reference}" + (f", once you have {' and '.join(first)}" if first else "")


def _join_refusal(snapshot: ClusterReading, *, own_files: bool) -> str:
    """Return why a new node with scaler's ``own_files``, or the model's, would not be Ready; empty if it can be."""
    if snapshot.api.kubeadm:
        return ""
    for master in snapshot.masters:
        if why := _refusal_of_master(master, own_files=own_files):
            return why
    if own_files and not snapshot.api.daemonsets:
        return "the cluster has no DaemonSet that sets up the pod network on a new node"
    return ""


def _refusal_of_master(master: HostReading, *, own_files: bool) -> str:
    server, manager = master.running("kube-apiserver"), master.running("kube-controller-manager")
    tokens = server.flag("enable-bootstrap-token-auth") if server else None
    if own_files and server and (tokens is None or tokens.value.lower() == "false"):
        return f"the API server on {master.name} accepts no bootstrap tokens (--enable-bootstrap-token-auth)"
    if name := server_name(master):
        return f"the certificate of the API server on {master.name} is for {name}, not for its address"
    signer = manager.flag("cluster-signing-cert-file") if manager else None
    if manager and signer is None:
        return f"kube-controller-manager on {master.name} signs no certificates (--cluster-signing-cert-file)"
    if signer and not _is_ca(master.facts.certificates.get(signer.value, ())):
        return f"{signer.value} on {master.name}, which signs certificates, is not a CA's certificate"
    return ""


def _is_ca(pems: tuple[str, ...]) -> bool:
    """Return whether the first certificate is a CA's; one that could not be read counts as such."""
    try:
        certificate = x509.load_pem_x509_certificate(pems[0].encode())
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except x509.ExtensionNotFound:
        # X.509 version 1, as openssl writes it without a configuration, has no such field.
        return certificate.version is x509.Version.v1
    except (IndexError, ValueError):
        return True
