"""The binaries and files that an upgrade rolls out, and its checks of versions."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.clients.parallel import catch_error
from scaler.clients.probes.components import collect
from scaler.control_plane import may_stop
from scaler.errors import ScalerError, StepError
from scaler.install import component_files
from scaler.inventory import node_inputs
from scaler.maintenance.rolling.rollout import NewFiles, Rollout
from scaler.maintenance.upgrade.facts import etcd_cluster_version
from scaler.maintenance.upgrade.hosts import render_files
from scaler.model.etcd import client_url
from scaler.model.findings import Finding
from scaler.model.registries import PASSWORDS_PATH
from scaler.model.settings_change import HostChange
from scaler.model.upgrade import COMPONENTS, GROUPS, project_of
from scaler.model.versions import Parts, minor, parts

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.control_plane.steps.restart import HostRestart
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures
    from scaler.model.settings_change import ServiceGroup
    from scaler.model.upgrade import Upgrade


def upgrade_in(plan: Plan) -> Upgrade:
    """Return the upgrade that ``plan`` makes."""
    if plan.upgrade is None:
        raise StepError(f"the plan of {plan.change} has no versions")
    return plan.upgrade


def binary_entries(context: StepContext, host: Host, components: Iterable[str]) -> list[dict[str, str]]:
    """Return the entries with which ``scaler_bundle`` installs the new binaries of ``components``."""
    settings = upgrade_in(context.plan).applied_to(context.cluster.settings).for_host(host)
    return [
        {"dest": f"{settings.bin_dir}/{binary.name}", "binary": binary.path, "sha256": context.store.digest(binary)}
        for binary in component_files.binaries(settings, components)
    ]


class UpgradeRollout(Rollout):
    """Gives running services new binaries, and only those other files that the new versions need."""

    name = "upgrade"
    policy = may_stop.UPGRADE
    command = "scaler runs resume"
    advice = "fix the cause, then run: scaler runs resume"

    def change_on(self, context: StepContext, host: Host) -> HostChange:
        """Return the groups with a component that is upgraded on ``host``."""
        own = upgrade_in(context.plan).on(host.name)
        restarts = {}
        for group, members in GROUPS.items():
            if components := own.among(members):
                restarts[group] = tuple(f"{name}.service" for name in components if name != "runc")
        unfinished = tuple(group for group in restarts if set(GROUPS[group]).intersection(own.unfinished))
        return HostChange(restarts=restarts, unfinished=unfinished)

    def new_files(self, context: StepContext, host: Host, group: ServiceGroup) -> NewFiles:
        """Return the binaries of the components of ``group``, and their files that the plan names."""
        upgrade = upgrade_in(context.plan)
        own = upgrade.on(host.name)
        variables: dict[str, object] = {**own.variables}
        if group == "node" and PASSWORDS_PATH in own.files:
            variables["registries"] = node_inputs.read_registries(context.cluster, host)
        new = NewFiles(overwritten=list(own.overwritten))
        for name in own.among(GROUPS[group]):
            binaries = binary_entries(context, host, [name])
            programs = [entry["dest"] for entry in binaries]
            texts = component_files.text_files(name)
            if name == "containerd":
                texts.append(PASSWORDS_PATH)
            planned = own.files.keys() & texts
            new.rendered += render_files(context.cluster, host, name, planned, upgrade.versions, variables)
            new.binaries += binaries
            new.linked += programs
            new.versions |= dict.fromkeys((*programs, *texts), upgrade.versions[project_of(name)])
        return new

    def check_written(self, context: StepContext, host: Host, group: ServiceGroup) -> None:
        """Check that the binary of each unit has the new version."""
        for unit in _read_units(context, host, GROUPS[group]):
            wanted = upgrade_in(context.plan).versions[project_of(unit.component)]
            if parts(unit.version)[:3] != parts(wanted):
                raise StepError(
                    f"the binary of {unit.component}.service reports {unit.version or 'no version'}, not {wanted}",
                    hint=f"run systemctl cat {unit.component} on {host.name}, and that binary with --version",
                )

    def current_units(self, context: StepContext, host: Host) -> set[str]:
        """Return the units that run their installed version."""
        return {f"{unit.component}.service" for unit in _read_units(context, host, COMPONENTS) if _is_current(unit)}

    def why_node_is_behind(self, context: StepContext, host: Host) -> str:
        """Return which unit does not run its installed version, or that the Node reports another one."""
        for unit in _read_units(context, host, GROUPS["node"]):
            if not _is_current(unit):
                return f"{unit.component} does not run"
            if unit.component != "kubelet":
                continue
            for node in nodes(context.kube, [host.name]):
                reported = node.status.info.kubelet_version
                if parts(reported) != parts(unit.version):
                    return f"the Node still has the version {reported}"
        return ""

    def remedy(self, restart: HostRestart, group: ServiceGroup, cause: ScalerError) -> Failures:
        """Roll back, except an etcd member whose data needs the new minor; raises StepError if it does not work."""
        context, host = restart.context, restart.host
        if group != "etcd" or _keeps_minor(context):
            return super().remedy(restart, group, cause)

        if not _has_new_minor(context, host):
            try:
                return super().remedy(restart, group, cause)
            except StepError as e:
                if _keeps_minor(context):
                    raise
                # The member may have migrated its data, and exited before that could be seen.
                cause = e

        def start_new_version() -> None:
            self.install(context, host, group, self.keep(context, host, group))
            restart.verify()

        # A restart also reports an error if etcd only takes long to start, or if the response is lost.
        if not catch_error(start_new_version):
            message = f"etcd runs its new version after an error: {cause.message}"
            context.warn(Finding.note("member-started-late", message, subject=host.name))
            return {}
        raise StepError(
            f"{cause.message}\nit keeps its new files: "
            "etcd does not start with an older minor once all members have run the new one",
            hint=cause.hint or f"see journalctl -u etcd on {host.name}; then run the same command again",
        ) from cause


def _read_units(context: StepContext, host: Host, among: Collection[str]) -> list[collect.Unit]:
    """Return the units of those components ``among`` that are upgraded on ``host``."""
    components = upgrade_in(context.plan).on(host.name).among(among)
    return [unit for unit in collect.inspect(context.ssh, host).units if unit.component in components]


def _is_current(unit: collect.Unit) -> bool:
    return bool(unit.running) and unit.running == unit.version


def _running_minors(context: StepContext) -> list[Parts]:
    state = catch_error(context.etcd.inspect)
    if isinstance(state, ScalerError):
        return []
    return [minor(status.version) for status in state.status.values()]


def _keeps_minor(context: StepContext) -> bool:
    """Return whether the cluster certainly has its old minor: the upgrade is a patch, or a member runs that minor."""
    upgrade = upgrade_in(context.plan)
    before, wanted = upgrade.before.get("etcd", ""), upgrade.versions["etcd"]
    # If both are equal, the previous version could not be read.
    is_patch = before != wanted and minor(before) == minor(wanted)
    return is_patch or any(running < minor(wanted) for running in _running_minors(context))


def _has_new_minor(context: StepContext, host: Host) -> bool:
    """Return whether the leader has raised the version of the cluster, or is about to, since all members run."""
    cluster, wanted = context.cluster, upgrade_in(context.plan).versions["etcd"]
    if _running_minors(context).count(minor(wanted)) == len(cluster.etcd):
        return True
    urls = [client_url(member) for member in cluster.etcd]
    version = catch_error(lambda: etcd_cluster_version(context.ssh, host, urls, cluster.settings))
    return isinstance(version, str) and minor(version) >= minor(wanted)


UPGRADE = UpgradeRollout()
