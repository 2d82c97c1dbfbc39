"""Take an API server out of the Service ``kubernetes`` before it stops.

Each API server renews a lease in etcd every 10 s, and then writes the addresses of all leases to the Service's
endpoints. It deletes its lease when it stops. Without ``--shutdown-delay-duration``, its port closes at the same
moment, and kube-proxy still sends clients there. So scaler deletes the lease just after a renewal, which leaves time
for kube-proxy and for the stop.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.clock import wait_while
from scaler.clients.kube import resources
from scaler.clients.kube.errors import dry_run_denial
from scaler.clients.probes import running
from scaler.errors import GuardError, ScalerError
from scaler.model.findings import Finding
from scaler.model.journal_facts import DeleteMasterLeaseIntent

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.clients.kube import JsonObject, Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

SERVICE = "kubernetes"
NAMESPACE = "default"
# Until each kube-proxy has applied a change of the endpoints. No API shows that.
PROXY_SECONDS = 3
# A lease expires after this time.
_LEASE_SECONDS = 15.0

_ALLOW = (
    f"let scaler update the Endpoints and the EndpointSlice {NAMESPACE}/{SERVICE}, "
    f"or give the API servers --shutdown-delay-duration={PROXY_SECONDS}s"
)


class _Lease(NamedTuple):
    address: str
    key: str
    revision: int


def must_be_allowed(context: StepContext, host: Host) -> None:
    """Raise GuardError if the cluster would deny ``withdraw``."""
    if context.plan.without_api or not _find_lease(context, host):
        return
    for resource in (resources.ENDPOINT_SLICES, resources.ENDPOINTS):
        body = context.kube.find(resource, SERVICE, namespace=NAMESPACE)
        if body and (denial := dry_run_denial(partial(context.kube.replace, body, dry_run=True))):
            message = f"{host.name}: its API server cannot leave the Service '{SERVICE}' before it stops: {denial}"
            raise GuardError(message, hint=_ALLOW)


def withdraw(context: StepContext, host: Host) -> None:
    """Ensure that the Service sends no new client to the API server of ``host``, which must then stop at once.

    An API server that keeps running returns to the Service by itself. A failure does not prevent the stop: the host's
    files have changed by now, or the run is being rolled back.
    """
    lease = _find_lease(context, host)
    if not lease:
        return
    context.say(f"{host.name}: taking its API server out of the Service '{SERVICE}'")
    try:
        _withdraw(context, lease)
    except ScalerError as error:
        message = f"clients of the Service '{SERVICE}' may have failed while its API server stopped: {error.message}"
        context.warn(Finding.unmet("api-endpoint-not-withdrawn", message, fix="scaler status", subject=host.name))


def read_addresses(kube: Kube) -> set[str]:
    """Return the addresses in the Endpoints of the Service."""
    endpoints = kube.find(resources.ENDPOINTS, SERVICE, namespace=NAMESPACE) or {}
    subsets = endpoints.get("subsets") or ()
    return {address["ip"] for subset in subsets for address in subset.get("addresses") or ()}


def lease_key(flags: Mapping[str, str], address: str) -> str:
    """Return the key in etcd of the lease for ``address``, by the ``flags`` of any API server."""
    prefix = flags.get("etcd-prefix", "/registry").rstrip("/")
    return f"{prefix}/masterleases/{address}"


def delete_lease(context: StepContext, key: str) -> None:
    """Delete the lease of an API server from etcd."""
    context.note(DeleteMasterLeaseIntent(key=key))
    context.etcd.delete(key)


def _find_lease(context: StepContext, host: Host) -> _Lease | None:
    """Return the lease of an API server whose stop would fail clients that another one can serve."""
    try:
        found = running.read_flags(context.ssh, host)
        flags = (found.pods | found.components).get(running.APISERVER)
        if flags is None or _delays_shutdown(flags):
            return None
        address = flags.get("advertise-address", host.address)
        key = lease_key(flags, address)
        revision = context.etcd.revision_of(key)
        # Without a lease, the API server is not ready, or something else keeps the endpoints.
        if not revision or not read_addresses(context.kube) - {address}:
            return None
    except ScalerError:
        # The API or etcd is down, and the stop may be a part of the repair.
        return None
    return _Lease(address, key, revision)


def _withdraw(context: StepContext, lease: _Lease) -> None:
    address, key, revision = lease
    # If this is refused, the lease must stay: an API server without one does not update the endpoints when it stops.
    _remove_address(context.kube, address)
    wait_while(context.clock, lambda: context.etcd.revision_of(key) == revision, timeout=_LEASE_SECONDS, every=0.25)
    delete_lease(context, key)
    # The renewal has added the address again, and the other API servers would remove it only at their next one.
    _remove_address(context.kube, address)
    context.clock.sleep(PROXY_SECONDS)


def _delays_shutdown(flags: Mapping[str, str]) -> bool:
    """Return whether the API server is known to keep its port open until kube-proxy has dropped it."""
    seconds = flags.get("shutdown-delay-duration", "").removesuffix("s")
    return seconds.isdecimal() and int(seconds) >= PROXY_SECONDS


def _remove_address(kube: Kube, address: str) -> None:
    kube.retry_on_conflict(lambda: _remove_from_slice(kube, address))
    kube.retry_on_conflict(lambda: _remove_from_endpoints(kube, address))


def _remove_from_slice(kube: Kube, address: str) -> None:
    if body := kube.find(resources.ENDPOINT_SLICES, SERVICE, namespace=NAMESPACE):
        others = [endpoint for endpoint in body.get("endpoints") or () if address not in endpoint["addresses"]]
        kube.replace({**body, "endpoints": others})


def _remove_from_endpoints(kube: Kube, address: str) -> None:
    if body := kube.find(resources.ENDPOINTS, SERVICE, namespace=NAMESPACE):
        kube.replace({**body, "subsets": [_without(subset, address) for subset in body.get("subsets") or ()]})


def _without(subset: JsonObject, address: str) -> JsonObject:
    others = [each for each in subset.get("addresses") or () if each["ip"] != address]
    return {**subset, "addresses": others}
