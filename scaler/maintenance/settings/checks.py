"""Check what new settings need of the control plane, and find the settings that a rollout does not change."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING

from scaler.app.control_plane import balancer_checks
from scaler.gateways.kube import ForbiddenError, resources
from scaler.maintenance.settings import recipe
from scaler.maintenance.settings.steps.control_plane import restart_for
from scaler.maintenance.upgrade.checks import outage_warnings
from scaler.maintenance.upgrade.steps.dns import read_own
from scaler.model import coredns
from scaler.verify.dns_placement import KUBECTL

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.app.session import Session
    from scaler.model.settings_change import HostChange
    from scaler.steps.base import StepContext

_FORWARD = re.compile(r"(?m)^\s*forward\s+\.\s+([^{#\n]+)")


def unsafe_restarts(context: StepContext, changes: Mapping[str, HostChange]) -> dict[str, str]:
    """Return why etcd or the API servers cannot restart now, by their group of services."""
    reasons: dict[str, str] = {}
    for name, group in recipe.control_plane_turns(changes):
        if group in changes[name].unfinished:
            # This group may be down until its turn, so only the run can guard the restarts.
            break
        restart = restart_for(context, context.cluster.control_plane[name], group, changes[name])
        if group not in reasons and (refusal := restart.refusal()):
            service = "etcd member" if group == "etcd" else "API server"
            reasons[group] = f"its {service} cannot restart: {refusal.text}; {refusal.hint}"
    return reasons


def inspect_restarts(context: StepContext, changes: Mapping[str, HostChange]) -> list[str]:
    """Return the warnings for the restarts of etcd and the API servers; raises an error for a stale load balancer."""
    members = [name for name, change in changes.items() if change.restarts.get("etcd")]
    masters = [name for name, change in changes.items() if change.restarts.get("apiserver")]
    if not (members or masters):
        return []
    return [*balancer_checks.inspect(context), *outage_warnings(context.cluster, members, masters)]


def dns_warnings(session: Session) -> Iterator[str]:
    """Yield how scaler's CoreDNS differs from the inventory. People edit it in the cluster, so it is not changed."""
    settings = session.cluster.settings
    if not coredns.is_installed_by_scaler(settings):
        return
    try:
        deployment = read_own(session.kube, settings)
        config_map = session.kube.find(resources.CONFIG_MAPS, coredns.NAME, namespace=coredns.NAMESPACE)
    except ForbiddenError:
        return
    if deployment is None:
        return
    if deployment.image != settings.coredns_image:
        yield (
            f"CoreDNS runs {deployment.image}, not coredns_image, and is not changed; to change it: "
            f"{KUBECTL} set image deployment/coredns {shlex.quote(f'coredns={settings.coredns_image}')}"
        )
    if config_map is None:
        return
    corefile = config_map.get("data", {}).get("Corefile", "")
    upstreams = [servers.split() for servers in _FORWARD.findall(corefile) or [""]]
    if settings.coredns_forward.split() not in upstreams:
        yield (
            "the Corefile of CoreDNS differs from coredns_forward, and is not changed; to change it: "
            f"{KUBECTL} edit configmap coredns"
        )
