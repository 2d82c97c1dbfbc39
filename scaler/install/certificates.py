"""Read the certificates of a cluster, and find the keys of its CAs."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.probes import certificates as facts
from scaler.clients.ssh import on_each
from scaler.errors import ScalerError
from scaler.host.read.certificates import text_of
from scaler.model.certificates import HERE
from scaler.pki import bundles
from scaler.pki.renewal import Signer

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from cryptography import x509

    from scaler.clients.clock import Clock
    from scaler.clients.probes.certificates import FoundCertificate, HostCertificates
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host


class Survey(NamedTuple):
    """The certificates of each host and of this machine, and the errors of the hosts that could not be read.

    ``offsets`` has a lower bound, in seconds, for the difference between each host's clock and this machine's.
    """

    found: dict[str, HostCertificates]
    away: dict[str, ScalerError]
    offsets: dict[str, float]

    def certificates(self) -> list[FoundCertificate]:
        """Return the certificates of this cluster.

        A file that no service uses, like an administrator's kubeconfig, may also be for other clusters. Its
        certificates count only if they belong to a CA that a service uses.
        """
        every = [each for host in self.found.values() for each in host.certificates]
        used = {each.parsed for each in every if each.entry.used_by and each.entry.kind == "ca"}

        def is_own(each: FoundCertificate) -> bool:
            known = (ca.public_key() == each.parsed.public_key() or bundles.has_signed(ca, each.parsed) for ca in used)
            return bool(each.entry.used_by) or not used or any(known)

        return list(filter(is_own, every))


def etcd_and_masters(cluster: Cluster) -> list[Host]:
    """Return the dedicated etcd hosts, then the masters."""
    masters = {host.name for host in cluster.masters}
    return [*(host for host in cluster.etcd if host.name not in masters), *cluster.masters]


def survey(ssh: Ssh, clock: Clock, cluster: Cluster, hosts: Iterable[Host], records: Path) -> Survey:
    """Read the certificates of this machine, the control plane and ``hosts``.

    ``records`` is the cluster's state directory.
    """
    result = Survey({HERE: facts.inspect_here(cluster.settings, records)}, {}, {})

    def read(host: Host) -> HostCertificates:
        before = clock.now().timestamp()
        found = facts.inspect(ssh, host, cluster.settings)
        result.offsets[host.name] = max(0.0, before - found.time, found.time - clock.now().timestamp())
        return found

    for name, each in on_each([*etcd_and_masters(cluster), *hosts], read).items():
        if isinstance(each, ScalerError):
            result.away[name] = each
        else:
            result.found[name] = each
    return result


def local_key_files(pki_dir: Path) -> list[Path]:
    """Return the files on this machine that may have the key of a CA."""
    return sorted([*pki_dir.glob("*.key"), *pki_dir.glob("*key.pem")])


def key_paths_beside(certificates: Iterable[str]) -> list[str]:
    """Return the paths at which openssl and cfssl leave the keys of the files ``certificates``."""
    stems = [path.rpartition(".")[0] for path in certificates]
    return [f"{stem}{ending}" for stem in stems for ending in (".key", "-key.pem")]


def signer_for(ssh: Ssh, clock: Clock, cluster: Cluster, read: Survey) -> Signer:
    """Return a Signer with the CAs found on this machine and the control plane.

    CAs on workers are ignored: anybody with root on a worker could forge them.
    """
    hosts = [host for host in reversed(etcd_and_masters(cluster)) if host.name in read.found]
    trusted = {HERE, *(host.name for host in hosts)}
    known = [each for name in trusted for each in read.found[name].certificates if each.entry.source == "file"]

    def find_keys(ca: x509.Certificate) -> Iterator[str]:
        yield from (text_of(str(path)) for path in local_key_files(cluster.settings.pki_dir))
        for host in hosts:
            found = read.found[host.name]
            copies = (each for each in found.certificates if each.entry.kind == "ca")
            if paths := [each.entry.what for each in copies if each.parsed.subject == ca.subject]:
                yield from facts.read_keys(ssh, host, [*found.signing_keys, *key_paths_beside(paths)])

    cas, leaves = ([each.parsed for each in known if each.entry.kind == kind] for kind in ("ca", "leaf"))
    return Signer(cas, leaves, find_keys, clock.now())
