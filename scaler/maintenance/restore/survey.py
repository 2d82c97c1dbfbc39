"""Read the masters and etcd members over SSH alone: which hosts answer, and what data each member has."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from scaler.clients.probes import etcd_data
from scaler.clients.probes.running import APISERVER, ETCD
from scaler.clients.silence import is_silent
from scaler.clients.ssh import on_each
from scaler.errors import InputError, PreflightError, ScalerError
from scaler.inventory import fenced
from scaler.maintenance.restore import replacement
from scaler.maintenance.restore.steps.fence import must_be_silent
from scaler.model.names import canonical, is_address

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.probes.etcd_data import InstalledComponents
    from scaler.maintenance.restore.replacement import Survivor
    from scaler.model.etcd import Member
    from scaler.model.etcd_data import MemberFiles, RestoreRecord
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session

UNCHANGED = "nothing was changed"


class HostState(NamedTuple):
    """A host that answers; ``files`` are those of its etcd member, if it has one."""

    host: Host
    installed: InstalledComponents
    files: MemberFiles | None

    @property
    def has_leader(self) -> bool:
        """Whether its member reports a leader."""
        return self.files is not None and self.files.has_leader

    @property
    def is_blank(self) -> bool:
        """Whether the host has neither etcd nor an API server, as after a reinstallation."""
        return not self.installed.files


@dataclass(frozen=True)
class HostSurvey:
    """The hosts that answer, by name, and those that are permanently ``lost``.

    ``survivors`` are the members with the cluster's data, the newest log first. ``outsiders`` have the data of
    another etcd cluster, like a member that was emptied. ``voters`` is the size of the survivors' cluster.
    """

    states: dict[str, HostState]
    lost: tuple[Host, ...]
    survivors: tuple[Survivor, ...]
    outsiders: tuple[Survivor, ...]
    voters: int

    @property
    def members(self) -> dict[str, MemberFiles]:
        """The members that answer, by name."""
        return {name: state.files for name, state in self.states.items() if state.files}

    @property
    def records(self) -> list[RestoreRecord]:
        """The members' records of their last restore."""
        return [files.record for files in self.members.values() if files.record]

    @property
    def has_quorum(self) -> bool:
        """Whether a member that is no outsider has a leader."""
        others = {each.name for each in self.outsiders}
        return any(state.has_leader for name, state in self.states.items() if name not in others)


def read_host(session: Session, host: Host, *, member: bool) -> HostState:
    """Read the components of ``host``, and if it is a ``member`` also its data."""
    installed = etcd_data.read_installed(session.ssh, host)
    files = etcd_data.read_member(session.ssh, host, installed, session.cluster.settings) if member else None
    return HostState(host, installed, files)


def take(session: Session, dead: Sequence[str]) -> HostSurvey:
    """Read all masters and members; raises PreflightError unless exactly the ``dead`` ones are lost."""
    cluster = session.cluster
    hosts, members = {h.name: h for h in (*cluster.masters, *cluster.etcd)}, {host.name for host in cluster.etcd}
    named = list(dict.fromkeys(host.name if (host := cluster.host_named(name)) else canonical(name) for name in dead))
    results = on_each(hosts.values(), lambda host: read_host(session, host, member=host.name in members))
    states = {name: each for name, each in results.items() if isinstance(each, HostState) and name not in named}
    earlier = {name: fenced.host_at(name, address) for address, name in fenced.read(cluster).items()}
    files = {name: state.files for name, state in states.items() if state.files}
    survivors, outsiders = replacement.split(files, len(members), earlier)
    addresses = {host.address for host in cluster.etcd}
    # etcd 3.5.1 to 3.5.19 keep a promoted member as a learner in the database; the inventory has only voting members.
    listed = survivors[0].data.members if survivors else ()
    voters = {_address(each): each for each in listed if not each.learner or _address(each) in addresses}
    unlisted = _unlisted_members(cluster, voters)
    known = earlier | unlisted | hosts
    if unknown := [name for name in named if name not in known]:
        raise InputError(
            f"--dead-hosts: {', '.join(unknown)} is no master and no member of etcd in {cluster.hosts_file}",
            hint="name only those; remove lost workers and load balancers afterwards, with remove-node --dead and "
            f"remove-loadbalancer --dead; {UNCHANGED}",
        )
    for name, result in results.items():
        _must_be_as_named(cluster, hosts[name], result, dead=name in named)
    unlisted = _without_other_roles(session, unlisted, named)
    if missing := [name for name in (*hosts, *unlisted) if name not in states and name not in named]:
        causes = {name: e.message for name, e in results.items() if isinstance(e, ScalerError)}
        lines = (causes.get(name, f"{name}: it is a member of etcd, but not in the inventory") for name in missing)
        raise PreflightError(
            "\n".join(["every master and member must answer, or be named as permanently lost:", *lines]),
            hint=f"start them; if they are lost, keep them off and add: --dead-hosts {','.join([*named, *missing])}; "
            f"{UNCHANGED}",
        )
    lost = tuple(known[name] for name in named)
    must_be_silent(session, [each.host for each in states.values()], {host.address: host.name for host in lost})
    return HostSurvey(states, lost, tuple(survivors), tuple(outsiders), len(voters))


