"""Check an inventory and the files beside it without contacting any host, and report all mistakes at once."""

from __future__ import annotations

import shlex
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.app import trust
from scaler.app.inventories import argument, place_of, read_managed
from scaler.app.inventory import digests
from scaler.drivers import cni, lb
from scaler.errors import InputError, ScalerError, all_mistakes
from scaler.gateways import inventory, kubeconfig, manifests
from scaler.gateways.parallel import caught

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from pathlib import Path

    from scaler.model.cloud_cluster import CloudCluster
    from scaler.model.inventory import Cluster


class Todo(NamedTuple):
    """A file that is incomplete or missing, which is no mistake, and the next step."""

    what: str
    next: str


class Checked(NamedTuple):
    """The mistakes in an inventory, and what is left to do; ``cluster`` is None if it could not be read."""

    cluster: Cluster | CloudCluster | None
    mistakes: tuple[ScalerError, ...]
    todo: tuple[Todo, ...] = ()

    @property
    def error(self) -> InputError | None:
        """Return all mistakes as one error."""
        return all_mistakes(self.mistakes) if self.mistakes else None


def check(name: str, more: Callable[[Cluster | CloudCluster], object]) -> Checked:
    """Check the inventory of cluster ``name``; ``more`` checks other files in its directory."""
    try:
        if managed := read_managed(name):
            return Checked(managed, _errors([partial(more, managed)]))
        cluster = inventory.read(place_of(name))
    except InputError as e:
        return Checked(None, (e,))
    mistakes = _errors([*_checks(cluster), partial(more, cluster)])
    return Checked(cluster, mistakes, () if mistakes else tuple(_todo(cluster)))


def _errors(checks: Iterable[Callable[[], object]]) -> tuple[ScalerError, ...]:
    return tuple(result for result in map(caught, checks) if isinstance(result, ScalerError))


def _checks(cluster: Cluster) -> Iterator[Callable[[], object]]:
    """Yield the checks of everything that the inventory names."""
    settings = cluster.settings
    yield partial(cni.of, settings.cni)
    yield partial(lb.of, settings.loadbalancer)
    yield partial(digests.missing, settings)
    if settings.admin_kubeconfig.exists():
        yield partial(kubeconfig.read, settings.admin_kubeconfig)
    for path in settings.network_manifests:
        yield partial(manifests.read, path)
    keys = {host.connection.key for host in cluster.hosts().values() if host.connection.key}
    for path in (*settings.kube_apiserver_files.values(), *sorted(keys)):
        yield partial(_must_be_there, path)


def _must_be_there(path: Path) -> None:
    if not path.is_file():
        raise InputError(f"{path}: no such file", hint="correct the path in the inventory")


def _todo(cluster: Cluster) -> Iterator[Todo]:
    """Yield what commands need and a new inventory does not have yet, in the order of the first day."""
    settings, option = cluster.settings, f"--cluster {shlex.quote(argument(cluster))}"
    if unknown := trust.unknown(cluster):
        yield Todo(f"{settings.known_hosts} has no SSH key of {', '.join(unknown)}", f"scaler trust {option}")
    if lacking := digests.missing(settings).published:
        yield Todo(f"{settings.binaries_manifest} lacks {len(lacking)} digests", f"scaler inventory digests {option}")
    if not settings.admin_kubeconfig.exists():
        yield Todo(
            f"{settings.admin_kubeconfig} is missing",
            f"for an existing cluster, copy an administrator's; for a new one: scaler init {option}",
        )
