"""Keep the certificate of each worker that ends first, so that ``status`` can show it without contacting workers."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Literal

from pydantic import ValidationError

from scaler.clients.local.files import write_atomically
from scaler.engine.journal import make_writable_dir, state_dir
from scaler.errors import InputError
from scaler.model.base import Value
from scaler.model.status import CertificateSnapshot

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.model.certificates import CertificateList
    from scaler.model.inventory import Cluster

_FILE = "worker-certificates.json"


class _Stored(Value):
    version: Literal[1] = 1
    certificates: tuple[CertificateSnapshot, ...]


def read(cluster: Cluster) -> list[CertificateSnapshot]:
    """Return the cached certificates of the current workers; the list is empty if the cache cannot be read."""
    try:
        stored = _Stored.model_validate_json((state_dir() / cluster.name / _FILE).read_bytes())
    except OSError, ValidationError:
        return []
    non_master_workers = cluster.working()
    worker_names = {host.name for host in non_master_workers}
    return [certificate for certificate in stored.certificates if certificate.host in worker_names]


def record(cluster: Cluster, found: CertificateList) -> None:
    """Replace the entries of the workers in ``found``."""
    workers = {host.name for host in cluster.working()}
    new = {
        name: CertificateSnapshot(host=name, what=each.what, ends=each.ends, kind=each.kind, read_at=found.at)
        for name, each in found.earliest().items()
        if name in workers
    }
    _replace(cluster, new, new.values())


def forget(cluster: Cluster, hosts: Collection[str]) -> None:
    """Drop the entries of ``hosts``, whose certificates have changed."""
    _replace(cluster, hosts, ())


def _replace(cluster: Cluster, hosts: Collection[str], new: Iterable[CertificateSnapshot]) -> None:
    stored = _Stored(certificates=(*(each for each in read(cluster) if each.host not in hosts), *new))
    # A user who may only read can still list certificates.
    with suppress(OSError, InputError):
        path = make_writable_dir(state_dir() / cluster.name) / _FILE
        write_atomically(path, stored.model_dump_json().encode(), mode=0o600)
