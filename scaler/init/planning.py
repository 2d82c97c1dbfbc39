"""Create the first master of a cluster."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.change import host_plans
from scaler.clients import kube
from scaler.clients.kube import manifests
from scaler.clients.kube.errors import TunnelError
from scaler.clients.ssh import on_each
from scaler.clients.timeouts import scaled
from scaler.control_plane.load_balancers.checks import check_router_id
from scaler.errors import InputError, PreflightError, ScalerError, UnreachableError
from scaler.init import existing, recipe
from scaler.init.steps import pki
from scaler.install.binaries import binaries_for, etcd_binaries, kubectl_binary, master_binaries, worker_binaries
from scaler.install.credentials import check_extra_files
from scaler.model.findings import Finding
from scaler.model.state import NO_CLUSTER
from scaler.network import cni
from scaler.network.cidr_checks import must_be_supported
from scaler.nodes import networks, node_variables
from scaler.nodes.join import installed_node, preflight
from scaler.nodes.join.rejoins import RejoinFinder
from scaler.nodes.join.steps.join_kubelets import JOIN_SECONDS
from scaler.preflight import NEXT_STEP, priorities
from scaler.session import addresses

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.preflight import HostFinding
    from scaler.session.session import Session

_NEXT = (
    "nothing was changed. init only builds new clusters: use hosts on which no other cluster runs. "
    "To manage the existing cluster, set admin_kubeconfig to its administrator's kubeconfig, then run: scaler status"
)


def prepare(session: Session, *, progress: Callable[[str], None]) -> Plan:
    """Verify the binaries, check every host, and return the plan; nothing is changed.

    Raises PreflightError if a host cannot be reached or fails preflight, or a cluster exists that scaler did not build.
    """
    must_be_supported(session.cluster)
    later = later_hosts(session.cluster)
    if later:
        _put_on_standby(session, later)
    cluster = session.cluster
    check_extra_files(cluster.settings)
    plan = build_plan(cluster)
    addresses.must_be_known(cluster.control_plane.values())
    of_master = binaries_for(cluster.settings, cluster.masters, master_binaries, worker_binaries)
    # kubectl applies the manifests.
    kubectl = [kubectl_binary(cluster.settings)] if cluster.settings.network_manifests else []
    session.store.verify((*of_master, *binaries_for(cluster.settings, cluster.etcd, etcd_binaries), *kubectl), progress)
    host_plans.check(session, preflight.with_preparation(session, plan, ()))
    own = must_be_new(session, plan, progress=progress)
    if own:
        _must_need_no_repair(session)
        node_variables.take_from_nodes(session)
    else:
        node_variables.take_defaults(session)
    progress("checking the hosts")
    findings = _run_preflight(session, own)
    warnings = [*plan.warnings, *pki.warnings(cluster.settings), *preflight.warnings_or_raise(findings)]
    if later:
        names = ", ".join(host.name for host in later)
        warnings.append(
            Finding.action("hosts-not-installed", f"init does not install {names}", fix="afterwards, run: scaler apply")
        )
    return preflight.with_preparation(session, plan, findings).model_copy(update={"warnings": tuple(warnings)})


def _must_need_no_repair(session: Session) -> None:
    """Refuse a master that has lost its Node or its pod CIDR: its pods would keep addresses that no node reaches."""
    try:
        state = kube.inspect(session.kube.within(5))
    except ScalerError:
        # The steps of init start what does not run.
        return
    (master,) = session.cluster.masters
    finder = RejoinFinder(session, state, as_masters=True)
    finder.inspect([master])
    if master.name not in finder.rejoins:
        return
    # An interrupted init has not registered the Node yet, and has not started the kubelet.
    has_run_pods = finder.rejoins[master.name].kept_cidrs or installed_node.read(session.ssh, master).kubelet_unit
    if state.node(master.name) or has_run_pods:
        raise PreflightError(
            f"{master.name} runs cluster {session.name} already, and its Node needs a repair",
            hint=f"scaler add-master {master.name}; nothing was changed",
        )


def later_hosts(cluster: Cluster) -> list[Host]:
    """Return the masters and members of etcd that init leaves to apply: all but the first of each."""
    master = next((host for host in cluster.masters if host in cluster.etcd), cluster.masters[0])
    first = [master] if master in cluster.etcd else [master, *cluster.etcd[:1]]
    hosts = {host.name: host for host in (*cluster.masters, *cluster.etcd)}
    return [host for host in hosts.values() if host not in first]


def _put_on_standby(session: Session, later: Sequence[Host]) -> None:
    """Let ``session`` treat the later hosts as on standby; refuse if one of them is, or may be, in a cluster already.

    On a cluster that has grown, init would make the first master the only backend again.
    """
    cluster = session.cluster
    results = on_each(later, lambda host: existing.inspect(session.ssh, host, cluster))
    traces = {name: result for name, result in results.items() if not isinstance(result, ScalerError)}
    installed = [name for name in traces if traces[name].claims.keys() & {"master", "etcd"}]
    if installed:
        raise InputError(
            f"init only builds new clusters, and a control plane is installed on {', '.join(installed)}",
            hint="apply adds the hosts that an existing cluster lacks; to inspect it: scaler status",
        )
    errors = [result for result in results.values() if isinstance(result, ScalerError)]
    if errors:
        raise PreflightError("\n".join(error.message for error in errors), hint=errors[0].hint or NEXT_STEP)
    masters = tuple(host for host in cluster.masters if host not in later)
    members = tuple(host for host in cluster.etcd if host not in later)
    standby = (*cluster.standby, *later)
    session.use(cluster.model_copy(update={"masters": masters, "etcd": members, "standby": standby}))


def _run_preflight(session: Session, own: Collection[str]) -> list[HostFinding]:
    """Return the findings about the new master and member of etcd, except hosts in ``own``, which are set up."""
    cluster = session.cluster
    read_network = partial(networks.expected, cluster.settings)
    check = partial(preflight.inspect, session, state=NO_CLUSTER, ca=b"", endpoints=(), read_network=read_network)
    findings = check([host for host in cluster.masters if host.name not in own], becomes="masters")
    if not cluster.has_stacked_etcd:
        findings += check([host for host in cluster.etcd if host.name not in own], becomes="etcd")
    findings += priorities.findings({}, priorities.of_new_cluster(cluster))
    # ``existing`` finds what earlier installations left.
    return [finding for finding in findings if finding.check != "leftovers"]


def build_plan(cluster: Cluster) -> Plan:
    """Return the plan, which says if the user has to apply the manifests of the network."""
    settings, driver = cluster.settings, cni.driver_for(cluster.settings.cni)
    for path in settings.network_manifests:
        manifests.read(path)
    known = bool(settings.network_manifests) and settings.cni != "none"
    plan = recipe.plan(cluster, network=known or driver.brought_by_scaler(settings))
    if driver.roles or settings.network_manifests:
        return plan
    message = (
        f"network_manifests is not set: apply the manifests of your network (cni: {settings.cni}) yourself, once the "
        f"step 'Wait for the API' is done. {cluster.masters[0].name} is not Ready before, and is waited for "
        f"{scaled(JOIN_SECONDS):g} s"
    )
    return plan.with_warnings(Finding.impact("network-by-hand", message))


def must_be_new(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> set[str]:
    """Raise PreflightError if ``plan`` would replace a cluster, or part of one, that scaler did not build.

    Returns the hosts that an earlier run of init has set up.
    """
    cluster = session.cluster
    progress("checking that no other cluster is there")
    results = on_each(plan.hosts, partial(_must_have_no_cluster, session))
    problems = [error for error in results.values() if isinstance(error, ScalerError)]
    if not problems and cluster.settings.vip:
        progress("listening for other VRRP routers on the load balancers' network")
        problems = [e for e in on_each(cluster.loadbalancers, partial(check_router_id, session)).values() if e]
    if problems:
        raise PreflightError("\n".join(e.message for e in problems), hint=problems[0].hint or NEXT_STEP)
    return {name for name, own in results.items() if own is True}


def _must_have_no_cluster(session: Session, host: Host) -> bool:
    cluster = session.cluster
    found = existing.inspect(session.ssh, host, cluster)
    conflicts, own = list(existing.conflicts(found, host, cluster)), existing.is_own(found, host, cluster)
    if host in cluster.masters and not own and _api_answers(session):
        conflicts.append(f"the cluster of {cluster.settings.admin_kubeconfig} (admin_kubeconfig) answers already")
    if conflicts:
        raise PreflightError("\n".join(f"{host.name}: {conflict}" for conflict in conflicts), hint=_NEXT)
    return own


def _api_answers(session: Session) -> bool:
    """Return whether the cluster of the inventory's kubeconfig answers; raises KubeError if it refuses the user."""
    if not session.cluster.settings.admin_kubeconfig.exists():
        return False
    try:
        session.kube.within(5).version()
    except TunnelError:
        raise
    except UnreachableError:
        return False
    return True


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Check the hosts again and return the whole plan; steps change only what is not done yet."""
    del plan
    return prepare(session, progress=progress)
