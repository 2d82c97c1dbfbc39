"""Replace the files of a host's components, restart them, and give them their previous files back."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.errors import StepError
from scaler.facts.components import collect
from scaler.gateways.inventory import node_inputs
from scaler.gateways.ssh import host_script, on_each
from scaler.install import component_files
from scaler.model.base import Value
from scaler.model.component_versions import VARIABLES
from scaler.model.registries import PASSWORDS_PATH
from scaler.model.upgrade import COMPONENTS, project_of
from scaler.model.versions import parts
from scaler.steps import units
from scaler.steps.base import hosts_except, run_playbook

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Host
    from scaler.model.upgrade import Upgrade
    from scaler.plan.plan import Plan
    from scaler.plan.step import Failures
    from scaler.steps.base import StepContext

PLAYBOOK = "upgrade.yml"


class _Kept(Value):
    receipt: str = ""


def upgrade_in(plan: Plan) -> Upgrade:
    """Return the upgrade that ``plan`` makes."""
    if plan.upgrade is None:
        raise StepError(f"the plan of {plan.change} has no versions")
    return plan.upgrade


def paths_of(context: StepContext, host: Host, among: Collection[str] = COMPONENTS) -> dict[str, list[str]]:
    """Return the files that are replaced on ``host``, by component."""
    upgrade = upgrade_in(context.plan)
    own, settings = upgrade.on(host.name), upgrade.applied_to(context.cluster.settings)
    paths = {
        name: [*component_files.binary_paths(settings, name), *(own.files.keys() & component_files.text_files(name))]
        for name in own.among(among)
    }
    if "containerd" in paths and PASSWORDS_PATH in own.files:
        paths["containerd"].append(PASSWORDS_PATH)
    return paths


def variables(context: StepContext, host: Host, among: Collection[str] = COMPONENTS) -> dict[str, Any]:
    """Return the variables with which the playbook installs the new files of ``host``."""
    upgrade = upgrade_in(context.plan)
    own = upgrade.on(host.name)
    logins = {"registries": node_inputs.read_registries(context.cluster, host)} if PASSWORDS_PATH in own.files else {}
    return {
        **logins,
        **{VARIABLES[project]: version for project, version in upgrade.versions.items()},
        **own.variables,
        "overwrite_files": list(own.overwritten),
        "scaler_files": sorted(path for paths in paths_of(context, host, among).values() for path in paths),
    }


def _previous(context: StepContext, host: Host, verb: str, **request: object) -> _Kept:
    failed = f"cannot {verb} its previous files"
    return host_script.change(context.ssh, host, f"upgrade.previous.{verb}", request, _Kept, failed=failed, timeout=300)


def install(context: StepContext, hosts: Sequence[Host], among: Collection[str]) -> Failures:
    """Keep the present files of the components, and install the new ones; nothing is restarted."""
    wanted = {name: upgrade_in(context.plan).versions.get(project_of(name)) for name in among}
    kept = on_each(hosts, lambda h: _previous(context, h, "keep", files=paths_of(context, h, among), versions=wanted))
    failures = {name: each.with_hint for name, each in kept.items() if not isinstance(each, _Kept)}
    own = {
        host.name: variables(context, host, among) | {"scaler_receipt": each.receipt}
        for host in hosts
        if isinstance(each := kept[host.name], _Kept)
    }
    return failures | (run_playbook(context, PLAYBOOK, "workers", hosts_except(hosts, failures), own) if own else {})


def read_units(context: StepContext, host: Host, among: Collection[str]) -> list[collect.Unit]:
    """Return the units of the components that are upgraded on ``host``, in the order of their restarts."""
    found = {unit.component: unit for unit in collect.inspect(context.ssh, host).units}
    return [found[name] for name in upgrade_in(context.plan).on(host.name).among(among) if name in found]


def restart(context: StepContext, host: Host, among: Collection[str], *, new: bool) -> None:
    """Restart the components that do not run their installed version; with ``new``, check that version first."""
    found = read_units(context, host, among)
    for unit in found if new else ():
        wanted = upgrade_in(context.plan).versions[project_of(unit.component)]
        if parts(unit.version)[:3] != parts(wanted):
            raise StepError(
                f"the binary of {unit.component}.service reports {unit.version or 'no version'}, not {wanted}",
                hint=f"run systemctl cat {unit.component} on {host.name}, and that binary with --version",
            )
    for unit in found:
        if not unit.running or unit.running != unit.version:
            name = f"{unit.component}.service"
            context.say(f"{host.name}: restarting {unit.component} with {unit.version}")
            if why := units.restart(context, host, unit.component, name):
                raise StepError(f"{name} does not start: {why}{units.log_excerpt(context, host, name)}")


def restore(context: StepContext, host: Host, among: Collection[str]) -> None:
    """Put the previous files of the components back, and restart what runs the new ones."""
    context.say(f"{host.name}: restoring its previous files")
    _previous(context, host, "restore", components=list(among))
    restart(context, host, among, new=False)


def forget(context: StepContext, host: Host, among: Collection[str], cache: str = "") -> None:
    """Delete the previous files of the components, and the directory ``cache``."""
    _previous(context, host, "forget", components=list(among), cache=cache)
