"""Choose the variables that scaler uses, and find the typos among the others."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.places import HOSTS_FILE
from scaler.errors import InputError
from scaler.inventory import hosts, power, variables
from scaler.inventory.groups import STANDBY_FROM
from scaler.inventory.ignored import some
from scaler.inventory.layout import NAMES as LAYOUT_NAMES
from scaler.model.findings import Finding
from scaler.model.inventory import Settings

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.clients.ansible_reader.evaluated import Evaluated
    from scaler.inventory.sources import Sources

PATHS = {
    "pki_dir": "pki",
    "admin_kubeconfig": "admin.kubeconfig",
    "binaries_manifest": "binaries.sha256",
    "known_hosts": "known_hosts",
}
REQUIRED = tuple(name for name, field in Settings.model_fields.items() if field.is_required() and name not in PATHS)


class Selection(NamedTuple):
    """The ``wanted`` variables of the inventory, and those of scaler's ``own`` file.

    ``places`` has all variables of the inventory, each with a host that has it, and its place. An inventory that
    ``is_shared`` serves other playbooks too; if it lacks the cluster's variables, they are ``missing``.
    """

    wanted: set[str]
    own: list[str]
    places: Mapping[str, tuple[str, str]]
    is_shared: bool
    missing: list[str]
    mistakes: list[InputError]
    warnings: list[Finding]


def of_cluster() -> set[str]:
    """Return the variables of the cluster and its components."""
    return {*Settings.model_fields, *variables.types(), *power.NAMES}


def choose(files: Sources, evaluated: Evaluated, names: Sequence[str], group_names: Mapping[str, str]) -> Selection:
    """Return what to evaluate for the hosts ``names``."""
    places = evaluated.places(names)
    written = places.keys() if names else {name for name in REQUIRED if files.shared_place(name, "")}
    missing = [name for name in REQUIRED if name not in written] if files.own is None else []
    # Other tools have a few variables with the same names, like cluster_name.
    is_of_other_tool = group_names["masters"] != "masters" or len(missing) > len(REQUIRED) / 2
    missing = missing if is_of_other_tool else []
    own = [name for name in files.own or () if name in of_cluster()]
    has_settings = not missing and files.own is None
    used = of_cluster() - {*own, *files.layout.ignored} if has_settings or files.layout.file else set()
    is_shared = not has_settings or is_of_other_tool or files.path.name != HOSTS_FILE
    chosen = Selection({*hosts.NAMES, *used}, own, places, is_shared, missing, [], [])
    referenced = cache(lambda: evaluated.referenced(names))
    (_check_inventory if has_settings else _check_team_inventory)(files, chosen, referenced)
    _check_own_file(files, chosen, referenced)
    return chosen


def _check_inventory(files: Sources, chosen: Selection, referenced: Callable[[], set[str]]) -> None:
    """Refuse the typos beside the cluster's variables; in scaler's own inventory, every unknown name is one."""
    known = chosen.wanted | {"kind", STANDBY_FROM}
    unknown = [name for name in variables.unknown(chosen.places, known) if name not in referenced()]
    # A team's variable may resemble one that it has set for scaler too.
    meant = known - power.NAMES - (chosen.places.keys() if chosen.is_shared else set())
    typos = [name for name in variables.typos(chosen.places, meant) if name not in referenced()]
    if wrong := typos if chosen.is_shared else [*typos, *unknown]:
        chosen.mistakes.append(variables.unknown_error(_places(files, chosen, wrong), known, _foreign(files)))
    elif unknown:
        chosen.warnings.append(Finding.note("variable-ignored", f"scaler does not use {some(sorted(unknown))}"))


def _check_team_inventory(files: Sources, chosen: Selection, referenced: Callable[[], set[str]]) -> None:
    """Name what seems meant for scaler, and has no effect."""
    if typos := [
        name for name in variables.typos(chosen.places, chosen.wanted - power.NAMES) if name not in referenced()
    ]:
        error = variables.unknown_error(_places(files, chosen, typos), chosen.wanted, "it is ignored")
        chosen.warnings.append(Finding.action("variable-unknown", error.message, fix=error.hint))
    unused = sorted(of_cluster().intersection(chosen.places) - chosen.wanted - set(files.layout.ignored))
    unused = [name for name in unused if files.own is not None and name not in referenced()]
    if unused and files.layout.file:
        place = _places(files, chosen, unused)[unused[0]]
        hint = "set it only there; if it is for your own playbooks, add it to inventory_ignored there"
        chosen.mistakes.append(InputError(f"{place}: {unused[0]} is also set in {files.own_file}", hint=hint))
    elif unused := [name for name in unused if name not in chosen.own]:
        message = f"{some(unused)}: ignored, since scaler takes the cluster's variables from {files.own_file}"
        fix = f'to use one, add a line like this there: {unused[0]}: "{{{{ {unused[0]} }}}}"'
        chosen.warnings.append(Finding.action("variable-ignored", message, fix=fix))


def _check_own_file(files: Sources, chosen: Selection, referenced: Callable[[], set[str]]) -> None:
    unknown = variables.unknown(files.own or (), of_cluster() | LAYOUT_NAMES)
    if wrong := {name: files.own_places[name] for name in unknown if name not in referenced()}:
        chosen.mistakes.append(variables.unknown_error(wrong, of_cluster(), "variables of your own begin with x_"))


def _foreign(files: Sources) -> str:
    return (
        "variables of your own begin with x_. If they belong to another tool, like kubespray, put scaler's variables "
        f"into {files.own_file}: then scaler ignores those in group_vars and host_vars"
    )


def _places(files: Sources, chosen: Selection, names: Sequence[str]) -> dict[str, str]:
    return {
        name: files.place(name, chosen.places[name][0]) or chosen.places[name][1] or str(files.path) for name in names
    }
