"""Add workers to a cluster."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler import preflight
from scaler.clients import kube
from scaler.drain.worker_backends.survey import SURVEY
from scaler.errors import InputError, PreflightError
from scaler.inventory import preview
from scaler.model import versions
from scaler.model.summaries import host_list
from scaler.nodes.join import amendments, lost_names
from scaler.nodes.join.steps import kept_marks
from scaler.preflight import NEXT_STEP, HostFinding, refusals, warnings_in
from scaler.session import addresses
from scaler.workers.add import recipe
from scaler.workers.add.examination import Examination, examine
from scaler.workers.add.recipe import NodeState

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState
    from scaler.session.session import Session


class CheckedPlan(NamedTuple):
    """Hold a plan, the findings of its preflight, and the hosts that were refused (with ``keep_going``)."""

    plan: Plan
    findings: tuple[HostFinding, ...]
    refused: dict[str, str]


def prepare(
    session: Session, hosts: Sequence[Host], *, keep_going: bool, progress: Callable[[str], None]
) -> CheckedPlan:
    """Read the cluster, examine the new hosts, and return the plan; nothing is changed.

    Raises PreflightError with all findings of all hosts, unless ``keep_going`` is set and some hosts pass preflight.
    """
    session.require_local_files()
    cluster = session.cluster
    session.planning[SURVEY].start(session.ssh, cluster)
    # The inventory file may list a node by DNS name only. The session has since read its IP address from its Node,
    # so the session's copy of such a host replaces the caller's.
    resolved_members = {host.name: host for host in addresses.nodes_without_ip(cluster)}
    hosts = [resolved_members.get(host.name, host) for host in hosts]
    hosts = preview.as_members(cluster, hosts, "workers")
    progress(f"reading cluster {cluster.name}")
    state = kube.inspect(session.kube)
    check_version_skew(cluster, state)
    examined = examine(session, hosts, state, progress, keep_going=keep_going)

    _must_not_relabel(cluster, [host for host in hosts if examined.host_states[host.name] is NodeState.PRESENT])
    candidates = [host for host in hosts if examined.host_states[host.name] is not NodeState.PRESENT]
    refused = refusals(examined.findings)
    passing_names = [host.name for host in candidates if host.name not in refused]
    continues_with_others = keep_going and bool(passing_names)
    if refused and not continues_with_others:
        hint = NEXT_STEP
        if passing_names:
            hint += "; --keep-going would add the others: " + host_list(passing_names)
        raise preflight.error(examined.findings, hint)

    accepted = [host for host in hosts if host.name not in refused]
    plan = plan_join(session, state, accepted, examined)
    return CheckedPlan(plan, examined.findings, refused)


def _must_not_relabel(cluster: Cluster, workers: Sequence[Host]) -> None:
    """Refuse --label and --taint for ``workers`` that have joined already: a taint can evict their pods."""
    listed = cluster.hosts()
    if names := host_list(host.name for host in workers if host.own_marks != listed[host.name].own_marks):
        raise InputError(
            f"{names}: already a worker; --label and --taint are for hosts that join",
            hint=f"set node_labels and node_taints in {cluster.hosts_file}, then run: scaler apply",
        )


def plan_join(session: Session, state: ClusterState, hosts: Sequence[Host], examined: Examination) -> Plan:
    """Return the plan that adds ``hosts``, which passed preflight, with the warnings about them and the network."""
    names = {host.name for host in hosts}
    findings = [finding for finding in examined.findings if finding.subject in names]
    network = examined.network
    warnings = [*network.warnings, *warnings_in(findings)]
    rejoins = {name: rejoin for name, rejoin in examined.rejoins.items() if name in names}

    joining = [host for host in hosts if examined.host_states[host.name].needs_join]
    warnings += lost_names.findings(session, joining)
    joining_with_cidrs = [_with_kept_cidrs(host, rejoins.get(host.name)) for host in joining]
    # The build holds the steps and data that install new nodes; add the parts that differ for each host.
    build = session.installer.workers.complete_build(session, state, joining_with_cidrs, examined.build)

    # A silent host is powered on, but does not answer over SSH yet.
    to_boot = examined.off | examined.silent
    if to_boot:
        session.planning.postpone_preflight(to_boot, partial(_examine_after_boot, session))

    plan = recipe.plan(
        session.cluster,
        state,
        hosts,
        warnings=warnings,
        existing=network.settings_to_inherit(),
        build=build,
        to_boot=to_boot,
        rejoins=rejoins,
    )
    plan = amendments.add_to_plan(session, state, plan, examined.findings, to_boot)
    saved_labels_and_taints = kept_marks.read(session.kube, joining)
    return plan.model_copy(update={"marks": saved_labels_and_taints})


def _examine_after_boot(session: Session, hosts: Sequence[Host]) -> tuple[HostFinding, ...]:
    """Return the findings of preflight for ``hosts``, which did not answer when the plan was made."""
    state = kube.inspect(session.kube)
    return examine(session, hosts, state, booted=True).findings


def _with_kept_cidrs(host: Host, rejoin: Rejoin | None) -> Host:
    """Return ``host`` with the pod CIDRs that it keeps, for a cluster in which scaler allocates them."""
    if not (rejoin and rejoin.kept_cidrs):
        return host
    variables = {**host.variables, "node_pod_cidr": ",".join(rejoin.kept_cidrs)}
    return host.model_copy(update={"variables": variables})


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed.

    Raises PreflightError if any host fails preflight.
    """
    return prepare(session, plan.hosts, keep_going=False, progress=progress).plan


def check_version_skew(cluster: Cluster, state: ClusterState) -> None:
    """Raise PreflightError if the cluster's API servers do not support the version of the new kubelet."""
    wanted = cluster.settings.kubernetes_version
    if not versions.kubelet_may_join(wanted, state.server_version):
        raise PreflightError(
            f"the inventory's kubernetes_version {wanted} does not match the cluster's API server "
            f"{state.server_version}",
            hint="set kubernetes_version to that version, or up to 2 minor versions older (3 from 1.28 on)",
        )
