"""Check the files in ``pki_dir``, and issue the certificates and kubeconfigs of a master from them."""

from __future__ import annotations

import base64
import ipaddress
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.kube import kubeconfig
from scaler.clients.local import user_files
from scaler.clients.local.files import write_atomically
from scaler.errors import InputError
from scaler.model.names import is_address
from scaler.pki import bundles
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, Pair, check_ca, issue, signing_certificate
from scaler.pki.names import check_leaf

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence
    from datetime import datetime
    from pathlib import Path

    from cryptography import x509

    from scaler.model.inventory import Cluster, Host, Settings

    # Subject alternative names, by the flag of their serving certificate, like --tls-cert-file.
    Names = Mapping[str, Sequence[str]]

CA_NAMES = ("ca", "etcd-ca", "front-proxy-ca")
_FLAGS = {"apiserver": "--tls-cert-file", "etcd-server": "--cert-file", "etcd-peer": "--peer-cert-file"}


def read_pair(directory: Path, name: str) -> Pair:
    """Read ``<name>.crt`` and ``<name>.key`` into memory."""
    return Pair(user_files.read_pem(directory / f"{name}.crt"), user_files.read_pem(directory / f"{name}.key"))


def must_be_private(path: Path) -> None:
    """Refuse a private key that other users can read."""
    if path.stat().st_mode & 0o077:
        raise InputError(
            f"{path} can be read by others (mode {path.stat().st_mode & 0o777:04o})", hint=f"chmod 600 {path}"
        )


def check_extra_files(settings: Settings) -> None:
    """Raise InputError if a file that the control plane gets from the user is missing, or cannot be decrypted."""
    for name, files in (("kube_apiserver_files", settings.kube_apiserver_files), ("etcd_files", settings.etcd_files)):
        for target, file in files.items():
            if not file.is_file():
                raise InputError(f"{name}: {file}, for {target}, is missing", hint="nothing was changed")
            user_files.read(file)
    # A master gets these as they are, so nothing else reads them before its installation.
    for name in ("sa.pub", "sa.key", "encryption.yaml"):
        with suppress(OSError):
            user_files.read(settings.pki_dir / name)


def check_pki(cluster: Cluster, hosts: Sequence[Host], now: datetime) -> None:
    """Raise InputError if a file in pki_dir cannot be used for the new ``hosts``.

    All files must exist, and no private one may be readable by others. Each CA must match its key and be valid for 30
    more days. Certificates that were prepared for ``hosts`` must be issued by the right CA and have all names.
    """
    pki = cluster.settings.pki_dir
    pairs = (f"{name}.{half}" for name in CA_NAMES for half in ("crt", "key"))
    for name in (*pairs, "sa.pub", "sa.key", "encryption.yaml"):
        if not (pki / name).is_file():
            raise InputError(
                f"{pki / name} is missing",
                hint="copy it from a master or a backup; if another installer set up the cluster: "
                "scaler adopt ADDRESS --name NAME",
            )
        if not name.endswith((".crt", ".pub")):
            must_be_private(pki / name)
    for name in CA_NAMES:
        check_ca(str(pki / name), read_pair(pki, name), now)
    for host in hosts:
        _check_prepared(cluster, host, now)


def _check_prepared(cluster: Cluster, host: Host, now: datetime) -> None:
    """Check the CA, key and names of each certificate that the operator has put into pki_dir/hosts for ``host``."""
    prepared = cluster.settings.pki_dir / "hosts" / host.name
    for name, (ca, subject, _) in _leaves(cluster, host).items():
        if (prepared / f"{name}.crt").exists():
            if not (prepared / f"{name}.key").is_file():
                raise InputError(f"{prepared / name}.key is missing", hint="add the key, or delete its certificate")
            must_be_private(prepared / f"{name}.key")
            wanted = (
                required_apiserver_names(cluster, host) if name == "apiserver" else (*subject.dns, *subject.addresses)
            )
            check_leaf(str(prepared / name), read_pair(prepared, name), ca.certificate, wanted, now)


def must_be_trusted(settings: Settings, masters: Iterable[Host]) -> None:
    """Raise InputError if the administrator's kubeconfig would not trust the API servers of the new ``masters``."""
    pki = settings.pki_dir
    if all((pki / "hosts" / host.name / "apiserver.crt").exists() for host in masters):
        return
    signer = signing_certificate(read_pair(pki, "ca"))
    trusted = bundles.certificates(kubeconfig.read(settings.admin_kubeconfig).ca)
    if trusted and not any(ca.public_key() == signer.public_key() for ca in trusted):
        raise InputError(
            f"{pki}/ca.key is the key of the CA {signer.subject.rfc4514_string()}, "
            f"which {settings.admin_kubeconfig} does not trust",
            hint=f"first add the CAs in {pki}/ca.crt to that kubeconfig and to all nodes, or put the key of the CA "
            "that they trust into ca.key; nothing was changed",
        )


def extra_sans(cluster: Cluster, flag: str) -> tuple[str, ...]:
    """Return the inventory's extra SANs: the API server's if ``flag`` is --tls-cert-file, else etcd's."""
    settings = cluster.settings
    return settings.kube_apiserver_cert_sans if flag == "--tls-cert-file" else settings.etcd_cert_sans


def extra_sans_by_path(settings: Settings) -> dict[str, tuple[str, ...]]:
    """Return the inventory's extra SANs for each serving certificate that scaler's roles install."""
    return {
        "/etc/kubernetes/pki/apiserver.crt": settings.kube_apiserver_cert_sans,
        "/etc/etcd/pki/server.crt": settings.etcd_cert_sans,
        "/etc/etcd/pki/peer.crt": settings.etcd_cert_sans,
    }


