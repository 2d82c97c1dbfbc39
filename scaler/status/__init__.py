"""Read the state of a cluster even if parts are down: all sources in parallel, with timeouts; nothing is changed."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from cryptography import x509

from scaler.clients.kube import kubeconfig, lease
from scaler.clients.parallel import catch_error, run_each, timeout_error
from scaler.clients.silence import is_silent
from scaler.clients.ssh.errors import AccessError, distinct_causes, jump_fault
from scaler.clients.timeouts import Exact, scaled
from scaler.control_plane import host_state
from scaler.control_plane.api_clients import checks as api_clients
from scaler.control_plane.endpoint import resolve_names
from scaler.control_plane.etcd import state as etcd_state
from scaler.control_plane.host_state import SECONDS, HostSnapshot
from scaler.control_plane.load_balancers.moves import left_out_hosts
from scaler.engine import history, lock
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.inventory import fenced, sources
from scaler.model import membership
from scaler.model.etcd import client_url
from scaler.model.findings import Finding, FindingKind, of_kind
from scaler.model.plans.endpoint import find_single_point
from scaler.model.plans.step import Tag
from scaler.model.state import MASTER_ROLES
from scaler.model.status import (
    BackendSnapshot,
    BalancerSnapshot,
    CertificateSnapshot,
    Status,
    Unknown,
)
from scaler.network.etcd_list import EtcdList
from scaler.nodes import returned_hosts
from scaler.pki import bundles
from scaler.status import api as status_api
from scaler.status import differences, installer, masquerade, pod_network, pools, renewals, versions, worker_backends
from scaler.status import workers as status_workers
from scaler.status.health import group_by_cause
from scaler.status.overview import Overview

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Cluster
    from scaler.model.status import EtcdSnapshot, RunSnapshot
    from scaler.network.load_balancers import Backend, Balancer
    from scaler.session.session import Session

# The search for clients of single masters finds only warnings, so it ends this long after the start.
_CLIENTS_SECONDS = 10.0
_SYSTEM = "DNS, workloads and the Lease of kube-system"


def collect(session: Session) -> Overview:
    """Query all sources, and return what is known after at most SECONDS."""
    session.require_local_files()
    cluster, clock = session.cluster, session.clock
    queried, left = host_state.balancers(cluster)
    hosts = host_state.queried_hosts(cluster, queried)
    balancer_on = {balancer.host.name: balancer for balancer in queried if balancer.host is not None}
    snapshots = {name: HostSnapshot() for name in hosts}
    api = status_api.ApiSnapshot(why=timeout_error(SECONDS).message)
    lost = fenced.read_lost(cluster)
    fenced_hosts = [fenced.host_at(name, address) for address, name in lost.items()]
    work: dict[str, Callable[[], Any]] = {"api": partial(status_api.inspect, session, api, fenced_hosts)}
    work["dns"] = partial(resolve_names, [cluster.settings.api_host])
    for name, host in hosts.items():
        work[f"host {name}"] = partial(host_state.inspect, session, host, balancer_on.get(name), snapshots[name])
    for master in cluster.masters:
        work[f"tls {master.name}"] = partial(session.certificate_at, master.address, cluster.settings.api_server_port)
    work |= {f"balancer {b.name}": partial(host_state.read_backends, session, b) for b in queried if b.host is None}
    workers = status_workers.choose(cluster, clock.now())
    work |= {f"worker {host.name}": partial(status_workers.read, session, host) for host in workers}
    work["backends"] = partial(worker_backends.find_problems, session)
    work["pod network"] = partial(pod_network.find_problems, session)
    work["returned"] = partial(returned_hosts.find, session, lost)
    end = clock.monotonic() + scaled(_CLIENTS_SECONDS)
    # The unfinished runs of other machines explain problems too.
    work["journals"] = session.download_journals
    results = run_each(work, lambda name: work[name](), seconds=SECONDS)
    if isinstance(failed := results["api"], ScalerError) and api.nodes is None:
        api.why = api.why if api.version else failed.message
        api.nodes, api.system = failed, failed if api.system is None else api.system
    running = {
        name: snapshot.running for name, snapshot in snapshots.items() if not isinstance(snapshot.running, ScalerError)
    }
    clients = api_clients.find_clients(session, running, seconds=Exact(max(0.0, end - clock.monotonic())))
    status = _combine(session, api, snapshots, results, queried, left)
    status = _with_workers(cluster, status, {host.name: results[f"worker {host.name}"] for host in workers})
    mismatch = installer.compare(cluster, status)
    ready = {node.name: node.ready for node in status.nodes or ()}
    power = pools.power_states(cluster, {name for name in ready if ready[name]})
    returned = () if isinstance(results["returned"], ScalerError) else results["returned"]
    more = {
        "api_clients": tuple(clients),
        "installer_mismatch": mismatch,
        "power": power,
        "pools": tuple(pool for pool in pools.summarize(cluster, ready, power) if pool.name),
        "behind": versions.find_behind(cluster, status, api.system if isinstance(api.system, list) else ()),
        "returned": returned,
        "findings": (
            *_backend_findings(status, results["backends"]),
            *pod_network.findings(status, results["pod network"]),
            *masquerade.find_missing(cluster.settings, running),
        ),
    }
    return status.model_copy(update=more)


def error(status: Status, found: Sequence[Finding]) -> ScalerError | None:
    """Return the error with which the command ends; None if there is no problem, apart from actions and notes."""
    if status.jump_faults and not status.answered:
        fault = status.jump_faults[0]
        return UnreachableError(f"cannot reach cluster {status.cluster}: {fault.message}", hint=fault.fix)
    if not status.answered:
        return UnreachableError(
            f"no host and no API server of cluster {status.cluster} answers",
            hint="check this machine's network, then the hosts",
        )
    if causes := group_by_cause(of_kind(found, FindingKind.unmet)):
        count = "1 problem" if len(causes) == 1 else f"{len(causes)} problems"
        return PreflightError(
            f"cluster {status.cluster} is unhealthy: {count}", hint="see 'next' at each problem in the cluster's status"
        )
    return None


def has_changed(cluster: Cluster) -> bool:
    """Return whether the inventory has changed since it was read."""
    return sources.digest(cluster.hosts_file) != cluster.hosts_digest


def _combine(
    session: Session,
    api: status_api.ApiSnapshot,
    snapshots: Mapping[str, HostSnapshot],
    results: Mapping[str, Any],
    queried: list[Balancer],
    left: int,
) -> Overview:
    cluster, settings = session.cluster, session.cluster.settings
    etcd, unknown = etcd_state.combine(cluster, snapshots)
    unknown += [
        _unknown(f"host {name}", snapshot.running, host=name, down_host=_if_down(name, snapshot.running))
        for name, snapshot in snapshots.items()
        if isinstance(snapshot.running, UnreachableError)
    ]
    balancers = [_balancer(cluster, b, snapshots, results) for b in queried]
    unknown += [
        Unknown(
            what=f"load balancer {b.name}", why=b.why, next=_unread_balancer_advice(cluster, b.name), part_of=b.name
        )
        for b in balancers
        if b.why and not (b.name in snapshots and snapshots[b.name].ssh_error)
    ]
    unknown += [
        _unknown(f"whether {name} holds the VIP", snapshot.vip)
        for name, snapshot in snapshots.items()
        if isinstance(snapshot.vip, ScalerError)
        and settings.vip
        and not snapshot.ssh_error
        and name in {b.name for b in balancers}
    ]
    nodes = api.nodes if not isinstance(api.nodes, ScalerError) else None
    certificates, unread = _certificates(cluster, snapshots, results)
    unknown += unread
    system = api.system if not isinstance(api.system, ScalerError) else None
    network = api.network if not isinstance(api.network, ScalerError) else None
    failed = {
        what: part or timeout_error(SECONDS)
        for what, part in (("nodes", api.nodes), (_SYSTEM, api.system))
        if part is None or isinstance(part, ScalerError)
    }
    if len({error.message for error in failed.values()}) == 1:
        unknown.append(_unknown(", ".join(failed), next(iter(failed.values()))))
    else:
        unknown += [_unknown(what, error) for what, error in failed.items()]
    masters = []
    for master in cluster.masters:
        running = snapshots[master.name].running
        server = api.masters.get(master.name) or status_api.master_snapshot(master, timeout_error(SECONDS))
        servers = None if isinstance(running, ScalerError) else running.etcd_servers
        stopped = () if isinstance(running, ScalerError) else running.stopped_controllers
        masters.append(server.model_copy(update={"etcd_servers": servers, "stopped_controllers": stopped}))
    if isinstance(api.network, ScalerError):
        unknown.append(_unknown(f"how the network ({settings.cni}) is set up", api.network))
    elif isinstance(api.etcd_list, ScalerError):
        unknown.append(_unknown(f"which etcd members the network ({settings.cni}) uses", api.etcd_list))
    if api.pods_error:
        unknown.append(_unknown("the addresses of pods", api.pods_error))
    listed = {host.name for host in (*(cluster.masters if settings.masters_are_nodes else ()), *cluster.workers)}
    registered = {node.name for node in nodes or ()}
    missing = sorted(listed - registered) if nodes is not None else []
    table = _membership(cluster, snapshots, balancers, nodes, missing)
    resolved = {} if isinstance(results["dns"], ScalerError) else results["dns"]
    runs = history.runs(cluster.name)
    open_runs = history.summarize(runs)
    return Overview(
        cluster=cluster.name,
        at=session.clock.now(),
        endpoint=settings.api_endpoint,
        api=not api.why,
        api_why=api.why,
        api_remedy=api.remedy,
        endpoint_fenced=api.endpoint_fenced,
        unauthorized=str(settings.admin_kubeconfig) if api.unauthorized else "",
        answered_by=api.answered_by,
        answered_at=api.answered_by and settings.endpoint_for(cluster.hosts()[api.answered_by], master=True),
        single_point_of_failure=find_single_point(cluster, resolved.get(settings.api_host, ())),
        version=api.version,
        cni=network.description if network else settings.cni,
        uses_node_cidrs=network.uses_node_cidrs if network else True,
        proxy=_proxies(snapshots),
        hosts={name: snapshot.ssh_error for name, snapshot in snapshots.items()},
        jump_faults=_jump_faults(snapshots.values()),
        nodes=nodes,
        taints=dict(api.taints),
        standby=tuple(host.name for host in cluster.waiting()),
        settings=api.settings,
        shared_addresses=api.shared_addresses,
        pods_truncated=api.pods_truncated,
        masters=tuple(masters),
        etcd=etcd,
        balancers=tuple(balancers),
        balancers_left=left,
        balancer_on_each_node=settings.balancer_on_each_node,
        vip=settings.vip or "",
        dns=None if system is None else status_api.dns(system, settings.cluster_dns),
        dns_on_one_node=api.dns_on_one_node,
        workloads=() if system is None else status_api.workloads(system),
        certificates=certificates,
        differences=tuple(table.differences()),
        differences_of_runs=differences.of_runs(table, open_runs),
        repairs=differences.advice(cluster, table, balancers),
        cni_etcd_mismatch=_compare_list(cluster, api.etcd_list, etcd) if isinstance(api.etcd_list, EtcdList) else None,
        missing_nodes=tuple(missing),
        foreign_nodes=tuple(sorted(registered - listed - {host.name for host in cluster.masters})),
        not_moved=() if all(node.ready for node in nodes or ()) else left_out_hosts(cluster, runs),
        runs=open_runs,
        disabling_run=_find_disabling_run(cluster, runs, open_runs),
        lock=lock.inspect(cluster.name),
        lease=None if system is None else lease.summary(system),
        unknown=tuple(unknown),
    )


def _with_workers(cluster: Cluster, status: Overview, results: Mapping[str, Any]) -> Overview:
    """Return ``status`` with the certificates of workers; ``results`` are those of the workers that were queried."""
    known = status_workers.earliest(cluster, status.at, results, status.nodes or ())
    checked = {*results, *(each.host for each in known)}
    # A worker that is a load balancer too may have been reported already.
    errors = {
        name: result
        for name, result in results.items()
        if isinstance(result, ScalerError) and not status.hosts.get(name)
    }
    unknown = [
        _unknown(f"certificates of {name}", error, host=name, down_host=_if_down(name, error))
        for name, error in errors.items()
    ]
    more = {
        "certificates": _by_expiry([*status.certificates, *known]),
        "unchecked_workers": tuple(host.name for host in cluster.working() if host.name not in checked),
        "unknown": (*status.unknown, *unknown),
    }
    return status.model_copy(update=more)


def _backend_findings(status: Status, result: Sequence[Finding] | ScalerError) -> Sequence[Finding]:
    """Return the findings about worker backends. They are compared with the Nodes, whose error is reported already."""
    if not isinstance(result, ScalerError):
        return result
    if status.nodes is None:
        return ()
    message = f"cannot check the load balancers' worker backends: {result.message}"
    return [Finding.unmet("part-unknown", message, fix=result.hint or "check again: scaler status")]


def _find_disabling_run(cluster: Cluster, runs: Sequence[Run], open_runs: Sequence[RunSnapshot]) -> RunSnapshot | None:
    """Return the newest of ``open_runs`` that changes a master, and so may have disabled it in the load balancers."""
    masters = {master.name for master in cluster.masters}
    plans = {run.name: run.plan for run in runs}
    for run in reversed(open_runs):
        plan = plans[run.run]
        restarts_masters = plan is not None and plan.has_step(Tag.DISABLES_BACKEND, Tag.RESTARTS_API_SERVERS)
        if restarts_masters or masters.intersection(run.hosts):
            return run
    return None


def _unknown(what: str, error: ScalerError, *, host: str = "", down_host: str = "", part_of: str = "") -> Unknown:
    return Unknown(
        what=what,
        why=error.message,
        next=error.hint,
        host=host,
        down_host=down_host,
        part_of=part_of,
        has_jump_fault=bool(jump_fault(error)),
        refusal=error.kind if isinstance(error, AccessError) and host else "",
    )


def _jump_faults(snapshots: Iterable[HostSnapshot]) -> tuple[Finding, ...]:
    errors = [snapshot.running for snapshot in snapshots if isinstance(snapshot.running, ScalerError)]
    causes = distinct_causes(filter(jump_fault, errors))
    return tuple(Finding.unmet("jump-host-fails", cause.message, fix=cause.hint) for cause in causes)


def _if_down(name: str, result: object) -> str:
    # A host that refuses the login is running, so its other problems have their own causes.
    return name if isinstance(result, ScalerError) and is_silent(result) else ""


def _balancer(
    cluster: Cluster, balancer: Balancer, snapshots: Mapping[str, HostSnapshot], results: Mapping[str, Any]
) -> BalancerSnapshot:
    snapshot = snapshots.get(balancer.host.name) if balancer.host else None
    serving: tuple[Backend, ...] | ScalerError = snapshot.backends if snapshot else results[f"balancer {balancer.name}"]
    vip = snapshot.vip if snapshot and cluster.settings.vip else None
    held = None if isinstance(vip, ScalerError) else vip
    if isinstance(serving, ScalerError):
        return BalancerSnapshot(name=balancer.name, why=serving.message, vip=held)
    names = {master.address: master.name for master in cluster.masters}
    backends = [
        BackendSnapshot(
            name=names.get(b.address, b.address), up=b.up, reason=b.reason, no_answer=b.no_answer, disabled=b.disabled
        )
        for b in serving
    ]
    fault = snapshot.keepalived_fault if snapshot else None
    unit = snapshot.failed_reload if snapshot else ""
    return BalancerSnapshot(
        name=balancer.name, backends=tuple(backends), vip=held, keepalived_fault=fault, failed_reload=unit
    )


def _proxies(snapshots: Mapping[str, HostSnapshot]) -> dict[str, str]:
    """Return mode and version of each kube-proxy that was queried."""
    found = {}
    for name, snapshot in snapshots.items():
        if not isinstance(snapshot.running, ScalerError) and "kube-proxy" in snapshot.running.components:
            text = f"{snapshot.running.proxy_mode} {snapshot.running.proxy_version.removeprefix('Kubernetes v')}"
            found[name] = text.strip() or "runs"
    return found


def _certificates(
    cluster: Cluster, snapshots: Mapping[str, HostSnapshot], results: Mapping[str, Any]
) -> tuple[tuple[CertificateSnapshot, ...], list[Unknown]]:
    """Return the certificates, those that expire first at the head, and what could not be read."""
    pems: list[tuple[str, str, bytes]] = []
    unknown = []
    for master in cluster.masters:
        shown = results[f"tls {master.name}"]
        if isinstance(shown, ScalerError):
            unknown.append(
                _unknown(
                    f"certificate of {master.name}'s API server",
                    shown,
                    down_host=_if_down(master.name, snapshots[master.name].running),
                    part_of=master.name,
                )
            )
        else:
            pems.append((master.name, cluster.settings.endpoint_for(master, master=True), shown.encode()))
    for name, snapshot in snapshots.items():
        if not isinstance(snapshot.running, ScalerError):
            pems += [(name, what, pem.encode()) for what, many in snapshot.running.certificates.items() for pem in many]
        elif not snapshot.ssh_error:
            unknown.append(_unknown(f"what runs on {name}", snapshot.running))
    here, unread = _own_certificates(cluster)
    found = []
    for host, what, pem in (*pems, *here):
        certificate = catch_error(partial(x509.load_pem_x509_certificate, pem))
        if isinstance(certificate, ScalerError):
            unread.append(_unknown(f"certificate of {host}: {what}", certificate))
        else:
            found.append(renewals.Located(host, what, certificate))
    return _by_expiry(renewals.classify(found)), [*unknown, *unread]


def _by_expiry(certificates: Iterable[CertificateSnapshot]) -> tuple[CertificateSnapshot, ...]:
    return tuple(sorted(set(certificates), key=lambda each: (each.ends, each.host, each.what)))


def _own_certificates(cluster: Cluster) -> tuple[list[tuple[str, str, bytes]], list[Unknown]]:
    """Return the certificates on this machine: those of the CAs, and the one in the administrator's kubeconfig."""
    settings = cluster.settings
    found, unknown = [], []
    for path in sorted(settings.pki_dir.glob("*.crt")):
        read = catch_error(path.read_bytes)
        if isinstance(read, ScalerError):
            unknown.append(_unknown(f"certificate {path}", read))
        else:
            each = [bundles.as_pem(certificate) for certificate in bundles.certificates(read)]
            found += [("this machine", str(path), pem) for pem in each or [read]]
    admin = catch_error(partial(kubeconfig.client_certificate, settings.admin_kubeconfig))
    if isinstance(admin, ScalerError):
        unknown.append(_unknown(f"certificate in {settings.admin_kubeconfig}", admin))
    elif admin:
        found.append(("this machine", str(settings.admin_kubeconfig), admin))
    return found, unknown


