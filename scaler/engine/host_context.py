"""Provide what all steps on hosts share: their context and the playbook runner."""

from __future__ import annotations

import secrets
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.clients.clock import difference
from scaler.clients.local import user_files
from scaler.clients.ssh import AccessError, on_each
from scaler.engine import down_balancers
from scaler.engine.context import RunContext
from scaler.engine.roster import Roster
from scaler.errors import ScalerError, StepError, UnreachableError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Sequence
    from pathlib import Path

    from scaler.clients.ansible.playbooks import HostRun, Playbooks
    from scaler.clients.etcd import Etcd
    from scaler.clients.local.store import Store
    from scaler.clients.ssh import RetryingSsh
    from scaler.install.installer import Installer
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures
    from scaler.model.verify_pods import VerifyPods
    from scaler.preflight import HostFinding


# How often a playbook runs on a host that is lost: one that is shutting down may respond once more and be lost again.
PLAYBOOK_ATTEMPTS = 3


@dataclass(kw_only=True)
class StepContext(RunContext):
    """Provide everything that a step on hosts may use.

    ``masters`` are the masters whose API server is in service: first in the inventory's order, then new ones as they
    join. ``own_members`` are the IDs of the etcd members that runs of scaler added.
    ``answered`` are the hosts that responded in this run: if the connection to one of them is lost, scaler waits for
    it. ``ssh`` does so itself and repeats the command, so use it only for commands that may run twice.
    """

    cluster: Cluster
    plan: Plan
    ssh: RetryingSsh
    playbooks: Playbooks
    installer: Installer
    store: Store
    scratch: Path
    snapshots: Path
    etcd: Etcd
    masters: list[Host]
    own_members: set[int] = field(default_factory=set)
    answered: set[str] = field(default_factory=set)
    # The load balancers that this command leaves out, with the cause.
    balancers_down: dict[str, ScalerError] = field(default_factory=dict)
    # Runs the session's preflight on hosts that were powered off during planning.
    preflight: Callable[[Sequence[Host]], Sequence[HostFinding]] | None = None
    # By host: the preflight checks that asked for a preparation.
    rechecks: dict[str, Callable[[], Sequence[HostFinding]]] = field(default_factory=dict)
    # The new nodes whose name servers may lack names of the site.
    without_dns: set[str] = field(default_factory=set)
    # The engine asks for the roster twice in each step, so the workers are counted once for each inventory.
    _roster: Roster | None = field(default=None, init=False)
    _roster_of: Cluster | None = field(default=None, init=False)

    @property
    def api_version(self) -> str:
        """Return the version of the API servers."""
        return self.cluster.settings.kubernetes_version

    @property
    def traffic_wait_seconds(self) -> int:
        """Return the time that load balancers get to notice a node that comes or goes."""
        return self.cluster.settings.traffic_wait_seconds

    @property
    def drain_surge(self) -> bool:
        """Return whether a drain may start the replacement of a pod before its eviction."""
        return self.cluster.settings.drain_surge

    @property
    def verify_image(self) -> str:
        """Return the image of the verification pods."""
        return self.cluster.settings.verify_image

    @property
    def verify_addresses(self) -> tuple[str, ...]:
        """Return the addresses that pods must reach."""
        return self.cluster.settings.verify_addresses

    @property
    def verify_pods(self) -> VerifyPods:
        """Return the settings of the verification pods."""
        return self.cluster.settings.verify_pods

    def roster(self) -> Roster:
        """Return the names of the inventory's masters and etcd hosts, and the number of its workers."""
        if self._roster is None or self._roster_of is not self.cluster:
            masters = tuple(host.name for host in self.cluster.masters)
            etcd = tuple(host.name for host in self.cluster.etcd)
            workers_without_masters = self.cluster.working()
            self._roster = Roster(masters=masters, etcd=etcd, workers=len(workers_without_masters))
            self._roster_of = self.cluster
        return self._roster

    def finish(self) -> None:
        """Finish the run, and tell the operator how to update each load balancer that was down during it."""
        super().finish()
        for finding in down_balancers.balancer_warnings(self.plan, self.cluster, self.balancers_down):
            self.postpone(finding.subject, finding)

    def clock_difference(self) -> float:
        """Return the minimum clock difference, in seconds, between this machine and the first host that responds."""
        for host in (*self.masters, *self.plan.hosts):
            with suppress(UnreachableError):
                return difference(self.clock, partial(self._read_time, host))
        raise UnreachableError("no host reports its time", hint="check the network and sshd")

    def _read_time(self, host: Host) -> float:
        """Return the Unix time on ``host``."""
        return float(self.ssh.run(host, ["date", "+%s.%N"]).out)

    def secrets(self, name: str) -> Path:
        """Create and return the private directory ``name`` for a host's credentials; it is deleted after the run."""
        directory = self.scratch / name
        directory.mkdir(mode=0o700, exist_ok=True)
        return directory

    @property
    def has_stacked_etcd(self) -> bool:
        """Return whether etcd runs on the masters, one member each, and not on its own hosts."""
        return self.cluster.has_stacked_etcd

    def was_member(self, host: Host) -> bool:
        """Return whether ``host`` joins again without a removal before; what other hosts have for it is not undone."""
        members = (*self.cluster.masters, *self.cluster.workers)
        return host.name in self.plan.rejoins and any(host.name == member.name for member in members)

    def is_master(self, host: Host) -> bool:
        """Return whether ``host`` is a master, or becomes one by this plan."""
        new_masters = self.plan.hosts if self.plan.adds_to == "masters" else ()
        becomes_master = any(host.name == master.name for master in new_masters)
        return becomes_master or any(host.name == master.name for master in self.cluster.masters)


