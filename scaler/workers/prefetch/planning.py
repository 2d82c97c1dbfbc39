"""Find the files of a worker that hosts on standby do not have yet, to copy them in advance."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube
from scaler.clients.ssh import host_script, on_each
from scaler.errors import InputError, PreflightError, ScalerError
from scaler.model.findings import Finding
from scaler.nodes.join import file_sources
from scaler.preflight import NEXT_STEP
from scaler.workers.prefetch import recipe
from scaler.workers.scale.planning import find_pool

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


class PrefetchPlan(NamedTuple):
    """Hold a plan, and the hosts that could not be read, with the reason."""

    plan: Plan
    refused: dict[str, str]


def choose(cluster: Cluster, names: Sequence[str], pool: str | None) -> tuple[Host, ...]:
    """Return the hosts in ``names``; if it is empty, all hosts on standby, or those of ``pool``."""
    find_pool(cluster, pool)
    if not names:
        waiting = cluster.waiting(pool)
        if not waiting:
            whose = f"of pool {pool} " if pool else ""
            raise InputError(f"no host {whose}is on standby in {cluster.hosts_file}")
        return waiting
    known = {host.name: host for host in (*cluster.standby, *cluster.workers)}
    names = [host.name if (host := cluster.host_named(name)) else name for name in names]
    for name in names:
        if name not in known:
            raise InputError(
                f"{name} is neither on standby nor a worker in {cluster.hosts_file}",
                hint=f"hosts on standby: {', '.join(host.name for host in cluster.standby) or 'none'}",
            )
        if pool and known[name].pool != pool:
            raise InputError(f"{name} is not of pool {pool} in {cluster.hosts_file}")
    return tuple(known[name] for name in dict.fromkeys(names))


def prepare(session: Session, hosts: Sequence[Host], *, progress: Callable[[str], None]) -> PrefetchPlan:
    """Verify the binaries, check which of them ``hosts`` have, and return the plan; nothing is changed.

    A host that cannot be read is refused, and the plan is for the others; raises PreflightError if there are none.
    """
    settings, workers = session.cluster.settings, session.installer.workers
    workers.fetch_programs(session, hosts, progress)
    progress(f"reading {', '.join(host.name for host in hosts)}")

    def read(host: Host) -> bool:
        host_script.must_be_usable(session.ssh, host)
        return workers.is_prefetched(session.ssh, session.store, settings.for_host(host), host)

    results = on_each(hosts, read)
    refused = {n: e.with_hint for n, e in results.items() if isinstance(e, ScalerError)}
    refused |= {name: error.message for name, error in workers.refuse_hosts(session.ssh, hosts).items()}
    if refused and len(refused) == len(hosts):
        lines = [f"{name}: {why}" for name, why in refused.items()]
        raise PreflightError("\n".join(lines), hint=NEXT_STEP)
    accepted = [host for host in hosts if host.name not in refused]
    lacking = [host for host in accepted if results[host.name] is False]
    present = [host.name for host in accepted if results[host.name] is True]
    left_out = [Finding.impact("host-left-out", f"left out: {why}", subject=name) for name, why in refused.items()]
    plan = recipe.plan(session.cluster, lacking, present=present, warnings=left_out)
    if lacking:
        plan = file_sources.add_to_plan(session.cluster, kube.inspect(session.kube), plan)
    return PrefetchPlan(plan, refused)


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return prepare(session, plan.hosts, progress=progress).plan
