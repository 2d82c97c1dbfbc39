"""Install, stop and start the control plane of a restore."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.health import data_difference, retry_until_done
from scaler.control_plane.steps.api_servers import is_ready
from scaler.control_plane.steps.network_first import bring_up_network
from scaler.control_plane.steps.place_files import APISERVER, CONTROLLERS, ETCD_UNIT, install_hosts
from scaler.engine.host_context import failures_on
from scaler.errors import StepError
from scaler.maintenance.restore import replacement
from scaler.maintenance.restore.steps.api_servers import start_api_server
from scaler.maintenance.restore.steps.data import (
    PROOFS,
    PROVE_DATA,
    STAGE_DATA,
    on_all,
    read_member,
    restore_of,
    run_script,
)
from scaler.maintenance.restore.steps.fence import must_be_silent
from scaler.maintenance.restore.steps.guard import must_be_replaceable
from scaler.maintenance.restore.steps.unverified_settings import start_or_revert
from scaler.model.etcd import client_url
from scaler.model.etcd_data import MemberFiles
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.model.quorum import quorum
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

QUORUM_SECONDS = 60.0


class InstallControlPlane(NoUndo):
    """Ensure that the rebuilt hosts have the files of a master or a member, and run nothing yet."""

    name = "control_plane_installed"
    title = "Install the new host's files (no services started)"
    phase = "Prepare"
    words = "install files"
    description = ("Install binaries and units, with certificates and keys from the inventory's pki_dir.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the playbooks of a cluster's first hosts."""
        restore, failures = restore_of(context), dict[str, str]()
        members = [context.plan.host(name) for name in restore.members]
        urls = [client_url(host) for host in (context.cluster.etcd if restore.way == "start" else members)]
        for host in hosts:
            master = host.name in restore.masters
            lists = {host.name: urls} if master else None
            failures |= install_hosts(
                context, [host], [], etcd_servers=lists, group="masters" if master else "etcd", first=True
            )
        return failures


