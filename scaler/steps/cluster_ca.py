"""Compare the CA files in ``pki_dir`` with the CA in the administrator's kubeconfig; either may be a bundle."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.gateways import kubeconfig
from scaler.pki import bundles
from scaler.pki.certificates import signing_certificate
from scaler.steps.master_credentials import AUTHORITIES, read_pair

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.model.inventory import Host, Settings


def for_node(settings: Settings, *, master: bool) -> bytes:
    """Return the ca.crt of a node with scaler's own files; a master's API server reads the same file.

    During a rotation, the kubeconfig may not have the second CA yet.
    """
    path, given = settings.pki_dir / "ca.crt", kubeconfig.read(settings.admin_kubeconfig).ca
    try:
        own = bundles.read(path)
    except OSError:
        # Workers need no pki_dir, and the user of a job may not be allowed to read it.
        return given
    return own if master or set(bundles.certificates(given)) < set(bundles.certificates(own)) else given


def must_be_trusted(settings: Settings, masters: Iterable[Host]) -> None:
    """Raise InputError if the administrator's kubeconfig would not trust the API servers of the new ``masters``."""
    pki = settings.pki_dir
    if all((pki / "hosts" / host.name / "apiserver.crt").exists() for host in masters):
        return
    signer = signing_certificate(read_pair(pki, "ca"))
    trusted = bundles.certificates(kubeconfig.read(settings.admin_kubeconfig).ca)
    if trusted and not any(ca.public_key() == signer.public_key() for ca in trusted):
        raise InputError(
            f"{pki}/ca.key is of {signer.subject.rfc4514_string()}, which {settings.admin_kubeconfig} does not trust",
            hint=f"give that kubeconfig and all nodes the certificates in {pki}/ca.crt first, or put the key of the CA "
            "that they trust into ca.key; nothing was changed",
        )


def warnings(settings: Settings) -> Iterator[str]:
    """Yield a warning for each CA above one of the cluster's: what any CA below it issues is accepted, too."""
    for path in (settings.pki_dir / f"{name}.crt" for name in AUTHORITIES):
        bundle = bundles.read(path) if path.is_file() else b""
        own = bundles.own_cas(bundle)
        if above := [each.subject.rfc4514_string() for each in bundles.certificates(bundle) if each not in own]:
            yield (
                f"{path} has a chain: the cluster also accepts client certificates of {' and '.join(above)} and of "
                "every CA below; the cluster's own CA alone is enough in that file"
            )
