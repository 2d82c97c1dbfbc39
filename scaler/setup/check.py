"""Check an inventory and the files beside it, and report all mistakes at once."""

from __future__ import annotations

import shlex
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.access import trust
from scaler.clients.kube import kubeconfig, manifests
from scaler.clients.local import releases, user_files
from scaler.clients.parallel import catch_error
from scaler.clients.ssh.hops import hop_of
from scaler.errors import InputError, ScalerError, all_mistakes
from scaler.inventory import reading, role_files
from scaler.inventory.cloud_inventory import must_have_kubeconfig
from scaler.model.findings import Finding
from scaler.model.plans.endpoint import find_single_point
from scaler.model.summaries import host_list
from scaler.network import cidr_checks, cni, load_balancers
from scaler.offline import digests, missing, needs
from scaler.session import addresses
from scaler.session.inventories import place_of, read_managed
from scaler.setup import secrets_in_git

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence
    from pathlib import Path

    from scaler.inventory.ignored import IgnoredHost
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster


class Checked(NamedTuple):
    """The mistakes in an inventory, and what is left to do; ``cluster`` is None if it could not be read."""

    cluster: Cluster | CloudCluster | None
    mistakes: tuple[ScalerError, ...]
    todo: tuple[Finding, ...] = ()
    warnings: tuple[Finding, ...] = ()
    ignored: Sequence[IgnoredHost] = ()
    offline: missing.MissingOffline | None = None

    @property
    def error(self) -> InputError | None:
        """Return all mistakes as one error."""
        return all_mistakes(self.mistakes) if self.mistakes else None


def check(
    name: str,
    more: Callable[[Cluster | CloudCluster], tuple[list[InputError], list[Finding]]],
    *,
    offline: bool | None = False,
    skip_images: Sequence[str] = (),
) -> Checked:
    """Check the inventory of cluster ``name``; ``more`` returns mistakes and warnings of other files beside it.

    If ``offline`` is None, the environment and the inventory decide whether the site has internet access. No host is
    contacted then, and the mistakes are the same as with internet access.
    """
    try:
        if managed := read_managed(name):
            return _check_managed(managed, *more(managed))
        found = inspect(name)
    except InputError as e:
        return Checked(None, (e,))
    cluster = found.cluster
    if cluster is None:
        return Checked(None, tuple(found.errors), (), tuple(found.warnings), found.ignored)
    other_mistakes, other_warnings = more(cluster)
    tracked, not_ignored = secrets_in_git.check(cluster)
    of_settings = (*found.mistakes, *cidr_checks.mistakes(cluster))
    mistakes = (*of_settings, *_errors(_checks(cluster)), *other_mistakes, *tracked)
    warnings = (*found.warnings, *_endpoint_warnings(cluster), *other_warnings, *not_ignored)
    if not of_settings:
        warnings += tuple(cidr_checks.warnings(cluster))
    checked = Checked(cluster, mistakes, (), warnings, found.ignored)
    if not mistakes:
        checked = checked._replace(todo=tuple(_todo(cluster, name, offline=bool(offline))))
    is_implied = offline is None and not mistakes and needs.is_offline(cluster.settings)
    if offline or is_implied:
        return _check_offline(checked, cluster, skip_images, requested=bool(offline))
    return checked


def _check_offline(checked: Checked, cluster: Cluster, skip_images: Sequence[str], *, requested: bool) -> Checked:
    """Add what is missing offline, also beside mistakes: a machine outside the site lacks the keys."""
    try:
        lacking = missing.find(cluster, read_hosts=requested, skip_images=skip_images)
    except ScalerError as e:
        if requested:
            return checked._replace(mistakes=checked.mistakes or (e,))
        message = f"cannot list what is missing offline: {e.message}"
        unknown = Finding.action("offline-needs-unknown", message, fix=e.hint or "scaler inventory check --offline")
        return checked._replace(warnings=(*checked.warnings, unknown))
    return checked._replace(warnings=(*checked.warnings, *lacking.warnings), offline=lacking)


