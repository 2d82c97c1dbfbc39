"""Find what a new master or etcd member takes over from the running ones, and verify that it then equals them."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.clock import wait_until
from scaler.gateways.ssh import on_each
from scaler.install.reference.master import APISERVER, ETCD
from scaler.preflight.parity import setups
from scaler.preflight.parity.compare import Comparison
from scaler.steps.etcd import health as etcd_health

if TYPE_CHECKING:
    from collections.abc import Sequence

    from pydantic import JsonValue

    from scaler.model.inventory import Cluster, Host
    from scaler.steps.base import StepContext

_QUOTA = "quota-backend-bytes"


def names(context: StepContext, host: Host, *, etcd_only: bool) -> dict[str, tuple[str, ...]]:
    """Return the names that the running hosts share in their serving certificates, by the flag of the certificate."""
    components = [ETCD] if etcd_only else [APISERVER, ETCD] if context.own_etcd else [APISERVER]
    running = setups.read_all(context.ssh, _others(context, host, components), components)
    return _comparison(context, running).shared_names()


def configured_quota(cluster: Cluster, host: Host) -> int:
    """Return the quota that ``etcd_config`` sets for ``host``; 0 if it sets none."""
    value = _configured(cluster, host).get(_QUOTA)
    return value if isinstance(value, int) and not cluster.settings.masters_from_reference else 0


def etcd_config(context: StepContext, host: Host) -> dict[str, JsonValue]:
    """Return ``etcd_config`` for the new member on ``host``, with the quota of the running members."""
    quota = configured_quota(context.cluster, host) or _running_quota(context)
    return {**_configured(context.cluster, host), **({} if quota == etcd_health.QUOTA_BYTES else {_QUOTA: quota})}


def _running_quota(context: StepContext) -> int:
    quotas: dict[str, int] = {}

    def answered() -> bool:
        with suppress(ScalerError):
            quotas.update(etcd_health.quotas(context.etcd))
        return bool(quotas)

    if not wait_until(context.clock, answered, timeout=etcd_health.TIMEOUT_SECONDS, every=1.0):
        raise StepError(
            "no voting member of etcd reports its quota", hint="see the state of each member: scaler status"
        )
    return etcd_health.largest(quotas.values())


def _configured(cluster: Cluster, host: Host) -> dict[str, JsonValue]:
    config = cluster.variables_of(host).get("etcd_config")
    return config if isinstance(config, dict) else {}


def must_equal_the_others(context: StepContext, host: Host, components: Sequence[str]) -> None:
    """Raise StepError if ``components`` run differently on the new ``host`` than on a running one."""
    read = on_each([host, *_others(context, host, components)], lambda each: setups.read(context.ssh, each, components))
    if isinstance(mine := read.pop(host.name), ScalerError):
        raise mine
    # The plan has compared them all, so the loss of one does not stop the run here.
    others = [each for each in read.values() if not isinstance(each, ScalerError)]
    comparison = _comparison(context, [mine, *others])
    for other in others:
        if found := list(comparison.differences(mine, other, new=True)):
            raise StepError(
                f"{host.name} does not run as {other.host.name} does: {'; '.join(map(str, found))}",
                hint="remove the difference; if it is intended, add the setting to control_plane_may_differ",
            )


def _others(context: StepContext, host: Host, components: Sequence[str]) -> list[Host]:
    hosts = context.cluster.etcd if list(components) == [ETCD] else context.masters
    return [each for each in hosts if each.name != host.name and each.name not in context.plan.dead]


def _comparison(context: StepContext, running: Sequence[setups.Setup]) -> Comparison:
    others = (setups.Setup(each, setups.Found()) for each in context.plan.hosts)
    return Comparison([*running, *others], context.cluster.settings.control_plane_may_differ)