def _compare_list(cluster: Cluster, found: EtcdList, etcd: EtcdSnapshot) -> Finding | None:
    """Return how the pod network's list differs from the voting members; None if it does not."""
    listed = {host.name: client_url(host) for host in cluster.etcd}
    urls = {listed.get(member.name, member.url) for member in etcd.voting_members}
    if not (difference := found.difference(urls)):
        return None
    command, host = ("add-master", cluster.masters[0]) if cluster.has_stacked_etcd else ("add-etcd", cluster.etcd[0])
    down = {listed.get(member.name, member.url) for member in etcd.voting_members if not member.healthy}
    # The command refuses an etcd that is unhealthy, or that differs from the inventory.
    refused = command in cluster.settings.refused_commands or down or urls != set(listed.values())
    advice = found.manual_update(urls) if found.obstacle or refused else f"repair it: scaler {command} {host.name}"
    kind = FindingKind.action if found.reaches(urls - down) else FindingKind.unmet
    return Finding(kind, "cni-etcd-list-differs", difference, advice)


def _unread_balancer_advice(cluster: Cluster, name: str) -> str:
    """Return the next step for a listed load balancer that does not answer, although its host does."""
    if not any(host.name == name for host in cluster.loadbalancers):
        return ""
    return f"check its service on {name}; or, if you have listed {name} or corrected a setting: scaler apply --plan"


