"""Compare hosts with the inventory, refuse what apply cannot change, and give the steps the files to write."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import kubeconfig, pods
from scaler.clients.probes.etcd_data import QUOTA_BYTES
from scaler.clients.ssh import on_each
from scaler.errors import InputError, IntegrityError, PreflightError, ScalerError, StepError
from scaler.host.unit_files import parse_unit
from scaler.install.masters import QUOTA
from scaler.maintenance.settings import outages
from scaler.maintenance.settings.compare import credentials, drains, fixed, installation, join_checks, objects, tokens
from scaler.maintenance.settings.compare.facts import unit_path
from scaler.maintenance.settings.compare.files import HostFiles
from scaler.maintenance.settings.compare.validation import FileValidator
from scaler.maintenance.settings.compare.values import EffectiveValues
from scaler.model import edited_files
from scaler.model.findings import Finding, FindingKind
from scaler.model.settings_change import HostChange
from scaler.model.summaries import as_lines, host_list
from scaler.network.load_balancers.on_hosts import KEEPALIVED_CONFIGURATION
from scaler.preflight import priorities
from scaler.preflight import settings as own_settings

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from scaler.clients.probes.components.collect import Unit
    from scaler.clients.ssh import Ssh
    from scaler.inventory.role_files import RoleFile
    from scaler.model.inventory import Cluster, Host
    from scaler.model.settings_change import ServiceGroup
    from scaler.model.state import ClusterState
    from scaler.session.session import Session


class HostComparison(NamedTuple):
    """What changes on a host; ``conflicts`` are differences that stay. The sentences lack the host's name."""

    change: HostChange
    warnings: tuple[Finding, ...]
    conflicts: tuple[str, ...]
    machine_id: str
    # The warnings that are differences from the inventory.
    left_to_operator: tuple[Finding, ...] = ()
    # The warnings about edits by hand that stay.
    kept_edits: tuple[Finding, ...] = ()


def compare_hosts(
    session: Session, state: ClusterState, hosts: Sequence[Host], progress: Callable[[str], None]
) -> dict[str, HostComparison | ScalerError]:
    """Return the comparison of each host, or why it is skipped; raises an error for what apply must refuse."""
    cluster = session.cluster

    def read(host: Host) -> HostFiles:
        node = state.node(host.name)
        pod_cidrs = node.spec.pod_cidrs if node else ()
        files = HostFiles(cluster, session.ssh, host, {"node_pod_cidr": ",".join(pod_cidrs)})
        _must_not_be_left_behind(files)
        files.compare_binaries(session.ssh, session.store)
        return files

    for refusal in installation.other_version(cluster.settings, "kube-apiserver", state.server_version):
        raise PreflightError(refusal.message, hint=f"nothing was changed; {refusal.fix}")
    progress("comparing the files of " + host_list(host.name for host in hosts))
    outcomes = on_each(hosts, read)
    results: dict[str, HostComparison | ScalerError] = {}
    compared: dict[str, HostFiles] = {}
    for name, outcome in outcomes.items():
        if isinstance(outcome, InputError | IntegrityError):
            raise outcome
        if isinstance(outcome, ScalerError):
            results[name] = outcome
        else:
            compared[name] = outcome

    _must_accept_files(session, compared)
    for name, error in _check_as_joins(session, state, compared).items():
        results[name] = error
        del compared[name]
    masters = [files for files in compared.values() if "master" in files.bundles]

    changes = _changes(session, state, compared)
    if masters:
        first = masters[0].host.name
        changes[first] = changes[first].model_copy(update={"dns": objects.compare_dns(masters[0], session.kube)})
    for name, change in changes.items():
        files = compared[name]
        if node := state.node(name):
            objects.compare_node(files, node)
        conflicts = (*files.conflicts, *installation.other_programs(files, session.store))
        results[name] = HostComparison(
            change,
            tuple(files.warnings),
            conflicts,
            files.installed.machine_id,
            tuple(files.left_to_operator),
            tuple(files.kept_edits),
        )
    return {host.name: results[host.name] for host in hosts}


def compare_without_api(
    session: Session, hosts: Sequence[Host], progress: Callable[[str], None]
) -> dict[str, HostFiles]:
    """Return the files of each host that can be read; raises an error for settings that apply must refuse."""
    progress("comparing the files of " + host_list(host.name for host in hosts))
    compared = {}
    for name, outcome in on_each(hosts, lambda host: HostFiles(session.cluster, session.ssh, host, {})).items():
        if isinstance(outcome, InputError):
            raise outcome
        if not isinstance(outcome, ScalerError):
            compared[name] = outcome
    _must_accept_files(session, compared)
    return compared