class HaltControlPlane(NoUndo):
    """Ensure that no API server, controller or member runs, also after a reboot, and that no newer data is lost."""

    name = "control_plane_halted"
    title = "Stop the control plane"
    phase = "Replace"
    words = "stop the control plane"
    tags = (Tag.HALTS_CONTROL_PLANE,)
    description = (
        "Verify again that the lost hosts are silent, and that no quorum serves data that would be lost.",
        "Stop and disable the API servers, controller managers and schedulers, then etcd. Pods keep running.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Stop the units; prove and stage the survivor's data again if it has changed."""
        restore = restore_of(context)
        members, masters = ([h for h in hosts if h.name in names] for names in (restore.members, restore.masters))
        must_be_silent(context, members, restore.fenced)
        before = on_all(members, lambda host: read_member(context, host))
        _must_still_be_safe(context, before)

        def stop_master(host: Host) -> None:
            units.stop(context, host, *CONTROLLERS)
            context.installer.masters.prepare_stop(context.ssh, host)
            units.stop(context, host, APISERVER)

        failures = failures_on(masters, stop_master)
        failures = failures or failures_on(members, lambda host: units.stop(context, host, ETCD_UNIT))
        if failures:
            return failures
        source = _newer_source(context, before, _record_stop(context, members))
        if source is None:
            return {}
        context.say(f"{source.name} has received writes since the data was copied: copying its data")
        failures = PROVE_DATA.apply(context, [source]) or STAGE_DATA.apply(context, members)
        # Staging has written new records.
        _record_stop(context, members)
        return failures


def _record_stop(context: StepContext, members: Sequence[Host]) -> dict[str, MemberFiles]:
    failed = "the end of its log cannot be recorded"
    return on_all(members, lambda host: run_script(context, host, "record_stop", MemberFiles, failed))


def _must_still_be_safe(context: StepContext, members: Mapping[str, MemberFiles]) -> None:
    """Raise an error if members were started, or got other data, since the plan was made."""
    restore = restore_of(context)
    continues = not context[PROOFS]
    names_file = restore.snapshot is not None and not context.plan.resumes and not continues
    waiting = {name: files for name, files in members.items() if files.awaits_swap}
    must_be_replaceable(context.cluster, restore, waiting, names_file=names_file)
    for name, files in members.items():
        if not files.has_record_of(restore):
            raise StepError(f"{name}: another restore has replaced the staged data", hint="wait until it has ended")
        if continues and name in waiting and files.has_run_since_stop:
            raise StepError(f"{name} has run since the plan was made", hint="run the same command again")


def _newer_source(
    context: StepContext, before: Mapping[str, MemberFiles], stopped: Mapping[str, MemberFiles]
) -> Host | None:
    """Return the survivor with the newest log, if that has entries which the proven data lacks."""
    proof = context[PROOFS][-1] if context[PROOFS] else None
    if proof is None or proof.log is None:
        return None
    survivors = []
    for name, files in before.items():
        if files.data and (log := stopped[name].log):
            survivors.append(replacement.Survivor(name, files.data, log))
    own = [
        member for member in survivors if member.cluster == (proof.log.cluster_id, proof.data.uid) and member.is_listed
    ]
    newest = max(replacement.sound(own), key=lambda member: member.log.position, default=None)
    return context.plan.host(newest.name) if newest and newest.log.position > proof.log.position else None


class StartMembers(NoUndo):
    """Ensure that etcd has quorum, and that its members have the same data."""

    name = "members_started"
    title = "Start etcd"
    phase = "Start"
    words = "etcd"
    description = ("Start the members together, wait for quorum, and compare the digests of their data.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start all members at once: each one's start ends only when there is quorum."""
        context.etcd = context.etcd.without(context.cluster.etcd).including(hosts)

        def start(host: Host) -> None:
            start_or_revert(context, host, "etcd", lambda: units.start(context, host, ETCD_UNIT))

        failures = failures_on(hosts, start)
        # A member that keeps its own data may be damaged; the others are enough if they have quorum.
        replaced = restore_of(context).way != "start"

        def why_unhealthy() -> str:
            state = context.etcd.inspect()
            needed = len(hosts) if replaced else quorum(len(state.voting_members))
            if len(state.healthy) < needed:
                return f"{len(state.healthy)} of {len(state.voting_members)} members are healthy"
            return data_difference(context.etcd, state)

        if why := retry_until_done(context.clock, why_unhealthy, timeout=QUORUM_SECONDS, every=0.5):
            logs = "".join(units.log_excerpt(context, host, ETCD_UNIT) for host in hosts)
            raise StepError(
                f"etcd is not healthy after {limit_text(QUORUM_SECONDS)}: {why}{logs}",
                hint="" if replaced else "if a member's data is damaged, rename its directory 'member'",
            )
        for host in (host for host in hosts if host.name in failures and not replaced):
            message = f"etcd does not start{units.log_excerpt(context, host, ETCD_UNIT)}"
            context.postpone(
                host.name, Finding.unmet("member-not-started", message, fix="find the cause: scaler status")
            )
        return {}


class StartMasters(NoUndo):
    """Ensure that the API servers are ready, and that the controllers run."""

    name = "masters_started"
    title = "Start the controllers"
    phase = "Start"
    words = "controllers"
    description = (
        "Start each master's controller manager and scheduler, once its API server is ready.",
        "Start the API server of a master that lacked its pod network, once it reaches what the others reach.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start the units that do not run; the network of a late master may need the controllers of the others."""

        def start(host: Host) -> None:
            start_api_server(context, host)
            units.start(context, host, *CONTROLLERS)

        def start_after_network(host: Host) -> None:
            bring_up_network(context, host)
            start(host)

        context.masters[:] = hosts
        late = [host for host in hosts if not is_ready(context, host)]
        failures = failures_on([host for host in hosts if host not in late], start)
        return failures | failures_on(late, start_after_network)


INSTALL_CONTROL_PLANE, HALT_CONTROL_PLANE = InstallControlPlane(), HaltControlPlane()
START_MEMBERS, START_MASTERS = StartMembers(), StartMasters()
