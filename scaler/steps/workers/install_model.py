"""Install the files of the worker model as one bundle and start its units, on all hosts in parallel."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.gateways.ssh.addresses import interfaces
from scaler.install.reference import bundle
from scaler.model.endpoints import routable_ipv6
from scaler.model.worker_model import NodeValues
from scaler.steps.base import played
from scaler.steps.workers.install_worker import WorkerInstalled, claim

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import FromModel, Plan
    from scaler.steps.base import Failures, StepContext


class ModelInstalled(WorkerInstalled):
    """Ensure that the host has what the reference node has, and that its units run."""

    title = "Install and start the reference node's services"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        found = model_of(plan)
        model, same = found.model, f", as the running node {found.compared} has them" if found.compared else ""
        source = "a node" if plan.from_master else settings.worker_model
        return [
            f"write the {len(model.files)} files of {source}{same}",
            f"write {', '.join(PurePosixPath(path).name for path in model.programs)}",
            f"create missing directories; start {', '.join(unit.removesuffix('.service') for unit in model.units)}",
            *(f"import the image {image}" for image in found.images),
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the playbook on all hosts in parallel."""
        found = model_of(context.plan)
        # Masters join one after the other, so the earlier ones of this run are nodes too.
        nodes = [host for host in (*context.masters, *hosts) if host.name in context.pod_cidrs]
        routes = found.routes | {host.address: context.pod_cidrs[host.name] for host in nodes}
        model = found.model.with_masters({master.name: master.address for master in context.masters})
        variables = {
            host.name: bundle.present(model, values_of(context, host), routes, found.images, context.secrets(host.name))
            | {"scaler_claim": claim(context, host)}
            for host in hosts
        }
        return played(context, bundle.PLAYBOOK, "workers", hosts, variables)


def model_of(plan: Plan) -> FromModel:
    """Return how ``plan`` builds its workers."""
    if plan.from_model is None:
        raise StepError("internal error: the plan has no worker model")
    return plan.from_model


def values_of(context: StepContext, host: Host) -> NodeValues:
    """Return the values of the model's placeholders for ``host``."""
    second = ""
    if model_of(context.plan).model.uses("node_ip6"):
        links = interfaces(context.ssh, host)
        second = routable_ipv6(address for address, link in links.items() if link == links.get(host.address))
    return NodeValues(host.name, host.address, second, context.pod_cidrs.get(host.name, ""))


INSTALL_MODEL = ModelInstalled()