def failures_on(hosts: Iterable[Host], work: Callable[[Host], None]) -> Failures:
    """Run ``work`` for all ``hosts`` in parallel; return the error, with its hint, of each host on which it failed."""
    # on_each catches errors: each host's name maps to its ScalerError, or to None if the work succeeded.
    errors = on_each(hosts, work)
    return {name: error.with_hint for name, error in errors.items() if error}


def run_checked(context: StepContext, host: Host, argv: Sequence[str], *, failed: str, timeout: float = 60) -> str:
    """Run a command on ``host`` and return its output; raises StepError with ``failed`` and the command's error."""
    result = context.ssh.run(host, argv, timeout=timeout)
    if result.status != 0:
        raise StepError(f"{failed}: {result.err.strip()}")
    return result.out


def hosts_except(hosts: Iterable[Host], names: Container[str]) -> list[Host]:
    """Return the ``hosts`` whose name is not in ``names``, which may also be a mapping by host name."""
    return [host for host in hosts if host.name not in names]


def run_playbook(
    context: StepContext,
    playbook: str,
    group: str,
    hosts: Iterable[Host],
    host_variables: dict[str, dict[str, Any]],
    *,
    check: bool = False,
) -> Failures:
    """Run ``playbook`` on ``hosts`` of ``group`` with the cluster's settings; return each host's failure.

    ``host_variables`` override each host's variables from the inventory. With ``check`` nothing is changed, as with
    ``ansible-playbook --check``.

    If the connection to a host is lost, scaler waits for the host and makes another attempt there: a task that is still
    running is not started a second time, its result is collected.
    """
    pending = list(hosts)
    inventory_with_overrides = {
        host.name: _inventory_variables(context, host) | host_variables.get(host.name, {}) for host in pending
    }
    common_variables = _play_variables(context)
    failures: Failures = {}
    for _ in range(PLAYBOOK_ATTEMPTS):
        host_runs = context.playbooks.run(
            playbook,
            pending,
            common_variables,
            group=group,
            host_variables=inventory_with_overrides,
            progress=context.say,
            check=check,
        )
        _count_payload_bytes(context, host_runs)
        if not check:
            _report_notices(context, host_runs)
            _record_leftovers(context, host_runs)
        _update_failures(failures, host_runs)

        disconnected_names = {name for name, host_run in host_runs.items() if host_run.lost}
        # context.answered names the hosts that this scaler command has reached. Add the hosts that stayed connected.
        context.answered.update(host_runs.keys() - disconnected_names)
        # Wait for a disconnected host only if it was reached before. A host that never answered keeps its failure.
        names_to_wait_for = disconnected_names.intersection(context.answered)
        hosts_to_wait_for = [host for host in pending if host.name in names_to_wait_for]
        pending, failed_logins = _reconnect(context, hosts_to_wait_for)
        failures |= failed_logins
        if not pending:
            break
    return failures


