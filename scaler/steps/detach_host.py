"""Find what to delete on a worker that another installer set up, and report the credentials and files that stay."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.checks import credentials, node_parts
from scaler.checks.credentials import ClusterIdentity
from scaler.checks.preflight.leftovers import OF_WORKERS
from scaler.checks.preflight.routes import overlapping
from scaler.gateways import kubeconfig
from scaler.steps.host_identity import seen

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.checks.credentials import Credentials
    from scaler.checks.node_parts import Parts
    from scaler.gateways.playbooks import HostRun
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

PROMISES = (
    "verify that it is the same machine; stop Kubernetes' containers; unmount the kubelet's volumes",
    "delete kube-proxy's rules and the node's credentials",
    "its other files stay; credentials that are left, and files to remove before it can join again, are reported",
)


class Detached(NamedTuple):
    """Hold a node's units and directories, and the credentials on its host."""

    parts: Parts
    credentials: Credentials

    @property
    def variables(self) -> dict[str, Any]:
        """Return the playbook's variables."""
        return {
            "programs": list(self.parts.programs),
            "runtime": self.parts.runtime,
            "directory": self.parts.directory,
            "credentials": list(self.credentials.own),
            "leftovers": list(OF_WORKERS),
        }


def inspect(context: StepContext, host: Host) -> Detached | None:
    """Read the node's parts on ``host``; return None if neither a Node nor a kubeconfig shows that it is ours."""
    config = context.cluster.settings.admin_kubeconfig
    admin = kubeconfig.read(config)
    known = seen(context.plan, host.name)
    # scaler may run on a worker, and needs its own kubeconfig to finish.
    here = Path("/etc/machine-id").is_file() and Path("/etc/machine-id").read_text().strip() == known.machine_id
    parts = node_parts.inspect(context.ssh, host)
    identity = ClusterIdentity(admin.ca.decode(), admin.server)
    found = credentials.inspect(context.ssh, host, parts, identity, spared=str(config) if here else "")
    return Detached(parts, found) if known.uid or found.proven else None


def report_leftovers(context: StepContext, name: str, found: Detached, done: HostRun) -> None:
    """Report the credentials that stay on the host called ``name``, and what prevents it from joining again."""
    context.later.pop(name, None)
    left = found.credentials.others
    reported = [result for result in done.results.values() if "leftovers" in result]
    value: Mapping[str, Any] = reported[0] if reported else {"leftovers": [], "routes": []}
    routes = dict.fromkeys(text for text, _ in overlapping(value["routes"], context.cluster.settings))
    leftovers = [*value["leftovers"], *(f"route {text}" for text in routes)]
    if not (found.parts.units or left or leftovers):
        return
    lines = ["another installer set it up, so its other files stay"]
    if left:
        lines.append(f"delete these credentials: {', '.join(f'{each.path} ({each.gives})' for each in left)}")
        context.measures.setdefault("credentials_left", {})[name] = [each._asdict() for each in left]
    if leftovers:
        lines.append(f"before you add {name} again, remove: {', '.join(leftovers)}; then restart its container runtime")
    context.postpone(name, "; ".join(lines))
