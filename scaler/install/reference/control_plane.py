"""Derive from the masters' flags how the control plane treats a node: name lookup, pod CIDR, certificate lifetime."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.model.durations import parse
from scaler.model.worker_model import ControlPlane

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


def from_flags(masters: Sequence[Mapping[str, str]], *, network_daemonset: bool, api_port: int) -> ControlPlane:
    """Return the control plane's settings; ``masters`` has each master's API server and controller manager flags."""
    # Without a cloud provider a Node has only these two kinds of address.
    first = [
        re.findall("Hostname|InternalIP", each.get("kubelet-preferred-address-types", "Hostname"))[:1]
        for each in masters
    ]
    durations = [value for each in masters for flag, value in each.items() if flag.endswith("cluster-signing-duration")]
    days = [(parse(text) or 0) // 86400 for text in durations]
    return ControlPlane(
        needs_names=["Hostname"] in first,
        allocates_pod_cidrs=any(
            each.get("allocate-node-cidrs", "0").lower() not in {"false", "f", "0"} for each in masters
        ),
        network_daemonset=network_daemonset,
        api_port=api_port,
        certificate_days=min(days, default=ControlPlane().certificate_days),
    )