def _must_accept_files(session: Session, compared: Mapping[str, HostFiles]) -> None:
    """Raise PreflightError for new files that a host must not get; this needs no API."""
    cluster = session.cluster
    # With another version or endpoint, the files would differ in many ways that only follow from it.
    _refuse(cluster, {name: list(_installation_refusals(files)) for name, files in compared.items()})
    _refuse(cluster, outages.refusals(session.ssh, compared))
    validator = FileValidator(session.store)
    masters = [files for files in compared.values() if "master" in files.bundles]
    _refuse(cluster, {name: list(_file_refusals(files, masters, validator)) for name, files in compared.items()})
    _refuse(cluster, _priority_refusals(cluster, compared))


def files_to_write(cluster: Cluster, ssh: Ssh, host: Host, change: HostChange, group: ServiceGroup) -> list[RoleFile]:
    """Return the wanted files of ``group``; raises StepError unless each is as planned, or is written."""
    files = HostFiles(cluster, ssh, host, change.own_variables)
    planned = {file.path: file for file in change.files if file.group == group and not file.binary}
    pending = {path: file for path, file in files.changes.items() if file.group == group or path in planned}
    unplanned = [path for path, file in pending.items() if file != planned.get(path)]
    unplanned += [path for path, file in planned.items() if path not in pending and not files.is_done(file)]
    if unplanned:
        raise StepError(
            f"{', '.join(unplanned)} has changed since the plan, on {host.name} or in the inventory",
            hint="plan again: scaler apply",
        )
    return [files.wanted[path] for path, file in planned.items() if file.action != "delete"]


def _must_not_be_left_behind(files: HostFiles) -> None:
    """Raise PreflightError for a worker that an upgrade or a move of the endpoint has not reached."""
    name = files.host.name
    settings = files.cluster.settings
    if files.is_master_or_member:
        return
    for refusal in installation.other_versions(files):
        raise PreflightError(f"{name}: {refusal.message}", hint=refusal.fix)
    server = installation.kubelet_server(files)
    if not server or any(installation.other_services(files)):
        return
    # If the administrator still uses that server too, only the inventory was changed.
    if server != kubeconfig.read(settings.admin_kubeconfig).server:
        raise PreflightError(
            f"{name}: its kubelet uses {server}, which is not api_endpoint",
            hint=f"run: scaler set-endpoint --address {settings.api_endpoint}",
        )


def _installation_refusals(files: HostFiles) -> Iterator[Finding]:
    if refusals := list(installation.other_services(files)):
        yield from refusals
        return
    yield from installation.other_versions(files)
    yield from installation.other_listeners(files)
    if server := installation.kubelet_server(files):
        yield installation.moved_endpoint(files.cluster.settings, f"the kubelet uses {server}")
    if files.is_master_or_member:
        yield from credentials.other_cas(files)
        yield from credentials.missing_names(files)


def _file_refusals(files: HostFiles, masters: Sequence[HostFiles], validator: FileValidator) -> Iterator[Finding]:
    """Yield why the host must not get its new files, and add the warnings about them."""
    if not files.changes:
        return
    for service in files.services:
        old_unit = files.installed.unit(service, files.old_texts | files.before_edits)
        new_unit = files.installed.unit(service, files.new_texts | files.wanted_edits)
        if old_unit == new_unit:
            continue
        old = EffectiveValues.of_unit(old_unit)
        new = EffectiveValues.of_unit(new_unit)
        yield from list(fixed.refusals(service, old, new)) or validator.refusals(files, old_unit, new_unit)
        files.warnings += _overriding_drop_ins(files, new_unit)
        if service == "etcd":
            yield from _small_quota(old, new, files.installed.etcd_bytes)
        if service == "kube-proxy" and old.first(*drains.PROXY_MODE) != new.first(*drains.PROXY_MODE):
            message = "kube-proxy may leave rules of its old mode"
            fix = f"afterwards run: scaler reboot {files.host.name}"
            files.warnings.append(Finding.action("old-proxy-rules", message, fix=fix))
    if "master" in files.bundles:
        yield from credentials.unsafe_encryption(files, masters)
        yield from tokens.refusals(files, masters)
    yield from _as_refusals(files, own_settings.check_running(files.cluster, files.host, files.services))


def _check_as_joins(session: Session, state: ClusterState, compared: Mapping[str, HostFiles]) -> dict[str, ScalerError]:
    """Refuse the new settings of nodes that a join would refuse; return the errors of hosts that cannot be probed."""
    # For a node that is not Ready, the new settings may be the repair.
    hosts = [compared[node.name].host for node in state.nodes if node.ready and node.name in compared]
    outcomes = on_each(hosts, lambda host: join_checks.new_violations(session.ssh, compared[host.name]))
    errors = {}
    refusals = {}
    for name, outcome in outcomes.items():
        if isinstance(outcome, ScalerError):
            errors[name] = outcome
        else:
            refusals[name] = list(_as_refusals(compared[name], outcome))
    _refuse(session.cluster, refusals, "fix the hosts or correct the inventory, then run: scaler apply")
    return errors


