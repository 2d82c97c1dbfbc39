"""Choose and check the hosts on standby on which a control plane without masters or members is rebuilt."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app import preflight
from scaler.app.restore.survey import UNCHANGED
from scaler.errors import InputError, PreflightError, ScalerError
from scaler.gateways.ssh import on_each
from scaler.model.state import NO_CLUSTER
from scaler.steps.host_identity import HostIdentity, other_owner, read_identity

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.app.session import Session
    from scaler.install.masters import Group
    from scaler.model.inventory import Host


def choose(
    session: Session, group: Group, named: Sequence[str], taken: Collection[str], progress: Callable[[str], None]
) -> tuple[Host, list[str]]:
    """Return the host on which an earlier run began, or else the first that passes preflight, with its warnings."""
    cluster, installer = session.cluster, session.installer.masters
    role = "master" if group == "masters" else "member of etcd"
    if cluster.settings.adopted:
        raise PreflightError(
            f"no {role} is left, and scaler cannot build one of an adopted cluster without a running one",
            hint=f"set one up with the cluster's installer, put it into the inventory, and restore again; {UNCHANGED}",
        )
    waiting = {host.name: host for host in cluster.waiting()}
    if unknown := [name for name in named if name not in waiting and name not in taken]:
        raise InputError(f"--standby: {', '.join(unknown)} is not on standby in {cluster.hosts_file}", hint=UNCHANGED)
    # A host without a pool is less likely to be meant as a worker.
    hosts = [waiting[name] for name in named if name in waiting] or sorted(waiting.values(), key=lambda h: bool(h.pool))
    hosts = [host for host in hosts if host.name not in taken]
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
            return host, preflight.must_pass([each for each in findings if each.check != "network"])
        except PreflightError as e:
            refusals.append(e.message)
    raise PreflightError(
        "\n".join([f"no {role} is left, and no host on standby can become one", *refusals]),
        hint=f"put a new host under '{cluster.group_name('standby')}' in the inventory; {UNCHANGED}",
    )
