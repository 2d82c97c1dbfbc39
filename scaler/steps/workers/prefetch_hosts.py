"""Prefetch a worker's binaries and images to standby hosts, so that a join does not have to send them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.install.reference import bundle, stored
from scaler.steps.base import Irreversible, played, worker_binaries

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.gateways.local.store import Store
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

PLAYBOOK = "prefetch.yml"
# The module scaler_bundle checks this directory for each file, by SHA-256, before the file is sent.
CACHE = "/var/cache/scaler"
_LISTED = ["find", CACHE, "-maxdepth", "1", "-type", "f", "-exec", "sha256sum", "{}", "+"]


class HostsPrefetched(Irreversible):
    """Ensure that the host's cache has exactly the binaries and images of a worker of this cluster."""

    title = "Prefetch binaries and images"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        if settings.worker_model:
            return [f"keep in {CACHE} the programs that {settings.worker_model / stored.INDEX} lists, and no others"]
        binaries = ", ".join(f"{b.name} {b.version}" for b in worker_binaries(settings))
        lines = [f"keep in {CACHE}: {binaries}", "send what is not there, remove what no worker has any more"]
        if settings.runtime_source == "distribution":
            lines.append("install the distribution's container runtime where there is none")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the playbook on all hosts in parallel."""
        return prefetch(context, "standby", hosts)


def prefetch(context: StepContext, group: str, hosts: Sequence[Host]) -> Failures:
    """Fill the caches of ``hosts`` of ``group``; files that are already installed on a host are not sent to it."""
    if hosts and (directory := context.cluster.settings.worker_model):
        variables = bundle.cached(stored.read(directory))
        return played(context, bundle.PLAYBOOK, group, hosts, {host.name: variables for host in hosts})
    return played(context, PLAYBOOK, group, hosts, {}) if hosts else {}


def has_everything(ssh: Ssh, host: Host, store: Store, settings: Settings) -> bool:
    """Return whether the cache of ``host`` has exactly a worker's files, and the container runtime is installed."""
    if settings.worker_model:
        wanted = {each.sha256 for each in stored.read(settings.worker_model).programs.values()}
    elif settings.runtime_source == "distribution" and ssh.run(host, ["containerd", "--version"]).status != 0:
        return False
    else:
        wanted = {store.digest(binary) for binary in worker_binaries(settings)}
    listed = ssh.run(host, _LISTED, timeout=120)
    found = dict(line.split("  ", 1)[::-1] for line in listed.out.splitlines() if "  " in line)
    return found == {f"{CACHE}/{digest}": digest for digest in wanted}


PREFETCH_HOSTS = HostsPrefetched()