def lacks_unit(host: Host, component: str) -> PreflightError:
    """Return the refusal of a host that does not have ``component`` as a unit."""
    return PreflightError(
        f"{host.name} has no unit {component}.service that starts {component}; static pods are not supported",
        hint="if the host was reinstalled, name it with --dead-hosts; "
        f"if it has not joined yet, list it only under 'standby'; {UNCHANGED}",
    )


def _address(member: Member) -> str:
    return urlsplit(member.peer_urls[0]).hostname or ""


def _unlisted_members(cluster: Cluster, voters: dict[str, Member]) -> dict[str, Host]:
    """Return the voting members that the group etcd lacks, for example after an interrupted add-master."""
    listed = {alias for host in cluster.etcd for alias in host.aliases}
    known = {host.address: host for host in cluster.hosts().values()}
    found = [
        known.get(address) or fenced.host_at(f"member-{member.hex}", address)
        for address, member in voters.items()
        if address not in listed and is_address(address)
    ]
    return {host.name: host for host in found}


def _without_other_roles(session: Session, unlisted: dict[str, Host], dead: Sequence[str]) -> dict[str, Host]:
    """Return the ``unlisted`` members whose hosts do not answer; raises PreflightError for a ``dead`` host that does.

    A worker may have the name or the address of a former member, and must not be fenced and deleted for that.
    """
    cluster = session.cluster
    names = {*unlisted, *dead} - {host.name for host in (*cluster.masters, *cluster.etcd)}
    hosts = [host for name, host in cluster.hosts().items() if name in names]
    silent = dict(unlisted)
    for name, result in on_each(hosts, lambda host: etcd_data.read_installed(session.ssh, host)).items():
        if isinstance(result, ScalerError):
            _must_be_as_named(cluster, cluster.hosts()[name], result, dead=name in dead)
        elif name in dead:
            raise _is_not_dead(name)
        elif result.member:
            groups = "masters and etcd" if cluster.has_stacked_etcd else "etcd"
            raise PreflightError(
                f"{name} is a member of etcd, but not in the inventory's group {cluster.group_name('etcd')}",
                hint=f"finish its join: scaler runs resume; if etcd has no quorum, list it under {groups}; {UNCHANGED}",
            )
        else:
            del silent[name]
    return silent


def _is_not_dead(name: str) -> PreflightError:
    return PreflightError(
        f"{name} is not dead: SSH answers there", hint=f"leave it out of --dead-hosts, or power it off; {UNCHANGED}"
    )


def _must_be_as_named(cluster: Cluster, host: Host, result: HostState | ScalerError, *, dead: bool) -> None:
    """Refuse a host that is not ``dead`` and cannot be restored, or is ``dead`` and may still serve."""
    if isinstance(result, ScalerError):
        if not is_silent(result):
            raise PreflightError(result.message, hint="; ".join(filter(None, [result.hint, UNCHANGED])))
        return
    member = result.installed.member
    if dead and not result.is_blank:
        raise _is_not_dead(host.name)
    lacks = [ETCD] if host in cluster.etcd and not member else []
    lacks += [APISERVER] if host in cluster.masters and APISERVER not in result.installed.files else []
    if lacks and not result.is_blank:
        raise lacks_unit(host, lacks[0])
    if member and member.forces_new_cluster:
        raise PreflightError(
            f"{host.name}: etcd is set to force-new-cluster, which removes all other members at each start",
            hint=f"delete that setting from {' or '.join(result.installed.files[ETCD])}; {UNCHANGED}",
        )