def _check_managed(cluster: CloudCluster, mistakes: Sequence[ScalerError], warnings: Sequence[Finding]) -> Checked:
    if error := catch_error(partial(must_have_kubeconfig, cluster)):
        warnings = [Finding.action("kubeconfig-missing", error.message, fix=error.hint), *warnings]
    else:
        mistakes = [*_errors([partial(kubeconfig.read, cluster.settings.admin_kubeconfig)]), *mistakes]
    tracked, not_ignored = secrets_in_git.check(cluster)
    return Checked(cluster, (*mistakes, *tracked), warnings=(*warnings, *not_ignored))


def inspect(name: str) -> reading.Inspected:
    """Read as much as possible of the self-managed cluster ``name``; an unknown driver is one of its mistakes."""
    found = reading.inspect(place_of(name))
    if found.cluster is None:
        return found
    settings = found.cluster.settings
    return found._replace(
        mistakes=_errors(
            [partial(cni.driver_for, settings.cni), partial(load_balancers.driver_for, settings.loadbalancer)]
        )
    )


def _endpoint_warnings(cluster: Cluster) -> list[Finding]:
    """Return a warning if the endpoint depends on one of several masters."""
    single = find_single_point(cluster)
    if not single or all(host.name != single.host for host in cluster.masters):
        return []
    is_needed = len(cluster.masters) > 1
    # Before init, hosts on standby may be meant as masters.
    may_grow = cluster.standby and not cluster.settings.vip and not cluster.settings.admin_kubeconfig.exists()
    if not (is_needed or may_grow):
        return []
    fix = single.next if is_needed else f"after init, {single.next}"
    return [Finding.action("single-point-of-failure", single.message, fix=fix)]


def _errors(checks: Iterable[Callable[[], object]]) -> tuple[ScalerError, ...]:
    return tuple(result for result in map(catch_error, checks) if isinstance(result, ScalerError))


def _checks(cluster: Cluster) -> Iterator[Callable[[], object]]:
    """Yield the checks of everything that the inventory names."""
    settings = cluster.settings
    yield partial(digests.find_missing, cluster)
    if settings.admin_kubeconfig.exists():
        yield partial(kubeconfig.read, settings.admin_kubeconfig)
    for path in settings.network_manifests:
        yield partial(manifests.read, path)
    keys = set["Path"]().union(*(host.connection.key_files for host in cluster.hosts().values()))
    for path in (*settings.kube_apiserver_files.values(), *settings.etcd_files.values()):
        yield partial(_must_be_decryptable, path)
    for path in sorted(keys):
        yield partial(_must_exist, path)
    yield partial(hop_of, cluster.masters[0].connection)
    yield partial(_check_node_inputs, cluster)


def _check_node_inputs(cluster: Cluster) -> None:
    """Check the files, CAs and runtime settings of nodes, once for hosts that are alike."""
    workers = {(host.pool, repr(host.variables)): host for host in (*cluster.working(), *cluster.waiting())}
    for host in (*cluster.masters, *workers.values()):
        role_files.check_node_inputs(cluster, host)


def _must_be_decryptable(path: Path) -> None:
    _must_exist(path)
    # Only the commands that install the file must be allowed to read it.
    with suppress(OSError):
        user_files.read(path)


def _must_exist(path: Path) -> None:
    if not path.is_file():
        raise InputError(f"{path}: no such file", hint="correct the path in the inventory")


def _todo(cluster: Cluster, name: str, *, offline: bool) -> Iterator[Finding]:
    """Yield what commands need and a new inventory does not have yet, in the order of the first day."""
    settings, option = cluster.settings, f"--cluster {shlex.quote(name)}"
    yield from addresses.unresolved(cluster.hosts().values())
    if unknown := trust.unknown(cluster):
        yield Finding.action(
            "host-keys-missing",
            f"{settings.known_hosts} has no SSH key of " + host_list(unknown),
            fix=f"scaler trust {option}",
        )
    if not offline and (lacking := digests.find_missing(cluster).published):
        what = f"{settings.binaries_manifest} lacks {len(lacking)} digests"
        if releases.offline():
            yield Finding.action("digests-missing", what, fix=missing.transfer_steps(name))
        else:
            what += " (without internet access, check with --offline)"
            yield Finding.action("digests-missing", what, fix=f"scaler inventory digests {option}")
    if not settings.admin_kubeconfig.exists():
        yield Finding.action(
            "kubeconfig-missing",
            f"{settings.admin_kubeconfig} is missing",
            fix=f"for an existing cluster, copy an administrator's; for a new one: scaler init {option}",
        )
