"""Compute the digest of a plan: equal on any machine and day while cluster, hosts and actions are the same.

Every field of a plan and of the cluster's settings counts, unless ``IGNORED`` lists it. Passwords and the paths of
this machine never count.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path

from pydantic import BaseModel, SecretStr

from scaler.model import certificates, clouds, etcd_data, inventory, node_marks, pools, power, worker_model
from scaler.model.drain import Drain
from scaler.model.plans.endpoint_change import EndpointChange
from scaler.model.plans.plan import AnyPlan, CombinedPlan, FromModel, Plan
from scaler.model.plans.sizing import Sizing
from scaler.model.plans.step import Tag
from scaler.model.redaction import forms
from scaler.model.upgrade import HostUpgrade

LENGTH = 16
IGNORED: dict[type[BaseModel], set[str]] = {
    # Explanations, and values that change with the pods or the time.
    AnyPlan: {"pods", "warnings", "untouched"},
    Plan: {"databases", "dns_nodes", "restored_nodes", "spared"},
    Sizing: {"chosen", "passed_over", "options"},
    node_marks.Marks: {"annotations"},
    FromModel: {"expires", "compared", "images"},
    certificates.Renewal: {"left", "away"},
    etcd_data.Restore: {"began"},
    EndpointChange: {"away", "local_files"},
    HostUpgrade: {"unfinished", "unverified"},
    pools.Operation: {"started", "request", "troubles"},
    # The fingerprint identifies a certificate; its place can be a path of this machine.
    certificates.DueCertificate: {"what", "new_ends", "reason"},
    # Files can hold secrets.
    worker_model.WorkerModel: {"texts"},
    # How this machine logs in, downloads and waits.
    inventory.Host: {"unresolved"},
    inventory.Connection: {"user", "jump", "jump_user", "way", "explicit", "python", "sudo_exe"},
    inventory.Settings: {"binaries", "timeout_factor"},
    power.Power: {"power_user", "power_ipmi_options"},
    clouds.Managed: {"kubectl", "endpoints", "poll_seconds", "timeout_factor"},
    clouds.Eks: {"profile"},
    clouds.Gke: {"transport"},
}


def digest_of(cluster: inventory.Cluster | clouds.CloudCluster, plan: AnyPlan, facts: object = None) -> str:
    """Return the digest of ``plan``; ``facts`` are identities and options that count, but are not in the plan."""
    content = {**_fields(plan), "steps": _steps(plan), "settings": cluster.settings, "facts": facts}
    if isinstance(plan, Plan) and isinstance(cluster, inventory.Cluster):
        content["skipped"] = list(plan.skipped)
        content["candidate hosts"] = [host for name, host in cluster.hosts().items() if name in plan.candidates]
        content["control plane"] = {name: host.connection for name, host in cluster.control_plane.items()}
    if isinstance(plan, CombinedPlan):
        del content["steps"]
        content["rounds"] = {number: digest_of(cluster, part) for number, part in enumerate(plan.rounds)}
    text = json.dumps(_canonical(content, cluster.directory), sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:LENGTH]


def _steps(plan: AnyPlan) -> object:
    """Return the steps in their order, or the steps of each host if the pods decide the order of the hosts."""
    steps = [spec for spec in plan.steps if not spec.matches(Tag.DEPENDS_ON_PODS)]
    rolling, sizing = getattr(plan, "is_rolling", False), getattr(plan, "sizing", None)
    if not (rolling or (sizing and sizing.chosen)):
        return dict(enumerate(steps))
    by_host, largest_batch = dict[str, dict[int, object]](), dict[str, int]()
    for spec in steps:
        largest_batch[spec.step] = max(len(spec.hosts), largest_batch.get(spec.step, 0))
        for name in spec.hosts or ("",):
            own = by_host.setdefault(name, {})
            own[len(own)] = _fields(spec) | {"hosts": None}
    # The pods also split the batches of a reboot or an upgrade, whose limit is a field of the plan.
    return {"by host": by_host, "largest batch": None if rolling else largest_batch}


def _fields(model: BaseModel) -> dict[str, object]:
    ignored = {name for kind in type(model).__mro__ for name in IGNORED.get(kind, ())}
    return {name: getattr(model, name) for name in type(model).model_fields if name not in ignored}


def _canonical(value: object, checkout: Path, name: str = "", *, of_inventory: bool = False) -> object:
    """Return ``value`` as JSON, with sorted lists; values ``of_inventory`` keep their order, and lose their secrets."""
    if isinstance(value, BaseModel):
        of_inventory |= isinstance(value, inventory.Host | inventory.Settings | clouds.Managed)
        value = _fields(value)
    if isinstance(value, Drain):
        value = asdict(value)
    if isinstance(value, Mapping):
        return {
            str(key): _canonical(item, checkout, str(key), of_inventory=of_inventory) for key, item in value.items()
        }
    if of_inventory and isinstance(value, list | tuple):
        # In a command, an option names the next word: --token VALUE.
        names = [name, *(word if str(word).startswith("-") and "=" not in str(word) else name for word in value)]
        return [
            _canonical(item, checkout, str(key), of_inventory=True) for item, key in zip(value, names, strict=False)
        ]
    if isinstance(value, list | tuple | set | frozenset):
        return sorted((_canonical(item, checkout) for item in value), key=lambda item: json.dumps(item, sort_keys=True))
    if value is None or isinstance(value, Path | SecretStr) or (of_inventory and forms.SECRET_NAME.search(name)):
        return None
    # The command of a hook may name a file of the checkout.
    return forms.redact(str(value).replace(f"{checkout}/", "./")) if of_inventory else str(value)
