"""Install a node's files as one bundle and start its units, on all hosts in parallel."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.local.files import sha256
from scaler.clients.ssh import on_each
from scaler.engine.host_context import hosts_except, run_playbook
from scaler.errors import ScalerError, StepError
from scaler.install import settings_record
from scaler.install.installer import node_installer
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag
from scaler.nodes import send_ahead
from scaler.nodes.join.steps.issue_credentials import delete_token_or_warn
from scaler.nodes.join.steps.network import pod_networks

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

REMOVAL = "worker_remove.yml"
_RECEIPT = "/var/lib/scaler/worker.json"


class InstallWorker(Step):
    """Ensure that the host has the exact programs, units and configuration, and that the units run."""

    name = "worker_installed"
    title = "Install and start the node's services"
    phase = "Join the node"
    words = "install"
    tags: tuple[Tag, ...] = (Tag.INSTALLS_TEMPLATES,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        return node_installer(plan).describe_files(settings)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the installer's playbook on all hosts in parallel."""
        installer = node_installer(context.plan)
        # Send the binaries and images in the background, unless an earlier step has begun to send them.
        send_ahead.start_for_nodes(context, hosts)
        # Building the playbook's variables can fail, since some variables of a dual-stack node are read from its host.
        variables_or_errors = on_each(hosts, lambda host: installer.variables(context, host, hosts))
        failures: Failures = {}
        variables = {}
        for host in hosts:
            result = variables_or_errors[host.name]
            if isinstance(result, ScalerError):
                failures[host.name] = result.with_hint
            else:
                # The playbook records the claim on the host: which cluster and run own the installation.
                variables[host.name] = result | {"scaler_claim": _ownership_claim(context, host)}
        hosts_to_install = [host for host in hosts if host.name not in failures]
        failures |= send_ahead.install(
            context, installer.playbook, group="workers", hosts=hosts_to_install, variables=variables
        )
        for name in failures:
            # If the host cannot be reset later, it must not keep a valid token for the cluster.
            delete_token_or_warn(context, name)
        _record_settings(context, hosts_except(hosts, failures))
        return failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Stop the units and restore the host's previous state; a node that was installed before stays."""
        if _was_installed_before(context, host):
            message = "it was installed as a node before this run: its files and services stay"
            context.warn(Finding.note("installed-before", message, subject=host.name))
            return
        variables = {host.name: {"scaler_pod_networks": pod_networks(context)}}
        if failures := run_playbook(context, REMOVAL, "workers", [host], variables):
            raise StepError(f"{host.name} could not be cleaned: {failures[host.name]}")


class InstallModel(InstallWorker):
    """Install a node of an adopted cluster like its reference node."""

    name = "model_installed"
    title = "Install and start the reference node's services"
    tags = ()


def _record_settings(context: StepContext, hosts: Sequence[Host]) -> None:
    """Annotate the Nodes of the ``hosts`` that got all their files from the inventory in this run."""
    if context.cluster.settings.adopted:
        return
    names_by_digest: dict[str, list[str]] = {}
    try:
        for host in hosts:
            if not _keeps_control_plane(context, host):
                digest = settings_record.digest(context.cluster, host, master=context.is_master(host))
                names_by_digest.setdefault(digest, []).append(host.name)
        for digest, names in names_by_digest.items():
            context.kube.annotate(names, {settings_record.ANNOTATION: digest})
    except ScalerError as error:
        message = f"cannot record the settings of the new nodes: {error.message}"
        context.warn(Finding.action("settings-not-recorded", message, fix="to record them: scaler apply"))


def _keeps_control_plane(context: StepContext, host: Host) -> bool:
    """Return whether ``host`` was a master before this run, so that its control plane may have older files."""
    if context.plan.creates_cluster:
        return _was_installed_before(context, host)
    return any(master.name == host.name for master in context.cluster.masters)


def _was_installed_before(context: StepContext, host: Host) -> bool:
    """Return whether another run first installed the node; the plan cannot know that of a host that was off."""
    result = context.ssh.run(host, ["cat", _RECEIPT])
    first_run = ""
    with suppress(ValueError):
        receipt = json.loads(result.out)
        first_run = receipt.get("first_run") or receipt.get("claim", {}).get("run", "")
    if first_run:
        return not context.is_ours(first_run, host.name)
    return host.name in context.plan.rejoins


def _ownership_claim(context: StepContext, host: Host) -> dict[str, str]:
    """Return the owner to record in the receipt on ``host``: cluster, node, run, and the digest of the CA.

    The receipt is the file in which a host records what scaler has installed on it.
    """
    secrets_directory = context.secrets(host.name)
    ca_digest = sha256(secrets_directory / "ca.crt")
    return {"cluster": context.cluster.name, "node": host.name, "run": context.run, "ca": ca_digest}


INSTALL_WORKER = InstallWorker()
INSTALL_MODEL = InstallModel()
