"""Read the certificates that a host, or this machine, has in files or serves on TLS ports."""

from __future__ import annotations

import glob
from contextlib import suppress
from functools import cached_property
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Literal, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from pydantic import Field

from scaler.clients.ssh import host_script
from scaler.host.read import certificates as script
from scaler.model.base import Value
from scaler.model.certificates import HERE, ClusterCertificate
from scaler.model.endpoints import join_host_port
from scaler.model.inventory import EtcdClient
from scaler.pki import bundles
from scaler.pki.certificates import is_ca

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host, Settings

# Files that installers leave for administrators. No unit refers to them.
_ADMIN_FILES = (
    "/root/.kube/config",
    "/root/admin.kubeconfig",
    "/etc/kubernetes/admin.conf",
    "/etc/kubernetes/admin.kubeconfig",
    "/etc/kubeasz/clusters/*/kubectl.kubeconfig",
    "/etc/kubeasz/clusters/*/ssl/ca.pem",
)
# A file counts as replaced after a process started only if it is newer by this margin, which allows for clock
# corrections.
_CLOCK_MARGIN_SECONDS = 2.0


class _File(Value):
    path: str
    certificates: tuple[str, ...]
    modified: float
    used_by: tuple[str, ...]


class _Served(Value):
    address: str
    port: int
    loopback: bool
    certificate: str


class HostService(Value):
    """A component on a host.

    ``unit`` is empty for a static pod. ``started`` is the Unix time of the process's start, or 0 if no process runs.
    ``runtimes`` are the units of container runtimes that systemd restarts with the component.
    """

    unit: str
    started: float
    served: tuple[_Served, ...] = ()
    runtimes: tuple[str, ...] = ()


class FoundCertificate(NamedTuple):
    """A certificate in two forms: its entry in reports and plans, and the parsed X.509 object."""

    entry: ClusterCertificate
    parsed: x509.Certificate


class HostCertificates(Value):
    """The services of a host, and its certificate files by real path.

    ``unfinished``: the host has the record of an unfinished renewal. ``renewed``: the fingerprints of that renewal's
    old and new certificates. ``signing_keys``: the paths of the controller manager's signing keys. ``of_network``: the
    files outside /etc/cni/net.d that the CNI configuration refers to.
    """

    host: str = ""
    time: float
    files: dict[str, _File]
    services: dict[str, HostService] = Field(default={})
    signing_keys: tuple[str, ...] = ()
    of_network: tuple[str, ...] = ()
    unfinished: bool = False
    renewed: tuple[str, ...] = ()

    @cached_property
    def certificates(self) -> list[FoundCertificate]:
        """Return the certificates in files, then the served ones."""
        stored = [each for file in self.files.values() for each in self._in_file(file)]
        return [*stored, *self._served(stored)]

    @property
    def stale(self) -> set[str]:
        """Return the services that need a restart to load their current certificate files."""
        return {name for each in self.certificates for name in each.entry.stale}

    def _in_file(self, file: _File) -> Iterator[FoundCertificate]:
        for parsed in dict.fromkeys(bundles.certificates("\n".join(file.certificates))):
            with suppress(ValueError, x509.DuplicateExtension):
                entry = _entry(self.host, file.path, parsed, file.used_by)
                stale = tuple(name for name in file.used_by if self._is_stale(name, file, entry))
                yield FoundCertificate(entry.model_copy(update={"stale": stale}), parsed)

    def _is_stale(self, name: str, file: _File, entry: ClusterCertificate) -> bool:
        """Return whether the service ``name`` still uses a certificate that has since been replaced in ``file``."""
        started, leaf = self.services[name].started, entry.kind == "leaf"
        if not 0 < started < file.modified <= self.time or not needs_restart(name, entry.kind):
            return False
        # The kubelet rotates these certificate files itself. It also rewrites its kubeconfig, which contains the CA.
        managed = PurePosixPath(file.path).name.startswith(("kubelet-client-", "kubelet-server-"))
        served = {script.fingerprint(each.certificate) for each in self.services[name].served}
        replaced_by_hand = (
            leaf and not managed and entry.fingerprint not in served and file.modified > started + _CLOCK_MARGIN_SECONDS
        )
        return replaced_by_hand or entry.fingerprint in self.renewed

    def _served(self, stored: list[FoundCertificate]) -> Iterator[FoundCertificate]:
        """Yield the certificates that services present on their TLS ports.

        A certificate whose subject is in none of the service's files is skipped, such as a kubelet's self-signed
        certificate, which no client verifies. The exception is the API server's in-memory loopback certificate.
        """
        for name, service in self.services.items():
            own = [each.parsed for each in stored if name in each.entry.used_by]
            for served in service.served:
                for parsed in bundles.certificates(served.certificate):
                    entry = _entry(self.host, join_host_port(served.address, served.port), parsed, (name,))
                    if served.loopback and parsed not in own:
                        yield FoundCertificate(
                            entry.model_copy(update={"source": "served", "kind": "loopback"}), parsed
                        )
                    elif not served.loopback and any(each.subject == parsed.subject for each in own):
                        stale = () if parsed in own else (name,)
                        yield FoundCertificate(entry.model_copy(update={"source": "served", "stale": stale}), parsed)