def _with_names(subject: CertificateSubject, names: Iterable[str]) -> CertificateSubject:
    everything = dict.fromkeys((*subject.dns, *subject.addresses, *names))
    addresses = tuple(filter(is_address, everything))
    return subject._replace(dns=tuple(name for name in everything if name not in addresses), addresses=addresses)


def apiserver_subject(cluster: Cluster, host: Host) -> CertificateSubject:
    """Return the certificate subject of the API server on ``host``, with the names and addresses of the inventory."""
    settings = cluster.settings
    service_ip = str(next(ipaddress.ip_network(settings.service_networks[0]).hosts()))
    service = "kubernetes.default.svc"
    dns = ("kubernetes", "kubernetes.default", service, f"{service}.{settings.cluster_domain}", "localhost", host.name)
    balancers = (name for balancer in cluster.loadbalancers for name in (balancer.name, balancer.address))
    own = CertificateSubject("kube-apiserver", dns=dns, addresses=(host.address, service_ip, "127.0.0.1"))
    return _with_names(own, (settings.api_host, *balancers, *settings.kube_apiserver_cert_sans))


def required_apiserver_names(cluster: Cluster, host: Host) -> tuple[str, ...]:
    """Return the names that the API server on ``host`` needs. Load balancers may be newer than its certificate."""
    subject = apiserver_subject(cluster.model_copy(update={"loadbalancers": ()}), host)
    return (*subject.dns, *subject.addresses)


def etcd_subject(host: Host, names: Iterable[str] = ()) -> CertificateSubject:
    """Return the certificate subject of the etcd member on ``host``, with ``names`` as extra SANs."""
    return _with_names(
        CertificateSubject(host.name, dns=(host.name, "localhost"), addresses=(host.address, "127.0.0.1")), names
    )


def _leaves(
    cluster: Cluster, host: Host, *, etcd_only: bool = False
) -> dict[str, tuple[Pair, CertificateSubject, list[x509.ObjectIdentifier]]]:
    """Return the certificates of ``host`` by name, each with the CA that signs it, its subject and its usages."""
    ca, etcd, proxy = (read_pair(cluster.settings.pki_dir, name) for name in CA_NAMES)
    member = (etcd, etcd_subject(host, cluster.settings.etcd_cert_sans), [SERVER, CLIENT])
    members = {"etcd-server": member, "etcd-peer": member}
    if etcd_only:
        return members
    return {
        **members,
        "etcd-client": (etcd, CertificateSubject("kube-apiserver"), [CLIENT]),
        "apiserver": (ca, apiserver_subject(cluster, host), [SERVER]),
        "apiserver-kubelet-client": (ca, CertificateSubject("kube-apiserver-kubelet-client"), [CLIENT]),
        "front-proxy-client": (proxy, CertificateSubject("front-proxy-client"), [CLIENT]),
    }


def issue_files(
    cluster: Cluster, host: Host, now: datetime, *, etcd_only: bool = False, names: Names | None = None
) -> dict[str, bytes]:
    """Return all of ``host``'s credentials by file name.

    A certificate and key that exist in ``pki_dir``/hosts/<host>/ are used as they are. Missing certificates are issued,
    with ``names`` as extra SANs of the serving certificates.
    """
    pki, files = cluster.settings.pki_dir, dict[str, bytes]()
    ca, prepared = read_pair(pki, "ca"), pki / "hosts" / host.name
    for name, (issuer, subject, usages) in _leaves(cluster, host, etcd_only=etcd_only).items():
        full_subject = _with_names(subject, (names or {}).get(_FLAGS.get(name, ""), ()))
        pair = (
            read_pair(prepared, name)
            if (prepared / f"{name}.crt").exists()
            else issue(issuer, full_subject, usages, now)
        )
        files |= {f"{name}.crt": pair.certificate, f"{name}.key": pair.key}
    if etcd_only:
        return files | {name: user_files.read_pem(pki / name) for name in ("ca.crt", "etcd-ca.crt")}
    for name in (*(f"{a}.crt" for a in CA_NAMES), "ca.key", "sa.pub", "sa.key", "encryption.yaml"):
        files[name] = user_files.read_pem(pki / name)
    # The controller manager's signing file must hold exactly one certificate. It uses ca-signer.crt if ca.crt is a
    # bundle.
    files["ca-signer.crt"] = bundles.as_pem(signing_certificate(ca))
    local = f"https://{host.address}:6443"
    for name in ("controller-manager", "scheduler"):
        pair = issue(ca, CertificateSubject(f"system:kube-{name}"), [CLIENT], now)
        files[f"{name}.kubeconfig"] = render_kubeconfig(cluster, name, pair, local)
    return files


def write(
    cluster: Cluster, host: Host, target: Path, now: datetime, *, etcd_only: bool = False, names: Names | None = None
) -> None:
    """Write all of ``host``'s credentials into ``target`` (0700), each file 0600."""
    for name, content in issue_files(cluster, host, now, etcd_only=etcd_only, names=names).items():
        write_atomically(target / name, content, mode=0o600)


def render_kubeconfig(cluster: Cluster, user: str, pair: Pair, server: str) -> bytes:
    """Return a kubeconfig for ``user`` against ``server``."""
    ca = base64.b64encode(user_files.read_pem(cluster.settings.pki_dir / "ca.crt")).decode()
    return kubeconfig.render(server, ca, kubeconfig.embedded_user(*pair), cluster=cluster.name, name=user)
