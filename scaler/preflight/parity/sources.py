"""Find the addresses from which members of etcd connect: etcd rejects a peer whose certificate lacks its source."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.probes.running import ETCD
from scaler.clients.ssh import on_each
from scaler.errors import PreflightError, ScalerError
from scaler.model.names import is_address
from scaler.pki import bundles, names
from scaler.preflight.parity import setups

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.preflight.parity.setups import Setup

# A member connects with the first of these certificates that it has.
_PEER_FLAGS = ("--peer-client-cert-file", "--peer-cert-file")
_SKIPS_CHECK = ("--peer-skip-client-san-verification", "--experimental-peer-skip-client-san-verification")


def read(ssh: Ssh, cluster: Cluster, host: Host, joining: Sequence[Host] = ()) -> Setup:
    """Read the member on ``host``, with its sources towards all hosts that are members or may become one."""
    peers = [each.address for each in (*cluster.etcd, *cluster.standby, *joining) if each.name != host.name]
    return setups.read(ssh, host, [ETCD], peers=peers)


def addresses(setup: Setup) -> list[str]:
    """Return the sources in ``setup`` other than the host's address."""
    return sorted(set(setup.found.sources.values()) - {setup.host.address})


def add_to(sans: Mapping[str, Sequence[str]], setup: Setup) -> dict[str, Sequence[str]]:
    """Return ``sans``, which are by the flag of their certificate, with the sources in ``setup``."""
    return {**sans, **{flag: (*sans.get(flag, ()), *addresses(setup)) for flag in _PEER_FLAGS}}


def peer_certificate(setup: Setup) -> str:
    """Return the path of the certificate with which the member connects to others; empty if there is none."""
    settings = setup.settings(ETCD) if ETCD in setup.found.processes else {}
    return next((path for flag in _PEER_FLAGS for path in setup.paths(settings.get(flag, ""))), "")


def must_be_accepted(ssh: Ssh, cluster: Cluster, members: Sequence[Setup]) -> None:
    """Raise PreflightError if a planned one of ``members`` would reject another, or be rejected."""
    hosts = [member.host for member in members]
    found = on_each(hosts, lambda host: read(ssh, cluster, host, hosts))
    lines, remedies = [], []
    for member in members:
        result = found[member.host.name]
        if isinstance(result, ScalerError):
            raise result
        for peer, source in _rejections(ssh, member, result.found.sources, members):
            path = peer_certificate(member)
            lines.append(
                f"{member.host.name} connects to {peer.name} from {source}, which its peer certificate "
                f"{member.sources.get(path, path)} lacks: etcd on {peer.name} would reject it"
            )
            remedies.append(_remedy(member, source))
    if lines:
        raise PreflightError("\n".join(lines), hint="\n".join(["nothing was changed", *dict.fromkeys(remedies)]))


def _rejections(
    ssh: Ssh, member: Setup, sources: Mapping[str, str], members: Sequence[Setup]
) -> Iterator[tuple[Host, str]]:
    """Yield each peer that would reject ``member``, with the source that it would see."""
    path = peer_certificate(member)
    pem = member.found.files[path].certificates.encode() if path else b""
    carried = names.names_in(pem) if bundles.certificates(pem) else set()
    for peer in members:
        source = sources.get(peer.host.address)
        is_new_pair = peer is not member and (member.planned or peer.planned)
        if not (source and carried and is_new_pair) or source in carried or not _checks_sources(peer):
            continue
        # etcd also accepts a name in the certificate that resolves to the source.
        host_names = sorted(name for name in carried if not is_address(name))
        resolved = ssh.run(peer.host, ["getent", "ahosts", "--", *host_names]).out if host_names else ""
        if source not in resolved.split():
            yield peer.host, source


def _checks_sources(member: Setup) -> bool:
    settings = member.settings(ETCD) if ETCD in member.found.processes else {}
    skips = any(str(settings.get(flag, False)).lower() not in {"false", "0"} for flag in _SKIPS_CHECK)
    return "--peer-trusted-ca-file" in settings and not skips


def _remedy(member: Setup, source: str) -> str:
    if not member.planned:
        return f"add the address to the certificate: scaler certs renew --all {member.host.name}"
    return f"issue the certificate of {member.host.name} with {source} too, or delete it so that scaler issues one"