def _priority_refusals(cluster: Cluster, compared: Mapping[str, HostFiles]) -> dict[str, list[Finding]]:
    """Check Keepalived's priorities; a load balancer that was not read counts with that of the inventory."""
    before = priorities.of_inventory(cluster, cluster.loadbalancers)
    after = dict(before)
    balancers = [files for files in compared.values() if KEEPALIVED_CONFIGURATION in files.wanted]
    for files in balancers:
        for by_host, texts in ((before, files.old_texts | files.before_edits), (after, files.new_texts)):
            if priority := edited_files.priority(texts[KEEPALIVED_CONFIGURATION]):
                by_host[files.host.name] = priority
    if not balancers:
        return {}
    first = max(balancers, key=lambda files: after.get(files.host.name, 0))
    return {first.host.name: list(_as_refusals(first, priorities.findings(before, after)))}


def _as_refusals(files: HostFiles, findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the ``findings`` that fail preflight, and add the others to the host's warnings."""
    for finding in findings:
        if finding.kind is FindingKind.unmet:
            yield Finding.unmet("setting-fails-preflight", finding.message, fix=finding.fix)
        else:
            files.warnings.append(finding)


def _overriding_drop_ins(files: HostFiles, unit: Unit) -> Iterator[Finding]:
    path = unit_path(unit.component)
    for drop_in in unit.files[1:]:
        if path in files.changes and parse_unit(drop_in.text).value("ExecStart"):
            message = f"{drop_in.path} overrides the command line of {path}, whose flags have no effect"
            fix = f"make the change in that drop-in too, and restart {unit.component}"
            yield Finding.unmet("unit-overridden", message, fix=fix)


def _small_quota(old: EffectiveValues, new: EffectiveValues, database_bytes: int) -> Iterator[Finding]:
    names = (f"--{QUOTA}", QUOTA)
    quota = new.first(*names, default="0")
    if quota != old.first(*names, default="0") and quota.isdecimal() and (int(quota) or QUOTA_BYTES) <= database_bytes:
        yield fixed.refusal(
            f"etcd's database has {database_bytes} bytes, more than the new {QUOTA}: it would refuse all writes",
            "raise the quota in etcd_config",
        )


def _refuse(cluster: Cluster, refusals_by_host: Mapping[str, Sequence[Finding]], *last_hints: str) -> None:
    """Raise one PreflightError for all refusals, if there are any."""
    hosts_by_refusal: dict[Finding, list[str]] = {}
    for name, refusals in refusals_by_host.items():
        for refusal in refusals:
            hosts_by_refusal.setdefault(refusal, []).append(name)
    if not hosts_by_refusal:
        return
    messages = []
    hints = ["nothing was changed"]
    for refusal, names in hosts_by_refusal.items():
        messages.append(host_list(names) + f": {refusal.message}")
        hints.append(refusal.fix)
        if refusal.cause == fixed.NEEDS_NEW_HOST:
            hints.append(f"or replace each of these hosts: {_replacement(cluster, names)}")
    raise PreflightError(as_lines(messages), hint="; ".join(dict.fromkeys([*hints, *last_hints])))


def _replacement(cluster: Cluster, names: Sequence[str]) -> str:
    """Return the commands that replace the first worker and the first master among ``names``."""
    workers = [f"scaler replace-node {host.name}" for host in cluster.working() if host.name in names]
    masters = [f"scaler replace-master {host.name} HOST" for host in cluster.masters if host.name in names]
    return ", ".join(workers[:1] + masters[:1]) or f"scaler add-etcd HOST, then scaler remove-etcd {names[0]}"


def _changes(session: Session, state: ClusterState, compared: Mapping[str, HostFiles]) -> dict[str, HostChange]:
    """Return the change of each host. Only the pods of nodes with less allocatable resources are read."""
    changes = {}
    lowered: dict[str, dict[str, int]] = {}
    for name, files in compared.items():
        restarts = files.restarts()
        reason = ""
        stale_files: set[str] = set()
        for texts in files.texts_in_use() if "node" in restarts else ():
            check = drains.DrainCheck(files, texts, state.node(name))
            reason = reason or check.reason()
            stale_files.update(check.stale_state_files())
            lowered.setdefault(name, {}).update(check.lowered())
        changes[name] = HostChange(
            files=tuple(files.changes.values()),
            restarts=restarts,
            unfinished=tuple(files.installed.unfinished),
            own_variables=files.own_variables,
            drain_reason=reason,
            stale_state_files=tuple(sorted(stale_files)),
        )
    undecided = [name for name in lowered if lowered[name] and not changes[name].drain_reason]
    for name, node_pods in pods.by_node(session.kube, state.nodes, undecided).items():
        reason = drains.rejection_reason(lowered[name], node_pods)
        changes[name] = changes[name].model_copy(update={"drain_reason": reason})
    return changes
