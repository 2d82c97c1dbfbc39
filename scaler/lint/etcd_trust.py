"""Find the ports of etcd that are open to nodes: those that accept a kubelet's certificate, or ask for none."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

lazy from cryptography import x509

from scaler import assets
from scaler.lint.rules import defect
from scaler.model.endpoints import is_loopback
from scaler.pki import bundles, names
from scaler.pki.certificates import is_ca

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.clients.probes.components.collect import Unit
    from scaler.clients.probes.components.model import Component, Setting
    from scaler.lint.rules import LintFinding

CHECK = "trust"
_STEPS = f"{assets.page('how-to/prepare-an-upgrade.md')}#give-etcd-its-own-ca"
_TRUE = {"", "1", "t", "true", "yes", "on"}


class Installed(NamedTuple):
    """A component's settings, and the unit with the certificates that they name."""

    component: Component
    unit: Unit

    def certificates(self, setting: Setting | None) -> list[x509.Certificate]:
        """Return the certificates in the file that ``setting`` names."""
        return bundles.certificates(self.unit.cas.get(setting.value, "")) if setting else []


class KubeletCertificates(NamedTuple):
    """The client certificates that kubelets have, the CAs that sign new ones, and all CAs that may be above these."""

    leaves: list[x509.Certificate]
    signers: list[x509.Certificate]
    other_cas: list[x509.Certificate]

    @property
    def are_known(self) -> bool:
        """Whether a certificate or a signer was found."""
        return bool(self.leaves or self.signers)

    def are_verified_by(self, ca: x509.Certificate) -> bool:
        """Return whether a chain leads from a kubelet to ``ca``; a client can send any intermediate CA itself."""
        waiting, unused = [*self.leaves, *self.signers], set(self.other_cas)
        while waiting:
            certificate = waiting.pop()
            if ca.public_key() == certificate.public_key() or bundles.has_signed(ca, certificate):
                return True
            issuers = {each for each in unused if bundles.has_signed(each, certificate)}
            unused -= issuers
            waiting += issuers
        return False


class _Port(NamedTuple):
    """The names of a port's settings: ``prefix`` begins its flags, and ``section`` its fields in etcd's file."""

    name: str
    listeners: tuple[str, ...]
    prefix: str
    section: str
    allowed_prefix: str
    danger: str


_PORTS = (
    _Port(
        name="client",
        listeners=("listen-client-urls", "listen-client-http-urls"),
        prefix="",
        section="client-transport-security",
        allowed_prefix="client-cert-",
        danger="can read and change all data, unless etcd's own authentication is enabled",
    ),
    _Port(
        name="peer",
        listeners=("listen-peer-urls",),
        prefix="peer-",
        section="peer-transport-security",
        allowed_prefix="peer-cert-",
        danger="can pose as a member",
    ),
)


def kubelet_certificates(installed: Iterable[Installed]) -> KubeletCertificates:
    """Collect what the kubelets, controller managers and API servers among ``installed`` show."""
    found = KubeletCertificates([], [], [])
    for each in installed:
        chain = bundles.certificates(each.unit.client_chain)
        found.leaves.extend(chain[:1])
        found.other_cas.extend(chain[1:])
        found.other_cas.extend(bundles.certificates("\n".join(each.unit.cas.values())))
        flag = each.component.flag
        signer = flag("cluster-signing-kubelet-client-cert-file") or flag("cluster-signing-cert-file")
        found.signers.extend(filter(is_ca, each.certificates(signer)[:1]))
    return KubeletCertificates(*(list(dict.fromkeys(certificates)) for certificates in found))


def check(host: str, etcd: Installed, kubelets: KubeletCertificates) -> list[LintFinding]:
    """Return a warning for each port of ``etcd`` that other hosts reach, and that lets a node in."""
    found = [finding for port in _PORTS for finding in _check_port(etcd, port, kubelets)]
    return [replace(each, cause=CHECK, subject=host, component="etcd", at=etcd.component.version) for each in found]


def _check_port(etcd: Installed, port: _Port, kubelets: KubeletCertificates) -> Iterator[LintFinding]:
    for url, listener in _network_urls(etcd.component, port):
        if url.startswith("http://") or not _asks_for_certificate(etcd.component, port):
            yield defect(
                f"{listener.display_name}: {url} asks for no certificate, so whoever reaches it {port.danger}",
                listener.place,
                instead=f"https with a {port.prefix}trusted-ca-file, in these steps: {_STEPS}",
                warning=True,
            )
        else:
            yield from _check_cas(etcd, port, kubelets)


def _network_urls(etcd: Component, port: _Port) -> Iterator[tuple[str, Setting]]:
    """Yield the first URL of each scheme at which other hosts reach ``port``, with its setting."""
    schemes = {"http", "https"}
    for listener in filter(None, map(etcd.etcd_setting, port.listeners)):
        for url in listener.items:
            scheme = url.partition("://")[0]
            if scheme in schemes and not _is_local(url):
                schemes.remove(scheme)
                yield url, listener


def _is_local(url: str) -> bool:
    try:
        return is_loopback(urlsplit(url).hostname or "")
    except ValueError:
        # etcd does not start with such a URL.
        return True


def _tls_setting(etcd: Component, port: _Port, field: str) -> Setting | None:
    """Return a setting by the name of its field in etcd's file."""
    prefix = port.allowed_prefix if field.startswith("allowed-") else port.prefix
    return etcd.etcd_setting(f"{port.section}.{field}" if etcd.files else prefix + field)


def _tls_text(etcd: Component, port: _Port, field: str) -> str:
    setting = _tls_setting(etcd, port, field)
    return setting.value if setting else ""


def _asks_for_certificate(etcd: Component, port: _Port) -> bool:
    """Return whether TLS needs a client certificate: a trusted CA implies that, and auto-tls ignores both settings."""
    required = _tls_setting(etcd, port, "client-cert-auth")
    is_required = required is not None and required.value.lower() in _TRUE
    return bool(_tls_text(etcd, port, "cert-file") and (is_required or _tls_text(etcd, port, "trusted-ca-file")))


def _check_cas(etcd: Installed, port: _Port, kubelets: KubeletCertificates) -> Iterator[LintFinding]:
    trusted = _tls_setting(etcd.component, port, "trusted-ca-file")
    cas = etcd.certificates(trusted)
    if trusted is None or not cas or not _allows_names_of(kubelets, etcd.component, port):
        return
    if not kubelets.are_known:
        message = f"{trusted.display_name}: not checked, because no kubelet's certificate and no signer was found"
        yield defect(message, trusted.place, instead="lint all hosts while a node runs", warning=True)
    elif shared := [ca.subject.rfc4514_string() for ca in cas if kubelets.are_verified_by(ca)]:
        yield defect(
            f"{trusted.display_name}: the {port.name} port accepts the certificates of kubelets, because "
            f"{trusted.value} has the CA {' and '.join(shared)}; so every node {port.danger}",
            trusted.place,
            instead=f"a file with only a CA of etcd's own, in these steps: {_STEPS}",
            warning=True,
        )


def _allows_names_of(kubelets: KubeletCertificates, etcd: Component, port: _Port) -> bool:
    """Return whether a kubelet passes the port's list of common names or of host names, if it has one."""
    if common_names := _tls_text(etcd, port, "allowed-cn"):
        return any(name.startswith("system:node:") for name in common_names.split(","))
    if host_names := _tls_text(etcd, port, "allowed-hostname"):
        allowed = host_names.split(",")
        return any(names.missing(bundles.as_pem(leaf), allowed) != allowed for leaf in kubelets.leaves)
    return True
