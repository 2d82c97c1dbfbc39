"""Verify that an API server can do all that the other masters' can, before it gets clients.

What fails on another master too is a fault of the cluster, and blocks no change.
"""

from __future__ import annotations

import base64
import json
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.clients.parallel import catch_error, run_each
from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.health import retry_until_done
from scaler.control_plane.steps import reach
from scaler.control_plane.steps.api_servers import client_for, other_ready_masters
from scaler.errors import StepError
from scaler.nodes.join import destinations

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.clients.kube import Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

    # Each returns or raises why an API server fails.
    Probe = Callable[[Kube], str | None]

_NETWORK_SECONDS = 60.0
# An API server tries every 10 seconds to load an issuer.
_CALL_SECONDS = 25.0
_PROBE_SECONDS = 5.0
# Nothing but this error of a TokenReview shows that an issuer is not loaded.
_NOT_LOADED = "authenticator not initialized"


def must_reach_network(context: StepContext, host: Host) -> None:
    """Wait until ``host`` reaches the pods and Services that the other masters reach; raises StepError otherwise."""
    probe = partial(why_network_differs, context, host)
    if why := retry_until_done(context.clock, probe, timeout=_NETWORK_SECONDS, every=0.5):
        raise StepError(
            f"{host.name}: {why}; waited {limit_text(_NETWORK_SECONDS)}",
            hint=f"compare their routes, firewalls and kube-proxy; NetworkPolicies must admit {host.address}",
        )


def why_network_differs(context: StepContext, host: Host) -> str:
    """Return the pods and Services that only ``host`` does not reach; each call reads them, since pods come and go."""
    others = other_ready_masters(context, host)
    if not others:
        return ""
    targets = reach.read_targets(context.kube, {host.name, *(master.name for master in context.masters)})
    why = reach.why_unreached(context.ssh, host, others, targets)
    return why and f"unlike {others[0].name}, {why}"


def must_make_calls(context: StepContext, host: Host) -> None:
    """Wait until the API server of ``host`` passes ``why_calls_fail``; raises StepError otherwise."""
    probe = partial(why_calls_fail, context, host)
    if why := retry_until_done(context.clock, probe, timeout=_CALL_SECONDS, every=1.0):
        raise StepError(
            f"{host.name}: {why}; waited {limit_text(_CALL_SECONDS)}",
            hint=f"see journalctl -u kube-apiserver on {host.name}",
        )


def why_calls_fail(context: StepContext, host: Host) -> str:
    """Return the aggregated APIs and OIDC issuers that fail only on the API server of ``host``."""
    probes: dict[str, Probe] = {}
    for each in context.kube.get(resources.API_SERVICES):
        spec = each["spec"]
        if spec.get("service"):
            api_version = f"{spec['group']}/{spec['version']}"
            probes[f"the aggregated API {api_version}"] = partial(_probe_api, api_version)
    for issuer in destinations.issuers(context.ssh, host):
        probes[f"the issuer {issuer}"] = partial(why_not_loaded, issuer)

    faults = _find_faults(context, host, probes, list(probes))
    for other in other_ready_masters(context, host) if faults else ():
        elsewhere = _find_faults(context, other, probes, list(faults))
        faults = {name: why for name, why in faults.items() if name not in elsewhere}
    return "; ".join(f"only its API server cannot use {name}: {why}" for name, why in faults.items())


def _find_faults(context: StepContext, host: Host, probes: dict[str, Probe], names: Sequence[str]) -> dict[str, str]:
    kube = client_for(context, host).within(_PROBE_SECONDS)
    results = run_each(names, lambda name: probes[name](kube))
    return {name: str(result) for name, result in results.items() if result}


def _probe_api(api_version: str, kube: Kube) -> str:
    error = catch_error(lambda: kube.probe_api(api_version))
    return error.message if error else ""


def why_not_loaded(issuer: str, kube: Kube) -> str:
    """Present a token without a valid signature: a server that has loaded the issuer refuses it for that reason."""
    parts = (json.dumps({"alg": "RS256"}), json.dumps({"iss": issuer}), "scaler")
    token = ".".join(base64.urlsafe_b64encode(part.encode()).decode().rstrip("=") for part in parts)
    return "it is not loaded" if _NOT_LOADED in kube.why_token_is_refused(token) else ""