class _Keys(Value):
    keys: tuple[str, ...] = Field(repr=False)


def needs_restart(service: str, kind: str) -> bool:
    """Return whether a service uses a new certificate of this kind only after a restart.

    Kubernetes components reload some certificates, but that depends on the version, and open connections keep the old
    certificate.
    """
    return service != "pod-routes" and (service, kind) != ("etcd", "leaf")


def fingerprint(certificate: x509.Certificate) -> str:
    """Return the shortened SHA-256 fingerprint that identifies a certificate in plans and on hosts."""
    return certificate.fingerprint(hashes.SHA256()).hex()[:32]


def kind_of(parsed: x509.Certificate) -> Literal["ca", "leaf"]:
    """Return the kind. X.509 v1 has no extension that marks a CA, so such a certificate is one if it is self-issued."""
    return "ca" if is_ca(parsed) and (parsed.extensions or parsed.subject == parsed.issuer) else "leaf"


def _entry(host: str, location: str, parsed: x509.Certificate, used_by: tuple[str, ...]) -> ClusterCertificate:
    return ClusterCertificate(
        host=host,
        what=location,
        source="file",
        kind=kind_of(parsed),
        subject=parsed.subject.rfc4514_string(),
        issuer=parsed.issuer.rfc4514_string(),
        serial=f"{parsed.serial_number:X}",
        fingerprint=fingerprint(parsed),
        ends=parsed.not_valid_after_utc,
        used_by=used_by,
    )


def inspect(ssh: Ssh, host: Host, settings: Settings) -> HostCertificates:
    """Return the certificates of ``host``."""
    client = settings.etcd_client or EtcdClient()
    others = [*_ADMIN_FILES, glob.escape(client.certificate), glob.escape(client.ca)]
    request = {"others": others, "etcd_client": [client.certificate, client.key]}
    failed = "its certificates could not be read"
    found = host_script.read(ssh, host, "certificates.read", request, HostCertificates, failed=failed)
    return found.model_copy(update={"host": host.name})


def inspect_here(settings: Settings, records: Path) -> HostCertificates:
    """Return the certificates on this machine: in the administrator's kubeconfig, pki_dir and the worker model."""
    model = settings.worker_model
    paths = [settings.admin_kubeconfig, *settings.pki_dir.glob("*.crt"), *settings.pki_dir.glob("*.pem")]
    found = script.read_files({}, [glob.escape(str(path)) for path in sorted(paths)], str(records))
    # Paths inside the model's files refer to a worker, not to this machine, so they are not followed.
    found["files"] |= script.find_files({"": sorted(map(str, (model / "files").rglob("*")))}, 0) if model else {}
    return HostCertificates.model_validate({**found, "host": HERE})


def read_keys(ssh: Ssh, host: Host, paths: Iterable[str]) -> tuple[str, ...]:
    """Return the private keys among ``paths`` on ``host``."""
    request, failed = {"paths": sorted(set(paths))}, "the keys of its CAs could not be read"
    return host_script.read(ssh, host, "certificates.read_keys", request, _Keys, failed=failed).keys