def _inventory_variables(context: StepContext, host: Host) -> dict[str, Any]:
    """Return the variables of ``host`` in the inventory, with its architecture."""
    arch = context.cluster.settings.for_host(host).kubernetes_arch
    variables = context.cluster.variables_of(host, master=context.is_master(host))
    return {**user_files.with_plain_sources(variables, context.scratch), "kubernetes_arch": arch}


def _update_failures(failures: Failures, host_runs: dict[str, HostRun]) -> None:
    """Update ``failures`` in place from ``host_runs``: only the last run of a playbook on a host counts."""
    for name, host_run in host_runs.items():
        failures.pop(name, None)
        if host_run.failure:
            failures[name] = host_run.failure


def _play_variables(context: StepContext) -> dict[str, Any]:
    """Return the playbook variables that are the same for all hosts.

    ``scaler_operation`` is a new random ID. The caller reuses it when it repeats a playbook after a lost connection, so
    that the host recognizes the repetition.
    """
    # verify_pods and hooks are left out: Ansible would evaluate Jinja in their annotations and arguments.
    settings = context.cluster.settings.model_dump(mode="json", exclude_none=True, exclude={"verify_pods", "hooks"})
    return {
        **user_files.with_plain_sources(settings, context.scratch),
        "scaler_store": str(context.store.root),
        "scaler_operation": f"{context.run}-{secrets.token_hex(4)}",
    }


def _reconnect(context: StepContext, lost: Sequence[Host]) -> tuple[list[Host], Failures]:
    """Wait for the ``lost`` hosts; return the hosts that answer again, and a failure for each refused login."""
    for host in lost:
        context.say(f"lost connection to {host.name}; retrying for {context.cluster.settings.reconnect_seconds} s")
    # ssh.run itself retries the connection. A host's outcome is the command's result, or the error that was raised.
    outcomes = on_each(lost, lambda host: context.ssh.run(host, ["true"], timeout=10))
    reconnected = [host for host in lost if not isinstance(outcomes[host.name], ScalerError)]
    failed_logins = {name: error.with_hint for name, error in outcomes.items() if isinstance(error, AccessError)}
    return reconnected, failed_logins


def _count_payload_bytes(context: StepContext, host_runs: dict[str, HostRun]) -> None:
    """Add the bytes that a playbook's tasks have sent to the run's measures."""
    for host_run in host_runs.values():
        for task in host_run.results.values():
            add_measure(context, "payload_bytes", task.get("payload_bytes", 0))


def add_measure(context: StepContext, name: str, amount: int) -> None:
    """Add ``amount`` to the run's measure ``name``."""
    context.measures[name] = context.measures.get(name, 0) + amount


def _report_notices(context: StepContext, host_runs: dict[str, HostRun]) -> None:
    """Report the "notices" of each task, which explain what became of a file, and its "faults"."""
    for name, host_run in host_runs.items():
        for task in host_run.results.values():
            for notice in task.get("notices", ()):
                context.warn(Finding.note("file-notice", notice, subject=name))
            for fault in task.get("faults", ()):
                context.warn(Finding.action("host-setting-fails", fault, fix="correct that on the host", subject=name))


def _record_leftovers(context: StepContext, host_runs: dict[str, HostRun]) -> None:
    """Record in the run's measures what a reset has left on each host; a task reports that under the key "stays"."""
    for name, host_run in host_runs.items():
        for task in host_run.results.values():
            if leftovers := task.get("stays"):
                leftovers_by_host = context.measures.setdefault("left_on_hosts", {})
                leftovers_by_host[name] = leftovers
                context.warn(Finding.note("left-on-host", f"it keeps {'; '.join(leftovers)}", subject=name))
