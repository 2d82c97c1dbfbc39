"""Choose and check the hosts, reinstalled or on standby, on which a lost control plane is rebuilt."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.parallel import run_each
from scaler.clients.probes import etcd_data
from scaler.clients.probes.running import APISERVER, ETCD
from scaler.clients.ssh import on_each
from scaler.engine.host_context import hosts_except
from scaler.engine.host_identity import HostIdentity, other_owner, read_identity
from scaler.errors import InputError, PreflightError, ScalerError
from scaler.inventory import fenced, preview
from scaler.maintenance.restore.steps.fence import must_be_silent
from scaler.maintenance.restore.survey import UNCHANGED, lacks_unit, read_host
from scaler.model.findings import Finding
from scaler.model.state import NO_CLUSTER
from scaler.model.summaries import without_name
from scaler.network import balancer_host
from scaler.nodes.join import preflight
from scaler.preflight import components, selinux

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.install.masters import Group
    from scaler.maintenance.restore.survey import HostSurvey
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session

# Hosts on standby may be off.
_PROBE_SECONDS = 10.0


class Roles(NamedTuple):
    """The hosts that serve after the restore, those of them that are ``rebuilt``, and the warnings of preflight."""

    masters: list[Host]
    members: list[Host]
    rebuilt: list[Host]
    warnings: list[Finding]


def assign_roles(session: Session, found: HostSurvey, named: Sequence[str], progress: Callable[[str], None]) -> Roles:
    """Return the masters and members that answer; a group without any gets a host, which is added to ``found``."""
    cluster, blank = session.cluster, {name for name, state in found.states.items() if state.is_blank}
    groups: dict[Group, Sequence[Host]] = {"masters": cluster.masters, "etcd": cluster.etcd}
    masters, members = ([h for h in hosts if h.name in found.states.keys() - blank] for hosts in groups.values())
    roles = Roles(masters, members, [], [])
    for group, serving in zip(groups, (masters, members), strict=True):
        if not serving and not (roles.rebuilt and cluster.has_stacked_etcd):
            hosts = [h for h in groups[group] if h.name in blank] or _on_standby(cluster, named)
            hosts = hosts_except(hosts, {host.name for host in roles.rebuilt})
            host, warnings = _choose(session, group, preview.as_members(cluster, hosts, group), progress)
            roles.rebuilt.append(host)
            roles.warnings.extend(warnings)
        serving.extend([] if serving else roles.rebuilt[-1:])
    for host in hosts_except((*cluster.masters, *cluster.etcd), {host.name for host in roles.rebuilt}):
        if host.name in blank:
            raise lacks_unit(host, APISERVER if host in cluster.masters else ETCD)
    if members[0].name in blank:
        _must_have_no_member_on_standby(session, members[0])
    found.states.update({host.name: read_host(session, host, member=host in members) for host in roles.rebuilt})
    must_be_silent(session, roles.rebuilt, {host.address: host.name for host in found.lost})
    return roles


def balancer_warnings(session: Session, names: Sequence[str]) -> Iterator[Finding]:
    """Yield what the hosts ``names`` lack as new load balancers; that is no reason to keep etcd and the API down."""
    cluster = session.cluster
    for name in names:
        host = cluster.hosts()[name]
        try:
            facts = balancer_host.inspect(session.ssh, host, cluster.settings)
        except ScalerError as e:
            message = f"it is not checked as a load balancer: {without_name(name, e.message)}"
            yield Finding.note("new-balancer-unchecked", message, subject=name)
            continue
        variables = cluster.variables_of(host)
        violations = (
            *components.balancer_violations(variables, facts),
            *components.wrong_nginx_paths(variables, facts),
            *selinux.violations(facts, cluster.settings.api_port),
        )
        for violation in violations:
            message = f"it becomes the load balancer: {violation.message}"
            yield Finding.action("new-balancer-fails-preflight", message, fix=violation.fix, subject=name)


def _must_have_no_member_on_standby(session: Session, blank: Host) -> None:
    """Refuse to build etcd on a ``blank`` host that was only listed as the successor of members that still exist."""
    cluster = session.cluster
    fenced_addresses = fenced.read(cluster)
    spares = {host.name: host for host in cluster.waiting() if host.address not in fenced_addresses}
    results = run_each(spares, lambda name: etcd_data.read_installed(session.ssh, spares[name]), seconds=_PROBE_SECONDS)
    if names := [name for name, result in results.items() if not isinstance(result, ScalerError) and result.member]:
        raise PreflightError(
            f"etcd is installed on {', '.join(names)} on standby, so {blank.name} would start a second cluster",
            hint="list the hosts in the groups in which they last ran, and new hosts under 'standby'; "
            f"delete a host from the inventory if its etcd is not this cluster's; {UNCHANGED}",
        )


def _on_standby(cluster: Cluster, named: Sequence[str]) -> list[Host]:
    """Return the ``named`` hosts, or else all; a host without a pool is less likely to be meant as a worker."""
    waiting = {host.name: host for host in cluster.waiting()}
    # An earlier run may have written one of two hosts into its group.
    if unknown := [name for name in named if name not in waiting and name not in cluster.control_plane]:
        raise InputError(f"--standby: {', '.join(unknown)} is not on standby in {cluster.hosts_file}", hint=UNCHANGED)
    return [waiting[name] for name in named if name in waiting] if named else sorted(waiting.values(), key=_has_pool)


def _has_pool(host: Host) -> bool:
    return host.pool is not None


def _choose(
    session: Session, group: Group, hosts: Sequence[Host], progress: Callable[[str], None]
) -> tuple[Host, list[Finding]]:
    """Return the host on which an earlier run began, or else the first that passes preflight, with its warnings."""
    cluster, installer = session.cluster, session.installer.masters
    role = "master" if group == "masters" else "member of etcd"
    if cluster.settings.adopted:
        raise PreflightError(
            f"no {role} with the usual systemd units is left, and scaler cannot build one of an adopted cluster",
            hint=f"set one up with the cluster's installer, put it into the inventory, and restore again; {UNCHANGED}",
        )
    found = on_each(hosts, lambda host: read_identity(session.ssh, host, group))
    begun = [
        host
        for host in hosts
        if isinstance(each := found[host.name], HostIdentity)
        and each.claim
        and not other_owner(each, host, cluster.name)
    ]
    refusals = []
    for host in begun or hosts:
        progress(f"checking {host.name} as the new {role}")
        installer.check_local_files(cluster, [host], group, session.clock.now())
        session.store.verify(installer.store_binaries(cluster.settings, [host], group), progress)
        if isinstance(error := found[host.name], ScalerError):
            refusals.append(error.message)
            continue
        findings = [] if begun else preflight.inspect(session, [host], NO_CLUSTER, ca=b"", endpoints=(), becomes=group)
        try:
            # The check "network" compares a host with a running cluster.
            return host, preflight.warnings_or_raise([each for each in findings if each.check != "network"])
        except PreflightError as e:
            refusals.append(e.message)
    raise PreflightError(
        "\n".join([f"no {role} is left, and no host can become one", *refusals]),
        hint=f"put a new host under '{cluster.group_name('standby')}' in the inventory; {UNCHANGED}",
    )
