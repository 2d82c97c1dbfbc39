"""Find out whether the controller managers can sign the certificates of a node, and the CA's key if they cannot."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.probes import running
from scaler.clients.probes.certificates import read_keys
from scaler.clients.ssh import on_each
from scaler.errors import PreflightError, ScalerError
from scaler.host.read.certificates import text_of
from scaler.install.certificates import key_paths_beside, local_key_files
from scaler.install.credentials import must_be_private
from scaler.model.findings import Finding
from scaler.pki import alike, bundles
from scaler.pki.certificates import LEAF_LIFE, Pair, check_ca, is_ca, signing_certificate

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import FromModel

REMEDY = (
    "on each master, let kube-controller-manager run csrsigning, with the cluster's CA in --cluster-signing-cert-file "
    "and --cluster-signing-key-file"
)
_MANAGER = "kube-controller-manager"
_CONTROLLER_NAMES = ("csrsigning", "certificatesigningrequest-signing-controller")


class MasterSigning(NamedTuple):
    """The command lines of a master's components, and the certificates in their files, by path."""

    name: str
    commands: Mapping[str, Sequence[str]]
    certificates: Mapping[str, Sequence[str]]

    @property
    def ca_file(self) -> str:
        """The file with the CAs whose client certificates the API server accepts."""
        return running.flags(self.commands.get(running.APISERVER, ())).get("client-ca-file", "")

    def obstacle(self) -> str:
        """Return why the controller manager signs no usable client certificate; empty if no reason is known."""
        if not self.commands.get(_MANAGER):
            return ""
        flags = running.flags(self.commands[_MANAGER])
        trusted_keys = [ca.public_key() for ca in bundles.certificates(self._pem(self.ca_file))]
        for signer in ("kubelet-client", "kube-apiserver-client"):
            path = flags.get(f"cluster-signing-{signer}-cert-file") or flags.get("cluster-signing-cert-file")
            if not path or not _runs_signing(flags.get("controllers", "*").split(",")):
                return f"{_MANAGER} on {self.name} signs no certificates"
            for certificate in bundles.certificates(self._pem(path))[:1]:
                if not is_ca(certificate):
                    return f"{_MANAGER} on {self.name} signs with {path}, which is not a CA's certificate"
                if trusted_keys and certificate.public_key() not in trusted_keys:
                    return f"{_MANAGER} on {self.name} signs with {path}, which is not in {self.ca_file}"
        return ""

    def _pem(self, path: str) -> str:
        return "\n".join(self.certificates.get(path, ()))


def _runs_signing(controllers: Sequence[str]) -> bool:
    if any(f"-{name}" in controllers for name in _CONTROLLER_NAMES):
        return False
    return any(name in controllers for name in ("*", *_CONTROLLER_NAMES))


class NodeCa(NamedTuple):
    """The CA with which scaler issues certificates, the ``reason`` for that, and the ``place`` of its key."""

    pair: Pair
    reason: str
    place: str


def find_ca(ssh: Ssh, masters: Sequence[Host], pki_dir: Path, now: datetime) -> NodeCa | None:
    """Return the cluster's CA if one of the ``masters`` that answer cannot sign; its key stays in memory.

    Raises PreflightError if the key is neither in ``pki_dir`` nor on a master.
    """
    results = on_each(masters, lambda host: running.inspect(ssh, host, etcd=False))
    readings = []
    for host in masters:
        result = results[host.name]
        if not isinstance(result, ScalerError):
            readings.append((host, MasterSigning(host.name, result.components, result.certificates)))
    reason = next(filter(None, (signing.obstacle() for _, signing in readings)), "")
    if not reason:
        return None
    for host, signing in readings:
        for place, pair in _key_pairs(ssh, host, signing, pki_dir):
            check_ca(f"{signing.ca_file} on {host.name}", pair, now)
            return NodeCa(pair, reason, place)
    ca_file = max(signing.ca_file for _, signing in readings)
    raise PreflightError(
        f"{reason}; the key of the CA {ca_file} is neither beside it on a master nor in {pki_dir}",
        hint=f"copy the unencrypted key to {pki_dir / 'ca.key'}, with mode 0600; or {REMEDY}; nothing was changed",
    )


def with_signer(source: FromModel, ca: NodeCa | None, now: datetime, *, warn: Callable[[Finding], None]) -> FromModel:
    """Return ``source`` for nodes whose certificates scaler issues with ``ca``; without one, the cluster signs."""
    if ca is None:
        return source
    expires = min(now + LEAF_LIFE, signing_certificate(ca.pair).not_valid_after_utc).date()
    message = (
        f"{ca.reason}, so scaler issues the certificates with the CA's key from {ca.place}. New kubelets "
        "cannot renew theirs"
    )
    warn(Finding.action("kubelets-cannot-renew", message, fix=f"run before {expires}: scaler certs renew"))
    return source.model_copy(update={"ca_key_from": ca.place, "expires": expires})


def _key_pairs(ssh: Ssh, host: Host, signing: MasterSigning, pki_dir: Path) -> Iterator[tuple[str, Pair]]:
    """Yield each of the master's CAs whose key is found, with the place of the key; this machine comes first."""

    def pairs_among(texts: Sequence[str]) -> Iterator[Pair]:
        for ca in signing.certificates.get(signing.ca_file, ()):
            if key := alike.key_of(ca, texts):
                yield Pair(ca.encode(), key.encode("latin-1"))

    for path in local_key_files(pki_dir):
        for pair in pairs_among([text_of(str(path))]):
            must_be_private(path)
            yield str(path), pair
    for pair in pairs_among(read_keys(ssh, host, key_paths_beside([signing.ca_file]))):
        yield host.name, pair