def _membership(
    cluster: Cluster,
    snapshots: Mapping[str, HostSnapshot],
    balancers: Iterable[BalancerSnapshot],
    nodes: tuple[Any, ...] | None,
    missing_nodes: Sequence[str],
) -> membership.MembershipTable:
    """Return control-plane membership in the same table as a change has; leave out what could not be read."""
    members = (
        snapshot.members
        for snapshot in snapshots.values()
        if not isinstance(snapshot.members, ScalerError) and snapshot.etcd_healthy
    )
    running = {master.name: snapshots[master.name].running for master in cluster.masters}
    with_role = [node.name for node in nodes or () if any(role in node.roles for role in MASTER_ROLES)]
    # Not every installer gives the masters' Nodes a role, or has Nodes for them.
    expects_role = not cluster.settings.adopted and any(node.name in running for node in nodes or ())
    # A missing Node is a problem of its own, and no second one here.
    missing = [name for name in missing_nodes if name in running]
    return membership.table(
        etcd=[host.name for host in cluster.etcd],
        masters=[host.name for host in cluster.masters],
        members=next(members, ()),
        etcd_lists={
            name: found.etcd_servers
            for name, found in running.items()
            if not isinstance(found, ScalerError) and found.etcd_servers is not None
        },
        by_url={url: host.name for url, host in etcd_state.hosts_by_url(cluster, cluster.hosts().values()).items()},
        backends=[
            membership.backends(b.name, (s.name for s in b.backends)) for b in balancers if b.backends is not None
        ],
        nodes=[*with_role, *missing] if with_role or expects_role else None,
    )
