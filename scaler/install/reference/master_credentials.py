"""Find the CAs of a reference master with their keys, and issue a new host's certificates with them."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import kubeconfig
from scaler.errors import InputError
from scaler.pki import alike, bundles
from scaler.pki.certificates import Pair, check_ca

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.install.reference.master import Part
    from scaler.model.inventory import Host

# The flags that refer to CA files, with each CA's name in pki_dir. A CA that several flags use gets the first name.
_CAS = {
    "client-ca-file": "ca",
    "etcd-cafile": "etcd-ca",
    "trusted-ca-file": "etcd-ca",
    "peer-trusted-ca-file": "etcd-peer-ca",
    "requestheader-client-ca-file": "front-proxy-ca",
}
_SERVICE_ACCOUNTS = ("service-account-key-file", "service-account-signing-key-file")


class Ca(NamedTuple):
    """A CA: its name in pki_dir, the host and path at which it was found, and its certificate as PEM."""

    name: str
    host: Host
    path: str
    certificate: str


def issuers(parts: Sequence[Part]) -> dict[str, Ca]:
    """Return the CA of each certificate, by the certificate's path.

    A certificate from an unknown CA, such as the client certificate for a webhook, is left out.
    """
    ca_files = [(name, part, part.setting(flag)) for flag, name in _CAS.items() for part in parts]
    cas: dict[str, Ca] = {}
    for path, certificate in (each for part in parts for each in part.certificates.items()):
        for name, part, file in ca_files:
            if ca := alike.issued_by(certificate, part.setup.text(file)):
                cas.setdefault(path, Ca(name, part.host, file, ca))
    return cas


def find_ca_keys(
    parts: Sequence[Part], pki_dir: Path, keys: Iterable[str], now: datetime, replaced: Collection[str] = ()
) -> dict[str, Pair]:
    """Return the certificate and key of each certificate's CA, by the path of the issued certificate.

    A CA's key is searched among ``keys`` and in the reference's files. Raises InputError with all key files that the
    operator has to provide. The ``replaced`` certificates need none.
    """
    texts = [*keys, *(part.setup.text(path) for part in parts for path in part.setup.files)]
    cas = {path: ca for path, ca in issuers(parts).items() if path not in replaced}
    pairs = {
        path: Pair(ca.certificate.encode(), alike.key_of(ca.certificate, texts).encode()) for path, ca in cas.items()
    }
    _refuse_missing((ca for path, ca in cas.items() if not pairs[path].key), pki_dir)
    for path, ca in cas.items():
        check_ca(f"{ca.path} on {ca.host.name}", pairs[path], now)
    return pairs


def must_have_ca_keys(parts: Sequence[Part], pki_dir: Path, keys: Sequence[str], replaced: Collection[str]) -> None:
    """Raise InputError if ``keys`` lack the key of a CA; for ``parts`` that were read without their secrets.

    The controller manager's signing CA is exempt, because its key is on the master. The ``replaced`` certificates
    need no key.
    """
    manager = "kube-controller-manager"
    signers = [
        certificate
        for part in parts
        if manager in part.setup.commands
        for certificate in bundles.certificates(part.setup.text(part.setting("cluster-signing-cert-file", manager)))
    ]
    cas = [ca for path, ca in issuers(parts).items() if path not in replaced]
    others = (ca for ca in cas if set(signers).isdisjoint(bundles.certificates(ca.certificate)))
    _refuse_missing((ca for ca in others if not alike.key_of(ca.certificate, keys)), pki_dir)


def _refuse_missing(cas: Iterable[Ca], pki_dir: Path) -> None:
    missing = {f"{pki_dir / ca.name}.key is missing: the key of the CA {ca.path} on {ca.host.name}" for ca in cas}
    if missing:
        raise InputError(
            "\n".join(sorted(missing)),
            hint="fetch the keys that are on the hosts: scaler adopt --refresh --with-keys; copy the other keys from "
            "the machine that created the cluster, with mode 0600; nothing was changed",
        )


def issue(
    parts: Sequence[Part],
    cas: Mapping[str, Pair],
    host: Host,
    ca_data: str,
    now: datetime,
    *,
    names: Mapping[str, Sequence[str]] | None = None,
) -> dict[str, bytes]:
    """Issue the certificates, keys and kubeconfigs of ``host``, and return them by path.

    ``names`` are extra SANs, by the flag of their serving certificate.
    """
    extra_sans = [
        (part.setting(flag[2:]), name) for part in parts for flag, each in (names or {}).items() for name in each
    ]
    # A key that also signs the tokens of service accounts must be the same on all masters.
    shared = {part.setting(flag) for part in parts for flag in _SERVICE_ACCOUNTS}
    files: dict[str, bytes] = {}
    for part in parts:
        renamed, text = partial(part.replace_identity, host=host), part.setup.text
        for leaf in (each for each in sorted(part.leaves) if each.certificate in cas):
            key = files.get(leaf.key, b"").decode() if shared.isdisjoint(leaf) else text(leaf.key)
            added = [name for path, name in extra_sans if path == leaf.certificate]
            pair = alike.issue(text(leaf.certificate), cas[leaf.certificate], renamed, now, key, more=added)
            both = leaf.certificate == leaf.key
            files |= {leaf.key: b"".join(pair)} if both else dict(zip(leaf, pair, strict=True))
        for path, config in part.setup.kubeconfigs.items():
            if path in cas:
                user = kubeconfig.embedded_user(*alike.issue(config.certificate, cas[path], renamed, now))
                server = part.server_for(config.server, host)
                files[path] = kubeconfig.render(server, ca_data, user)
    return files
