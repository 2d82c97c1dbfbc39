"""Test one API server for the clients that the cluster depends on.

The administrator is authorized for everything, so its own requests show nothing about them.
"""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import ForbiddenError, resources
from scaler.clients.parallel import run_each
from scaler.clients.ssh import https
from scaler.control_plane.steps import abilities
from scaler.control_plane.steps.api_servers import client_for
from scaler.errors import ScalerError, StepError

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.clients.kube import Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host

    # By client. Each returns or raises why its client does not work.
    Probes = dict[str, Callable[[], str | None]]

_TIMEOUT_SECONDS = 15.0
_PROBE_SECONDS = 5.0
_LEASE = {"verb": "update", "group": "coordination.k8s.io", "resource": "leases"}


def has_anonymous_checks(cluster: Cluster) -> bool:
    """Return whether the load balancers count a master as down if it refuses an anonymous request for /readyz."""
    kind = cluster.settings.loadbalancer
    has_own_balancers = kind == "local" or (kind in {"haproxy", "nginx"} and bool(cluster.loadbalancers))
    return has_own_balancers and not cluster.settings.adopted


def request_readyz(context: StepContext, host: Host) -> https.HttpResponse:
    """Request /readyz as a load balancer does, but on ``host`` itself."""
    request = https.Request(address=host.address, port=context.cluster.settings.api_server_port)
    return https.send(context.ssh, host, [request])[0]


def why_check_is_refused(context: StepContext, host: Host) -> str:
    """Return why the API server of ``host`` refuses the health check of the load balancers; empty if it does not."""
    if not has_anonymous_checks(context.cluster):
        return ""
    response = request_readyz(context, host)
    is_refused = response.status in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN}
    return f"an anonymous request for /readyz gets {response.error}" if is_refused else ""


def required_probes(context: StepContext, host: Host) -> Probes:
    """Return the probes that each API server passes which scaler has installed."""
    return _access_probes(context, host, host.name)


def passing_probes(context: StepContext, host: Host) -> Probes:
    """Return the probes that the API server of ``host`` passes now; other installers authorize in other ways."""
    kube = client_for(context, host).within(_PROBE_SECONDS)
    cluster = context.cluster
    node = host.name if cluster.settings.masters_are_nodes or not cluster.workers else cluster.workers[0].name
    kubelet = f"logs and exec on {node}"
    probes = _access_probes(context, host, node)
    probes[kubelet] = partial(kube.probe_kubelet, node)
    probes["Leases"] = partial(_list_leases, kube)
    probes["its own calls"] = partial(abilities.why_calls_fail, context, host)
    faults = run_each(probes, lambda client: probes[client]())
    for client, fault in faults.items():
        # Only a kubelet may deny the API server; any other denial means that scaler itself may not probe.
        if isinstance(fault, ForbiddenError) and client != kubelet:
            raise fault
    return {client: probe for client, probe in probes.items() if not faults[client]}


def must_pass(context: StepContext, host: Host, probes: Probes) -> None:
    """Wait until the API server of ``host`` passes ``probes``; raises StepError with the clients that do not work."""
    faults = dict.fromkeys(probes, "")

    def repeat_failed() -> dict[str, str]:
        nonlocal faults
        faults = _find_faults({client: probes[client] for client in faults})
        return faults

    if wait_while(context.clock, repeat_failed, timeout=_TIMEOUT_SECONDS, every=1.0):
        reasons = "; ".join(f"{client}: {fault}" for client, fault in faults.items())
        raise StepError(f"{host.name}: its API server is ready, but does not work for {reasons}")


def _find_faults(probes: Probes) -> dict[str, str]:
    faults = {}
    for client, result in run_each(probes, lambda client: probes[client]()).items():
        if result:
            faults[client] = result.message if isinstance(result, ScalerError) else result
    return faults


def _access_probes(context: StepContext, host: Host, node: str) -> Probes:
    kube = client_for(context, host).within(_PROBE_SECONDS)
    as_kubelet = partial(_why_denied, kube, f"system:node:{node}", ["system:nodes"], name=node)
    probes: Probes = {
        "the load balancers' check": partial(why_check_is_refused, context, host),
        "a kubelet's Node": partial(as_kubelet, verb="patch", resource="nodes", subresource="status"),
        "a kubelet's Lease": partial(as_kubelet, namespace="kube-node-lease", **_LEASE),
    }
    for name in ("kube-controller-manager", "kube-scheduler"):
        probes[name] = partial(_why_denied, kube, f"system:{name}", [], namespace="kube-system", name=name, **_LEASE)
    return probes


def _why_denied(kube: Kube, user: str, groups: list[str], **attributes: str) -> str:
    if kube.allows(user, [*groups, "system:authenticated"], **attributes):
        return ""
    return f"{user} may not {attributes['verb']} {attributes['resource']}"


def _list_leases(kube: Kube) -> None:
    kube.get(resources.LEASES, namespace="kube-system", limit=1)
